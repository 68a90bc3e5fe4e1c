//! What the world tells the trace. The lasting effects of faults are read from the links, disks and
//! clocks themselves, so the trace shows what holds, whichever fault or scenario has caused it.

use driftless_core::{NodeId, PartitionId, Role};

use super::World;
use super::links::DropKind;
use crate::network::Links;
use crate::queue::MS;
use crate::trace::{Kind, Party, Record, show_words};

/// The id of a node; nodes count from 0 in the world.
pub(super) const fn id_of(node: usize) -> NodeId {
    NodeId(node as u32 + 1)
}

impl World {
    /// Adds the commit index of each partition to the trace, where it leads.
    #[cold]
    pub(super) fn trace_commits(&mut self, node: usize, thread: usize) {
        let Some(engine) = &self.nodes[node].threads[thread].engine else { return };
        for partition in engine.partitions() {
            let Some(view) = engine.view(partition) else { continue };
            self.last_commits.resize(self.last_commits.len().max(partition.0 as usize + 1), 0);
            let last = &mut self.last_commits[partition.0 as usize];
            if view.role == Role::Leader && partition.0 > 0 && view.commit.0 > *last {
                *last = view.commit.0;
                let text = format!("p{} commits {last}", partition.0);
                let (at, party, partition) = (self.now, Party::node(node), Some(partition));
                self.trace.add(Record {
                    at,
                    party,
                    kind: Kind::Commit,
                    partition,
                    peer: None,
                    text,
                });
            }
        }
    }

    /// Adds a command that a client sends to a node.
    pub(super) fn trace_command(
        &mut self,
        (client, node): (usize, usize),
        partition: Option<PartitionId>,
        words: &[&[u8]],
    ) {
        if self.trace.is_detailed() {
            let (party, peer) = (Party::client(client), Some(Party::node(node)));
            let text = show_words(words.iter().copied());
            self.trace.add(Record {
                at: self.now,
                party,
                kind: Kind::Command,
                partition,
                peer,
                text,
            });
        }
    }

    /// Adds the new target of a partition.
    pub(super) fn trace_target(&mut self, id: PartitionId, target: &[NodeId]) {
        if self.trace.enabled() {
            let nodes: Vec<u32> = target.iter().map(|node| node.0).collect();
            let text = format!("p{} belongs on {nodes:?}", id.0);
            let (at, party, partition) = (self.now, Party::Cluster, Some(id));
            self.trace.add(Record { at, party, kind: Kind::Ring, partition, peer: None, text });
        }
    }

    /// Adds the lasting effects of faults that have begun or ended.
    #[cold]
    pub(super) fn trace_conditions(&mut self) {
        let of_node =
            |node| self.conditions(node).into_iter().map(move |it| (Party::node(node), it));
        let mut all: Vec<_> = (0..self.nodes.len()).flat_map(of_node).collect();
        if let DropKind::Named(kind) = &self.drop_kind {
            all.push((Party::Cluster, format!("{kind} is lost")));
        }
        self.trace.conditions(self.now, all);
    }

    /// The lasting effects of faults on a node, and on the links that lead away from it.
    pub(super) fn conditions(&self, node: usize) -> Vec<String> {
        let (machine, network) = (&self.nodes[node], &self.network);
        let link = |(links, what): (Links, &str)| {
            let ends = (0..self.nodes.len()).filter(|&to| links.has(node, to));
            let ends: Vec<_> = ends.map(|to| format!("n{}", to + 1)).collect();
            (!ends.is_empty()).then(|| format!("{what} to {}", ends.join(" ")))
        };
        let links = [
            (network.cut, "links cut"),
            (network.held, "links held"),
            (network.slow, "links slow"),
            (network.without_datagrams, "datagrams lost"),
        ];
        let is_slow = machine.turn_cost > self.options.turn_cost;
        let drifts = machine.clock.ppm().unsigned_abs() > self.options.clocks.ppm;
        let others = [
            (machine.disk_faults.stalled_until > self.now).then(|| "disk stalled".into()),
            (machine.disk_faults.slowness > 1).then(|| "disk slow".into()),
            is_slow.then(|| format!("turns take {} ms", machine.turn_cost / MS)),
            machine.clock.is_frozen().then(|| "clock frozen".into()),
            drifts.then(|| format!("clock drifts by {} ppm", machine.clock.ppm())),
            machine.alone.then(|| "settings list no other node".into()),
        ];
        links.map(link).into_iter().chain(others).flatten().collect()
    }
}
