//! Planted bugs.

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
    /// With `Fsync::Interval` and `Fsync::Never`, writes are reported before the operating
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
    /// With `Fsync::Interval` and `Fsync::Never`, a replica keeps committed entries that a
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
    /// A command passes a client that an earlier write has woken.
    WaiterOvertaken,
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
    /// Unix times of clients count as times of the log, although a wall clock was set.
    SkewIgnored,
    /// After a restart, the log's clock takes the time of a wall clock that was set before.
    OffsetForgotten,
    /// A node compares its view of the members with random others, instead of each in turn.
    ViewsComparedAtRandom,
    /// In a joint configuration, a majority of the new voters commits an entry.
    JointNeedsOnlyNew,
    /// Acknowledgements of learners count for a commit.
    LearnersCount,
    /// All voters change in one step.
    NoJointConfig,
    /// A configuration is appended before the one before it is committed.
    ConfigsPileUp,
    /// A learner becomes a voter before it has the log.
    EmptyLearnerPromoted,
    /// A leader follows its ring even if its configuration comes from a later one.
    OldTargetFollowed,
    /// A replica that is made again votes before it is repaired.
    NewReplicaVotes,
    /// A replica is deleted as soon as the target leaves it out.
    DeletedByTarget,
    /// The ring forgets the nodes of a target that was replaced before it was reached.
    AbandonedTargetForgotten,
    /// The report of an earlier target counts for the present one.
    LateReportCounts,
    /// Configurations and changes of the ring are synced no sooner than other entries.
    ConfigNotSynced,
    /// The planner replaces a node as soon as it is silent.
    NoGracePeriod,
    /// The planner takes all nodes for one zone.
    ZonesIgnored,
    /// The planner ignores where replicas are.
    TableFromNothing,
    /// Queries keep going to a leader that has deleted its replica.
    FormerLeaderAsked,
    /// A write of the level `all` is answered once a majority has it.
    AllIsMajority,
    /// A leader that steps down drops the long reads that it has begun.
    LongReadDropped,
    /// A node that has lost its disk follows each old ring in the log of partition 0.
    OldRingsReplayed,
    /// In a large cluster, nodes that share nothing exchange heartbeats.
    AllAreNeighbours,
    /// In a large cluster, a new ring spreads only between nodes that are in contact anyway.
    RingOnlyToNeighbours,
    /// A sealed partition applies writes.
    WritesAfterSeal,
    /// The changes just before a seal are not copied.
    LastPassSkipped,
    /// The ring switches to new partitions once any old one is copied.
    FirstSourceSwitches,
    /// A new leader of a sealed partition copies it again, though the copy was complete.
    LateImportApplied,
    /// A new attempt to copy a partition leaves the keys of earlier attempts.
    EarlierImportsStay,
    /// A resharding copies only the first record of the changes of a large value.
    PatchEndsEarly,
    /// A resharding does not copy FLUSHDB.
    FlushNotCopied,
    /// The log of a new partition keeps its time, even if that of an old one is ahead.
    NewLogTimeBehind,
    /// Engines take commands while the old partitions are sealed.
    SealWithoutPause,
    /// A configuration counts for commits only once it is committed itself.
    ConfigCountsLate,
    /// A learner becomes a voter before it has the entry that made it a learner.
    LearnerPromotedEarly,
    /// An acknowledgement of a deleted replica counts for its successor.
    DeletedReplicaAcks,
    /// A replica is deleted by a ring that is older than its configuration.
    DeletedByOldRing,
    /// A replica is deleted when its own log leaves it out.
    DeletedByOwnLog,
    /// A replica that a ring has left out is deleted, though a later ring names it again.
    DeletionNotReconsidered,
    /// Empty replicas take a partition for a new one, though it has had a leader.
    PartitionBeginsTwice,
    /// A leader that has to leave never hands over.
    DrainedLeaderStays,
    /// Clients in cluster mode are sent to the new node of a move.
    MovedToLearner,
    /// A client that wants notices gets `MOVED` at the wrong node, without a notice first.
    MovedWithoutNotice,
    /// A removed replica stays until the last of several moves has ended.
    VotersNotReported,
    /// A plan counts, though the ring has changed since it was made.
    OldPlanApplied,
    /// A source that was ready before a pause counts as ready for the switch.
    OldReadyCounts,
    /// A resharding pauses clients again, though a new partition does not answer.
    PauseRepeated,
    /// A new partition removes expired keys before it serves, and publishes that.
    NewPartitionExpires,
    /// A write of level `local` gets its OK behind a seal that is not applied yet.
    LocalBehindSeal,
    /// In a large cluster, an engine asks only its contacts whether there are users.
    ContactsKnowAllUsers,
    /// A leader drops the log behind a snapshot as soon as the follower has installed that.
    LogDroppedAfterSnapshot,
    /// A new leader sends entries to learners before its first commit.
    LearnerGetsNewTerm,
    /// The actor of an eventual replica is the number of its node.
    ActorIsNodeNumber,
    /// An eventual replica keeps its actor after a restart.
    ActorOutlivesRestart,
    /// A replica takes each record that it lacks, even if it has seen its dot.
    MissingIsNew,
    /// The dot of a removed record stays out of `seen`.
    RemovalForgotten,
    /// A batch removes all records of a cell instead of those with its dots.
    RemovedByName,
    /// A batch adds all earlier dots of its actor to `seen`.
    BatchClosesGap,
    /// A record has the time of the wall clock, even if its key has later ones.
    TimeFromClockAlone,
    /// DEL removes the records that it sees, and leaves no tombstone.
    NoTombstones,
    /// A slot does not remove the earlier slots of its actor.
    SlotsOfOneActorAddUp,
    /// A key keeps records of several types.
    TypesMix,
    /// A summary counts as merged if `seen` covers it, whatever its digest is.
    DigestIgnored,
    /// A comparison removes each record that the source does not list.
    MissingIsRemoved,
    /// The `seen` of a summary is added before the comparison instead of after it.
    SeenTakenAtStart,
    /// A comparison adds the latest `seen` of the source instead of that of its summary.
    SeenTakenFromEnd,
    /// A piece of an earlier comparison is taken.
    OldPieceTaken,
    /// A comparison goes on although its source has restarted.
    SourceRestartIgnored,
    /// During a comparison, a batch is taken although the source has seen its records.
    LateBatchTaken,
    /// A replica sweeps by its own clock instead of the time up to which it is settled.
    SweptUnsettled,
    /// A tombstone is swept although a peer lacks it.
    SweptUnseen,
    /// A leaving replica is deleted without receipts.
    LeavesAtOnce,
    /// A receipt is sent before the merged records are on disk.
    ReceiptBeforeSync,
    /// A receipt of another epoch counts.
    ReceiptOfAnyEpoch,
    /// A leaving replica gets a receipt if `seen` covers its summary, without a comparison.
    ReceiptBySeen,
    /// A receipt counts although the leaving replica has taken a write since.
    ReceiptOutlivesWrite,
    /// After an accepted loss, an eventual replica keeps its `seen`.
    SalvageKeepsSeen,
    /// A forwarded increment that may have been taken is sent to a second replica.
    TakenWriteRepeated,
    /// An eventual replica answers reads before it is filled.
    FillingReplicaAnswers,
    /// A keyspace becomes eventual before all partitions have closed it.
    KindBeforeClosed,
    /// A node serves eventual keys without a stored copy of the users.
    ServesWithoutUsers,
    /// A replica runs a forwarded SET after its sender may have repeated it elsewhere.
    LateCommandTaken,
    /// An eviction removes a key that was written after the leader chose it.
    EvictedByName,
    /// A follower that is short of memory evicts keys by itself.
    ReplicaEvictsAlone,
    /// `XADD *` takes its id from the wall clock of the leader.
    IdFromLeadersClock,
    /// An invalidation is not repeated behind the answer to a read that it may have overtaken.
    NewsOvertakesAnswer,
    /// Tracking clients keep their keys although the leader does not answer.
    SilentFeedTrusted,
    /// The random numbers of a script depend on the memory of its replica.
    ScriptDrawsOwnChance,
    /// A read sees the keys while a script is half done.
    ScriptSeenHalfDone,
    /// A script that has passed a limit keeps its writes.
    AbortedScriptKept,
    /// EVALSHA runs the text that the engine has compiled, although the partition lacks it.
    CachedScriptRun,
    /// A script that pushes an element wakes no client.
    ScriptWakesNobody,
    /// An unclean election needs only a majority, so it passes over a copy that is cut off.
    UncleanByMajority,
    /// Voters in an unclean election do not compare their copies with the candidate's.
    UncleanElectsAnyCopy,
    /// An unclean election takes place though a majority is intact.
    UncleanWithoutNeed,
    /// A backup releases each partition as soon as it is held, without waiting for the others.
    ReleasedOneByOne,
    /// A leader confirms a hold that has ended by itself.
    LapsedHoldCounts,
    /// A replica that has moved away is deleted while a backup reads it.
    DeletedUnderBackup,
    /// Without `accept_loss`, a leader stays although it can neither commit nor repair.
    LeadsBeyondRepair,
    /// A transaction that a node forwards again is applied again.
    TransactionRepeated,
    /// A command that has failed in only some partitions gets their error instead of `PARTIAL`.
    PartialLooksRefused,
    /// A command gets `CLUSTERDOWN` after a tenth of the time that it should wait for a leader.
    GivesUpEarly,
    /// A `volatile` policy evicts keys without a deadline.
    PermanentKeyEvicted,
    /// An element is offered to the client that has waited for the shortest time.
    NewestWaiterFirst,
    /// A follower that misses its leader stands for election without asking for pre-votes.
    NoPreVote,
    /// Silent nodes are replaced although they are more than a third of the cluster.
    SilentThirdReplaced,
    /// An eventual replica that has refused a command is asked again before all others have.
    RefusersRotate,
    /// A read that has waited judges deadlines by the present clock, and waits for later entries.
    ReadByLateClock,
    /// A read that meets an overdue key waits for the end of the log, and sees later writes.
    OverdueReadSkipsWrites,
    /// Commands wait until a replica that has moved away, and stays for a backup, knows a leader.
    LeftoverAsked,
    /// A node that cannot reach a leader in time never tells it that a subscriber has left.
    LeavingUnreported,
    /// A snapshot from the leader ends the backups that read its receiver.
    SnapshotEndsBackup,
    /// Only the numbers of a node tell a repeated message in a channel, also across its restart.
    OldLifeHeardAgain,
    /// Only the first question of a waiting client is refused for a key of another type.
    LateQuestionUnchecked,
    /// The entry that repairs a replica also counts after the next damage.
    RepairOutlivesLife,
    /// In a large cluster, only an engine in contact with a node knows that it is full.
    RoomKeptByOneEngine,
    /// A node forgets which forwarded commands it took when it deletes its replica.
    AttemptsEndWithReplica,
    /// A refusal frees the number of a write that an earlier life of the receiver may have taken.
    RefusalOutlivesLife,
    /// Each comparison pauses after a piece that has filled the window of the disk.
    RepairPausesForDisk,
    /// A read passes a large batch that reads its key at a later time of the log.
    ReadPassesLongBatch,
    /// The term of an unclean election goes to the disk before the vote in it.
    TermBeforeUncleanVote,
}

impl Bug {
    /// Whether `self` is the chosen bug.
    #[inline]
    #[must_use]
    pub fn active(self, chosen: Self) -> bool {
        let active = cfg!(feature = "planted") && self as u16 == chosen as u16;
        if active {
            core::hint::cold_path();
        }
        active
    }
}

/// The names of all planted bugs. Each has the type of its list, so the compiler rejects a
/// [`Bug`] that is compared with the chosen [`Flaw`](super::Flaw).
pub(crate) mod names {
    pub(crate) use super::Bug::*;
    pub(crate) use crate::config::Flaw::*;
}

/// The protocol's own expression comes first. If the bug is active, the expression after `=>`
/// replaces it: `planted!(self.durable, config.bug, AckBeforeDurable => last)`. Where a bug does
/// something else, `planted!(NoRelay, config.bug)` is true if it is active. A
/// [`Flaw`](super::Flaw) is written alike: `planted!(is_due, context.flaw, NoProbe => false)`.
macro_rules! planted {
    ($bug:ident, $chosen:expr) => {
        $crate::config::names::$bug.active($chosen)
    };
    ($right:expr, $chosen:expr, $bug:ident => $wrong:expr) => {
        if $crate::config::names::$bug.active($chosen) { $wrong } else { $right }
    };
}
pub(crate) use planted;
