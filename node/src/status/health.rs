//! Whether a node is ready: the one reply behind `/health/ready`, the health service of gRPC and
//! the line at the start.

use driftless_core::NodeId;
use driftless_core::engine::{Health, Obstacle, Outlook};
use driftless_core::ring::Ring;

use super::{KEYSPACE_OF_LISTENERS, NodeStatus, lock};

impl NodeStatus {
    /// The health of this node, by the last facts of its engines.
    pub(crate) fn health(&self) -> Health {
        let engines: Vec<_> = self.vitals.iter().map(|it| lock(it).clone()).collect();
        let mut health = self.outlook(&self.ring()).health(&engines, KEYSPACE_OF_LISTENERS);
        if self.is_stopping() {
            health.obstacle = Some(Obstacle::Stopping);
        }
        health
    }

    pub(super) fn outlook<'r>(&self, ring: &'r Ring) -> Outlook<'r> {
        let members = lock(&self.members);
        Outlook::new(self.node, ring, members.iter().map(|(node, it)| (*node, it.liveness)))
    }
}

/// `node 2`, or `nodes 2, 3`.
pub(crate) fn named(nodes: &[NodeId]) -> String {
    let numbers: Vec<_> = nodes.iter().map(|node| node.0.to_string()).collect();
    format!("node{} {}", if nodes.len() == 1 { "" } else { "s" }, numbers.join(", "))
}
