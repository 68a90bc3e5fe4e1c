//! The checkers' view of the whole cluster: the last state of each replica, and the committed
//! entries of each partition.

use driftless_core::ring::Ring;
use driftless_core::{Boot, Index, NodeId, PartitionId, Term};

use super::lost_writes::Forgotten;
use super::observe::{Moment, NodeSet, Observed, ReplicaState, Voters};
use super::repair_is_new::LogTimes;
use super::term_start_kept::TermStart;
use super::terms::Terms;
use super::{Setup, Violation, hash};
use crate::coverage::excuse::Excuse;
use crate::hardware::network::MAX_NODES;

/// The violations found, up to a limit: a broken run violates many invariants.
#[derive(Debug, Default)]
pub struct Violations {
    /// When the current event happened.
    pub at: Moment,
    /// Whether acknowledged writes may be lost.
    may_lose_writes: bool,
    /// Whether an operator has accepted a loss of any size. Then only [`KEPT`] must hold.
    has_accepted_loss: bool,
    /// The same for the one replica that is being checked.
    pub(super) predates_accepted_loss: bool,
    /// Whether faults are unfair, so that only safety has to hold.
    pub(super) skips_bounds: bool,
    list: Vec<Violation>,
}

/// Checkers whose invariants hold even after the accepted loss of most disks.
const KEPT: [&str; 17] = [
    super::best_copy_leads::NAME,
    super::one_owner::NAME,
    super::config_overlap::NAME,
    super::election_safety::NAME,
    super::term_start_kept::NAME,
    super::promise_is_durable::NAME,
    super::boot_grows::NAME,
    super::membership_lattice::NAME,
    super::members_converged::NAME,
    super::false_suspicion::NAME,
    super::gossip::belief_is_grounded::NAME,
    super::gossip::news_spreads::NAME,
    super::gossip::probes_go_on::NAME,
    super::gossip::views_are_compared::NAME,
    super::liveness::CONVERGED,
    super::liveness::LIVENESS,
    super::liveness::TERM_GROWTH,
];

impl Violations {
    /// The most violations to keep.
    const MAX: usize = 64;

    /// No violations yet.
    pub fn new(may_lose_writes: bool) -> Self {
        Self { may_lose_writes, ..Self::default() }
    }

    /// Whether acknowledged writes may be lost.
    pub fn may_lose_writes(&self) -> bool {
        self.may_lose_writes
    }

    /// Acknowledged writes are lost, and an operator has accepted that.
    pub(crate) fn excuse_lost_writes(&mut self) {
        self.may_lose_writes = true;
        self.has_accepted_loss = true;
    }

    /// From now on, a shorter log may be the later one.
    pub(super) fn expect_lost_writes(&mut self) {
        self.may_lose_writes = true;
    }

    pub(super) fn first_mut(&mut self) -> Option<&mut Violation> {
        self.list.first_mut()
    }

    /// Records a violation. `what` is called only if it is kept.
    #[cold]
    pub fn report(&mut self, checker: &'static str, what: impl FnOnce() -> String) {
        if self.skips_bounds && super::bounds::is_bound(checker) {
            return;
        }
        let is_excused = !KEPT.contains(&checker)
            && (self.has_accepted_loss
                || Excuse::AcceptedLoss.count_if(self.predates_accepted_loss));
        if self.list.len() < Self::MAX && !is_excused {
            self.list.push(Violation { checker, at: self.at, what: what() });
        }
    }

    /// All violations.
    pub fn list(&self) -> &[Violation] {
        &self.list
    }
}

/// The parts of a committed entry that the checkers compare.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Committed {
    /// Its term.
    pub term: Term,
    /// Hash of its bytes; 0 if no checker has seen them.
    pub hash: u64,
    /// Hash of the store's digest after it is applied; 0 if no turn ended there.
    pub digest: u64,
    /// Log time after it is applied; valid if `digest` is.
    pub stamp_ms: u64,
}

/// The checkers' view of one replica.
#[derive(Debug)]
pub struct Replica {
    /// Its node.
    pub node: NodeId,
    /// Its last state; while it is down, the state before it stopped.
    pub state: ReplicaState,
    /// The terms of its entries.
    pub terms: Terms,
    /// Its last match indexes, if it leads.
    pub matched: Vec<(NodeId, Index)>,
    /// Whether its process runs.
    pub up: bool,
    /// Whether a fault has damaged its disk, and it has not been repaired since.
    pub disk_damaged: bool,
    /// The commit index of the partition when its disk was last damaged.
    pub damaged_at: Index,
    /// When its log last grew, and when it was last damaged.
    pub log_times: LogTimes,
    /// The term of the leader that has learned of its damage, while the damage lasts.
    pub damage_known_in: Option<Term>,
    /// Whether its disk was restored from an old copy since its last start.
    pub put_back: bool,
    /// The current boot of its process.
    pub boot: Boot,
    /// How often its process has started.
    pub starts: u64,
    /// Its disk holds the entries up to here, whatever it reports. After a restart it counts only
    /// what it has synced again, though its earlier boot had synced more.
    pub kept: Index,
    /// Its disk held the entries up to here when it began to count as damaged while it ran.
    pub held_intact: Index,
    /// Whether its durable index is certain. After a restart it may have read its log from a cache,
    /// and must sync that first.
    pub trusted: bool,
    /// The applied index of its earlier boots.
    pub replay_until: Index,
    /// When it last ceased to lead.
    pub led_until: Moment,
    /// The newest term and vote that are known to be on its disk.
    pub proven: (Term, Option<NodeId>),
    /// When its node has last deleted it, with all its promises.
    pub deleted_at: Option<Moment>,
}

impl Replica {
    fn new(partition: PartitionId, node: NodeId) -> Self {
        Self {
            node,
            state: ReplicaState::empty(partition),
            terms: Terms::default(),
            matched: Vec::new(),
            up: false,
            disk_damaged: false,
            damaged_at: Index(0),
            log_times: LogTimes::default(),
            damage_known_in: None,
            put_back: false,
            boot: Boot(0),
            starts: 0,
            kept: Index(0),
            held_intact: Index(0),
            trusted: false,
            replay_until: Index(0),
            led_until: Moment(0),
            proven: (Term(0), None),
            deleted_at: None,
        }
    }

    /// Its node has deleted it. After a crash it may be there again.
    pub fn delete(&mut self, at: Moment) {
        let Self { disk_damaged, boot, starts, led_until, log_times, .. } = *self;
        let empty = Self::new(self.state.partition, self.node);
        let state = ReplicaState { damaged: true, ..empty.state };
        *self = Self {
            state,
            disk_damaged,
            boot,
            starts,
            led_until,
            log_times,
            deleted_at: Some(at),
            ..empty
        };
    }

    /// The last entry on its disk, by its own account.
    pub(crate) fn durable(&self) -> Index {
        self.state.durable.max(self.kept)
    }

    /// Whether its disk is known to hold an entry of this term or a later one.
    pub(crate) fn has_reached(&self, term: Term) -> bool {
        self.terms.at(self.durable().min(self.terms.last())) >= Some(term)
    }

    /// The last entry that must survive a power cut.
    pub(crate) fn promised(&self) -> Index {
        if self.trusted { self.durable() } else { self.kept }
    }

    /// Whether it has this entry on disk, by its own account.
    pub(crate) fn holds(&self, index: Index, term: Term) -> bool {
        !self.state.damaged && self.has_on_disk(index, term)
    }

    /// The same, or it had the entry before it learned of a boot that it has missed. An earlier
    /// acknowledgement may still be on its way, and is true.
    pub(crate) fn has_held(&self, index: Index, term: Term) -> bool {
        (!self.state.damaged || index <= self.held_intact) && self.has_on_disk(index, term)
    }

    fn has_on_disk(&self, index: Index, term: Term) -> bool {
        self.durable() >= index
            && (index <= self.terms.before() || self.terms.at(index) == Some(term))
    }

    /// Records a term and vote that its disk is known to hold.
    pub(crate) fn prove(&mut self, term: Term, vote: Option<NodeId>) {
        if term > self.proven.0 || (term == self.proven.0 && self.proven.1.is_none()) {
            self.proven = (term, vote);
        }
    }
}

/// The checkers' view of one partition.
#[derive(Debug)]
pub struct Partition {
    /// Its id.
    pub id: PartitionId,
    /// Whether its voters may change.
    pub moves: bool,
    /// Its voters: those of the settings, or else the last ones committed.
    pub voters: Voters,
    /// Its replicas. If it moves, every node has one here, which may never run.
    pub replicas: Vec<Replica>,
    /// By node: its position among the replicas.
    places: [Option<u8>; MAX_NODES + 1],
    /// Committed entries, from index 1 on.
    pub committed: Vec<Committed>,
    /// First index and term of each range of committed entries. The term is that of the first
    /// replica that knew of the commit. Terms rise.
    pub committed_in: Vec<(Index, Term)>,
    /// The newest committed entry that is the first one of its term.
    pub term_start: TermStart,
    /// Whether memory corruption has changed keys of a replica.
    pub corrupted: bool,
    /// Whether corrupted keys were kept because no replica had the right ones. Their values are
    /// unknown.
    pub keeps_wrong_keys: bool,
    /// What power cuts have taken from its replicas.
    pub forgotten: Forgotten,
}

impl Partition {
    /// A partition before its first entry.
    pub fn new(id: PartitionId, members: &[NodeId], moves: bool) -> Self {
        let sets = [members.iter().copied().collect(), NodeSet(0)];
        let replicas = members.iter().map(|&node| Replica::new(id, node)).collect();
        Self {
            id,
            replicas,
            moves,
            voters: Voters { sets, ..Voters::default() },
            places: std::array::from_fn(|node| {
                members.iter().position(|member| member.0 as usize == node).map(|at| at as u8)
            }),
            committed: Vec::new(),
            committed_in: Vec::new(),
            term_start: TermStart::default(),
            corrupted: false,
            keeps_wrong_keys: false,
            forgotten: Forgotten::default(),
        }
    }

    /// Number of starts of its replicas.
    pub fn starts(&self) -> u64 {
        self.replicas.iter().map(|replica| replica.starts).sum()
    }

    /// The voters that a replica has to go by.
    pub(crate) fn voters_of(&self, state: &ReplicaState) -> Voters {
        if self.moves { state.voters } else { self.voters }
    }

    /// The nodes of the replicas of which something holds.
    pub(crate) fn nodes_where(&self, holds: impl Fn(&Replica) -> bool) -> NodeSet {
        self.replicas.iter().filter(|replica| holds(replica)).map(|replica| replica.node).collect()
    }

    /// Whether a replica is the sole voter and had this entry, whose commit nobody has seen. It may
    /// commit and apply such entries while it recovers.
    pub(super) fn commits_alone(
        &self,
        replica: &Replica,
        state: &ReplicaState,
        index: Index,
    ) -> bool {
        index > self.commit()
            && replica.terms.at(index).is_some()
            && self.voters_of(state).is_quorum(self.nodes_where(|it| it.node == replica.node))
    }

    /// The last index known to be committed.
    pub(crate) fn commit(&self) -> Index {
        Index(self.committed.len() as u64)
    }

    /// A committed entry.
    pub(crate) fn committed(&self, index: Index) -> Option<&Committed> {
        self.committed.get(usize::try_from(index.0.checked_sub(1)?).ok()?)
    }

    /// A committed entry, to add what becomes known later.
    pub(crate) fn committed_mut(&mut self, index: Index) -> Option<&mut Committed> {
        self.committed.get_mut(usize::try_from(index.0.checked_sub(1)?).ok()?)
    }

    /// The position of a node among the replicas.
    pub(crate) fn place(&self, node: NodeId) -> Option<usize> {
        self.places.get(node.0 as usize)?.map(usize::from)
    }

    /// The last index that every leader of a term after `term` must hold.
    pub(crate) fn commit_before(&self, term: Term) -> Index {
        match self.committed_in.iter().find(|(_, seen_in)| *seen_in >= term) {
            Some((first, _)) => first.previous(),
            None => self.commit(),
        }
    }

    /// Records the next committed entry.
    pub(crate) fn commit_next(
        &mut self,
        entry: Option<(Term, &[u8])>,
        fallback: Term,
        seen_in: Term,
    ) {
        let (term, hash) =
            entry.map_or((fallback, 0), |(term, bytes)| (term, hash::of_bytes(bytes)));
        self.committed.push(Committed { term, hash, digest: 0, stamp_ms: 0 });
        if self.committed_in.last().is_none_or(|(_, last)| *last < seen_in) {
            self.committed_in.push((self.commit(), seen_in));
        }
    }
}

/// One replica before and after a turn.
#[derive(Clone, Copy)]
pub struct Change<'a> {
    /// Its node.
    pub node: NodeId,
    /// Its position among the partition's replicas.
    pub place: usize,
    /// Its state before.
    pub old: ReplicaState,
    /// Its state now.
    pub new: &'a Observed<'a>,
    /// Whether it was just recovered, so that it may have forgotten unsynced state.
    pub fresh: bool,
}

impl Change<'_> {
    /// Whether it has begun to lead.
    pub(crate) fn leads_newly(&self) -> bool {
        use driftless_core::Role::Leader;
        let old = &self.old;
        let new = &self.new.state;
        new.role == Leader && (self.fresh || old.role != Leader || old.term != new.term)
    }

    /// For messages: `partition 1, node 2`.
    pub(crate) fn who(&self) -> String {
        format!("partition {}, node {}", self.old.partition.0, self.node.0)
    }
}

/// Partitions by id.
#[derive(Debug, Default)]
pub struct ClusterView {
    partitions: Vec<Partition>,
}

impl ClusterView {
    /// The partitions of a cluster that has not started.
    pub fn new(setup: &Setup) -> Self {
        let all: Vec<NodeId> = (1..=setup.nodes).map(NodeId).collect();
        let rows = [&[][..]].into_iter().chain(setup.replicas.iter().map(Vec::as_slice));
        let partition = |(id, nodes)| {
            Partition::new(PartitionId(id), if setup.moves { &all } else { nodes }, setup.moves)
        };
        Self { partitions: (0..).zip(rows).map(partition).collect() }
    }

    /// Adds the new partitions of a ring, and forgets the replicas of those that it has dropped.
    pub fn follow(&mut self, ring: &Ring, setup: &Setup) {
        let all: Vec<NodeId> = (1..=setup.nodes).map(NodeId).collect();
        let end = ring.reshard().map_or(ring.partitioning().end(), |reshard| reshard.to.end());
        for id in self.partitions.len() as u32..end.0 {
            self.partitions.push(Partition::new(PartitionId(id), &all, true));
        }
        let is_foreign = |id| ring.has_dropped(id) || ring.is_eventual(id);
        for partition in self.partitions.iter_mut().filter(|it| is_foreign(it.id)) {
            *partition = Partition::new(partition.id, &[], true);
        }
    }

    /// A partition.
    pub fn partition(&self, id: PartitionId) -> Option<&Partition> {
        self.partitions.get(id.0 as usize)
    }

    /// A partition, mutable.
    pub(crate) fn partition_mut(&mut self, id: PartitionId) -> Option<&mut Partition> {
        self.partitions.get_mut(id.0 as usize)
    }

    /// All partitions.
    pub fn partitions(&self) -> impl Iterator<Item = &Partition> {
        self.partitions.iter().filter(|partition| !partition.replicas.is_empty())
    }

    /// All partitions, mutable.
    pub(crate) fn partitions_mut(&mut self) -> impl Iterator<Item = &mut Partition> {
        self.partitions.iter_mut()
    }

    /// All replicas on a node.
    pub(crate) fn on_node(&mut self, node: NodeId) -> impl Iterator<Item = &mut Replica> {
        let replicas = self.partitions.iter_mut().flat_map(|partition| &mut partition.replicas);
        replicas.filter(move |replica| replica.node == node)
    }
}
