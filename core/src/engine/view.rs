//! A view of a replica from outside, for checks, status and metrics. It cannot change the replica.

use alloc::string::String;
use alloc::vec::Vec;

use crate::command::connection::{EventualFacts, Measured};
use crate::config::Reads;
use crate::context::Done;
use crate::crdt::Crdt;
use crate::engine::clients::topology::Topology;
use crate::engine::partitions::Partition;
use crate::engine::{Engine, Shared};
use crate::entry;
use crate::eventual::first_of;
use crate::headroom::Occupancy;
use crate::ids::{Index, KEYSPACES, Key, Keyspace, NodeId, PartitionId, Term};
use crate::latency::Histogram;
use crate::message;
use crate::outputs::WorkDone;
use crate::placement::Partitioning;
use crate::quorum::Config;
use crate::raft::{Leading, Role, Side};
use crate::replica::{Replica, Rounds};
use crate::session::{Kind, RecentError};
use crate::store::Store;
use crate::time::{Instant, Span, Stamp, WallTime};

/// A view of a replica from outside.
#[derive(Clone, Copy, Debug)]
pub struct ReplicaView<'e> {
    /// The partition.
    pub partition: PartitionId,
    /// The role of the replica.
    pub role: Role,
    /// Its term.
    pub term: Term,
    /// Its vote in that term.
    pub vote: Option<NodeId>,
    /// The leader that it knows.
    pub leader: Option<NodeId>,
    /// The last entry that it knows to be committed.
    pub commit: Index,
    /// The last entry applied.
    pub applied: Index,
    /// The last entry that is not in memory any more.
    pub before: Index,
    /// The last entry.
    pub last: Index,
    /// Bytes of the entries in memory.
    pub log_bytes: u64,
    /// The last entry on its disk.
    pub durable: Index,
    /// Whether damage has destroyed its promises. Then it neither votes nor acknowledges.
    pub damaged: bool,
    /// Whether it takes commands.
    pub serves: bool,
    /// Whether it knows that its keys are wrong.
    pub corrupt: bool,
    /// Whether a part of the next entry is applied already, because a long write runs.
    pub within_entry: bool,
    /// Digest of its keys, at `applied`.
    pub digest: u128,
    /// The stamp of the last entry applied, in milliseconds.
    pub stamp_ms: u64,
    /// Leader: the last entry that each other member has on disk, as far as it knows.
    pub matched: &'e [(NodeId, Index)],
    /// The last configuration in its log.
    pub config: &'e Config,
    pub(super) engine: &'e Engine,
    pub(super) replica: &'e Replica,
}

impl<'e> ReplicaView<'e> {
    /// Term and bytes of an entry, if it is in memory.
    pub fn entry(&self, index: Index) -> Option<(Term, &'e [u8])> {
        self.replica.base.raft().log.entry(index)
    }

    /// The term of an entry that is in memory, or is the last one that is not.
    pub fn term_at(&self, index: Index) -> Option<Term> {
        self.replica.base.raft().log.term(index)
    }

    /// Whether its leader gets entries committed. A leader that does not cannot serve clients.
    pub fn commits(&self) -> bool {
        let Shared { now, config, .. } = &self.engine.shared;
        self.replica.base.raft().commits(now.mono, config.timing.request_timeout)
    }

    /// Whether it is damaged, and its leader seems to lack a majority without it.
    pub(crate) fn awaits_majority(&self) -> bool {
        self.replica.base.raft().awaits_majority()
    }

    /// The term of its last entry, also if memory has dropped that.
    pub fn term_of_last_entry(&self) -> Term {
        self.replica.base.raft().log.last_term()
    }

    /// Its place, if its partition has two histories and it has one of them.
    pub fn side(&self) -> Option<Side> {
        self.replica.base.raft().side(&self.engine.shared.peers)
    }

    /// Whether a working leader has just given way to another. Commands wait for the successor.
    pub fn is_in_handover(&self) -> bool {
        self.replica.base.raft().is_in_handover(self.engine.shared.now.mono, self.applied)
    }

    /// Whether it has applied all entries of earlier terms. Until then, a leader answers no write.
    pub fn has_caught_up(&self) -> bool {
        self.replica.base.raft().log.term(self.applied) == Some(self.term)
    }

    /// Whether it has a leader that answers writes, or one that is just handing over.
    pub fn has_working_leader(&self) -> bool {
        (self.commits() && self.has_caught_up()) || self.is_in_handover()
    }

    /// Leader: the age of the entry that is its lease. `None` until an entry of its term is
    /// committed.
    pub fn lease_age(&self) -> Option<Span> {
        self.replica.base.raft().lease_age(self.engine.shared.now.mono)
    }

    /// Whether it would answer a linearizable read without a message, if one arrived at `now`.
    pub fn reads_by_lease(&self, now: Instant) -> bool {
        let config = &self.engine.shared.config;
        config.reads == Reads::Lease
            && self.replica.base.raft().lease_holds(now, config)
            && self.serves
    }

    /// The milliseconds by which its log is ahead of its leader's wall clock, as that has noted.
    pub fn noted_offset(&self) -> i64 {
        self.store().leader_skew()
    }

    /// Whether its log has had streams, scripts or transactions. Its time never jumps then.
    pub fn keeps_pace(&self) -> bool {
        self.store().retention().is_some()
    }

    /// Leader: the rounds that confirm its other reads.
    pub fn rounds(&self) -> Rounds {
        self.replica.reads.rounds(&self.replica.base)
    }

    /// The entry of the last eviction that it has proposed, and the report of the full node.
    pub fn last_eviction(&self) -> Option<(Index, Occupancy)> {
        self.replica.eviction.last()
    }

    /// Leader under LRU or LFU: the time up to now for which it has dropped no access data.
    pub fn known_accesses(&self) -> Option<core::ops::Range<Instant>> {
        Some(self.replica.eviction.knows_accesses_since()?..self.engine.shared.now.mono)
    }

    /// Leader: whether it has told another replica to take over.
    pub fn has_ordered(&self) -> bool {
        self.replica.base.raft().leading().is_some_and(Leading::has_ordered)
    }

    /// Leader: whether a backup holds its writes back.
    pub fn is_held(&self) -> bool {
        self.replica.holds.is_active()
    }

    /// Leader: the followers that do not count until they are repaired.
    pub fn damaged_followers(&self) -> impl Iterator<Item = NodeId> {
        let followers =
            self.replica.base.raft().leading().map_or(&[][..], |leading| &leading.progress);
        followers.iter().filter(|follower| follower.damaged).map(|follower| follower.node)
    }

    /// The node that gets a snapshot from here.
    pub fn sends_snapshot_to(&self) -> Option<NodeId> {
        self.replica.feeds.receiver()
    }

    /// The configuration in force at an index that is in memory.
    pub fn config_at(&self, index: Index) -> &'e Config {
        self.replica.base.raft().config_at(index)
    }

    /// The bytes of the replies that it keeps for forwarded writes.
    pub fn reply_bytes(&self) -> usize {
        self.replica.replies.bytes()
    }

    /// The bytes of the write in parts that it cannot apply yet, because the last part is missing.
    /// Writes that are whole and committed do not count: a start replays them over several turns.
    pub fn partial_write_bytes(&self) -> usize {
        let Some(before) = self.replica.open_batch() else { return 0 };
        let log = &self.replica.base.raft().log;
        let ends_write = |index: &Index| {
            let decoded = log.entry(*index).and_then(|(_, bytes)| entry::decode(bytes).ok());
            decoded.is_some_and(|it| it.kind == entry::Kind::Rest)
        };
        let committed = (before.0 + 1..=self.commit.0).map(Index);
        log.bytes_after(committed.rev().find(ends_write).unwrap_or(before)) as usize
    }

    /// The bytes beside its keys that count towards the memory limit once they exceed a reserve.
    pub fn overhead_bytes(&self) -> usize {
        self.replica.overhead_bytes()
    }

    /// The number of clients that wait here for an element.
    pub fn waiting_clients(&self) -> usize {
        self.replica.blocked.waiting_clients()
    }

    /// The store of the replica.
    pub fn store(&self) -> &'e Store {
        &self.replica.base.store
    }
}

impl Engine {
    /// A view of the replica of a partition, if this engine holds one.
    #[inline]
    pub fn view(&self, partition: PartitionId) -> Option<ReplicaView<'_>> {
        let replica = self.partitions.replica(partition)?;
        let raft = replica.base.raft();
        Some(ReplicaView {
            partition,
            role: raft.role(),
            term: raft.term(),
            vote: raft.vote(),
            leader: raft.leader(),
            commit: raft.commit(),
            applied: replica.base.applied(),
            before: raft.log.before(),
            last: raft.log.last(),
            log_bytes: raft.log.bytes(),
            durable: raft.durable(),
            damaged: raft.damaged(),
            serves: replica.base.serves(),
            corrupt: replica.base.is_corrupt(),
            within_entry: replica.is_within_entry(),
            digest: replica.base.store.digest(),
            stamp_ms: replica.base.applied_at().0,
            matched: raft.leading().map_or(&[], |leading| &leading.matched),
            config: raft.config(),
            engine: self,
            replica,
        })
    }
}

/// A view of an eventual replica from outside.
#[derive(Clone, Copy, Debug)]
pub struct EventualView<'e> {
    /// The partition.
    pub partition: PartitionId,
    /// Its records, and the keys that follow from them.
    pub crdt: &'e Crdt,
    /// Whether it has got the records of a filled replica.
    pub filled: bool,
    /// Whether it hands its records over.
    pub leaving: bool,
    /// The last entry of its log.
    pub last: Index,
    /// The last entry on its disk.
    pub durable: Index,
    /// The node that it compares its records with.
    pub comparing: Option<NodeId>,
}

impl Engine {
    /// A view of the replica of an eventual partition, if this engine holds one.
    pub fn eventual_view(&self, partition: PartitionId) -> Option<EventualView<'_>> {
        let replica = self.partitions.eventual(partition)?.replica()?;
        Some(EventualView {
            partition,
            crdt: replica.crdt(),
            filled: replica.standing().is_filled(),
            leaving: replica.standing().is_leaving(),
            last: replica.log().last(),
            durable: replica.log().durable(),
            comparing: replica.comparing(),
        })
    }

    /// Views of all eventual replicas that this engine holds, in order.
    pub fn eventual_views(&self) -> impl Iterator<Item = EventualView<'_>> {
        self.partitions.iter().filter_map(|partition| self.eventual_view(partition.id))
    }

    /// The facts about the replica of an eventual partition, as INFO shows them.
    pub fn eventual_facts(&self, partition: PartitionId) -> Option<EventualFacts> {
        Some(self.partitions.eventual(partition)?.replica()?.facts())
    }

    /// All eventual partitions of this engine, in order, whether or not it holds a replica.
    pub fn eventual_partitions(&self) -> impl Iterator<Item = PartitionId> {
        let Shared { ring, config, .. } = &self.shared;
        let all = ring.eventual_partitioning().into_iter().flat_map(Partitioning::each_partition);
        all.filter(|id| id.engine(config.engines) == config.engine)
    }

    /// The first node of an eventual partition that this engine hears. It counts the keys, as the
    /// leader of a consensus partition does. So replicas pass over a node that is being filled.
    pub fn first_of(&self, partition: PartitionId) -> Option<NodeId> {
        let Shared { ring, config, peers, now, .. } = &self.shared;
        let row = ring.row(partition);
        let heard = first_of(row, config.node, peers, now.mono)?;
        let serving = || {
            self.partitions
                .eventual(partition)?
                .replica()?
                .first_serving(row, config, peers, now.mono)
        };
        Some(serving().unwrap_or(heard))
    }

    /// The wall clock of its last turn. If that was far ahead, the clocks of other nodes limit it.
    pub fn wall(&self) -> WallTime {
        self.shared.now.wall
    }

    /// Whether it knows the users, which all commands on keys with consensus need.
    pub fn knows_users(&self) -> bool {
        self.clients.users.ready()
    }

    /// Whether it takes commands on eventual keys. That needs the ring of a founded cluster, and a
    /// copy of its users.
    pub fn serves_eventual(&self) -> bool {
        self.clients.users.admits_eventual(&self.shared.ring)
    }
}

impl Engine {
    /// All partitions with keys of this engine, in order, whether or not it holds a replica.
    pub fn known_partitions(&self) -> impl Iterator<Item = PartitionId> {
        let Shared { ring, config, .. } = &self.shared;
        ring.partitioning().each_partition().filter(|id| id.engine(config.engines) == config.engine)
    }

    /// The reads and writes that each replica with keys has taken as a leader.
    pub fn commands_by_partition(&self) -> impl Iterator<Item = (PartitionId, u64)> {
        self.partitions
            .with_keys(self.shared.ring.partitioning())
            .map(|it| (it.base.id, it.commands))
    }

    /// Keys in all replicas that are held here.
    pub fn keys(&self) -> u64 {
        let stores =
            self.partitions.with_keys(self.shared.ring.partitioning()).map(|it| &it.base.store);
        let stores = stores.chain(self.eventual_views().map(|view| view.crdt.view()));
        stores.flat_map(|store| (0..KEYSPACES).map(|it| store.len(Keyspace(it)))).sum()
    }

    /// Entries of their logs that are not applied to them yet.
    pub fn unapplied(&self) -> u64 {
        self.partitions
            .with_keys(self.shared.ring.partitioning())
            .map(|replica| replica.base.raft().log.last().0 - replica.base.applied().0)
            .sum()
    }

    /// The leader of a partition, as far as this engine knows.
    pub fn leader_of(&self, partition: PartitionId) -> Option<NodeId> {
        let serves = self.shared.ring.partitioning().has(partition);
        if serves && self.partitions.replica(partition).is_none() {
            return Topology::of(self).leader(partition);
        }
        self.partitions.get(partition)?.leader()
    }

    /// Durations of commands by [`Kind`], from the turn that took them to the turn that answered
    /// them.
    pub fn latency(&self) -> &[Histogram; Kind::COUNT] {
        self.shared.sessions.tally.latency()
    }

    /// Whether a client waits for the reply to a command that the engine has taken.
    pub fn owes_replies(&self) -> bool {
        self.shared.sessions.iter().any(|(_, client)| client.pending() > 0)
    }

    /// How often each command was run, by its id.
    pub fn calls(&self) -> &[u64] {
        &self.clients.calls
    }

    /// The driver's measurements since the process began.
    pub fn measured(&self) -> &Measured {
        &self.clients.measured
    }

    /// The key prefixes that have lately caused most transactions across partitions here, each
    /// with a lower bound of their number in a minute. See
    /// [`crate::ring::Ring::advice_on_prefixes`].
    pub fn crossing_prefixes(&self) -> Vec<(String, u64)> {
        self.shared.sessions.crossings.per_minute(self.shared.now.mono)
    }

    /// The partitions that it leads, and whose locks wait for a silent coordinator.
    pub fn stuck_locks(&self) -> impl Iterator<Item = PartitionId> {
        let is_stuck =
            |replica: &Replica| replica.participant.has_stuck_locks(self.shared.now.mono);
        self.partitions().filter(move |id| self.partitions.replica(*id).is_some_and(is_stuck))
    }

    /// The number of errors sent to clients, by code.
    pub fn errors(&self) -> &[(String, u64)] {
        self.shared.sessions.tally.errors()
    }

    /// The latest errors sent to clients, oldest first: one for each command and code.
    pub fn recent_errors(&self) -> &[RecentError] {
        self.shared.sessions.tally.recent_errors()
    }
}

/// The stamp of an entry; none if it cannot be read.
pub fn stamp_of(entry: &[u8]) -> Option<Stamp> {
    entry::decode(entry).ok().map(|entry| entry.stamp)
}

impl Engine {
    /// Changes the value of a key in a replica here: see [`Store::spoil`]. In an eventual replica,
    /// `follows` chooses the view instead of the records.
    pub fn spoil(&mut self, partition: PartitionId, key: Key<'_>, follows: bool) -> bool {
        match self.partitions.get_mut(partition) {
            Some(Partition { replica: Some(replica), .. }) => {
                replica.base.store.spoil(key, follows)
            }
            Some(Partition { eventual: Some(eventual), .. }) => eventual.spoil(key, follows),
            Some(_) | None => false,
        }
    }
}

/// The operations in an entry that is a part of a large batch. Also returns whether it is the last
/// part.
pub fn part_of_batch(entry: &[u8]) -> Option<(&[u8], bool)> {
    let entry = entry::decode(entry).ok()?;
    let cut = matches!(entry.kind, entry::Kind::Part | entry::Kind::Rest);
    cut.then_some((entry.body, entry.kind == entry::Kind::Rest))
}

/// Visits the keys of the long command whose result this is. Other work has none.
pub fn keys_of_work(done: &WorkDone, visit: impl FnMut(Key<'_>)) {
    if let Some(Done::Command { result, .. }) = done.peek() {
        result.each_key(visit);
    }
}

/// Bytes of the longest of some frames between engines.
pub fn longest_frame(bytes: &[u8]) -> usize {
    message::frames(bytes).map(<[u8]>::len).max().unwrap_or(0)
}

/// Describes frames between engines, one line each.
pub fn describe_frames(bytes: &[u8]) -> Vec<String> {
    message::describe(bytes)
}
