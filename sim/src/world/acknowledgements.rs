//! **`AckIsTrue`**: in a whole cluster, a reply promises no more than its replicas have.
//!
//! * WAITAOF counts only disks that would keep the write in a power cut.
//! * An eventual write of the default ack level waits for a replica that stalls for a moment.
//! * Concurrent APPENDs at all nodes build on each other.
//! * WAIT counts no dead node, with or without a write.
//!
//! Users or a limit may refuse any of these commands. Then that step proves nothing.
//!
//! Finds: `ReachableIsLocal`, `RewritesRunAnywhere`, `WaitAofSkipsSync`, `WaitCountsDead`.

use std::collections::BTreeSet;

use driftless_core::Keyspace;
use driftless_core::ids::Key;
use driftless_core::ring::Ack;

use crate::check::names::ACK_IS_TRUE;
use crate::hardware::queue::{MS, SECOND, Time};
use crate::world::World;
use crate::world::process::Stop;

/// Well below the second for which a write waits.
const STALL: Time = 300 * MS;

/// Ends one in four runs with these steps.
pub(super) fn check_acknowledgements(world: &mut World) {
    // After a loss of datagrams, `FalseSuspicion` allows no further fault.
    let is_whole = world.machines.is_whole() && !world.options.phases.datagram_loss;
    if world.options.seed.is_multiple_of(4) && is_whole && world.unsettled().is_none() {
        world.judge_acknowledgements();
    }
}

/// A client, and the keyspace and replicas of all keys that it writes.
struct Probe {
    client: usize,
    keyspace: Keyspace,
    tag: String,
    replicas: Vec<usize>,
}

impl World {
    /// Plays the steps in the first eventual keyspace, or else in keyspace 0.
    pub(crate) fn judge_acknowledgements(&mut self) {
        let eventual = self.machines.rings.newest().eventual_keyspaces().iter().next();
        let keyspace = eventual.unwrap_or(Keyspace(0));
        self.connections.tokens += 1;
        let tag = format!("{{acked{}}}", self.connections.tokens);
        let replicas = self.replicas_of(keyspace, &tag);
        let Some(client) = self.prober(replicas[0], keyspace) else { return };
        let probe = Probe { client, keyspace, tag, replicas };
        self.judge_syncs(&probe);
        if let [_, .., last] = probe.replicas[..] {
            let level = self.machines.rings.newest().settings().ack[usize::from(keyspace.0)];
            if eventual.is_some() && level == Ack::Reachable {
                self.judge_appends(&probe);
                self.judge_stall(&probe, last);
            }
            self.judge_death(&probe, last);
        }
        clients!(self).disconnect_client(client);
    }

    fn judge_syncs(&mut self, probe: &Probe) {
        for wanted in [0, probe.replicas.len() - 1] {
            // A snapshot may split one of the two.
            let key = format!("{}k{wanted}", probe.tag);
            let value = format!("{}v{wanted}", probe.tag);
            if self.ask(probe.client, &["SET", &key, &value]) != "OK" {
                return;
            }
            let reply = self.ask(probe.client, &["WAITAOF", "1", &wanted.to_string(), "500"]);
            let counts = reply.trim_matches(['[', ']']).split(", ");
            let promised: usize = counts.map(|count| count.parse().unwrap_or(0)).sum();
            let disks = self.machines.nodes.iter().filter(|node| {
                let keeps = |text: &String| node.threads.iter().any(|it| it.disk.keeps(text));
                keeps(&key) || keeps(&value)
            });
            let disks = disks.count();
            if disks < promised {
                let what = format!("WAITAOF replies {reply}, but {disks} disks have synced {key}");
                self.report_violation(ACK_IS_TRUE, what);
            }
        }
    }

    fn judge_appends(&mut self, probe: &Probe) {
        let nodes = 0..self.machines.nodes.len();
        let mut engines = nodes.clone().flat_map(|node| self.machines.engines_at(node));
        let may_evict =
            engines.any(|it| it.headroom().is_some_and(|headroom| headroom.memory < u64::MAX));
        drop(engines);
        let clients: Vec<_> = nodes.filter_map(|node| self.prober(node, probe.keyspace)).collect();
        let mut lengths = BTreeSet::new();
        for _ in 0..4 {
            for reply in self.ask_at_once(&clients, &["APPEND", &probe.tag, "x"]) {
                if reply.parse().is_ok_and(|length: u64| !lengths.insert(length)) && !may_evict {
                    self.report_violation(ACK_IS_TRUE, format!("two APPENDs have replied {reply}"));
                }
            }
        }
        for client in clients.into_iter().filter(|client| *client != probe.client) {
            clients!(self).disconnect_client(client);
        }
    }

    fn judge_stall(&mut self, probe: &Probe, node: usize) {
        if !self.write_everywhere(probe) {
            return;
        }
        self.pause(node);
        self.take_reply(probe.client);
        self.send_words(probe.client, &["SET", &probe.tag, "stalled"]);
        self.run_until(self.now() + STALL);
        if self.take_reply(probe.client).is_some_and(|reply| reply == "OK") {
            let what = format!("a write is acknowledged without node {}, which stalls", node + 1);
            self.report_violation(ACK_IS_TRUE, what);
        }
        self.resume(node);
        self.run_while(self.now() + 10 * SECOND, |world| !world.waits(probe.client));
    }

    fn judge_death(&mut self, probe: &Probe, node: usize) {
        if !self.write_everywhere(probe) {
            return;
        }
        self.stop(node, Stop::Killed);
        // Nodes may vary their timeouts by a factor of two. In a large cluster, gossip tells them.
        let hears_all = self.machines.nodes.len() <= self.options.limits.mesh_nodes;
        let gossip = if hears_all { 0 } else { self.machines.all_detected(&self.options) };
        self.run_until(self.now() + 4 * self.options.timing.election_timeout.0 + gossip);
        let idle = self.named_client("idle");
        self.connect(idle, probe.replicas[0]);
        self.ask(idle, &["SELECT", &probe.keyspace.0.to_string()]);
        for client in [probe.client, idle] {
            let reply = self.ask(client, &["WAIT", &probe.replicas.len().to_string(), "100"]);
            // Another node may have taken its place.
            let mut running = BTreeSet::from_iter(self.replicas_of(probe.keyspace, &probe.tag));
            running.extend(&probe.replicas);
            running.remove(&node);
            // The start after an earlier fault may have been due.
            let is_dead = !self.machines.nodes[node].up;
            if is_dead && reply.parse().is_ok_and(|count: usize| count >= running.len()) {
                let what = format!("WAIT replies {reply}, although node {} is dead", node + 1);
                self.report_violation(ACK_IS_TRUE, what);
            }
        }
        clients!(self).disconnect_client(idle);
        self.start(node);
    }

    /// Returns whether all replicas have confirmed a new write.
    fn write_everywhere(&mut self, probe: &Probe) -> bool {
        let others = (probe.replicas.len() - 1).to_string();
        self.ask(probe.client, &["SET", &probe.tag, "everywhere"]) == "OK"
            && self.ask(probe.client, &["WAIT", &others, "500"]) == others
    }

    /// A client of a node, at the ack level of its keyspace.
    fn prober(&mut self, node: usize, keyspace: Keyspace) -> Option<usize> {
        let client = self.named_client(&format!("prober{}", node + 1));
        let is_ready = self.connect(client, node)
            && self.ask(client, &["SELECT", &keyspace.0.to_string()]) == "OK"
            && self.ask(client, &["CLIENT", "ACK", "default"]) == "OK";
        is_ready.then_some(client)
    }

    fn replicas_of(&self, keyspace: Keyspace, name: &str) -> Vec<usize> {
        let ring = self.machines.rings.newest();
        let id = ring.partitioning_for(keyspace).home_of(Key { keyspace, name: name.as_bytes() });
        ring.row(id).nodes().map(|node| node.0 as usize - 1).collect()
    }

    fn ask(&mut self, client: usize, words: &[&str]) -> String {
        self.ask_at_once(&[client], words).remove(0)
    }
}
