//! The harm that the design cannot avoid, as `tests/README.md` and the upgrade notes list it.
//! Nothing else is excused.

/// A kind of such harm.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Excuse {
    OwnNodeStopped,
    MessageInFailure,
    OvertakenRead,
    EventualWriteInFailure,
    NoEventualReplica,
    FurtherCopies,
    WatchAcrossCutover,
    AmbiguousTime,
}

impl Excuse {
    pub(super) fn reason(self) -> &'static str {
        match self {
            Self::OwnNodeStopped => {
                "A client's own node stopped. Its connection ends, with the reply or the popped \
                 element that was on its way."
            }
            Self::MessageInFailure => {
                "A message was in flight when a node was killed, paused or cut off. Messages are \
                 not stored, so PUBLISH gets UNKNOWN, or a subscriber misses it, is not counted \
                 or is disconnected."
            }
            Self::OvertakenRead => {
                "A read was pipelined before a write of its key, and its reply was lost with the \
                 leader. A node without a replica, or in an upgrade, cannot recover the old value."
            }
            Self::EventualWriteInFailure => {
                "An eventual write got UNKNOWN when a node was killed, paused or cut off. Only the \
                 replica that took it knows its outcome, and a second try could count twice."
            }
            Self::NoEventualReplica => {
                "A node that was paused or cut off replied CLUSTERDOWN for an eventual key. It \
                 reached no replica, and an eventual keyspace does not wait for one."
            }
            Self::WatchAcrossCutover => {
                "EXEC returned nil for a WATCH that was open at the cutover of a resharding. A \
                 version is a place in one log, so the new partition cannot compare it."
            }
            Self::AmbiguousTime => {
                "A restore warned of writes that it left out, because a leader's clock had stepped \
                 back across its time. The log does not show whether that clock was right."
            }
            Self::FurtherCopies => {
                "A full cache evicted keys for the copies that a drain puts on the other \
                 nodes. Both do not fit within its limit."
            }
        }
    }
}
