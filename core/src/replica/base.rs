//! What all parts of a replica share: its consensus, its store, and the batch of this turn.
//!
//! A part borrows the base, and names each further part that it needs. So a signature shows what a
//! function can touch. Functions that need only the base stand in the file of their subject.
//!
//! **Invariant: the base calls no part.**

use crate::context::Context;
use crate::entry;
use crate::ids::{Index, PartitionId, Term};
use crate::raft::Raft;
use crate::replica::write::propose::Batch;
use crate::store::Store;
use crate::time::{Instant, LogClock, Stamp, WallTime};

/// The state of a replica that no single part owns.
#[derive(Debug)]
pub(crate) struct Base {
    pub(crate) id: PartitionId,
    pub(super) raft: Raft,
    pub(crate) store: Store,
    pub(super) applied: Index,
    /// The largest stamp of the entries applied.
    pub(super) applied_stamp: Stamp,
    /// See [`Base::clock`].
    pub(super) log_clock: LogClock,
    /// Writes accepted in this turn: they become one entry, or several if they are large.
    pub(super) batch: Batch,
    /// No entry of this leader's log after this one has a seal.
    pub(super) last_seal: Index,
    /// The keys of this replica are wrong.
    corrupt: bool,
}

impl Base {
    /// The `store` has the effect of all committed entries. The last of them has this `stamp`.
    pub(super) fn new(
        id: PartitionId,
        raft: Raft,
        store: Store,
        stamp: Stamp,
        now: Instant,
    ) -> Self {
        Self {
            id,
            applied: raft.commit(),
            raft,
            store,
            applied_stamp: stamp,
            log_clock: LogClock::new(stamp, now),
            batch: Batch::default(),
            last_seal: Index(0),
            corrupt: false,
        }
    }

    /// The state of its consensus.
    pub(crate) fn raft(&self) -> &Raft {
        &self.raft
    }

    pub(crate) fn applied(&self) -> Index {
        self.applied
    }

    /// The applied stamp: the time of the last applied entry, by which keys expire.
    pub(crate) fn applied_at(&self) -> WallTime {
        self.applied_stamp.wall()
    }

    /// The stamp of the last entry in the log.
    pub(super) fn last_stamp(&self) -> Stamp {
        // Entries leave memory only after they are applied.
        let stamp = self.raft.log.last_entry().map_or(self.applied_stamp, entry::stamp_of);
        stamp.max(self.applied_stamp)
    }

    /// The term of the last applied entry, or 0 while a snapshot replaces it.
    pub(crate) fn applied_term(&self) -> Term {
        self.raft.log.term(self.applied).unwrap_or_default()
    }

    /// Whether this replica takes commands now.
    pub(crate) fn accepts(&self) -> bool {
        let leading = self.raft.leading();
        leading.is_some_and(|leading| !leading.transferring()) && !self.is_corrupt()
    }

    /// Whether this replica takes commands of clients now. Behind a seal they would only fail.
    #[inline]
    pub(crate) fn serves(&self) -> bool {
        self.accepts() && !self.store.is_sealed() && self.last_seal <= self.applied
    }

    /// Whether its keys are known to be wrong, so that it answers no command.
    pub(crate) fn is_corrupt(&self) -> bool {
        self.corrupt
    }

    /// Notes whether its keys are wrong. Consensus bars such a replica from leading.
    pub(super) fn set_corrupt(&mut self, corrupt: bool) {
        self.corrupt = corrupt;
        self.raft.barred = corrupt;
    }

    /// Whether a large batch is being proposed. Meanwhile no write can be taken.
    pub(crate) fn is_proposing(&self) -> bool {
        self.batch.is_cut()
    }

    /// Whether parts of a large batch have yet to enter the log.
    #[inline]
    pub(super) fn owes_parts(&self, context: &Context<'_>) -> bool {
        let will_be_cut = || self.batch.bytes() > context.config.limits.entry_bytes;
        self.is_proposing() || will_be_cut()
    }

    /// The entry of the last write that this leader has taken.
    pub(super) fn last_write(&self) -> Index {
        if self.batch.is_empty() { self.raft.log.last() } else { self.batch_index() }
    }

    /// The entry after which all writes that it has taken are applied, if the log has them all.
    pub(crate) fn last_taken(&self) -> Option<Index> {
        let has_opened = self.raft.leading().is_some_and(|leading| !leading.opening);
        (has_opened && self.batch.is_empty()).then(|| self.raft.log.last())
    }

    /// Panics if an invariant is broken.
    pub(crate) fn check(&self) {
        self.raft.check();
        assert!(self.applied <= self.raft.commit(), "only what is committed is applied");
        assert!(self.applied >= self.raft.log.before(), "what is not applied is held");
        assert!(
            self.applied_stamp <= self.log_clock.last(),
            "the newest stamp is at least the newest applied"
        );
        let taken = self.batch.is_empty() || self.batch.is_cut();
        assert!(taken, "between turns every write taken is in the log, or a part of it");
    }
}
