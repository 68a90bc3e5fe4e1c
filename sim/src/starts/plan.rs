//! The installation that a seed draws.

use std::net::SocketAddr;

use driftless_core::NodeId;
use driftless_core::rng::Rng;
use driftless_core::start::{Founding, Greeting, SharedSettings, StartConfig, Target};

use crate::draw::pick;

/// Whom the nodes list as their peers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Peers {
    /// Every node.
    All,
    /// The founders.
    Founders,
    /// Node 1 alone.
    Seed,
    /// Node 1 alone, which is retired once the last node has joined.
    RetiredSeed,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Plan {
    /// The first hosts run the nodes of the installation, in the order of their numbers.
    pub(super) nodes: usize,
    pub(super) founders: usize,
    pub(super) founding: Founding,
    pub(super) peers: Peers,
    /// The host whose address another cluster calls, with the same name and settings.
    pub(super) called: Option<usize>,
    /// Whether the rarer faults happen too, such as wrong settings and lost files.
    pub(super) is_varied: bool,
    /// Whether the peers are names instead of addresses.
    pub(super) has_names: bool,
}

impl Plan {
    pub(super) fn draw(rng: &mut Rng, variety: &mut Rng) -> Self {
        let founding = pick(rng, &[Founding::Auto, Founding::Unanimous, Founding::Explicit]);
        let kinds = [Peers::All, Peers::All, Peers::Founders, Peers::Seed, Peers::RetiredSeed];
        let peers = pick(rng, &kinds);
        let retires = peers == Peers::RetiredSeed;
        let founders = if retires { 3 } else { pick(rng, &[1, 2, 3, 3, 5]) };
        let nodes = founders + if retires { 1 } else { pick(rng, &[0, 1, 2]) };
        // A seed, or a sole founder, cannot tell a stranger from the cluster that it has lost.
        let has_stranger = peers == Peers::All && founders > 1 && rng.chance(1, 2);
        let called = has_stranger.then(|| rng.up_to(nodes as u64 - 1) as usize);
        let is_varied = variety.chance(1, 2);
        let has_names = is_varied && variety.chance(1, 2);
        Self { nodes, founders, founding, peers, called, is_varied, has_names }
    }

    /// A host as its peers list it.
    pub(super) fn peer(&self, host: usize) -> String {
        if self.has_names { format!("host{host}:16379") } else { address_of(host).to_string() }
    }

    /// The settings for the whole cluster. The right number of engines is 1.
    pub(super) fn settings(&self, engines: u8) -> SharedSettings {
        let founders = self.founders as u32;
        let listed = vec![("total-nodes", founders.to_string()), ("engines", engines.to_string())];
        SharedSettings::new("driftless".to_owned(), founders, listed)
    }

    /// The hosts that each node lists.
    pub(super) fn listed(&self) -> std::ops::Range<usize> {
        match self.peers {
            Peers::All => 0..self.nodes,
            Peers::Founders => 0..self.founders,
            Peers::Seed | Peers::RetiredSeed => 0..1,
        }
    }

    /// The voters of the first ring.
    pub(super) fn voters(&self) -> std::ops::Range<usize> {
        0..self.founders.min(3)
    }

    /// Whether the sender has the ring of the installation, and is none of its first voters.
    pub(super) fn is_later_member(&self, sender: &Greeting) -> bool {
        (self.voters().end..self.nodes).contains(&host_at(sender.address)) && sender.ring.epoch > 0
    }

    /// Whether a later member replies that a listed host is its lowest live member.
    pub(super) fn misses_founder(&self, reply: &Greeting) -> bool {
        let names_listed = reply.heard_at.is_some_and(|at| self.listed().contains(&host_at(at)));
        self.is_later_member(reply) && reply.ring.has_first && names_listed
    }

    /// The settings of a node on a host.
    pub(super) fn config(&self, host: usize, node: u32) -> StartConfig {
        let mut config = StartConfig::new(NodeId(node), address_of(host), self.settings(1));
        if host < self.nodes {
            config.peers = self.listed().map(|it| self.peer(it)).collect();
            config.names_peers = true;
            config.founding = self.founding;
        }
        config
    }
}

pub(super) fn address_of(host: usize) -> SocketAddr {
    SocketAddr::from(([192, 0, 2, host as u8 + 1], 16_379))
}

pub(super) fn resolve(target: &Target) -> SocketAddr {
    let peer = match target {
        Target::Node(address) => return *address,
        peer @ Target::Peer(_) => peer.to_string(),
    };
    let named = peer.strip_prefix("host").and_then(|it| it.split_once(':')?.0.parse().ok());
    named.map_or_else(|| peer.parse().expect("a peer is a name or an address"), address_of)
}

pub(super) fn host_at(address: SocketAddr) -> usize {
    (0..usize::from(u8::MAX)).find(|host| address_of(*host) == address).expect("a host has it")
}
