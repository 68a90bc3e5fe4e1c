//! The truth about what a node can serve. It follows from links, processes and logs, and from no
//! node's opinion of another.

use driftless_core::ring::Ring;
use driftless_core::{Engine, NodeId, PartitionId, ReplicaView};

use crate::hardware::queue::Time;
use crate::machines::Machines;
use crate::machines::tracing::id_of;

/// Nodes that hear each other without faults, at least through one of them, and hear nobody else.
/// They all follow the same ring.
pub(crate) struct Side<'m> {
    machines: &'m Machines,
    pub(crate) ring: &'m Ring,
    nodes: Vec<usize>,
}

impl Machines {
    /// The side of a running node, if it has had a clear one since some time.
    pub(crate) fn side(&self, node: usize, since: Time) -> Option<Side<'_>> {
        let nodes = self.heard_by(node);
        let network = &self.network;
        let is_linked = |a, b| self.carries(a, b) && self.carries(b, a);
        let gossips = |a, b| self.carries(a, b) && !network.without_datagrams.has(a, b);
        let is_hub = |&hub: &usize| nodes.iter().all(|&it| gossips(hub, it) && gossips(it, hub));
        let ring = self.engines_at(node).next()?.ring();
        let is_steady = |&one: &usize| {
            let machine = &self.nodes[one];
            let is_clear = |other| {
                if nodes.contains(&other) {
                    !is_linked(one, other) || network.is_faultless(one, other, since)
                } else {
                    machine.heard_at[other] < since
                }
            };
            !machine.retiring
                && (0..self.nodes.len()).all(is_clear)
                && self.engines_at(one).all(|it| it.ring().epoch() == ring.epoch())
        };
        let is_side = nodes.iter().any(is_hub) && nodes.iter().all(is_steady);
        is_side.then_some(Side { machines: self, ring, nodes })
    }

    /// The engines of a node's process.
    pub(crate) fn engines_at(&self, node: usize) -> impl Iterator<Item = &Engine> {
        self.nodes[node].threads.iter().filter_map(|thread| thread.engine.as_ref())
    }

    /// A node, and all from which some path leads to it.
    fn heard_by(&self, node: usize) -> Vec<usize> {
        let mut nodes = vec![node];
        let mut done = 0;
        while let Some(&to) = nodes.get(done) {
            for from in 0..self.nodes.len() {
                if self.carries(from, to) && !nodes.contains(&from) {
                    nodes.push(from);
                }
            }
            done += 1;
        }
        nodes
    }

    fn carries(&self, from: usize, to: usize) -> bool {
        self.nodes[from].runs()
            && !self.network.cut.has(from, to)
            && !self.network.held.has(from, to)
    }
}

impl Side<'_> {
    pub(crate) fn has(&self, node: NodeId) -> bool {
        self.nodes.iter().any(|it| id_of(*it) == node)
    }

    pub(crate) fn has_all_nodes(&self) -> bool {
        self.nodes.len() == self.machines.nodes.len()
    }

    /// Whether no leader of a partition could commit here.
    pub(crate) fn lacks_majority(&self, id: PartitionId) -> bool {
        !self.has_majority(id) && self.agrees_on_voters(id)
    }

    /// Whether the leader of a partition is here with a majority, and all replicas here have
    /// applied its whole log.
    pub(crate) fn serves(&self, id: PartitionId) -> bool {
        let Some(leader) = self.leader(id) else { return false };
        let follows = |node: &NodeId| {
            let view = self.machines.view(node.0 as usize - 1, id).filter(|it| !it.damaged);
            view.is_some_and(|it| (it.term, it.applied) == (leader.term, leader.last))
        };
        self.has_majority(id)
            && self.agrees_on_voters(id)
            && self.ring.row(id).voters().iter().filter(|it| self.has(**it)).all(follows)
    }

    /// The newest leader of a partition, if it is here.
    pub(crate) fn leader(&self, id: PartitionId) -> Option<ReplicaView<'_>> {
        self.machines.view(self.machines.leader(id).filter(|it| self.nodes.contains(it))?, id)
    }

    fn has_majority(&self, id: PartitionId) -> bool {
        let voters = self.ring.row(id).voters();
        2 * voters.iter().filter(|it| self.has(**it)).count() > voters.len()
    }

    /// During a move, the ring and the logs may name different voters.
    fn agrees_on_voters(&self, id: PartitionId) -> bool {
        let row = self.ring.row(id);
        let agrees = |view: ReplicaView<'_>| {
            let mut nodes = (0..self.machines.nodes.len()).map(id_of);
            view.damaged || nodes.all(|it| view.config.is_voter(it) == row.voters().contains(&it))
        };
        !row.is_moving()
            && self.nodes.iter().filter_map(|it| self.machines.view(*it, id)).all(agrees)
    }
}
