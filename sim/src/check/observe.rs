//! A replica as a small plain value, so that checkers can be tested without an engine.

use driftless_core::engine::Config;
use driftless_core::{Epoch, Index, NodeId, PartitionId, ReplicaView, Role, Term};

/// A moment of virtual time, in nanoseconds since the start of the run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Moment(pub u64);

impl Moment {
    /// This many milliseconds later.
    #[must_use]
    pub(crate) const fn plus_ms(self, ms: u64) -> Self {
        Self(self.0.saturating_add(ms.saturating_mul(1_000_000)))
    }

    /// This many milliseconds earlier, or the start.
    #[must_use]
    pub(crate) const fn minus_ms(self, ms: u64) -> Self {
        Self(self.0.saturating_sub(ms.saturating_mul(1_000_000)))
    }
}

/// Some nodes, one bit each.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NodeSet(pub u8);

impl FromIterator<NodeId> for NodeSet {
    fn from_iter<I: IntoIterator<Item = NodeId>>(nodes: I) -> Self {
        Self(nodes.into_iter().fold(0, |set, node| set | 1 << (node.0 - 1)))
    }
}

impl NodeSet {
    /// Whether a node is one of them.
    pub fn has(self, node: NodeId) -> bool {
        self.0 >> (node.0 - 1) & 1 == 1
    }
}

/// The voters of a configuration.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Voters {
    /// A quorum has a majority of each set. The second one is empty unless voters change.
    pub sets: [NodeSet; 2],
    /// The epoch of the configuration.
    pub epoch: Epoch,
}

impl Voters {
    fn of(config: &Config) -> Self {
        let set = |nodes: &[NodeId]| nodes.iter().copied().collect();
        Self { sets: [set(&config.voters), set(&config.outgoing)], epoch: config.epoch }
    }

    /// Whether a node is one of them.
    pub fn has(self, node: NodeId) -> bool {
        self.sets[0].has(node) || self.sets[1].has(node)
    }

    /// Whether some nodes are a quorum.
    pub(crate) fn is_quorum(self, nodes: NodeSet) -> bool {
        let majority = |set: NodeSet| (set.0 & nodes.0).count_ones() > set.0.count_ones() / 2;
        majority(self.sets[0]) && (self.sets[1].0 == 0 || majority(self.sets[1]))
    }
}

/// The state of a replica between two turns: the plain part of [`ReplicaView`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplicaState {
    /// The partition.
    pub partition: PartitionId,
    /// Its role.
    pub role: Role,
    /// Its term.
    pub term: Term,
    /// Its vote in this term.
    pub vote: Option<NodeId>,
    /// The leader, as far as it knows.
    pub leader: Option<NodeId>,
    /// Its commit index.
    pub commit: Index,
    /// Its applied index.
    pub applied: Index,
    /// The index before its first entry in memory.
    pub before: Index,
    /// Its last index.
    pub last: Index,
    /// The last index on its disk.
    pub durable: Index,
    /// Whether it has lost durable state to damage.
    pub damaged: bool,
    /// Leader: the followers that it does not count until they are repaired.
    pub damaged_followers: NodeSet,
    /// Leader: the followers that get no entries, because their disks are full.
    pub spared: NodeSet,
    /// Whether it knows that its keys are wrong.
    pub corrupt: bool,
    /// Digest of its keys, at `applied`.
    pub digest: u128,
    /// Whether a part of the next entry is applied already.
    pub within_entry: bool,
    /// The stamp of its last applied entry, in milliseconds.
    pub stamp_ms: u64,
    /// The voters of its last configuration.
    pub voters: Voters,
    /// Those of the last one that it knows to be committed.
    pub committed_voters: Voters,
}

impl ReplicaState {
    /// The plain part of a view.
    pub fn of(view: &ReplicaView<'_>) -> Self {
        let voters = Voters::of(view.config);
        let committed = view.config_at(view.commit);
        let is_committed = std::ptr::eq(committed, view.config);
        Self {
            partition: view.partition,
            role: view.role,
            term: view.term,
            vote: view.vote,
            leader: view.leader,
            commit: view.commit,
            applied: view.applied,
            before: view.before,
            last: view.last,
            durable: view.durable,
            damaged: view.damaged,
            damaged_followers: view.damaged_followers().collect(),
            spared: view.spared().collect(),
            corrupt: view.corrupt,
            within_entry: view.within_entry,
            digest: view.digest,
            stamp_ms: view.stamp_ms,
            voters,
            committed_voters: if is_committed { voters } else { Voters::of(committed) },
        }
    }

    /// A replica before its first entry.
    pub fn empty(partition: PartitionId) -> Self {
        Self {
            partition,
            role: Role::Follower,
            term: Term(0),
            vote: None,
            leader: None,
            commit: Index(0),
            applied: Index(0),
            before: Index(0),
            last: Index(0),
            durable: Index(0),
            damaged: false,
            damaged_followers: NodeSet(0),
            spared: NodeSet(0),
            corrupt: false,
            digest: 0,
            within_entry: false,
            stamp_ms: 0,
            voters: Voters::default(),
            committed_voters: Voters::default(),
        }
    }
}

/// Access to the entries of a replica.
pub trait Entries {
    /// Term and bytes of an entry, if it is in memory.
    fn entry(&self, index: Index) -> Option<(Term, &[u8])>;
}

impl Entries for ReplicaView<'_> {
    fn entry(&self, index: Index) -> Option<(Term, &[u8])> {
        ReplicaView::entry(self, index)
    }
}

/// A replica as a checker sees it.
#[derive(Clone, Copy)]
pub struct Observed<'a> {
    /// Its plain part.
    pub state: ReplicaState,
    /// Leader: the last index that each other voter is known to have on disk.
    pub matched: &'a [(NodeId, Index)],
    /// Its entries.
    pub log: &'a dyn Entries,
}

impl<'a> Observed<'a> {
    /// Wraps a view of the core.
    pub fn of(view: &'a ReplicaView<'a>) -> Self {
        Self { state: ReplicaState::of(view), matched: view.matched, log: view }
    }
}
