//! The open list of planted bugs. [`Bug`](super::Bug) is closed, because programs may match it in
//! full.

/// A deliberate bug, to prove that the simulation would find it. A simulation chooses one with
/// [`EngineConfig::flaw`](crate::config::EngineConfig::flaw).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Flaw {
    /// No bug.
    #[default]
    None,
    /// A cluster is founded at the level of the first leader of its ring, whatever the others
    /// speak.
    FoundedAboveAFounder,
    /// An expired or empty eventual key ends by a tombstone, which also removes unseen increments.
    EndBuriesUnseen,
    /// An eventual replica begins an expired key anew before it has caught up with its peers.
    LaggingReplicaEndsKeys,
    /// The sweep of expired keys does not wait for a node that was replaced.
    SweptWithoutAbsentee,
    /// A `volatile` policy evicts eventual keys without a deadline.
    PermanentEventualKeyEvicted,
    /// A leader takes an element for its own client without a number, so the reply is not kept.
    PopWithoutNumber,
    /// A command gets an error that libraries retry, although its pipeline has written.
    PipelineRetried,
    /// A former leader repeats a read, although it has answered a later one of the same client.
    PassedReadRepeated,
    /// WATCH adds an operation of release 0.3 to the log, whatever the level of the cluster.
    OperationAboveLevel,
    /// Heartbeats carry a flag of release 0.3, whatever the level of the cluster.
    MessageAboveLevel,
    /// The first use of a feature raises the cluster to the newest level.
    UseFinishesUpgrade,
    /// A move waits for its dead receiver until the grace period ends.
    MoveAwaitsDeadReceiver,
    /// WAIT counts replicas although a write of level `local` was lost with its leader.
    LostLocalWriteCounted,
    /// A write of level `local` counts as lost whenever its leader is replaced.
    KeptLocalWriteDoubted,
    /// Tracking clients get no invalidation when only the TTL of a key changes.
    NewTtlNotInvalidated,
    /// All notifications of a write have one place in the log, so nodes drop the later ones.
    EventsShareTheirPlace,
    /// A backup ends at the first empty keyspace.
    BackupEndsAtEmptyKeyspace,
    /// A read does not count as an access, so LRU and LFU evict keys that are only read.
    ReadsLeaveKeysCold,
    /// Leaders evict for the entries that a restarted node has yet to apply.
    EvictsForUnappliedEntries,
    /// Leaders evict for keys that only a replica which is catching up still has.
    EvictsForStaleKeys,
    /// Leaders evict for the copy that a resharding makes, although the process has room for it.
    EvictsForSecondCopy,
    /// A resharding copies deadlines unchanged into a log with another time.
    ReshardingKeepsDeadlines,
    /// A key that moves between partitions gains or loses the time between their locks.
    LockGapShiftsTtl,
    /// The pause of a resharding holds a client between its WATCH and its EXEC.
    PauseHoldsWatchers,
    /// EXEC starts its next command although the one before it is parked.
    ExecPassesParkedCommand,
    /// A transaction across partitions fails if it watches any key.
    WatchAcrossAlwaysFails,
    /// Each new leader closes the tracking clients in broadcast mode.
    NewLeaderClosesTrackers,
    /// The restart of any node closes the subscribers of the others.
    RestartClosesSubscribers,
    /// `volatile-ttl` evicts the keys with the longest TTL.
    LongestTtlEvicted,
    /// A leader evicts all the candidates that it has sampled.
    WholeSampleEvicted,
    /// A script may use any key if its user may run all commands.
    ScriptIgnoresKeyPatterns,
    /// A script that raises an error loses its earlier writes, like one that exceeds a limit.
    FailedScriptUndone,
    /// A client that waits for several streams is woken only by the first.
    OnlyFirstStreamAwaited,
    /// The room that a read of another node has reserved for its reply is never released.
    ForwardedReadKeepsRoom,
    /// A read ignores the locks of transactions across partitions.
    LockedKeyRead,
    /// Entries with locks or pieces are synced only as the settings say.
    LocksNotSynced,
    /// A locked partition never reminds the coordinator.
    LockedForEver,
    /// The coordinator presumes an abort before it has applied its whole log.
    AbortPresumedEarly,
    /// A reminder aborts the running batch in one partition.
    RunningBatchAborted,
    /// The coordinator runs a transaction again when its node resends it.
    ResentTransactionRuns,
    /// A transaction does not wait for an earlier one of its batch that shares a key.
    TransactionsInterleave,
    /// A partition is sealed although it has locks.
    SealIgnoresLocks,
    /// A backup takes a partition although it has locks.
    BackupIgnoresLocks,
    /// The commands of open transactions do not count towards the memory of clients.
    TransactionsNotCounted,
    /// A message that several subscribers share does not count towards the memory of clients.
    SharedMessagesNotCounted,
    /// A resharding to another list of prefixes copies keys only to the partitions of their slots.
    ColocatedKeysNotCopied,
    /// A script that reaches a key of another partition keeps its earlier writes.
    StrayScriptKept,
    /// An eventual string that loses to another type takes its floor along.
    FloorLostWithType,
    /// The elements that a replica lacked when it ended an expired key live on.
    OrphansLiveOn,
    /// A write that waits for its eventual replica to catch up delays all other clients.
    HeldWriteDelaysAll,
    /// A sweep does not wait for a silent peer, although no limit is reached.
    SweptEarlyWithoutNeed,
    /// A deposed leader refuses the writes of its own clients whose entries were replaced.
    DeposedLeaderRefuses,
    /// A deposed leader forwards a later command of a client before it knows the fate of a write.
    RecalledWritePassed,
    /// A snapshot replaces the log of a deposed leader that has not learnt where its term ended.
    TermStartsNotSent,
    /// A leader answers a repeated read although it has applied a later write of the same client.
    RepeatedReadSeesLaterWrite,
    /// A blocking command returns nil at its timeout, without a look at its keys.
    NilWithoutLook,
    /// The replies to forwarded writes end with the partitions that a resharding replaces.
    RepliesEndWithPartition,
    /// A start takes the bytes that a killed process has written for durable.
    KilledWritesNeverSynced,
    /// An export leaves out the pieces of transactions that partition 0 keeps.
    ExportDropsPieces,
    /// An export counts as complete without the nodes that may have stood in for a replica.
    ExportIgnoresStandIns,
    /// A point-in-time export cuts each log by its own clock, even within a transaction.
    UntilSplitsTransactions,
    /// A change of the number of engines drops the votes.
    NewEnginesForgetVotes,
    /// A restarted follower takes the last stamp of an idle log for the present time.
    IdleTimeLost,
    /// A heartbeat that has waited on its way counts as the present time of its sender.
    LateHeartbeatSetsClock,
    /// A transaction across partitions may store any number of bytes.
    DraftWithoutQuota,
    /// The reply to a write is kept even if its receiver has no room for it.
    WriteReplyNeverWaits,
    /// The coordinator runs batches of any size, whatever room their replies have.
    BatchIgnoresRoom,
    /// A leader takes costly writes into its log however many wait there.
    CostlyWritesFillTheLog,
    /// A leader keeps any number of subscriptions and blocked commands for other nodes.
    LeaderKeepsAllCopies,
    /// Messages that were lost before a SUBSCRIBE was answered close its client.
    LossClosesNewSubscriber,
    /// After a refusal, the next command is sent within the same attempt.
    RefusedAttemptGoesOn,
    /// A write of level `local` is answered while an earlier read of its client needs the leader.
    LocalWritePassesRead,
    /// A wait for replicas takes a refused question for a lost one.
    RefusedWaitAsksLate,
    /// An outbox gives commands up while its leader answers the earlier ones.
    AdvancingQueueGivenUp,
    /// A leader transfers its leadership before it has published its events.
    LeaderMovesBeforeEvents,
    /// An outdated question for changes keeps its place at the leader.
    OutdatedQuestionStays,
    /// The patience for inherited locks begins before the leader has applied them.
    InheritedLocksAgeEarly,
    /// A point-in-time export moves a cut back only within the newest log.
    UntilUsesNewestLog,
    /// A script that is handed back lets the later commands of its connection pass.
    GuardHolds,
    /// A transaction that is handed back keeps the writes of its commands outside of scripts.
    HandedBackTransactionKept,
    /// A script may use a locked key that it has not declared.
    ScriptPassesLock,
    /// A read across partitions does not read the versions again.
    ReadNotValidated,
    /// For that read, a key that was created and removed again counts as unchanged.
    MissingKeyNotValidated,
    /// A flush empties each partition by itself.
    FlushSplitsTransactions,
    /// A draft does not get the writes that another replica has run.
    DraftMissesWrites,
    /// Commands of a transaction share a round although they share a key.
    CommandsPassEachOther,
    /// Later commands see an element of a transaction across partitions before a client that waits.
    PieceClaimsNothing,
    /// A point-in-time export includes a flush across partitions of the second before its time.
    UntilIncludesFlush,
    /// UNSUBSCRIBE fails without a leader, and closes its client.
    UnsubscribeNeedsLeader,
    /// A script across partitions locks further ones at any later time.
    TimePassesInScript,
    /// During an open migration, a write does not wait until the ring has recorded it.
    WritePassesMarker,
    /// The guard of a migration misses the commands that were queued before it began.
    QueuedWritePassesGuard,
    /// New zeros ahead of the log begin at the end of the old ones, which records have passed.
    ZerosOverRecords,
    /// Recovery takes the zeros of a lost write for the end of the log.
    ZerosEndTheLog,
    /// A new leader does not wait for the lease of one whose port refuses connections.
    CrashEndsLease,
    /// A leader uses a longer lease before the entry with that length is committed.
    LongerLeaseUncommitted,
    /// Each attempt of a transaction gives up a participant whose answers take long.
    SlowParticipantFails,
    /// Recovery ignores the synced end that its driver has stored beside the log.
    LostEndIsTorn,
    /// Commands run before the founding, so WATCH does while removed keys leave no traces.
    WatchBeforeFounding,
    /// An export counts as complete without the directory of a removed node.
    ExportIgnoresRemovedNodes,
    /// An outbox sends no probe for a long command that has lost its pieces.
    NoProbe,
    /// A leader gives a copy up as soon as its follower is silent.
    PauseRestartsCopy,
    /// Compaction removes the files that a lagging follower needs.
    NoFileKept,
    /// A follower gets the first record with the next index, even if it was replaced.
    ReplacedEntrySent,
    /// A leader sends the chunks that it reads, whatever their checksums.
    ReadNotVerified,
    /// A leader with a stalled disk resigns, although all other disks are just as slow.
    SlowLeaderResigns,
    /// A leader whose disk hangs stays, although its followers work.
    HungLeaderStays,
    /// An election is given up after its timeout, although the votes are still being synced.
    ElectionIgnoresDisks,
    /// A range query ends as soon as its page is full, although smaller names may follow.
    RangeEndsAtFullPage,
    /// A leader logs no subscribers, so PUBLISH in a script counts none.
    AudienceNotLogged,
    /// A node does not repeat the number of its last report of subscribers.
    LostAudienceUnnoticed,
    /// Leaders do not announce themselves to the nodes without a replica.
    LeadersUnannounced,
    /// A replica without a leader keeps its node ready.
    MinorityStaysReady,
    /// The long calls of scripts and transactions that write run within the turn.
    LongCallStays,
    /// A full node accepts the growing writes of transactions.
    FullNodeTakesTransactions,
    /// WAIT asks only the first partition of a transaction across partitions.
    WaitMissesParticipants,
    /// An eventual replica judges TTLs by a clock that counts whole seconds.
    EventualClockCoarse,
    /// A backup leaves out the eventual partitions.
    BackupSkipsEventual,
    /// A stand-in evicts among its few keys, although its node has many colder ones.
    StandInEvictsItsShare,
    /// A founder with an empty directory founds by itself, whatever its setting says.
    FoundsWithoutOrder,
    /// A founder that needs the answers of all peers takes a silent one for empty.
    SilentPeerCountsAsEmpty,
    /// A founder forgets the past of a peer as soon as that peer falls silent.
    PastForgotten,
    /// A founder whose peers are silent trusts any caller.
    SilentPeerCountsAsRemoved,
    /// Wiped founders found anew while they still check the call of a survivor.
    SurvivorHoldsNothing,
    /// Wiped founders take a survivor for a stranger while its gossip still calls them alive.
    SurvivorCountsAsStranger,
    /// The calls of another cluster keep a founder waiting, although all its peers have answered.
    StrangerHoldsFounding,
    /// A member gives the number of a new node away again before that node has joined.
    ReservationForgotten,
    /// A node takes the node at an address for one of its cluster, whatever its secret.
    ForeignNodeUnnoticed,
    /// A node that lacks files begins although no member can replace them.
    RepairersNotAwaited,
    /// One full disk stops the growing writes of a majority with room.
    FullFollowerStopsWrites,
    /// A follower that is out of disk gets the writes that go on without it.
    FullFollowerIsFed,
    /// A leader that is out of disk stays, although its followers have room.
    FullLeaderStays,
    /// A follower that is out of disk gets no entries, although no majority is left without it.
    NeededFollowerSpared,
    /// A leader does not tell that it needs a full disk, because another follower is behind.
    NeedOfDisksUntold,
    /// A follower that is out of disk never gets the deletes that would make room.
    DeletesMissFullFollower,
    /// A follower answers a READONLY client, although it has an unapplied write of that key.
    ReadPassesReceivedWrite,
    /// A node numbers the changes of its subscribers from 1 in each life.
    SubscribersCountedPerLife,
    /// A read shares the round of an earlier turn, as long as that is not confirmed.
    ReadJoinsEarlierRound,
    /// An undo brings back only the keys that the last flush of a burst has taken.
    UndoForgetsBurst,
    /// A probe fails at its timeout, before other members could reach its target.
    SuspectsAtTimeout,
    /// Each change of a member gives it another turn in the present round of probes.
    ChangesProlongRound,
    /// Each request for a vote claims that the leader has ordered it.
    EveryVoteClaimsTransfer,
    /// A leader that was ordered to take over waits for the old lease.
    TransferAwaitsLease,
    /// The time of a log without deadlines stays behind a wall clock that was set forward.
    FreeLogStaysBehind,
    /// A leader notes no offset to its wall clock in the log.
    OffsetNeverNoted,
    /// An eventual replica compares its records although the summary has its own digest.
    EqualDigestsCompared,
    /// A read of all keys does not wait for the earlier writes of its connection.
    KeylessReadPassesWrite,
    /// The writes that wait behind a very large one are given up after their patience.
    LargeWriteEndsPatience,
    /// A leader transfers its leadership between two parts of a very large write.
    TransferAmidLargeWrite,
    /// An undo looks for the last flush by its time alone, even across a resharding.
    UndoOrdersByTime,
    /// Large commands ask for no permit.
    LargeCommandsGoTogether,
    /// A follower that catches up takes the large writes of all its partitions at once.
    LargeWritesCatchUpTogether,
    /// A transaction with large results runs beside other large items.
    LargeBatchTakesNoTurn,
    /// It asks the participants of all nodes at once.
    LargeBatchAsksAllNodes,
    /// The scripts of all engines make their large calls at once.
    LargeCallsGoTogether,
    /// A script that only reads builds its reply whatever the room.
    ScriptRepliesCannotWait,
    /// The transactions of an entry all run in one turn, however large their replies are.
    EntryOutlastsTurn,
    /// With the first event of its term, a leader forgets the entries whose events it still owes.
    HeldUpEntriesForgotten,
    /// CLIENT KILL and UNBLOCK do not report the nodes that they have missed.
    MissedNodeUnreported,
    /// A stream of redirected invalidations goes on after a gap.
    RedirectGapIgnored,
    /// The targets of such a stream stay open although its sender has fallen silent.
    LateRedirectTrusted,
    /// SCAN returns long cursors at every level.
    CursorStaysLong,
    /// RANDOMKEY picks a partition regardless of the number of its keys.
    PartitionsDrawnAlike,
    /// A snapshot begins if it alone fits into the free disk of the last measurement.
    SnapshotsTakeLastByte,
    /// A leader that cannot commit without a spared follower still takes commands into its log.
    WriteWaitsForFullDisk,
    /// A node that has fallen behind for its full disk passes for one that has caught up.
    FullFollowerStaysReady,
    /// A disk that returns resumes although the logs of other voters are newer.
    NewerLogClearsReturn,
    /// A leader does not tell a disk that returns of the repairs in its term.
    RepairsUnreported,
    /// An old copy of a disk takes all lives that it has missed for substitutes.
    TrustedLifeIgnored,
    /// A disk with many segments does not notice the lives that it has missed.
    SegmentsHideLives,
    /// A voter lets a returning disk resume before it has heard the new life of that disk.
    UnheardLifeResumes,
    /// A leader without further entries does not tell its followers of a commit.
    NoticeHasNoTimer,
    /// A follower gets the reply to a write that it has forwarded, but not the commit index.
    ReplyLeavesWithoutNotice,
    /// A query reads an index although applied writes have yet to reach it.
    QueryPassesNotedKeys,
    /// An index keeps the keys that were deleted, evicted or have expired.
    IndexKeepsRemovedKeys,
    /// An index keeps its keys if their table is emptied and its definition stays or returns.
    IndexOutlivesFlush,
    /// A new index reads only one of the keys that were there before it.
    IndexScanEndsEarly,
    /// A search returns the hits of the partitions that have answered, although others have failed.
    SearchSkipsFailedPartition,
    /// The new partitions keep an index that was dropped during their resharding.
    DroppedIndexResharded,
    /// An index counts as current while it has read only a part of a long text.
    IndexLeavesUpdateOpen,
    /// Slow queries wait at their partitions, also after their clients have left.
    SlowQueriesPileUp,
    /// An export at an earlier time takes a log for complete that ends amid the parts of a large
    /// write.
    UntilTrustsParts,
    /// A deposed leader assumes that a client of another engine has written after its read.
    HandedReadSeemsOvertaken,
    /// An eventual write of the default ack level waits for no other replica.
    ReachableIsLocal,
    /// Each eventual replica runs APPEND and its relatives for its own clients.
    RewritesRunAnywhere,
    /// WAITAOF counts copies that are only written.
    WaitAofSkipsSync,
    /// WAIT counts replicas whose nodes have died.
    WaitCountsDead,
    /// A node takes writes while a search index loads.
    WritePassesIndexLoad,
    /// After a start, a replica builds its indexes as if they had just been created.
    OldIndexSeemsNew,
    /// An engine forgets the lives of its peers when it stops.
    LivesNotStored,
    /// An old copy of a disk that has started twice takes all earlier lives for its own.
    RestartsHideLives,
    /// The disk does not note the commit index, so a replica that has restarted is no witness.
    CommitNotNoted,
    /// A replica takes over the state of any leader that lacks its committed entries.
    WitnessGivesWay,
    /// A snapshot replaces committed entries without a look at its lineage.
    SnapshotHidesHistory,
    /// A partition with two histories goes on with that of the majority.
    SecondHistoryServes,
    /// An unclean election keeps the history with the higher term.
    HigherTermIsKept,
    /// A replica that the ring leaves out is deleted without a look at the history of the others.
    MovedAwayUnchecked,
}

impl Flaw {
    /// Whether `self` is the chosen bug. Without the feature `planted`, this is `false` at compile
    /// time.
    #[inline]
    pub(crate) fn active(self, chosen: Self) -> bool {
        cfg!(feature = "planted") && self == chosen
    }
}
