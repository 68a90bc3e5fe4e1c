//! The configuration of an engine: identity, limits, timeouts and planted bugs.

use alloc::string::String;
use alloc::vec::Vec;

use crate::ids::{ClusterId, EngineId, NodeId};
use crate::time::Span;

/// The version of Driftless.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The configuration of an engine.
#[derive(Clone, Debug)]
pub struct EngineConfig {
    /// The cluster.
    pub cluster: ClusterId,
    /// This node.
    pub node: NodeId,
    /// This engine's number within the node.
    pub engine: EngineId,
    /// The number of engines of a node, which must be equal on all nodes.
    pub engines: u8,
    /// The seed of all hashes that must be equal on all replicas: tables, digests and scan order.
    /// It is a secret of the cluster, so that clients cannot choose keys that collide.
    pub secret: u64,
    /// The limits of queues and buffers.
    pub limits: Limits,
    /// The timeouts.
    pub timing: Timing,
    /// How leaders confirm linearizable reads.
    pub reads: Reads,
    /// When the log is synced to disk.
    pub fsync: Fsync,
    /// Information about the server for clients.
    pub server: Server,
    /// Whether to start with the readable rest of a damaged partition that no other node has a copy
    /// of. Otherwise the engine does not start.
    pub accept_loss: bool,
    /// The active planted bug. Has no effect without the feature `planted`.
    pub bug: Bug,
}

/// Information about the server for clients, and the rules for their connections.
#[derive(Clone, Debug, Default)]
pub struct Server {
    /// The port for clients.
    pub port: u16,
    /// The port of the HTTP interface, which shows the state of the cluster; 0 if there is none.
    pub http_port: u16,
    /// The process id.
    pub process: u32,
    /// A run id of 40 hexadecimal digits, new for each run of the process.
    pub run_id: String,
    /// The name and version of the operating system.
    pub system: String,
    /// The password that clients need, if any.
    pub password: Option<Vec<u8>>,
    /// The settings of the server by name, as CONFIG GET shows them.
    pub settings: Vec<(&'static str, String)>,
}

impl EngineConfig {
    /// The default settings for a node with one engine and no password.
    pub fn new(cluster: ClusterId, node: NodeId) -> Self {
        Self {
            cluster,
            node,
            engine: EngineId(0),
            engines: 1,
            secret: cluster.0,
            limits: Limits::default(),
            timing: Timing::default(),
            reads: Reads::default(),
            fsync: Fsync::default(),
            server: Server::default(),
            accept_loss: false,
            bug: Bug::None,
        }
    }

    /// How long the transfer of `bytes` may take. Timeouts are extended by it.
    #[must_use]
    pub(crate) fn way_of(&self, bytes: u64) -> Span {
        let way = Span(bytes.saturating_mul(Span::millis(1).0) / self.timing.slow_bytes.max(1));
        planted!(way, self.bug, TimeoutsIgnoreBytes => Span(0))
    }
}

/// How leaders confirm linearizable reads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Reads {
    /// By leader leases, which each committed entry renews. No messages are needed while there are
    /// writes. Safe if monotonic clocks drift apart by at most [`Timing::drift_ppm`].
    #[default]
    Lease,
    /// By a round trip to a majority for each batch of reads. Does not depend on clocks.
    Quorum,
}

/// When the log is synced to disk, which decides what survives a power loss. With each setting:
///
/// * If processes die, even all at once, no acknowledged write is lost.
/// * The first entry of a term is synced before it is committed, and with it all entries before. So
///   writes that survived a power loss and were read afterwards also survive the next one.
/// * Terms, votes, snapshot records and the number of the life are synced before anything depends
///   on them. So a power loss never causes two leaders in one term, and recovery never mistakes it
///   for damage.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Fsync {
    /// Before entries are acknowledged. A power loss takes no acknowledged write.
    #[default]
    Always,
    /// At most [`Timing::sync_every`] after entries were written. A power loss may take the
    /// acknowledged writes of that interval and of one sync.
    Interval,
    /// Only together with other records, or when the operating system decides. A power loss may
    /// take all acknowledged writes that are not on disk yet.
    Never,
}

impl Fsync {
    /// The value of Redis's `appendfsync`.
    pub(crate) fn in_redis_words(self) -> &'static str {
        match self {
            Self::Always => "always",
            Self::Interval => "everysec",
            Self::Never => "no",
        }
    }
}

/// The limits of queues and buffers.
#[derive(Clone, Debug)]
pub struct Limits {
    /// Bytes of entries in one `AppendEntries` message: a few milliseconds at 1 Gbit/s.
    pub append_bytes: usize,
    /// Bytes of entries that are sent to a follower and not acknowledged yet.
    pub in_flight_bytes: usize,
    /// Bytes of uncommitted entries of a partition, before it is Busy.
    pub uncommitted_bytes: usize,
    /// Bytes of entries that a partition keeps in memory for slow followers. A follower that needs
    /// older entries gets a snapshot.
    pub log_bytes: usize,
    /// Bytes of a log segment.
    pub segment_bytes: u64,
    /// Bytes of all log segments. If they exceed it, the partition that needs the oldest segment
    /// makes a snapshot. If all snapshots together are larger than this limit, the log may grow to
    /// their size.
    pub wal_bytes: u64,
    /// Bytes of the volume for all files. The log gets at most a third of it.
    pub volume_bytes: u64,
    /// Bytes of an entry: a few milliseconds at 1 Gbit/s. Larger batches of operations become
    /// several entries.
    pub entry_bytes: usize,
    /// Bytes of a snapshot chunk, and of all snapshot data that a turn copies.
    pub chunk_bytes: usize,
    /// Bytes of snapshot chunks that are sent to a follower and not acknowledged yet.
    pub snapshot_bytes: usize,
    /// Unanswered commands of a client, before it is Busy.
    pub client_pending: usize,
    /// Unanswered reads of a client, before it is Busy. Their answers may be large.
    pub client_reads: usize,
    /// Bytes of answers to a client, before it is Busy: a few milliseconds at 10 Gbit/s. Counts
    /// unsent answers and the expected ones of open commands.
    pub client_bytes: usize,
    /// Unanswered forwarded commands of a partition, before it is Busy.
    pub outbox: usize,
    /// Bytes of these forwarded commands, before the partition is Busy.
    pub outbox_bytes: usize,
    /// Bytes of expected answers to forwarded commands of a partition: a few milliseconds at 10
    /// Gbit/s. Further commands wait.
    pub forwarded_bytes: usize,
    /// Unsent bytes to another node, before its commands are refused. Answers share the connection
    /// with the log, which must not wait for long. Must exceed `snapshot_bytes`.
    pub peer_bytes: usize,
    /// Reads of a partition that wait for a round trip, a lease or an entry, before it is Busy.
    pub waiting_reads: usize,
    /// Bytes of the answers to these reads, found or expected, before the partition is Busy.
    pub waiting_bytes: usize,
    /// Bytes of the largest command.
    pub command_bytes: usize,
    /// The most keys and fields that one entry of background expiry removes.
    pub expire_batch: u32,
    /// A collection of at most this many bytes is stored in one piece, a larger one in pages. All
    /// nodes must have the same limit.
    pub packed_bytes: usize,
    /// Bytes of a page of a collection. Sorted sets have larger pages.
    pub page_bytes: usize,
    /// Pages of removed values that a partition frees in a turn: less than a tenth of a
    /// millisecond.
    pub freed_pages: usize,
    /// Items that a command may visit within a turn: about a millisecond. A longer command runs
    /// outside of turns.
    pub steps: usize,
    /// Items that the writes of a turn may visit: at most a few milliseconds, while a snapshot
    /// shares their pages. Further writes wait for the next turn. A write that is too long even for
    /// a turn of its own runs outside of turns. Two kilobytes count as an item.
    pub write_steps: usize,
    /// Bytes for the latest changes of all partitions of an engine, for watchers. With 0, clients
    /// cannot watch changes, and leaders answer READONLY clients.
    pub changes_bytes: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            append_bytes: 128 << 10,
            in_flight_bytes: 4 << 20,
            uncommitted_bytes: 64 << 20,
            log_bytes: 8 << 20,
            segment_bytes: 16 << 20,
            wal_bytes: 64 << 20,
            volume_bytes: u64::MAX,
            entry_bytes: 128 << 10,
            chunk_bytes: 64 << 10,
            snapshot_bytes: 1 << 20,
            client_pending: 4096,
            client_reads: 128,
            client_bytes: 4 << 20,
            outbox: 65_536,
            outbox_bytes: 64 << 20,
            forwarded_bytes: 4 << 20,
            peer_bytes: 32 << 20,
            waiting_reads: 65_536,
            waiting_bytes: 16 << 20,
            command_bytes: 64 << 20,
            expire_batch: 256,
            packed_bytes: 1024,
            page_bytes: 4096,
            freed_pages: 512,
            steps: 20_000,
            write_steps: 256,
            changes_bytes: 32 << 20,
        }
    }
}

/// The timeouts.
#[derive(Clone, Debug)]
pub struct Timing {
    /// How often an engine sends a heartbeat to the same engine of each other node.
    pub heartbeat_every: Span,
    /// The shortest time without heartbeats of the leader before a follower starts an election.
    pub election_timeout: Span,
    /// The largest random addition to `election_timeout`, drawn for each election.
    pub election_spread: Span,
    /// The duration of a leader lease, which each committed entry renews. At most
    /// `election_timeout`.
    pub lease: Span,
    /// The greatest drift between two monotonic clocks, in parts per million.
    pub drift_ppm: u64,
    /// When to resend unacknowledged messages of a partition.
    pub resend_every: Span,
    /// Bytes that a slow connection or disk transfers in a millisecond. Timeouts of large transfers
    /// are extended accordingly.
    pub slow_bytes: u64,
    /// How long a command waits for a leader before it fails.
    pub patience: Span,
    /// How long a sync may take before the engine transfers its leaderships.
    pub disk_stall: Span,
    /// With [`Fsync::Interval`], how long entries may wait for a sync.
    pub sync_every: Span,
    /// How long a node must be healthy before it gets back the leadership of its partitions.
    pub rebalance_after: Span,
    /// How often the replicas of a changed partition compare their digests.
    pub scrub_every: Span,
    /// The greatest staleness of reads by READONLY clients. The answer includes all writes that
    /// were acknowledged earlier than this. With 0, leaders answer such reads.
    pub max_staleness: Span,
    /// How many milliseconds a node's wall clock may be ahead of those of a majority. Beyond that,
    /// the node uses their time. So one wrong clock does not move the whole cluster into the
    /// future.
    pub clock_error_ms: u64,
}

impl Default for Timing {
    fn default() -> Self {
        Self {
            heartbeat_every: Span::millis(150),
            election_timeout: Span::millis(450),
            election_spread: Span::millis(250),
            lease: Span::millis(400),
            drift_ppm: 1_000,
            resend_every: Span::millis(250),
            slow_bytes: 8_000,
            patience: Span::millis(5_000),
            disk_stall: Span::millis(1_000),
            sync_every: Span::millis(500),
            rebalance_after: Span::millis(5_000),
            scrub_every: Span::millis(30_000),
            max_staleness: Span::millis(1_000),
            clock_error_ms: 60_000,
        }
    }
}

/// A deliberate bug, to prove that the simulation would find it. It is chosen at run time if the
/// feature `planted` is enabled. Otherwise, [`Bug::active`] is `false` at compile time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Bug {
    /// No bug.
    #[default]
    None,
    /// The answer to `RequestVote` is sent before the vote is on disk.
    VoteBeforeDurable,
    /// Term and vote are never written to disk.
    TermNotDurable,
    /// Voters accept candidates whose log is behind.
    NoUpToDateCheck,
    /// A leader commits entries of earlier terms by counting replicas, without an entry of its own
    /// term.
    OldTermCommit,
    /// A follower acknowledges entries before they are on its disk.
    AckBeforeDurable,
    /// A leader counts itself before the entry is on its disk.
    LeaderCountsUndurable,
    /// A follower truncates its log at the end of every overlapping `AppendEntries` message.
    TruncateOnOverlap,
    /// A follower adopts the leader's commit index even beyond the entries it received.
    CommitUnbounded,
    /// A candidate counts votes of an earlier term.
    StaleVoteCounted,
    /// Acknowledgements of an earlier term advance the match index.
    StaleAckCounted,
    /// A follower acknowledges its own last index instead of that of the message.
    AckOwnLast,
    /// A node that steps down within a term forgets its vote.
    StepDownClearsVote,
    /// Half of the voters count as a majority.
    QuorumIsHalf,
    /// The commit index is computed from unsorted match indexes.
    UnsortedQuorum,
    /// A leader answers reads without a lease.
    ReadWithoutLease,
    /// A new leader answers reads before an entry of its own term is committed.
    ReadBeforeCommit,
    /// A new leader commits without waiting for the end of the old lease.
    NoCommitWait,
    /// A new leader's reads ignore the end of the log that may not be committed.
    DoubtfulTailIgnored,
    /// A waiting client is answered by the index of its entry alone, without a check of the term.
    WaiterByIndex,
    /// A forwarded write that is sent again is also applied again.
    RetryNotDeduplicated,
    /// Installing a snapshot drops newer entries, though the log contains the snapshot's last
    /// entry.
    SnapshotDropsNewer,
    /// A snapshot is sent with a wrong last term.
    SnapshotWrongTerm,
    /// The log refers to a snapshot before its file is durable.
    SnapshotBeforeDurable,
    /// Recovery treats damage as a torn tail.
    DamageIsTorn,
    /// A finished sync counts for the entry that now has the index, even if it replaced the synced
    /// one (ABA).
    SyncCreditedByIndex,
    /// Checksums are not chained, so old records are accepted as new ones.
    ChecksumNotChained,
    /// Keys expire by the replica's own clock.
    ExpireByOwnClock,
    /// Stamps may decrease if the clock goes back.
    StampGoesBack,
    /// A suspicion is refuted without a higher incarnation.
    RefuteWithoutIncarnation,
    /// A lower incarnation wins over a higher one.
    LowerIncarnationWins,
    /// Datagrams of other clusters are accepted.
    ClustersMerge,
    /// Writes are answered once they are appended, not once they are committed.
    ReplyBeforeCommit,
    /// A damaged replica votes and acknowledges before it is repaired.
    DamagedVotes,
    /// A restarted node reuses the number of its last life.
    LifeReused,
    /// No ping-reqs are sent if a member does not answer.
    NoIndirectProbe,
    /// A suspect is never declared dead.
    SuspicionForever,
    /// An old update revives a dead member of the same incarnation.
    DeadRevivedByRumour,
    /// After it refused a forwarded command, a leader accepts later ones of the same attempt.
    RefusalForgotten,
    /// An installed snapshot voids newer entries in the log on disk.
    SnapshotVoidsNewer,
    /// A replica asks for right keys while they are on the way to its disk.
    RepairedTwice,
    /// A follower does not answer if a repair is older than its own snapshot.
    OldKeysRefusedSilently,
    /// A node gives `PUBLISH` up once it knows a new leader, although the old one still answers.
    OldLeaderNotAwaited,
    /// A command that was overtaken on its way is sent again together with those behind it.
    OvertakenAgain,
    /// A voter grants votes to several candidates in one term.
    VotesTwice,
    /// A follower accepts entries without checking the term of the previous one.
    PreviousTermIgnored,
    /// A leader transfers leadership to the next replica instead of the preferred one.
    HandsOnward,
    /// An empty disk is always treated as new.
    LostDiskIsNew,
    /// A restarted replica omits the last chunk of its snapshot.
    LastChunkLeftOut,
    /// After a snapshot was installed, the skipped changes count as remembered.
    ChangesJumped,
    /// A node that has just started assumes that there are no users.
    UsersGuessed,
    /// A replica answers READONLY clients however stale it is.
    StaleUnbounded,
    /// A replica counts its staleness from the arrival of the leader's answer instead of from its
    /// own question.
    FreshWhenTold,
    /// A command is forwarded though its client was also redirected with MOVED.
    MovedThoughTaken,
    /// A replica that lost its disk counts as repaired by an entry that existed before.
    OldEntryHeals,
    /// A restarted node takes the voters from its settings instead of its log.
    MajorityBySettings,
    /// A time to live counts from the leader's wall clock instead of the stamp of the entry.
    SpanFromWallClock,
    /// The clock of the log stands still while the leader's wall clock is behind it.
    LogClockStandsStill,
    /// A key that is set without a time to live keeps its old expiry.
    OldDeadlineStays,
    /// A leader with corrupted keys transfers leadership and then forgets the corruption.
    CorruptionForgotten,
    /// A replica with corrupted keys is repaired only if a majority has intact ones.
    RepairNeedsMajority,
    /// Recovery reads through the page cache, which may show writes that a failed sync lost.
    CacheTrusted,
    /// Recovery takes an unreadable end of the log for a torn tail.
    UnreadableIsTorn,
    /// After an accepted loss, the first snapshot counts as complete. It may lack entries that are
    /// not applied yet.
    SnapshotEndsLoss,
    /// With [`Fsync::Interval`] and [`Fsync::Never`], writes are reported before the operating
    /// system has them.
    ReportedUnwritten,
    /// With these two settings, a snapshot replaces the previous one without a sync.
    SnapshotNotSynced,
    /// With these two settings, a vote is sent without a sync.
    VoteNotSynced,
    /// With these two settings, the first entry of a term is committed without a sync.
    TermBeginsUnsynced,
    /// Nodes with a broken link do not use a relay.
    NoRelay,
    /// Timeouts are not extended for large transfers, so these begin again and again.
    TimeoutsIgnoreBytes,
    /// A large batch becomes one entry, which blocks everything else while it is sent.
    EntryUncut,
    /// A snapshot is a single chunk of any size.
    SnapshotUncut,
    /// With [`Fsync::Interval`] and [`Fsync::Never`], a replica keeps committed entries that a
    /// majority has lost, and cannot rejoin.
    OverruledStays,
    /// With these two settings, a replica that has dropped its log for that of its leader votes for
    /// candidates that lack entries it had.
    OverruledVotes,
    /// A new leader waits for the old lease without an allowance for clock drift.
    LeaseForgetsDrift,
    /// A lease begins when an entry is committed instead of when it was created.
    LeaseFromAnswer,
    /// A leader transfers leadership before it committed an entry, though an earlier lease may
    /// still be valid.
    TransfersUnsettled,
    /// A new leader waits for a lease of its own settings instead of those of the old leader.
    LeaseBySettings,
    /// A leader answers reads by its lease after it told another replica to take over.
    ReadsAfterOrder,
    /// A read of several keys waits only for writes to the first one.
    FirstKeyDecides,
    /// If one of several partitions fails, it counts as empty.
    MissingPartIsEmpty,
    /// The monotonic clock stops while the machine is suspended.
    SleepLeftOut,
    /// WAIT counts connected replicas, even if they do not have the write on disk.
    WaitCountsConnected,
    /// A watcher misses some of the changes of one write.
    WriteToldInPart,
    /// A connection keeps the permissions that its user had at login.
    RightsOfLogin,
    /// A leader keeps its log for the slowest replica, however long that one is down.
    LogKeptForAll,
    /// After a repair, a replica counts as having the whole log instead of only the repaired part.
    RepairedCountsWhole,
    /// COPY and RENAME drop the expiry of a key.
    CopyForgetsDeadline,
    /// MSETNX sets the missing keys though another one exists.
    MSetNxSetsSome,
    /// FLUSHALL clears only the first keyspace.
    FlushMissesKeyspace,
    /// A new leader treats nodes that have not answered yet as nodes without subscribers.
    UnansweredHasNoSubscribers,
    /// Subscribers stay connected although messages to their node were lost.
    LostMessageUnnoticed,
    /// The versions of watched keys are compared when EXEC arrives instead of when it is applied.
    WatchedComparedOnArrival,
    /// A read sees the keys while a transaction is half done.
    TransactionSeenHalfDone,
    /// A waiting client gets a timeout while its command takes an element.
    TimeOverWhileTaking,
    /// An element that was taken for a client is dropped if that client has disconnected.
    TakenForNobody,
    /// A snapshot is begun while a long write runs, between two operations of an entry.
    SnapshotWithinEntry,
    /// A leader that lacks questions of waiting clients is not asked again.
    LostQuestionUnnoticed,
    /// A question for an element counts again if it comes twice.
    RepeatedQuestionCounts,
    /// Nodes pass on the events of keys that a new leader repeats.
    EventsRepeated,
    /// SPOP chooses by the number of pages instead of the version of the write.
    PopsByPages,
    /// HSET keeps the old deadline of a field.
    FieldDeadlineStays,
    /// RENAME wakes no client that waits for an element.
    RenameWakesNobody,
    /// A read of any length is carried out within a turn.
    TurnUnbounded,
    /// A write that has to wait for the next turn is left out.
    PutOffWriteSkipped,
    /// A node without a replica asks nodes that do not hear it.
    DeafNodeAsked,
    /// A node without a replica asks again at once if a refusal names an unreachable leader.
    UnreachableLeaderFollowed,
    /// A node refuses the commands of another one while its own long commands wait for that node.
    CommandsClog,
    /// The users are read while only a part of an entry is applied.
    UsersReadWithinEntry,
    /// Subscribers silently miss events of entries that a long write held up at a former leader.
    HeldUpEventsLost,
    /// A node does not remember which member has relayed a ping for it.
    HelperForgotten,
    /// A subscription waits at the leader, though its node does not hear the leader.
    DeafSubscriberWaits,
    /// The clock of a leader's log jumps to the wall clock, however little it is behind.
    LogClockJumps,
    /// A node compares its view of the members with random others, instead of each in turn.
    ViewsComparedAtRandom,
}

impl Bug {
    /// Whether `self` is the chosen bug.
    #[inline]
    #[must_use]
    pub fn active(self, chosen: Self) -> bool {
        let active = cfg!(feature = "planted") && self as u8 == chosen as u8;
        if active {
            core::hint::cold_path();
        }
        active
    }
}

/// The protocol's own expression comes first. If the bug is active, the expression after `=>`
/// replaces it: `planted!(self.durable, config.bug, AckBeforeDurable => last)`. Where a bug does
/// something else, `planted!(NoRelay, config.bug)` is true if it is active.
macro_rules! planted {
    ($bug:ident, $chosen:expr) => {
        $crate::config::Bug::$bug.active($chosen)
    };
    ($right:expr, $chosen:expr, $bug:ident => $wrong:expr) => {
        if $crate::config::Bug::$bug.active($chosen) { $wrong } else { $right }
    };
}
pub(crate) use planted;
