//! The reasons for which a checker accepts what it would otherwise report, or leaves it unjudged.
//!
//! An excuse covers one operation. `sim/PROMISES.md` has a row for each reason.

crate::tally::counted! {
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
        /// A copy of a write is committed while its partition may be sealed.
        Sealed,
        /// A start or a resharding has let the time of a log jump to that of a wall clock.
        LogTimeJumped,
        /// A start, a resharding, an eviction or a loss may have ended the lock of the last holder.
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
        /// A tombstone was swept without waiting for the peers.
        EarlySweep,
        /// The writer of a record was outside the row of the replica that swept.
        WriterOutsideRow,
        /// An eventual replica with a record has lost its disk, or was handed over.
        ReplicaGone,
        /// The wall clock of a writer has fallen behind its own past.
        ClockWentBack,
    }
}
