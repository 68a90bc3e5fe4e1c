//! The partitions that lack replicas: the one count behind `/health`, `driftless status`, the page
//! and the metrics.

use std::collections::BTreeSet;

use driftless_core::ring::State;
use driftless_core::{Liveness, NodeId, PartitionId};

use super::NodeStatus;
use super::health::named;

/// How far the cluster is from its replication factor, by the ring and the gossip.
#[derive(Debug)]
pub(crate) struct Replication {
    pub(crate) under_replicated: Vec<PartitionId>,
    /// How many of them are eventual.
    eventual: usize,
    /// The members that should run, and do not.
    down: Vec<NodeId>,
}

impl NodeStatus {
    pub(crate) fn replication(&self) -> Replication {
        let (ring, up) = (self.ring(), self.nodes_up());
        let down = ring
            .members()
            .iter()
            .filter(|(member, state)| !up.contains(&member.node) && *state != State::Out);
        let under_replicated = ring.under_replicated(|node| up.contains(&node));
        Replication {
            eventual: under_replicated.iter().filter(|id| ring.is_eventual(**id)).count(),
            under_replicated,
            down: down.map(|(member, _)| member.node).collect(),
        }
    }

    /// This node, and those that gossip has not given up on.
    pub(super) fn nodes_up(&self) -> BTreeSet<NodeId> {
        let members = self.members().into_iter();
        let up =
            members.filter(|(_, it)| matches!(it.liveness, Liveness::Alive | Liveness::Suspect));
        up.map(|(node, _)| node).chain([self.node]).collect()
    }
}

impl Replication {
    /// The problem, with the remedy that loses nothing.
    pub(crate) fn problem(&self) -> Option<String> {
        let subject = match (self.under_replicated.len() - self.eventual, self.eventual) {
            (0, 0) => return None,
            (1, 0) => "1 partition is".to_owned(),
            (0, 1) => "1 eventual partition is".to_owned(),
            (consensus, 0) => format!("{consensus} partitions are"),
            (0, eventual) => format!("{eventual} eventual partitions are"),
            (consensus, eventual) => {
                format!("{consensus} consensus and {eventual} eventual partitions are")
            }
        };
        let remedy = match self.down.as_slice() {
            [] => "`driftless ring status` shows the moves that add replicas".to_owned(),
            down => format!("start {} again, which loses nothing", named(down)),
        };
        Some(format!("{subject} under-replicated: {remedy}"))
    }
}
