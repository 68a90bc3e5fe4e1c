//! When a leader tells a follower of a commit, if it has no further entries for it.
//!
//! Every append names the commit index. An append only for that purpose, a *notice*, wakes its
//! follower, although a busy client causes the next append a moment later. So a notice waits,
//! with three exceptions:
//!
//! * It joins other messages to that node, such as the reply to a command that it has forwarded.
//! * The replica hastens it for an entry that followers act on, such as a change of the ring.
//! * It leaves at once to a follower whose clients read there after READONLY.
//!
//! **Invariant: no promise depends on the time of a notice.** The leader itself serves subscribers,
//! tracking and blocked clients, and WAIT counts entries on disk. A follower passes a read of a key
//! that an unapplied entry may write on to the leader, whose reply brings the notice. Only a
//! client that watches changes at a follower gets them later.

use crate::ids::NodeId;
use crate::raft::Raft;
use crate::time::{Instant, Span};

/// A notice waits for one or two of these periods. It leaves at the end of one, so the notices of
/// all partitions share a turn and a packet.
const PERIOD: Span = Span::millis(5);

/// The timer for the notices that a leader owes.
#[derive(Debug, Default)]
pub(super) struct Notices {
    due: Option<Instant>,
}

impl Notices {
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.due
    }

    pub(super) fn are_due(&self, now: Instant) -> bool {
        self.due.is_some_and(|due| due <= now)
    }

    /// Ends a turn. `are_owed`: some follower has not been sent the commit index.
    #[inline]
    pub(super) fn plan(&mut self, are_owed: bool, now: Instant) {
        assert!(!(are_owed && self.are_due(now)), "notices leave when they are due");
        if !are_owed {
            self.due = None;
        } else if self.due.is_none() {
            self.due = Some(Instant(now.plus(PERIOD).0.next_multiple_of(PERIOD.0)));
        }
    }
}

impl Raft {
    /// Clients read at a follower. It asks how fresh it is as long as they do, at least once in
    /// `max_staleness`.
    pub(crate) fn note_readers(&mut self, node: NodeId, now: Instant, max_staleness: Span) {
        let mut followers = self.leading.iter_mut().flat_map(|leading| &mut leading.progress);
        if let Some(follower) = followers.find(|follower| follower.node == node) {
            follower.has_readers_until = now.plus(max_staleness).plus(max_staleness);
        }
    }

    /// Lets no notice wait in this turn.
    pub(crate) fn hasten_notices(&mut self, now: Instant) {
        if let Some(leading) = &mut self.leading {
            leading.notices.due = Some(now);
        }
    }
}
