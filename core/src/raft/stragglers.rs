//! Followers whose next entry the leader's memory has dropped. The partition feeds them from its
//! files, or sends them a snapshot.
//!
//! **Invariant: only committed entries come from files.** Memory drops no others.

use crate::ids::{Index, NodeId, Term};
use crate::message;
use crate::peers::Peers;
use crate::raft::progress::{Progress, State};
use crate::raft::{Context, Journal, Leading, Raft};
use crate::time::Instant;

impl Raft {
    /// What this leader knows of a follower.
    pub(crate) fn follower(&self, node: NodeId) -> Option<&Progress> {
        self.leading()?.progress.iter().find(|follower| follower.node == node)
    }

    /// The followers in reach that need entries from files, or a snapshot.
    #[inline]
    pub(crate) fn stragglers(&self, peers: &Peers) -> impl Iterator<Item = &Progress> {
        let followers = self.leading().map_or(&[][..], |leading| &leading.progress);
        followers.iter().filter(|follower| {
            matches!(follower.state, State::Files | State::Snapshot)
                && !follower.is_spared()
                && peers.connected(follower.node)
                && self.may_send_to(follower.node)
        })
    }

    /// Whether some follower gets no entries, because its disk is full.
    #[inline]
    pub(crate) fn spares_any(&self) -> bool {
        self.leading().is_some_and(|leading| leading.progress.iter().any(Progress::is_spared))
    }

    /// Learners wait for the first commit: see the invariants of `membership`.
    fn may_send_to(&self, node: NodeId) -> bool {
        self.leading().is_some_and(Leading::has_committed) || self.config().is_voter(node)
    }

    /// An overruled follower will vote only for logs with an entry of this term: one must last.
    pub(crate) fn may_send_snapshots(&self) -> bool {
        self.leading().is_some_and(|leading| self.durable > leading.inherited)
    }

    /// Memory has dropped the next entry of a follower.
    #[cold]
    pub(super) fn fall_behind(&self, follower: &mut Progress, journal: &impl Journal) {
        if journal.stored_term(self.partition, follower.next.previous()).is_none() {
            follower.state = State::Snapshot;
        } else if follower.state == State::Pipeline {
            follower.state = State::Files;
        }
    }

    /// Sends a follower in [`State::Files`] its next entries.
    pub(crate) fn send_stored<J: Journal>(
        &mut self,
        node: NodeId,
        mut entries: &[(Term, &[u8])],
        context: &mut Context<'_, J>,
    ) {
        let mut leading = self.leading.take().expect("only a leader sends entries");
        let round = leading.round;
        let follower = leading.of(node).expect("it is a follower");
        assert_eq!(follower.state, State::Files, "the logs agree, and memory cannot help");
        assert!(!follower.is_spared(), "a spared follower has no feed");
        let previous = context.journal.stored_term(self.partition, follower.next.previous());
        let mut previous_term = previous.expect("the entries are stored");
        // Nothing was on its way, so the wait for a reply begins now.
        if follower.matched.next() == follower.next {
            follower.moved_at = context.now;
        }
        while !entries.is_empty() {
            // An append takes entries until it is full, so even the longest entry gets sent.
            let mut bytes = 0;
            let fits = |(_, entry): &&(Term, &[u8])| {
                bytes += entry.len();
                bytes - entry.len() < context.config.limits.append_bytes.max(1)
            };
            let (first, rest) = entries.split_at(entries.iter().take_while(fits).count());
            let mut append = self.header(follower, follower.next.previous(), round, context);
            append.previous_term = previous_term;
            // A follower that has these entries already would not reply by itself.
            append.reply = append.reply || rest.is_empty();
            let buffer = context.sends.buffer(node.0);
            let start = message::begin_append(buffer, &append);
            for &(term, entry) in first {
                message::push_entry(buffer, term, entry);
                previous_term = term;
            }
            message::finish(buffer, start);
            follower.next = Index(follower.next.0 + first.len() as u64);
            entries = rest;
        }
        assert!(follower.next.previous() <= self.commit, "only committed entries come from files");
        // The follower has reached the entries that memory still holds.
        if follower.next > self.log.before() {
            follower.state = State::Pipeline;
        }
        self.leading = Some(leading);
    }

    /// A follower gets a snapshot instead of entries from files.
    pub(crate) fn demand_snapshot(&mut self, node: NodeId) {
        let follower = self.leading.as_mut().and_then(|leading| leading.of(node));
        follower.expect("it is a follower").state = State::Snapshot;
    }

    /// The partition no longer sends a snapshot to a node: it gets entries again.
    pub(crate) fn snapshot_over(&mut self, node: NodeId, now: Instant) {
        if let Some(follower) = self.leading.as_mut().and_then(|leading| leading.of(node)) {
            let last = self.log.last();
            follower.start_over(now);
            follower.next = last.next();
        }
    }
}
