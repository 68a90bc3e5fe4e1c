//! Drives the membership protocol: exchanges datagrams, and passes addresses and verdicts on.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use driftless_core::cluster::{Cluster, ClusterOutputs};
use driftless_core::command::connection::NodeAddress;
use driftless_core::ring::Level;
use driftless_core::{Event, Liveness, NodeId};
use driftless_recording::{MembershipInput, Recorder};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::sleep_until;

use crate::events;
use crate::inbox::{Inbox, Note};
use crate::link::{Addresses, Links};
use crate::net::Datagrams;
use crate::status::{ListenerPorts, NodeStatus, announced_host};
use crate::system::clock::Clock;

/// The datagram by which `driftless apply` checks a firewall. It needs no secret, and its reply is
/// no longer than it is.
#[doc(hidden)]
pub const PORT_QUESTION: &[u8] = b"driftless: is this port open?";
#[doc(hidden)]
pub const PORT_REPLY: &[u8] = b"driftless: it is";
const DATAGRAM_BYTES: usize = 65_536;
/// The most that any release accepts as the words of a node about itself.
const ABOUT_BYTES: usize = 256;
/// Longest time between two turns.
const IDLE: Duration = Duration::from_secs(1);
/// Greatest age of the members in the node's status.
const UPDATE_EVERY: Duration = Duration::from_secs(1);

/// The parts of the gossip task.
pub(crate) struct Gossip {
    /// The membership protocol.
    pub cluster: Cluster,
    /// Its socket.
    pub socket: Datagrams,
    /// The engines, which receive verdicts on other nodes.
    pub engines: Vec<Arc<Inbox>>,
    /// Receives the addresses of all members, for the connections between nodes.
    pub addresses: watch::Sender<Addresses>,
    /// Signs datagrams, and contacts another process that uses this node's number.
    pub links: Arc<Links>,
    /// This node.
    pub node: NodeId,
    /// Its address, as far as the protocol knows.
    pub address: SocketAddr,
    /// Receives the facts about the members.
    pub status: Arc<NodeStatus>,
    /// Addresses of nodes that were silent at the start and have answered since.
    pub found: mpsc::Receiver<SocketAddr>,
}

impl Gossip {
    /// Runs until `leave` is ready. Then it announces that this node leaves.
    /// The recorder has the start of the protocol.
    pub(crate) async fn run(mut self, mut leave: oneshot::Receiver<()>, mut recorder: Recorder) {
        let mut clock = Clock::new();
        let mut out = ClusterOutputs::default();
        let mut buffer = vec![0; DATAGRAM_BYTES];
        let mut received: Option<(usize, SocketAddr)> = None;
        let mut leaving = false;
        let mut seed = None;
        let mut updated = None;
        let mut sent = Vec::new();
        let mut levels = Vec::new();
        loop {
            out.clear();
            let datagram = received.take().and_then(|(length, from)| {
                self.engines.iter().for_each(|engine| engine.count_datagram());
                let datagram = self.links.unwrap_gossip(from, &buffer[..length])?;
                Some(MembershipInput::Receive(from, datagram))
            });
            let advertised = self.links.advertised();
            let has_moved = std::mem::replace(&mut self.address, advertised) != advertised;
            let inputs = has_moved
                .then_some(MembershipInput::MoveTo(advertised))
                .into_iter()
                .chain(datagram)
                .chain(seed.take().map(MembershipInput::Seed))
                .chain(leaving.then_some(MembershipInput::Leave));
            recorder.membership_turn(&mut self.cluster, clock.now(), &mut out, inputs);
            self.carry_out(&out).await;
            // Each datagram is a turn. Copying unchanged facts every time would waste work.
            if !out.events.is_empty()
                || updated.is_none_or(|at: Instant| at.elapsed() >= UPDATE_EVERY)
            {
                updated = Some(Instant::now());
                let sentinel_ports = self.status.sentinel_ports();
                self.status.update_members(&self.cluster);
                let ring = self.status.ring();
                let has_new_zone = self.status.machine_zone.update(self.node, &ring, &self.cluster);
                if has_new_zone || sentinel_ports != self.status.sentinel_ports() {
                    // Engines read both when they get the addresses.
                    sent.clear();
                }
                self.send_addresses(&mut sent);
                self.send_levels(&mut levels);
            }
            if leaving {
                return;
            }
            let due = out.wake_at.map_or_else(|| Instant::now() + IDLE, |(at, _)| clock.system(at));
            tokio::select! {
                biased;
                _ = &mut leave => leaving = true,
                datagram = self.socket.receive(&mut buffer) => match datagram {
                    Ok((length, from)) if buffer[..length] == *PORT_QUESTION => {
                        self.socket.send(from, PORT_REPLY).await;
                    }
                    Ok(datagram) => received = Some(datagram),
                    // The system reports here that nothing received an earlier datagram. Probes
                    // notice that anyway.
                    Err(error) => tracing::debug!(%error, "cannot receive a datagram"),
                },
                Some(address) = self.found.recv() => seed = Some(address),
                () = sleep_until(due.into()) => (),
            }
        }
    }

    /// Sends the engines the addresses of all nodes, unless `sent` holds the same ones.
    fn send_addresses(&self, sent: &mut Vec<NodeAddress>) {
        let members = self.cluster.members();
        let addresses = members.map(|member| {
            let host = announced_host(&member.about, member.address);
            let node_port = member.address.port();
            let ListenerPorts { clients, cluster, .. } = ListenerPorts::from_bytes(&member.about);
            NodeAddress { node: member.node, host, port: cluster, clients, node_port }
        });
        let addresses: Vec<_> = addresses.collect();
        if addresses == *sent {
            return;
        }
        let shared: Arc<[NodeAddress]> = addresses.as_slice().into();
        *sent = addresses;
        for engine in &self.engines {
            engine.push(Note::Addresses(shared.clone()));
        }
    }

    /// Sends the engines the levels of all nodes, unless `sent` holds the same ones.
    fn send_levels(&self, sent: &mut Vec<(NodeId, Level)>) {
        let members = self.cluster.members();
        let levels = members.filter_map(|member| {
            let level = announced_level(&member.about);
            // A member that is too old delays the rise only while it runs.
            let runs = matches!(member.liveness, Liveness::Alive | Liveness::Suspect);
            (runs || level >= Level::LOWEST).then_some((member.node, level))
        });
        let levels: Vec<_> = levels.collect();
        if levels == *sent {
            return;
        }
        let needed = self.status.ring().level();
        for (node, level) in levels.iter().filter(|it| it.1 < needed && !sent.contains(it)) {
            let node = node.0;
            let speaks = level.0;
            let needed = needed.0;
            tracing::warn!(node, speaks, needed, "a node is too old for the level of the cluster");
        }
        let shared: Arc<[_]> = levels.as_slice().into();
        *sent = levels;
        for engine in &self.engines {
            engine.push(Note::Levels(shared.clone()));
        }
    }

    async fn carry_out(&mut self, out: &ClusterOutputs) {
        for (to, range) in &out.datagrams {
            let datagram = &out.bytes[range.start as usize..range.end as usize];
            for packet in self.links.wrap_gossip(*to, datagram) {
                self.socket.send(*to, &packet).await;
            }
        }
        for &(node, liveness) in &out.liveness {
            for engine in &self.engines {
                engine.push(Note::Liveness(node, liveness));
            }
        }
        for event in &out.events {
            events::report(None, event, &self.status);
            if let Event::DuplicateNode { node } = *event
                && let Some(member) = self.cluster.members().find(|member| member.node == node)
            {
                self.links.probe_duplicate(member.address);
            }
        }
        let known: BTreeMap<_, _> = self
            .cluster
            .members()
            .filter(|member| member.node != self.node)
            .map(|member| (member.node, member.address))
            .collect();
        self.addresses.send_if_modified(|addresses| {
            let changed = **addresses != known;
            if changed {
                *addresses = Arc::new(known);
            }
            changed
        });
    }
}

/// What this node tells the others about itself. Each release skips unknown words.
pub(crate) fn about(ports: ListenerPorts, name: Option<&str>, host: Option<&str>) -> Vec<u8> {
    let host = host.map_or_default(|host| format!(" host={host}"));
    let name = name.map_or_default(|name| format!(" name={name}"));
    [ports.to_bytes(), format!(" level={}{name}{host}", Level::SPOKEN.0).into_bytes()].concat()
}

/// Adds the Sentinel port, if there is one.
pub(crate) fn with_sentinel_port(about: Vec<u8>, port: u16) -> Vec<u8> {
    if port > 0 { with_word(about, &format!(" sentinel={port}")) } else { about }
}

/// Adds that this node knows the zone of its machine. Only the ring needs the name.
pub(crate) fn with_machine_zone(about: Vec<u8>, zone: Option<&str>) -> Vec<u8> {
    if zone.is_some() { with_word(about, " zoned=1") } else { about }
}

/// Adds a word, unless the longest names have left no room for it.
pub(crate) fn with_word(mut about: Vec<u8>, word: &str) -> Vec<u8> {
    if about.len() + word.len() <= ABOUT_BYTES {
        about.extend(word.bytes());
    }
    about
}

/// The level in the words of [`about`].
fn announced_level(about: &[u8]) -> Level {
    let text = String::from_utf8_lossy(about);
    let number = text.split_whitespace().find_map(|word| word.strip_prefix("level=")?.parse().ok());
    number.map_or(Level::FIRST, Level)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_that_announces_no_level_speaks_the_first() {
        let ports = ListenerPorts { clients: 6_379, ..ListenerPorts::default() };
        assert_eq!(announced_level(&ports.to_bytes()), Level::FIRST);
        assert_eq!(announced_level(&about(ports, None, None)), Level::SPOKEN);
        assert_eq!(
            ListenerPorts::from_bytes(&about(ports, Some("a"), Some("b"))).clients,
            ports.clients
        );
    }
}
