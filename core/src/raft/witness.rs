//! What a follower does if its leader lacks an entry that is committed here.
//!
//! Raft rules that out (section 5.4.3), but only while disks keep their promises:
//!
//! | how the leader came to lack the entry | this replica |
//! |---|---|
//! | An [unclean](super::unclean) election has given it up | stops alone. If its operator accepts the loss, it sets its files aside and is overruled |
//! | A loss of power took it, and some node skips syncs | is overruled: it takes over the leader's state |
//! | Old copies of disks have elected that leader | is a witness, and [stops the partition](super::histories) |
//!
//! **Invariant: while all nodes sync, a committed entry leaves a disk only with
//! [`Event::SetsAside`].**

use crate::bytes::{Malformed, Reader};
use crate::config::Fsync;
use crate::event::Event;
use crate::ids::{Index, NodeId, Term};
use crate::lineage::Lineage;
use crate::message::{AppendEntries, EntryId, take_entry};
use crate::raft::log::origin_stamp;
use crate::raft::{Context, Journal, Raft};
use crate::time::Stamp;

/// Whether a loss of power may take committed entries from a majority.
pub(super) fn skips_syncs<J>(context: &Context<'_, J>) -> bool {
    context.config.fsync != Fsync::Always || context.peers.some_skip_syncs
}

impl Raft {
    /// Whether an append shows that its leader lacks an entry that is committed here.
    #[inline]
    pub(super) fn is_contradicted_by(&self, append: &AppendEntries<'_>) -> Result<bool, Malformed> {
        // The logs are known to agree that far, or the append names no committed entry.
        if self.following.agreed >= self.commit || append.previous > self.commit {
            return Ok(false);
        }
        let mut index = append.previous;
        let mut differs = self.has_other_entry(index, append.previous_term, append.origin);
        let mut last_term = append.previous_term;
        let mut reader = Reader::new(append.entries);
        while !differs
            && index < self.commit
            && let Some((term, bytes)) = take_entry(&mut reader)?
        {
            index = index.next();
            let stamp = origin_stamp(bytes).filter(|_| term > last_term);
            differs = self.has_other_entry(index, term, stamp);
            last_term = term;
        }
        Ok(differs)
    }

    /// Whether the entry at `index` is certainly not of the term that began with this stamp.
    pub(super) fn has_other_entry(&self, index: Index, term: Term, stamp: Option<Stamp>) -> bool {
        assert!(index <= self.log.last(), "the log reaches that entry");
        match self.log.lineage().at(index) {
            Some(origin) => origin.differs_from(term, stamp),
            // Terms never fall along a log: an entry of a later term than all here is another one.
            None => match self.log.term(index) {
                Some(held) => held != term,
                None => term > self.log.term(self.log.before()).unwrap_or_default(),
            },
        }
    }

    /// Whether a leader's snapshot may replace this log or its keys. It ends with `last`, and its
    /// header has this lineage.
    pub(crate) fn admits_snapshot<J: Journal>(
        &mut self,
        leader: NodeId,
        last: EntryId,
        lineage: Lineage,
        context: &mut Context<'_, J>,
    ) -> bool {
        let lineage = super::log::ending_with(lineage, last);
        let differs_up_to =
            |own: Index| self.log.lineage().differs_at(&lineage, own.min(last.index));
        if differs_up_to(self.commit) {
            return self.gives_way(leader, context);
        }
        let lacks_tail = differs_up_to(self.log.last());
        // Too many elections have passed to tell whether the leader has the entries here.
        if lineage.has_forgotten(self.commit) {
            self.set_aside(context);
        }
        if lacks_tail {
            self.set_aside_if_given_up(context);
        }
        // The tail has the term of the snapshot, but is of another leader. It must not pass for it.
        if lacks_tail && self.log.term(last.index) == Some(last.term) && !self.installing {
            let origin = self.log.lineage().at(last.index).expect("it differs there");
            self.cut(origin.index.max(self.commit.next()), context);
        }
        true
    }

    /// The leader lacks an entry that is committed here. Returns whether this replica is overruled.
    #[cold]
    pub(super) fn gives_way<J: Journal>(
        &mut self,
        leader: NodeId,
        context: &mut Context<'_, J>,
    ) -> bool {
        if self.overruled_in == Some(self.term) {
            return true;
        }
        let partition = self.partition;
        let commit = self.commit;
        let gives_way = if self.has_missed_a_generation() {
            context.config.accept_loss
        } else {
            skips_syncs(context)
        };
        if gives_way {
            if self.has_missed_a_generation() {
                self.set_aside(context);
            }
            self.overruled_in = Some(self.term);
            context.events.push(Event::Overruled { partition, leader, commit });
            return true;
        }
        let is_news = self.refused_in.replace(self.term) != Some(self.term);
        if !self.has_missed_a_generation() {
            self.bear_witness(leader, context);
        } else if is_news {
            context.events.push(Event::GivenUp { partition, commit });
        }
        false
    }

    /// Whether this replica takes nothing from the leader of its term.
    pub(super) fn refuses_leader(&self) -> bool {
        self.refused_in == Some(self.term) && !self.overruled()
    }

    /// Whether an unclean election has given up entries that are committed here.
    pub(crate) fn is_given_up(&self) -> bool {
        self.refused_in.is_some_and(|term| term.generation() > self.generation())
            && !self.overruled()
    }

    /// The generation of this log.
    pub(super) fn generation(&self) -> u64 {
        self.log.last_term().generation()
    }

    /// Whether an unclean election has come after all entries that are committed here.
    fn has_missed_a_generation(&self) -> bool {
        let committed = self.log.term(self.commit).unwrap_or_default();
        committed.generation() < self.term.generation()
    }

    /// Entries are about to go. If an unclean election has given them up, they may be acknowledged
    /// writes, even if this replica has not learnt of their commit.
    pub(super) fn set_aside_if_given_up<J: Journal>(&mut self, context: &mut Context<'_, J>) {
        if self.generation() < self.term.generation() {
            self.set_aside(context);
        }
    }

    pub(super) fn set_aside<J: Journal>(&mut self, context: &mut Context<'_, J>) {
        let last = self.log.last_id();
        let as_recovered = (last == self.started_with).then_some(0);
        let record = self.log.record(last.index).or(as_recovered).unwrap_or(u64::MAX);
        if context.journal.set_aside(record) {
            context.events.push(Event::SetsAside { partition: self.partition });
        }
    }

    /// Takes the commit index that the disk has noted, if the recovered log has that entry.
    pub(crate) fn recall_commit(&mut self, noted: EntryId) {
        if self.log.term(noted.index) == Some(noted.term) {
            self.commit = self.commit.max(noted.index);
        }
    }

    /// The committed entry that the disk should note. Without syncs, it would prove nothing.
    pub(crate) fn commit_to_note<J>(&self, context: &Context<'_, J>) -> Option<EntryId> {
        let is_of_use = context.keeps_lineage && !skips_syncs(context) && !self.is_salvaged();
        let term = self.log.term(self.commit).filter(|_| is_of_use)?;
        Some(EntryId { term, index: self.commit })
    }
}
