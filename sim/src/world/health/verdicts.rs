//! Asks a node for its verdicts, by the code of a real node, and compares them with its side.

use std::fmt;

use driftless_core::engine::{Health, Judge, Obstacle, Outlook};
use driftless_core::{Engine, Index, Keyspace, PartitionId, Role};

use crate::coverage::rare::Rare;
use crate::hardware::queue::Time;
use crate::machines::Machines;
use crate::machines::side::Side;
use crate::machines::tracing::id_of;
use crate::options::Options;

/// The keyspace for which a node judges its readiness.
const KEYSPACE: Keyspace = Keyspace(0);

/// A verdict that is wrong at the moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Mistake {
    pub(super) node: usize,
    pub(super) claim: Claim,
    /// Whether the node may have to learn the truth from gossip, which is slower than heartbeats.
    pub(super) needs_gossip: bool,
}

/// What a node says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Claim {
    Ready,
    NotReady(Obstacle),
    Master,
    Replica,
    Led(PartitionId),
    Leaderless(PartitionId),
    Replicated(PartitionId),
    UnderReplicated(PartitionId),
    CaughtUp(PartitionId),
    /// It is caught up, with a replica that has applied only this much.
    CaughtUpAt(PartitionId, Index),
}

/// One node with its verdicts, and the truth.
struct Comparison<'m> {
    machines: &'m Machines,
    node: usize,
    side: Side<'m>,
    health: Health,
    under_replicated: Vec<PartitionId>,
    is_caught_up: bool,
    mistakes: Vec<Mistake>,
}

/// The mistakes of a node. `None` unless it runs, and has had a clear side since some time.
pub(super) fn mistakes(
    node: usize,
    since: Time,
    machines: &Machines,
    options: &Options,
) -> Option<Vec<Mistake>> {
    let side = machines.side(node, since)?;
    let gossip = machines.nodes[node].gossip.machine.as_ref()?;
    let outlook =
        Outlook::new(id_of(node), side.ring, gossip.members().map(|it| (it.node, it.liveness)));
    let vitals: Vec<_> = machines.engines_at(node).map(Engine::vitals).collect();
    let mut comparison = Comparison {
        machines,
        node,
        side,
        health: outlook.health(&vitals, KEYSPACE),
        under_replicated: outlook.under_replicated(),
        is_caught_up: machines.engines_at(node).all(|it| Judge::default().judge(it).is_caught_up()),
        mistakes: Vec::new(),
    };
    comparison.compare(options);
    Some(comparison.mistakes)
}

impl Comparison<'_> {
    fn compare(&mut self, options: &Options) {
        let ring = self.side.ring;
        let mut serves_all = true;
        let mut serves_none = true;
        let mut keeps_all = true;
        for id in ring.partitioning().each_partition() {
            let serves = self.side.serves(id);
            let lacks = self.side.lacks_majority(id);
            let keeps = ring.keeps(id_of(self.node), id);
            if serves && self.health.without_leader.contains(&id) {
                self.note(Claim::Leaderless(id), !keeps);
            } else if lacks && self.reports_leader(id) {
                self.note(Claim::Led(id), !keeps);
            }
            if keeps && self.is_caught_up && !self.never_begins(id) {
                self.compare_progress(id, lacks);
            }
            self.compare_replication(id);
            serves_all = serves_all && serves;
            serves_none = serves_none && lacks;
            keeps_all &= keeps;
        }
        let is_large = options.nodes > options.limits.mesh_nodes;
        let says = |is_cut_off| {
            self.machines.engines_at(self.node).any(|it| it.is_cut_off() == is_cut_off)
        };
        if serves_none && ring.eventual_keyspaces().is_empty() && says(false) {
            self.note(Claim::Master, is_large);
        } else if ring.partitioning().each_partition().any(|id| self.side.serves(id)) && says(true)
        {
            self.note(Claim::Replica, is_large);
        }
        let is_useless = serves_none && !ring.eventual_keyspaces().has(KEYSPACE);
        match self.health.obstacle.clone() {
            None if is_useless => self.note(Claim::Ready, !keeps_all),
            Some(_) if is_useless => Rare::NotReadyInMinority.count(),
            Some(why) if serves_all && self.has_begun() => {
                self.note(Claim::NotReady(why), !keeps_all);
            }
            None if serves_all && !self.side.has_all_nodes() => Rare::ReadyInMajority.count(),
            _ => {}
        }
    }

    /// `driftless status` also counts a partition as served if any node leads it.
    fn reports_leader(&self, id: PartitionId) -> bool {
        !self.health.without_leader.contains(&id)
            || self.machines.view(self.node, id).is_some_and(|it| it.role == Role::Leader)
    }

    /// The node says that it is caught up, and is a voter of this partition.
    fn compare_progress(&mut self, id: PartitionId, lacks_majority: bool) {
        let applied = self.machines.view(self.node, id).map_or(Index(0), |it| it.applied);
        if lacks_majority {
            self.note(Claim::CaughtUp(id), false);
        } else if self.side.leader(id).is_some_and(|leader| applied < leader.commit) {
            self.note(Claim::CaughtUpAt(id, applied), false);
        }
    }

    /// Whether a node of a partition was removed before the replica here got a first entry, and
    /// before the ring heard of a leader. The manual leaves it out of being caught up.
    fn never_begins(&self, id: PartitionId) -> bool {
        let ring = self.side.ring;
        let row = ring.row(id);
        row.is_new()
            && row.nodes().any(|node| ring.nodes().all(|member| member != node))
            && self.machines.view(self.node, id).is_none_or(|it| it.last == Index(0))
    }

    fn compare_replication(&mut self, id: PartitionId) {
        let ring = self.side.ring;
        let is_listed = self.under_replicated.contains(&id);
        if !is_listed && !ring.row(id).voters().iter().all(|it| self.side.has(*it)) {
            self.note(Claim::Replicated(id), true);
        } else if is_listed && self.side.has_all_nodes() && ring.is_settled() {
            self.note(Claim::UnderReplicated(id), true);
        }
    }

    /// Whether the founding is over, and the eventual keyspaces are no reason to wait.
    fn has_begun(&self) -> bool {
        let ring = self.side.ring;
        let mut eventual = self.machines.engines_at(self.node).flat_map(Engine::eventual_views);
        ring.partitioning().each_partition().all(|id| !ring.row(id).is_new())
            && eventual.all(|view| view.filled)
            && (self.side.has_all_nodes() || !ring.eventual_keyspaces().has(KEYSPACE))
    }

    fn note(&mut self, claim: Claim, needs_gossip: bool) {
        self.mistakes.push(Mistake { node: self.node, claim, needs_gossip });
    }
}

impl fmt::Display for Claim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ready => write!(f, "it is ready, but it reaches no majority"),
            Self::NotReady(why) => write!(f, "it {why}, but it reaches all leaders"),
            Self::Master => write!(f, "it is a master, but it reaches no majority"),
            Self::Replica => write!(f, "it is a replica, but it reaches a leader"),
            Self::Led(id) => write!(f, "p{} has a leader, but it reaches no majority", id.0),
            Self::Leaderless(id) => write!(f, "p{} has no leader, but it reaches one", id.0),
            Self::Replicated(id) => write!(f, "p{} has all replicas, but one is away", id.0),
            Self::UnderReplicated(id) => write!(f, "p{} lacks a replica, but all run", id.0),
            Self::CaughtUp(id) => write!(f, "it is caught up, but p{} has no majority", id.0),
            Self::CaughtUpAt(id, index) => {
                write!(f, "it is caught up, but p{} stays behind at {}", id.0, index.0)
            }
        }
    }
}
