//! Whether a node is ready: the verdict behind `/health/ready`. The simulator compares it with the
//! truth.
//!
//! A load balancer takes a node out if it is not ready. If some partitions have lost their
//! majority, no other node could serve those keys either. So a node is ready as long as it serves
//! any keys.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::fmt;

use crate::engine::clients::topology::Topology;
use crate::engine::{Engine, EventualState, Shared};
use crate::event::Liveness;
use crate::eventual::is_founded;
use crate::ids::{Keyspace, NodeId, PartitionId};
use crate::ring::{Ring, State};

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
    /// An earlier release has stored its ring, which has not risen yet.
    Rise,
    /// It is about to stop.
    Stopping,
}

/// What one engine adds to the health of its node. The default is that of an engine in recovery.
#[derive(Clone, Debug, Default)]
pub struct Vitals {
    replicas: Vec<(PartitionId, Condition)>,
    /// The eventual replicas that the ring relies on, and that wait for their first record.
    empty: Vec<PartitionId>,
    /// Whether it hears a node of some eventual partition.
    hears_eventual: bool,
    serves_eventual: bool,
    knows_users: bool,
}

/// The state of a consensus replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Condition {
    Absent,
    /// It has a leader that commits.
    Led,
    Leaderless,
    /// It is damaged, and a leader has a majority without it.
    Refilling,
    /// It is damaged, and has no such leader.
    Damaged,
}

/// The cluster as one node sees it.
#[derive(Debug)]
pub struct Outlook<'r> {
    node: NodeId,
    ring: &'r Ring,
    up: BTreeSet<NodeId>,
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

impl Engine {
    /// Its vitals as of its last turn.
    pub fn vitals(&self) -> Vitals {
        let is_empty = |id: &PartitionId| {
            let facts = self.eventual_facts(*id).filter(|_| self.is_voter_of(*id));
            facts.is_some_and(|it| it.state == EventualState::Filling && it.records == 0)
        };
        Vitals {
            replicas: self.known_partitions().map(|id| (id, self.condition(id))).collect(),
            empty: self.eventual_partitions().filter(is_empty).collect(),
            hears_eventual: self.eventual_partitions().any(|id| self.first_of(id).is_some()),
            serves_eventual: self.serves_eventual(),
            knows_users: self.knows_users(),
        }
    }

    /// Whether `ROLE`, `HELLO` and `INFO` call this node a replica, because it can serve no key.
    pub fn is_cut_off(&self) -> bool {
        Topology::of(self).is_cut_off()
    }

    fn condition(&self, id: PartitionId) -> Condition {
        let Some(view) = self.view(id) else { return Condition::Absent };
        // A new replica begins like a damaged one, but it has lost nothing.
        if view.damaged && self.is_voter_of(id) {
            let is_led = view.leader.is_some() && !view.awaits_majority();
            if is_led { Condition::Refilling } else { Condition::Damaged }
        } else if view.has_working_leader() {
            Condition::Led
        } else {
            Condition::Leaderless
        }
    }

    fn is_voter_of(&self, id: PartitionId) -> bool {
        let Shared { ring, config, .. } = &self.shared;
        ring.row(id).voters().contains(&config.node)
    }
}

impl<'r> Outlook<'r> {
    /// Takes the newest ring of a node's engines, and the verdicts of its gossip.
    pub fn new(
        node: NodeId,
        ring: &'r Ring,
        members: impl Iterator<Item = (NodeId, Liveness)>,
    ) -> Self {
        let up = members.filter(|(member, liveness)| match liveness {
            Liveness::Alive => true,
            Liveness::Suspect => !matches!(ring.member(*member), Some((_, State::Out))),
            Liveness::Dead | Liveness::Left => false,
        });
        Self { node, ring, up: up.map(|(member, _)| member).chain([node]).collect() }
    }

    /// Whether that is the node itself, or one that gossip has not given up on.
    pub fn is_up(&self, node: NodeId) -> bool {
        self.up.contains(&node)
    }

    /// The partitions with fewer replicas on running nodes than they should have.
    pub fn under_replicated(&self) -> Vec<PartitionId> {
        self.ring.under_replicated(|node| self.is_up(node))
    }

    /// The health of the node, for clients of a keyspace. Only its driver knows whether it stops.
    pub fn health(&self, engines: &[Vitals], keyspace: Keyspace) -> Health {
        let replicas = || engines.iter().flat_map(|engine| &engine.replicas);
        let services: Vec<_> = replicas().map(|(id, it)| self.service(*id, *it)).collect();
        let lacking = replicas().zip(&services).filter(|(_, it)| !it.has_leader());
        let mut without_leader: Vec<_> = lacking.map(|((id, _), _)| *id).collect();
        without_leader.sort_unstable();

        let is_eventual = self.ring.eventual_keyspaces().has(keyspace);
        let (serves, loaded) = if is_eventual {
            let heard = engines.iter().any(|engine| engine.hears_eventual);
            (heard, engines.iter().all(|engine| engine.serves_eventual))
        } else {
            (serves_any(&services), engines.iter().all(|engine| engine.knows_users))
        };
        let is_founded = is_founded(self.ring);
        let missing: Vec<_> = self.ring.nodes().filter(|node| !self.is_up(*node)).collect();
        let is_cut_off = services.iter().all(|it| *it == Service::Impossible);
        let obstacle = if missing.is_empty() && self.is_beginning(engines) {
            Some(Obstacle::Leader)
        } else if serves && loaded && is_founded && !is_eventual && !self.ring.is_ready() {
            Some(Obstacle::Rise)
        } else if serves && loaded && (is_founded || services.contains(&Service::Seen)) {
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

    fn service(&self, id: PartitionId, condition: Condition) -> Service {
        let voters = self.ring.row(id).voters();
        let is_damaged = matches!(condition, Condition::Refilling | Condition::Damaged);
        let counts = |node: &&NodeId| self.is_up(**node) && !(is_damaged && **node == self.node);
        let has_majority = 2 * voters.iter().filter(counts).count() > voters.len();
        match condition {
            Condition::Led => Service::Seen,
            _ if !has_majority => Service::Impossible,
            Condition::Leaderless | Condition::Damaged if self.ring.keeps(self.node, id) => {
                Service::Missed
            }
            // The node forwards its commands. A replica that comes or goes may hear no leader.
            _ => Service::Expected,
        }
    }

    /// Whether a partition has yet to begin. That takes all its replicas, so the cluster would not
    /// survive the loss of a node now.
    fn is_beginning(&self, engines: &[Vitals]) -> bool {
        let ring = self.ring;
        // A row with a founder that was removed before its first start never begins.
        let is_member = |node| ring.nodes().any(|it| it == node);
        let begins = |id| ring.row(id).is_new() && ring.row(id).nodes().all(is_member);
        ring.partitioning().each_partition().any(begins)
            || engines.iter().flat_map(|it| &it.empty).any(|id| ring.row(*id).epoch.0 == 0)
    }
}

impl Service {
    fn has_leader(self) -> bool {
        matches!(self, Self::Seen | Self::Expected)
    }
}

/// Gossip tells only that nodes run. It counts unless the replicas here show that this is not
/// enough.
fn serves_any(services: &[Service]) -> bool {
    let has = |service| services.contains(&service);
    has(Service::Seen) || (has(Service::Expected) && !has(Service::Missed))
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Nodes(nodes) => {
                f.write_str(if nodes.len() == 1 { "waits for node" } else { "waits for nodes" })?;
                let mut all = nodes.iter().enumerate();
                all.try_for_each(|(at, it)| write!(f, "{} {}", if at > 0 { "," } else { "" }, it.0))
            }
            Self::Leader => f.write_str("waits for a leader"),
            Self::Loading => f.write_str("waits for the ring and the users"),
            Self::Rise => f.write_str(
                "waits for the upgrade of its data, during which no release before 0.7.0 may run",
            ),
            Self::Stopping => f.write_str("stops"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Service::{Expected, Impossible, Missed, Seen};
    use super::*;
    use crate::placement::{Placement, Site};
    use crate::ring::{Change, Level};

    #[test]
    fn a_node_is_not_ready_before_its_ring_has_risen() {
        let node = NodeId(1);
        let placement = Placement::first(&[Site { node, weight: 100, zone: 0 }], 1, 1);
        let mut ring = Ring::of_equals(&placement).founded_at(Level::RELEASE_0_6).with_id(7);
        for id in [PartitionId::RING, PartitionId(1)] {
            ring.apply(&Change::Reached(id, ring.row(id).epoch));
        }
        let replicas = Vec::from([(PartitionId(1), Condition::Led)]);
        let engines = [Vitals { replicas, knows_users: true, ..Vitals::default() }];
        let obstacle = |ring: &Ring| {
            Outlook::new(node, ring, core::iter::empty()).health(&engines, Keyspace(0)).obstacle
        };
        assert_eq!(obstacle(&ring), Some(Obstacle::Rise));
        ring.apply(&Change::Raise(ring.epoch(), Level::LOWEST));
        assert_eq!(obstacle(&ring), None);
    }

    #[test]
    fn a_node_serves_while_any_partition_has_a_leader() {
        assert!(serves_any(&[Seen, Impossible, Missed]));
        assert!(serves_any(&[Expected, Impossible]));
        assert!(!serves_any(&[Impossible, Impossible]));
        assert!(!serves_any(&[Expected, Missed]), "the nodes run, but have no leaders yet");
        assert!(!serves_any(&[]));
    }
}
