//! Whether a node is ready: the one answer behind `/health/ready`, the health service of gRPC and
//! the line at the start.
//!
//! A load balancer takes a node out if it is not ready. If some partitions have lost their
//! majority, no other node could serve those keys either. So a node is ready as long as it serves
//! any keys.

use std::collections::BTreeSet;

use driftless_core::ring::Ring;
use driftless_core::{NodeId, PartitionId};

use super::{EngineFacts, NodeStatus, PartitionFacts, eventual_partitions, eventual_replicas};

/// The health of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Health {
    /// Why the node is not ready. `None` if it is.
    pub obstacle: Option<Obstacle>,
    /// The consensus partitions that have no working leader, as far as the node knows.
    pub without_leader: Vec<PartitionId>,
}

/// Why a node is not ready.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// The cluster cannot begin or go on without some of these nodes.
    Nodes(Vec<NodeId>),
    /// Enough nodes run, but no leader serves yet.
    Leader,
    /// It has not got the ring or the users yet.
    Loading,
    /// It is about to stop.
    Stopping,
}

/// What a node knows of one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Service {
    /// The replica here follows a leader that commits.
    Seen,
    /// The replica here has no such leader, though a majority runs.
    Missed,
    /// No replica here can tell, and a majority runs.
    Expected,
    /// No majority runs.
    Impossible,
}

impl NodeStatus {
    /// The health of this node, by the last facts of its engines.
    pub fn health(&self) -> Health {
        let (ring, engines, up) = (self.ring(), self.engines(), self.nodes_up());
        let is_up = |node: &NodeId| up.contains(node);
        let awaiting_majority = self.catch_up.awaiting_majority();
        let service = |facts: &PartitionFacts| {
            let (id, voters) = (facts.partition, ring.row(facts.partition).voters());
            let is_damaged = facts.replica.is_some_and(|replica| replica.damaged);
            let counts = |node: &&NodeId| is_up(node) && !(is_damaged && **node == self.node);
            let has_majority = 2 * voters.iter().filter(counts).count() > voters.len();
            let is_led = facts.leader.is_some() && !awaiting_majority.contains(&id);
            match facts.replica {
                Some(replica) if replica.commits && !is_damaged => Service::Seen,
                _ if !has_majority => Service::Impossible,
                // The node forwards its commands, while its replica is refilled.
                Some(_) if is_damaged && is_led => Service::Expected,
                // A replica that comes or goes may hear no leader. The node forwards its commands.
                Some(_) if self.keeps(id) => Service::Missed,
                _ => Service::Expected,
            }
        };
        let partitions = engines.iter().flat_map(|engine| &engine.partitions);
        let services: Vec<_> = partitions.map(|facts| (facts.partition, service(facts))).collect();
        let lacking = services.iter().filter(|(_, it)| !it.has_leader()).map(|(id, _)| *id);
        let without_leader = lacking.collect::<BTreeSet<_>>().into_iter().collect();

        let is_founded = ring.epoch().0 > 0;
        let (serves, loaded) = if self.has_eventual_doors() {
            let heard = eventual_partitions(&engines).iter().any(|facts| facts.first.is_some());
            (heard, engines.iter().all(|engine| engine.serves_eventual))
        } else {
            let services: Vec<_> = services.iter().map(|(_, service)| *service).collect();
            (serves_any(&services), engines.iter().all(|engine| engine.knows_users))
        };
        let missing: Vec<_> = ring.nodes().filter(|node| !is_up(node)).collect();
        let is_cut_off = services.iter().all(|(_, it)| *it == Service::Impossible);
        let obstacle = if self.is_stopping() {
            Some(Obstacle::Stopping)
        } else if missing.is_empty() && is_beginning(&ring, &engines) {
            Some(Obstacle::Leader)
        } else if serves && loaded && (is_founded || services.iter().any(|it| it.1.is_seen())) {
            None
        } else if !missing.is_empty() && (!is_founded || is_cut_off || (serves && !loaded)) {
            Some(Obstacle::Nodes(missing))
        } else if serves {
            Some(Obstacle::Loading)
        } else {
            Some(Obstacle::Leader)
        };
        Health { obstacle, without_leader }
    }
}

impl Service {
    fn is_seen(self) -> bool {
        self == Self::Seen
    }

    fn has_leader(self) -> bool {
        matches!(self, Self::Seen | Self::Expected)
    }
}

/// Whether a partition has yet to begin. That takes all its replicas, so the cluster would not
/// survive the loss of a node now.
fn is_beginning(ring: &Ring, engines: &[EngineFacts]) -> bool {
    // A row with a founder that was removed before its first start never begins.
    let is_member = |node| ring.nodes().any(|it| it == node);
    let begins = |id| ring.row(id).is_new() && ring.row(id).nodes().all(is_member);
    ring.partitioning().each_partition().any(begins)
        || eventual_replicas(engines).any(|it| {
            it.damaged && it.facts.records == 0 && ring.row(it.facts.partition).epoch.0 == 0
        })
}

/// `node 2`, or `nodes 2, 3`.
pub(crate) fn named(nodes: &[NodeId]) -> String {
    let numbers: Vec<_> = nodes.iter().map(|node| node.0.to_string()).collect();
    format!("node{} {}", if nodes.len() == 1 { "" } else { "s" }, numbers.join(", "))
}

/// Gossip tells only that nodes run. It counts unless the replicas here show that this is not
/// enough.
fn serves_any(services: &[Service]) -> bool {
    let has = |service| services.contains(&service);
    has(Service::Seen) || (has(Service::Expected) && !has(Service::Missed))
}

impl std::fmt::Display for Obstacle {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Nodes(nodes) => write!(f, "waits for {}", named(nodes)),
            Self::Leader => f.write_str("waits for a leader"),
            Self::Loading => f.write_str("waits for the ring and the users"),
            Self::Stopping => f.write_str("stops"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Service::{Expected, Impossible, Missed, Seen};
    use super::*;

    #[test]
    fn a_node_serves_while_any_partition_has_a_leader() {
        assert!(serves_any(&[Seen, Impossible, Missed]));
        assert!(serves_any(&[Expected, Impossible]));
        assert!(!serves_any(&[Impossible, Impossible]));
        assert!(!serves_any(&[Expected, Missed]), "the nodes run, but have no leaders yet");
        assert!(!serves_any(&[]));
    }
}
