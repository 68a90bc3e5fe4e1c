//! The copy of a sole voter that was damaged during a move, read beyond the damage.
//!
//! Such a copy has holes, so it breaks Raft's log matching: a receiver may have other keys at the
//! same term and index. A receiver may also have taken over in the part that is lost.
//!
//! **Invariant: a salvaged log neither continues another log, nor is continued by one.** The
//! replica stays damaged, and takes part only in elections. If it wins an unclean one, it leads
//! alone until a snapshot has replaced its log, and the receivers begin again with that snapshot.
//! If another replica leads, the salvaged one is deleted.

use crate::ids::{Index, Term};
use crate::message::{AppendEntries, InstallSnapshot, Message};
use crate::raft::Raft;

/// The state of a salvaged replica.
#[derive(Debug)]
pub(super) struct Salvage {
    /// The lost data, in entries.
    missing: u64,
    /// Whether another replica leads.
    is_superseded: bool,
}

impl Raft {
    /// Marks the recovered copy as salvaged. It lacks the data of about `missing` entries.
    pub(crate) fn begin_salvage(&mut self, missing: u64) {
        assert!(self.damaged, "a salvaged copy wins no ordinary election");
        // A receiver with the same last entry must win, since it would accept the next one.
        self.salvage = Some(Salvage { missing: missing.max(1), is_superseded: false });
    }

    /// A snapshot up to at least `last` is on disk. Followers get that instead of a salvaged log.
    pub(crate) fn end_salvage(&mut self, last: Index) {
        if self.salvage.take().is_some() {
            assert!(last <= self.commit, "a snapshot holds only committed entries");
            self.log.release(last);
        }
    }

    pub(crate) fn is_salvaged(&self) -> bool {
        self.salvage.is_some()
    }

    /// Whether this salvaged replica has to make way for an empty one.
    pub(crate) fn is_superseded(&self) -> bool {
        self.salvage.as_ref().is_some_and(|it| it.is_superseded)
    }

    /// Whether the replica may act on a message. A salvaged one only notes that another one leads.
    #[inline]
    pub(crate) fn screen(&mut self, message: &Message<'_>) -> bool {
        let Some(salvage) = &mut self.salvage else { return true };
        if let Message::AppendEntries(AppendEntries { term, .. })
        | Message::InstallSnapshot(InstallSnapshot { term, .. }) = message
        {
            salvage.is_superseded |= *term >= self.term;
        }
        matches!(
            message,
            Message::RequestVote(_) | Message::RequestVoteReply(_) | Message::History(_)
        )
    }

    /// The entry by which an unclean election ranks this copy: its last, less those that it lacks.
    pub(super) fn unclean_rank(&self) -> (Term, Index) {
        let last = self.log.last();
        let Some(salvage) = &self.salvage else { return (self.log.last_term(), last) };
        let index = Index(last.0.saturating_sub(salvage.missing).max(1)).min(last);
        (self.log.term(index.max(self.log.before())).expect("the log holds it"), index)
    }
}
