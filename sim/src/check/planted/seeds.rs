//! The planted bugs that seeds find. A row has the bug, the checkers that can find it, and what
//! brings it out.

use driftless_core::config::Bug;

use super::Planted;

macro_rules! table {
    ($($bug:ident: $($finder:ident)+, $helped_by:literal;)+) => {
        &[$(Planted {
            bug: Bug::$bug,
            finders: &[$(stringify!($finder)),+],
            helped_by: $helped_by,
            scenario: None,
        }),+]
    };
}

pub(super) const GENERAL: &[Planted] = table! {
    // Elections.
    VoteBeforeDurable: PromiseIsDurable ElectionSafety,
        "any election with slow syncs; the harm needs a crash of a voter just after its vote";
    TermNotDurable: PromiseIsDurable TermMonotonic ElectionSafety,
        "any election; the harm needs a voter that restarts during the election";
    NoUpToDateCheck: VoteIsEarned LeaderCompleteness CommittedImmutable TermStartKept,
        "a follower that is cut off during writes and joins again while the leader is cut off";
    StaleVoteCounted: PromiseIsDurable ElectionSafety,
        "votes that a link holds until the next term, and elections that fail";
    StepDownClearsVote: PromiseIsDurable TermMonotonic ElectionSafety,
        "two candidates in one term: equal election timeouts, and delays of about a timeout";
    DamagedVotes: MessagesAreTrue LeaderCompleteness CommittedImmutable ElectionSafety Liveness DurableQuorum ConfigOverlap,
        "bit rot at the end of a follower's log, a restart, and an election without the leader";
    LifeReused: LifeGrows Linearizable,
        "restarts; the harm needs forwarded counters while the forwarding node restarts";
    VotesTwice: ElectionSafety PromiseIsDurable,
        "two candidates that reach the same voter in one term: similar timeouts, long delays";
    HandsOnward: TermGrowthBound,
        "preferred leaders that take over again soon, without further faults";
    LostDiskIsNew: PromiseIsDurable LeaderCompleteness CommittedImmutable ElectionSafety,
        "a disk that has acknowledged entries and is wiped, and an election without the other \
         replica that holds them";
    OldEntryHeals: RepairIsNew PromiseIsDurable ElectionSafety LeaderCompleteness CommittedImmutable,
        "five nodes, and a voter whose disk is replaced just after its vote";
    RepairOutlivesLife: RepairIsNew, "a disk that is damaged twice, and echoes";
    MajorityBySettings: PromiseIsDurable ElectionSafety LeaderCompleteness CommittedImmutable DurableQuorum ConfigOverlap,
        "a process that restarts with settings that list no other node";
    // Replication.
    OldTermCommit: CommitIsFinal CommittedImmutable LeaderCompleteness StateMachineSafety,
        "figure 8: five nodes, small appends, and leaders that crash just after an append";
    AckBeforeDurable: MatchIndexHolds DurableQuorum LeaderCompleteness,
        "any write with slow syncs; the harm needs a power cut of several nodes";
    LeaderCountsUndurable: DurableQuorum LeaderCompleteness,
        "a leader whose disk is slower than those of its followers, and a power cut there";
    TruncateOnOverlap: CommittedImmutable MatchIndexHolds DurableQuorum AppliedMonotonic Assertion,
        "duplicated and reordered appends, small appends, and many writes in flight";
    CommitUnbounded: AppliedMonotonic CommittedImmutable StateMachineSafety DurableQuorum,
        "a follower with uncommitted entries that gets a heartbeat before the append that \
         truncates them";
    StaleAckCounted: MatchIndexHolds DurableQuorum LeaderCompleteness,
        "five nodes, and a leader that is cut off with one companion while it appends; the \
         companion's answers are held until both logs were truncated and it leads again";
    AckOwnLast: MatchIndexHolds DurableQuorum LeaderCompleteness CommittedImmutable,
        "an old leader that returns with uncommitted entries, and one entry in each append";
    QuorumIsHalf: DurableQuorum PromiseIsDurable ElectionSafety Linearizable,
        "an even number of replicas, or a network partition into halves";
    UnsortedQuorum: NoStepIsMissed DurableQuorum LeaderCompleteness,
        "five nodes, and followers of different speed: one slow disk or link";
    PreviousTermIgnored: LogMatching CommittedImmutable AppliedMonotonic,
        "an old leader with uncommitted entries that gets several entries of its successor";
    EntryUncut: MessageSizeBound TermGrowthBound Liveness Converged,
        "large values, and links and turns that take longer for more bytes";
    RepairedCountsWhole: MatchIndexHolds DurableQuorum LeaderCompleteness,
        "a replica that is repaired during writes, with entries in flight to it at the end";
    LogKeptForAll: LogGrowthBound, "a node that is lost during many writes";
    SyncCreditedByIndex: PromiseIsDurable MatchIndexHolds DurableQuorum,
        "a follower whose last entries are replaced during a slow sync";
    // Answers.
    ReadWithoutLease: LeaseIsAlone Linearizable,
        "a leader that is cut off with a reading client, while others write a few keys";
    ReadBeforeCommit: Linearizable UsersKnown WholeAnswer,
        "reads at a new leader whose commit index lags: few keys and frequent elections";
    NoCommitWait: LeaseIsAlone Linearizable,
        "a leader that is cut off with a valid lease and a reading client, while another client \
         writes to its successor; elections that are faster than a lease";
    DoubtfulTailIgnored: Linearizable UsersKnown WholeAnswer,
        "a leader that dies with entries in flight, and early reads of these keys at its successor";
    WaiterByIndex: ReplyMatchesCommit Linearizable Liveness,
        "a leader that is cut off with writing clients, and whose entries are then replaced";
    RetryNotDeduplicated: ExactlyOnce Linearizable StateEqual TtlBounds Popped,
        "counters and appended values through forwarding nodes, lost replies between nodes, and \
         leaders that crash just after a commit";
    ReplyBeforeCommit: ReplyMatchesCommit Linearizable,
        "any write with delays; the harm needs a leader that dies just after an append";
    RefusalForgotten: AsModelled ExactlyOnce Linearizable Liveness Converged,
        "forwarding nodes, and a leader that refuses some writes of an attempt but accepts later \
         ones";
    NoRelay: Liveness,
        "a link that stays broken after the heal, while both of its nodes reach a third one";
    UsersGuessed: UsersKnown, "a restart, or a first start after others have begun to write";
    StaleUnbounded: Linearizable AsModelled,
        "READONLY clients of a replica that lags or is cut off, and writes elsewhere";
    MovedThoughTaken: ReplyMatchesCommit Linearizable ExactlyOnce,
        "clients in cluster mode that write at the wrong node, and others that read";
    // Other commands.
    WaitCountsConnected: WaitIsTrue,
        "clients that send WAIT right after their writes, and replicas of different speed";
    WriteToldInPart: WatchGuarantees,
        "writes that change many keys, and watching clients that ask for a few changes";
    RightsOfLogin: AclEnforced,
        "users that are removed or lose permissions while clients are logged in as them";
    // Files.
    SnapshotDropsNewer: PromiseIsDurable CommittedImmutable AppliedMonotonic DurableQuorum,
        "short logs in memory and small chunks, so that entries overtake a snapshot in flight";
    SnapshotUncut: MessageSizeBound Converged Liveness TermGrowthBound,
        "large values, a replica that was away, and turns that take longer for more bytes";
    ChangesJumped: WatchGuarantees, "short logs in memory, so that a follower needs a snapshot";
    SnapshotVoidsNewer: PromiseIsDurable,
        "small chunks, so that entries overtake a snapshot in flight, and a restart";
    SnapshotWrongTerm: CommittedImmutable Liveness Converged LeaderCompleteness LogMatching,
        "a node that needs a snapshot after several terms, and an election that needs its vote";
    SnapshotBeforeDurable: PromiseIsDurable RecoveryEqual CommittedImmutable,
        "small segments, slow syncs, and power cuts just after the removal of a segment";
    DamageIsTorn: PromiseIsDurable LeaderCompleteness CommittedImmutable DurableQuorum,
        "damage to a synced entry, and an election without the other replica that holds it";
    LastChunkLeftOut: RecoveryEqual StateEqual PromiseIsDurable,
        "small segments, and restarts of replicas that have made or installed snapshots";
    CorruptionForgotten: CorruptKeyServed StateEqual Liveness,
        "a key that changes in the memory of a replica";
    RepairNeedsMajority: Liveness,
        "a key that changes in memory while another replica stays broken, or with two replicas";
    CacheTrusted: PromiseIsDurable DurableQuorum RecoveryEqual,
        "a failed sync followed by a restart without a power cut";
    UnreadableIsTorn: PromiseIsDurable DurableQuorum RecoveryEqual,
        "an unreadable end of the newest segment";
    SnapshotEndsLoss: RecoveredStays TermStartKept,
        "damage to the disk of a node without others, and small segments";
    ReportedUnwritten: PromiseIsDurable CommittedImmutable LeaderCompleteness Linearizable,
        "acknowledgements after the write but before the sync, and killed processes";
    SnapshotNotSynced: PromiseIsDurable,
        "acknowledgements after the write but before the sync, small segments, and power cuts";
    VoteNotSynced: PromiseIsDurable ElectionSafety,
        "acknowledgements after the write but before the sync, and any election";
    TermBeginsUnsynced: TermStartKept,
        "entries that are acknowledged before the sync, and two power cuts of most nodes in short \
         succession";
    OverruledStays: CommittedImmutable Converged Liveness,
        "entries that are acknowledged before the sync, and a power cut of most nodes";
    ChecksumNotChained: PromiseIsDurable LogMatching CommittedImmutable,
        "a write that lands in the place of a later one of the same length";
    // Time and members.
    ExpireByOwnClock: StateEqual TtlBounds,
        "keys with a time to live, clock offsets larger than that, and elections";
    StampGoesBack: AppliedMonotonic TtlBounds StateEqual Assertion,
        "keys with a time to live, and clocks that step back under a leader";
    SpanFromWallClock: TtlBounds AsModelled,
        "a leader whose wall clock is behind the log, and locks or keys that expire soon";
    LogClockStandsStill: TtlBounds TtlKept,
        "a leader whose wall clock is behind the log for longer than keys live";
    LogClockJumps: TtlBounds, "a leader whose wall clock is put forward by more than locks live";
    SkewIgnored: UnixTimeKept, "Unix times in commands, after a clock was put back";
    OldDeadlineStays: TtlBounds AsModelled,
        "keys with a time to live that are overwritten without one, and read later";
    RefuteWithoutIncarnation: NewsSpreads MembersConverged,
        "message loss or pauses that cause a suspicion, and then a refutation";
    LowerIncarnationWins: NewsSpreads MembershipLattice MembersConverged,
        "delayed and duplicated datagrams around restarts and refutations";
    DeadRevivedByRumour: MembershipLattice, "gossip that a link holds until a node is dead";
    SuspicionForever: BeliefIsGrounded MembersConverged,
        "a node that stays broken after the heal";
    NoIndirectProbe: ProbesGoOn FalseSuspicion,
        "datagrams lost between two nodes in one direction at the end of a run";
    ClustersMerge: MembershipLattice,
        "datagrams from a node of another cluster, whose id is beyond those of this one";
    // Leases.
    LeaseForgetsDrift: LeaseIsAlone Linearizable,
        "the largest allowed clock drift, and a leader that is replaced as its lease ends";
    LeaseFromAnswer: LeaseIsAlone Linearizable,
        "acknowledgements that arrive late, and clients that ask the leader during its replacement";
    TransfersUnsettled: LeaseIsAlone Linearizable WatchGuarantees MovesUnnoticed,
        "a leader that transfers its leadership right after its election, during the previous \
         lease";
    LeaseBySettings: LeaseIsAlone Linearizable,
        "nodes with different leases, and a leader with a long one that is cut off";
    ReadsAfterOrder: LeaseIsAlone Linearizable,
        "clients that ask a leader after it was cut off with an order to take over in flight";
    SleepLeftOut: LeaseIsAlone Linearizable,
        "a leader whose machine is suspended until its replacement, and clients that ask it";
    // Several keys.
    FirstKeyDecides: WholeAnswer Linearizable,
        "clients that write one key and read several, without waiting in between";
    MissingPartIsEmpty: WholeAnswer Linearizable ReplyMatchesCommit AsModelled, "a leaderless part";
    // Commands.
    PopsByPages: StateEqual RecoveryEqual, "SPOP on a large set, and snapshots";
    FieldDeadlineStays: TtlBounds, "fields of hashes with a time to live";
    RenameWakesNobody: WaiterFirst Liveness, "a client that waits for a renamed list";
    UnreachableLeaderFollowed: MessageLoop, "nodes without a replica";
    TurnUnbounded: Bounded, "reads of large collections";
    PutOffWriteSkipped: RecoveryEqual StateEqual, "turns with many writes";
    CopyForgetsDeadline: AsModelled, "copies of keys with a time to live";
    MSetNxSetsSome: AsModelled, "MSETNX on several keys, some of which exist";
    FlushMissesKeyspace: AsModelled, "clients of several keyspaces";
    UnansweredHasNoSubscribers: Heard Notified, "subscribers, and changes of leaders";
    LostMessageUnnoticed: Heard Notified, "subscribers, and broken links";
    EventsRepeated: Heard Notified, "subscribers to events, and changes of leaders";
    TimeOverWhileTaking: Popped, "clients that wait for elements for a short time";
    TakenForNobody: Popped, "clients that hang up while they wait for elements";
    WaiterOvertaken: WaiterFirst, "clients that wait for elements";
    SnapshotWithinEntry: StateEqual RecoveryEqual, "long writes, while snapshots are made";
    LostQuestionUnnoticed: Liveness, "clients that wait, and broken links";
    WatchedComparedOnArrival: Linearizable ExactlyOnce, "clients that count with WATCH";
    TransactionSeenHalfDone: WholeTransaction WatchGuarantees,
        "reads of keys that transactions write together";
    // Backups.
    ReleasedOneByOne: OneMoment, "transfers between partitions during backups";
    // Promises.
    TransactionRepeated: AppendedOnce, "journals, and a lost answer";
    AttemptsEndWithReplica: Linearizable OneMoment,
        "an echo of a command, at a node that has deleted its replica";
    RefusalOutlivesLife: Linearizable, "an echo of a write, after a restart";
    TermBeforeUncleanVote: PromiseIsDurable, "a power cut in an unclean election";
    PartialLooksRefused: ReplyMatchesCommit Linearizable, "MSET, and a partition that fails";
    GivesUpEarly: ErrorFits, "any election while clients write";
    PermanentKeyEvicted: EvictsByPolicy, "a `volatile` policy";
    NewestWaiterFirst: ServedInOrder, "workers on lists";
    NoPreVote: LeaderStays Liveness, "a follower that loses one link";
    SilentThirdReplaced: NothingMoves, "five nodes, two of them silent";
    // Streams.
    IdFromLeadersClock: Delivered, "a stream, and clocks that jump back";
    // Tracking.
    NewsOvertakesAnswer: CacheIsFresh, "tracked reads behind writes of other partitions";
    SilentFeedTrusted: CacheIsFresh, "tracking clients at a node that is cut off";
};

pub(super) const MOVES: &[Planted] = table! {
    JointNeedsOnlyNew: DurableQuorum, "old voters that are slower than the new ones";
    LearnersCount: DurableQuorum Liveness, "learners that are faster than voters";
    NoJointConfig: ConfigOverlap, "any move that replaces a voter";
    ConfigsPileUp: ConfigOverlap, "any move";
    EmptyLearnerPromoted: ConfigOverlap, "any move to a new node";
    OldTargetFollowed: ConfigOverlap, "a new leader that learns the ring late";
    NewReplicaVotes: PromiseIsDurable, "a restart of a node that has got a replica";
    DeletedByTarget: ConfigOverlap Liveness, "any move away from a node";
    AbandonedTargetForgotten: ConfigOverlap DurableQuorum, "a drain of a node that gets a replica";
    LateReportCounts: ConfigOverlap CameToRest, "a new target while a report is proposed";
    ConfigNotSynced: ConfigOverlap RingAgreement Liveness CameToRest, "power cuts that lose writes";
    AllIsMajority: WaitIsTrue, "writes of the level all, and voters of different speed";
    NoGracePeriod: FewMoves, "a restart of one of four or more nodes";
    ZonesIgnored: ZonesKept, "more nodes than zones";
    TableFromNothing: FewMoves, "nodes that join a cluster of several partitions";
    AllAreNeighbours: SilentWhenIdle, "a large cluster with few copies";
    LastPassSkipped: OneOwner, "a write shortly before a seal";
    FirstSourceSwitches: OneOwner, "any resharding of several partitions";
    EarlierImportsStay: OneOwner, "a key that is copied, then deleted under a new leader";
    NewLogTimeBehind: TtlKept, "a resharding while clocks differ";
    SealWithoutPause: MovesUnnoticed, "commands during a resharding without faults";
    ConfigCountsLate: DurableQuorum, "new voters that are slower than the old ones";
    LearnerPromotedEarly: ConfigOverlap, "a learner that gets the log in several messages";
    DeletedReplicaAcks: DamageRemembered MatchIndexHolds ConfigOverlap,
        "a late reply of a node that returns";
    DeletedByOldRing: ConfigOverlap, "damage to a node's copy of the ring";
    DeletedByOwnLog: ConfigOverlap CameToRest Liveness, "a learner that reads old entries";
    DeletionNotReconsidered: ConfigOverlap CameToRest, "a busy replica that leaves and returns";
    PartitionBeginsTwice: ElectionSafety ConfigOverlap, "a move of all replicas";
    DrainedLeaderStays: CameToRest, "a drain of a leader";
    MovedToLearner: Protocol, "clients in cluster mode while a node joins";
    MovedWithoutNotice: MovesUnnoticed, "a client that wants notices, at a follower";
    OldPlanApplied: RingAgreement, "a drain while a plan is made";
    OldReadyCounts: OneOwner MovesUnnoticed, "a write shortly before a seal";
    LearnerGetsNewTerm: LearnerNotAhead, "an election during a move";
};

pub(super) const EVENTUAL: &[Planted] = table! {
    ActorIsNodeNumber: NothingLost, "a writer that loses the end of its log";
    ActorOutlivesRestart: NothingLost, "a power cut after a batch has left";
    MissingIsNew: NoResurrection, "a batch that arrives again after a removal";
    RemovalForgotten: NoResurrection, "a removal during a comparison";
    RemovedByName: NothingLost, "an element that is added and removed on two nodes";
    BatchClosesGap: NothingLost, "a lost batch";
    TimeFromClockAlone: AsInRedis LastWriteWins, "writes of one key while clocks differ";
    NoTombstones: LastWriteWins, "any DEL";
    SlotsOfOneActorAddUp: Sums, "a lost batch between two increments";
    TypesMix: OneType, "two nodes that create one key with different types";
    DigestIgnored: Converged, "a tombstone that is swept before a replica meets it";
    MissingIsRemoved: NothingLost, "a comparison of replicas that both have news";
    SeenTakenAtStart: NothingLost, "any comparison that brings a record";
    SeenTakenFromEnd: NothingLost MergeIsComplete Converged, "a lost batch during a comparison";
    OldPieceTaken: NothingLost MergeIsComplete, "a piece that is held until the next comparison";
    SourceRestartIgnored: NothingLost MergeIsComplete, "a source that loses records in a restart";
    LateBatchTaken: MergeIsComplete, "a batch that is held until a comparison runs";
    RepairPausesForDisk: MovesUnnoticed, "a replica that a move calls back";
    SweptUnsettled: ExpiryIsInformed, "a key that ends while a replica is cut off";
    SweptUnseen: LastWriteWins, "a key that ends after more than the grace period";
    LeavesAtOnce: HandedOver, "a move during writes";
    ReceiptBeforeSync: HandedOver, "a stand-in, and a slow disk in the target";
    ReceiptBySeen: HandedOver, "a leaver that has met a swept tombstone";
    ReceiptOutlivesWrite: HandedOver, "a stand-in that writes after a receipt";
    SalvageKeepsSeen: NothingLost, "damage to the disk of a node without others";
    TakenWriteRepeated: Sums, "a lost answer to a forwarded increment";
    FillingReplicaAnswers: NoFalseMiss, "reads at a new or wiped replica";
    KindBeforeClosed: Linearizable, "a write while the kind changes";
};

pub(super) const EVICTION: &[Planted] = table! {
    EvictedByName: AsModelled, "a write of a key that the leader has chosen";
    ReplicaEvictsAlone: StateEqual AsModelled, "a follower that is short of memory";
};

pub(super) const SCRIPTS: &[Planted] = table! {
    ScriptDrawsOwnChance: StateEqual RecoveryEqual, "scripts that store random numbers";
    AbortedScriptKept: WholeTransaction, "a script that writes and then loops";
};
