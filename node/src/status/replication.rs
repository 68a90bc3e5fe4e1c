//! The partitions that lack replicas: the one count behind `/health`, `driftless status`, the page
//! and the metrics.

use driftless_core::ring::State;
use driftless_core::{NodeId, PartitionId};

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
        let ring = self.ring();
        let outlook = self.outlook(&ring);
        let down = ring
            .members()
            .iter()
            .filter(|(member, state)| !outlook.is_up(member.node) && *state != State::Out);
        let under_replicated = outlook.under_replicated();
        Replication {
            eventual: under_replicated.iter().filter(|id| ring.is_eventual(**id)).count(),
            under_replicated,
            down: down.map(|(member, _)| member.node).collect(),
        }
    }
}

impl Replication {
    /// The problem, with the remedy that loses nothing.
    pub(crate) fn problem(&self) -> Option<String> {
        self.problem_if(|_| false)
    }

    /// The same, if some of the missing nodes are known to run.
    pub(crate) fn problem_if(&self, runs: impl Fn(NodeId) -> bool) -> Option<String> {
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
        let stopped: Vec<_> = self.down.iter().copied().filter(|node| !runs(*node)).collect();
        let remedy = match (stopped.as_slice(), self.down.as_slice()) {
            ([], []) => "`driftless ring status` shows the moves that add replicas".to_owned(),
            ([], cut_off) => format!("restore the connection to {}", named(cut_off)),
            (stopped, _) => format!("start {} again, which loses nothing", named(stopped)),
        };
        Some(format!("{subject} under-replicated: {remedy}"))
    }
}
