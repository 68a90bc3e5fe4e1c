//! Tells a deposed leader where its term ended, after the log has dropped those entries.
//!
//! A snapshot does not show which of its last writes were committed. But it has all entries of its
//! own term, so it lacks only the first one of the next. Each log keeps such entries for longer,
//! and the leader sends them as ordinary appends ahead of a snapshot.

use alloc::vec::Vec;

use crate::ids::{Index, NodeId, Term};
use crate::message::{self, AppendEntries};
use crate::raft::{Context, Raft};

/// Terms whose first entries are kept. Few elections fit into the time that a client waits.
const KEPT: usize = 4;

/// The first entries of the latest terms, as far as the log has dropped them.
#[derive(Debug, Default)]
pub(super) struct TermStarts(Vec<Start>);

#[derive(Debug)]
struct Start {
    /// The last entry of the term before.
    previous: Index,
    previous_term: Term,
    term: Term,
    bytes: Vec<u8>,
}

impl TermStarts {
    /// Keeps the committed entry that follows the last one of an earlier term.
    #[cold]
    pub(super) fn keep(
        &mut self,
        previous: Index,
        previous_term: Term,
        term: Term,
        bytes: Vec<u8>,
    ) {
        assert!(previous_term < term, "the entry begins a term");
        if self.0.len() == KEPT {
            self.0.remove(0);
        }
        self.0.push(Start { previous, previous_term, term, bytes });
    }

    /// The last entry of a term that one of them has ended.
    pub(super) fn last_of(&self, term: Term) -> Option<Index> {
        self.0.iter().find(|start| start.previous_term == term).map(|start| start.previous)
    }
}

impl Raft {
    /// Sends the kept entries to a follower that needs a snapshot. It refuses those that do not fit
    /// its log.
    pub(crate) fn send_term_starts<J>(&self, to: NodeId, context: &mut Context<'_, J>) {
        let mut followers = self.leading.iter().flat_map(|leading| &leading.progress);
        let Some(follower) = followers.find(|it| it.node == to && !it.damaged) else { return };
        for start in self.log.starts.0.iter().filter(|it| it.previous >= follower.matched) {
            let Start { previous, previous_term, .. } = *start;
            assert!(previous < self.commit, "a log drops only committed entries");
            let append = AppendEntries {
                partition: self.partition,
                term: self.term,
                previous,
                previous_term,
                origin: self.origin_for(follower, previous, context),
                commit: self.commit,
                round: 0,
                reply: false,
                heal: Index(0),
                age: context.now.since(self.proposed_at),
                entries: &[],
            };
            let buffer = context.sends.buffer(to.0);
            let frame = message::begin_append(buffer, &append);
            message::push_entry(buffer, start.term, &start.bytes);
            message::finish(buffer, frame);
        }
    }
}
