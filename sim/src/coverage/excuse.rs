//! The reasons for which a checker accepts what it would otherwise report, or leaves it unjudged.
//!
//! An excuse covers one operation. `sim/EXCUSES.md` has a row for each reason, except for the open
//! faults of `sim/PROMISES.md`.

crate::coverage::tally::counted! {
    /// Why one operation was excused.
    Excuse in excuses {
        /// A power cut has taken a write that the operation depends on.
        LostWrite,
        /// A leader has evicted the key.
        Evicted,
        /// A write of the ack level `local` is answered before its commit.
        LocalAck,
        /// An unclean election has given up committed entries of the partition.
        AcceptedLoss,
        /// A log was seen to jump under a leader that had just started, or by a resharding.
        LogTimeJumped,
        /// Such a jump, an eviction or a lost entry may have ended the lock of the last holder.
        LockEndedEarly,
        /// A node has taken an element for a client, and has stopped or lost the reply.
        PopUnanswered,
        /// A message is among the last ones of a leader that has crashed.
        LeaderCrashed,
        /// An invalidation names no key, and some client has asked for a flush.
        Flushed,
        /// A partition keeps a corrupted key, because no replica has the right value.
        CorruptionKept,
        /// The search for a linearization has run out of steps.
        SearchTooLong,
        /// A tombstone was swept without waiting for the peers, and a limit was reached.
        EarlySweep,
        /// The writer of a record was outside the row of the replica that swept.
        WriterOutsideRow,
        /// An eventual replica with a record has lost its disk, or was handed over.
        ReplicaGone,
        /// The wall clock of a writer has fallen behind its own past.
        ClockWentBack,
        /// Redis does not specify the effect of a write, or the log lacks its random choice.
        EffectUnspecified,
        /// A write has named a watched or evicted key without changing it.
        VersionUnknown,
        /// A script may have reached the step limit or the memory limit.
        ScriptNearLimit,
        /// The model does not know a script, or whether each partition has it.
        ScriptUnknown,
        /// A command ran after a write with an unknown effect, and before a replica showed that.
        KeysUnsure,
        /// A partition has committed an entry that the model has not seen.
        LogNotFollowed,
        /// The model leaves a part of the reply to a command on keys open.
        ReplyUnspecified,
        /// The reply to a command without keys depends on the node.
        ReplyOfNode,
        /// The reply is `PARTIAL` or `UNKNOWN`, which promise nothing.
        OutcomeUnknown,
        /// The rules of the client's user have changed.
        UserChanged,
        /// A resharding came between WATCH and EXEC, or has split a transaction.
        TransactionResharded,
        /// An engine has put back an element that it took for a client that has left.
        ElementPutBack,
        /// A blocked client has waited until its timeout, and its element came in the last 350 ms.
        ElementCameLate,
        /// It has waited that long while its node, the leader or a link between them had a fault.
        WaitDisturbed,
        /// The model does not know all notifications between two markers.
        UnknownNotifications,
        /// A write has left a hash only expired fields, which the model has dropped already.
        ExpiredFieldsLeft,
        /// The model was unsure of a partition at the moment of a backup.
        UnknownBackup,
        /// The keys of a leader changed in the turn in which it chose victims.
        EvictedAmidWrites,
        /// The node of a client may lack the reports of a full node.
        FullUnheard,
        /// A new leader has gone on from another time than its log had reached.
        LogTimeSlipped,
        /// Heartbeats have come late, so the clocks of other nodes seem slow.
        ClockHeardLate,
        /// The history does not tell which write of a key with a TTL was the last one.
        LastWriteUnknown,
        /// A resharding has replaced the partition of a write.
        PartitionReplaced,
        /// The replicas of a partition have changed around a write.
        ReplicasChanged,
        /// A replica that was counted has been damaged, deleted or overruled since.
        CopyGone,
        /// An eventual key has changed in a turn that may have read or evicted it.
        KeyInFlux,
        /// A refused write is committed while its key may be locked, or an eviction spares a
        /// locked key.
        Locked,
        /// No replica has ended a turn with the last entry of an export applied.
        ExportedStateUnseen,
        /// An undo fails for a burst of flushes, and all replicas of the partition have moved.
        BurstOutlivedReplicas,
        /// A disk has lost acknowledged writes, and its files do not show that.
        LossWithoutTrace,
        /// A failover or a clock step has shifted the time of a log.
        LogTimeLagged,
        /// A transaction that writes eventual keys has a command that needs the whole store.
        LongEventualTransaction,
        /// A range of an eventual sorted set leaves the view at once.
        LongEventualRemoval,
        /// A transaction across partitions has a flush, so its write set cannot run on copies.
        LongFlushingWriteSet,
        /// A resharding patches the middle of a list, and has to hash its shorter side.
        LongPatch,
        /// An error or a closed connection has no other cause than short memory at its nodes.
        MemoryLimited,
        /// A client is closed after its engine has lost its user, or may have changed its rights.
        LoginMayBeRevoked,
        /// A partition has no majority of sound replicas after the heal.
        MajorityLost,
        /// A replica is repaired by an unclean election, or begins anew without any entry.
        RepairAmidChanges,
        /// An eventual replica was amid a long change, or has lost its disk.
        ReplicaUnseen,
        /// A final test of blocked clients was too slow, or met an election or a new boot.
        HandoverDisturbed,
        /// The client of a final check has lost its connection, or got no usable reply.
        FinalProbeFailed,
        /// The first write of a migration cannot reach partition 0, which has to record it.
        MigrationUnrecorded,
        /// A scenario uses an index or a query outside the vocabulary of the model.
        QueryUnknown,
    }
}
