//! When a leader commits an entry.
//!
//! An entry is committed, and with it all entries before it, once three things hold:
//!
//! 1. A majority of the voters has it on disk.
//! 2. It is of the leader's own term.
//! 3. The [leases](super::lease) of earlier leaders are over.
//!
//! The first two are Raft's rule (sections 5.3 and 5.4.2). They make sure that every later leader
//! has the entry. The third one makes sure that no earlier leader answers a read without it.
//! Followers count nothing: they take the commit index from the leader's appends.
//!
//! An entry is "on disk" once it is synced, but only under
//! [`Fsync::Always`](crate::config::Fsync::Always). With the other settings it counts as soon as it
//! is written. Then a loss of power may take a committed entry from a majority, and a later leader
//! may lack it. A follower that still has the entry gives it up: see [`witness`](super::witness).

use crate::ids::{Index, NodeId};
use crate::raft::{Context, Journal, Leading, Progress, Raft};
use crate::time::Instant;

impl Raft {
    /// Commits the entries that the three rules allow. Returns whether there were new ones.
    pub(crate) fn advance_commit<J: Journal>(&mut self, context: &mut Context<'_, J>) -> bool {
        let Some(leading) = self.leading.as_ref() else {
            return false;
        };
        if self.commit >= self.log.last() {
            return false;
        }

        // The newest configuration names the voters, even before it is committed. A joint one needs
        // a majority of the old voters and one of the new (Raft, section 6).
        let agreed = self.config().agreed(|node| self.reached(node));
        if agreed <= self.commit {
            return false;
        }

        // An entry of an earlier term is not safe on a majority. A candidate whose log ends in a
        // later term could still win, and replace the entry (Raft, figure 8).
        let is_of_term = self.log.term(agreed) == Some(self.term);
        // An earlier leader may answer reads until then, and would miss the writes of this one.
        let leases_are_over = context.now >= leading.hold_until;
        let may_commit = is_of_term && leases_are_over;
        if !may_commit {
            return false;
        }

        self.commit = agreed.min(self.log.last());
        let leading = self.leading.as_mut().expect("it led a moment ago");
        leading.note_committed(agreed, context.now);
        true
    }

    /// The last entry that a voter has on disk, as far as this leader may count it.
    pub(super) fn reached(&self, node: NodeId) -> Index {
        if node == self.me {
            // A leader sends entries while its own disk still writes them. So it counts itself only
            // for the entries that are on its disk (Ongaro's thesis, section 10.2.1).
            return self.durable;
        }
        let leading = self.leading.as_ref().expect("only a leader counts");
        let known = leading.progress.iter().find(|follower| follower.node == node);
        known.map_or(Index(0), Progress::counted)
    }
}

impl Leading {
    /// The entries up to `commit` are committed: renews the lease, and notes how long they took.
    #[inline]
    fn note_committed(&mut self, commit: Index, now: Instant) {
        while let Some((_, made_at)) = self.created.pop_front_if(|(index, _)| *index <= commit) {
            // A successor counts its wait from the arrival of the entry, which may be long before
            // the commit. Only the making of the entry is sure to be no later than that.
            self.lease_from = Some(made_at);
            // The wait for earlier leases says nothing about the speed of commits.
            let took = now.since(made_at.max(self.hold_until));
            self.commit_time = self.commit_time.max(Some(took));
        }
    }
}
