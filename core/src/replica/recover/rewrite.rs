//! Writes a replica into a new log, after its files were lost.

use core::iter::successors;

use crate::config::EngineConfig;
use crate::ids::Index;
use crate::replica::Replica;
use crate::replica::base::Base;
use crate::replica::snapshot::{Chunks, Contents};
use crate::store::Owner;
use crate::wal::Rewrite;

impl Replica {
    /// Whether its keys are all here, and are those after a whole entry.
    pub(crate) fn is_at_rest(&self) -> bool {
        !self.is_within_entry() && !self.long_commands.holds_store()
    }

    /// Writes its keys and the entries behind them. Wrong or half-changed keys are left out, so
    /// the new log calls such a replica damaged.
    pub(crate) fn rewrite<E>(
        &mut self,
        config: &EngineConfig,
        keeps_lineage: bool,
        new: &mut Rewrite<'_, E>,
    ) -> Result<(), E> {
        if !self.is_at_rest() || self.base.is_corrupt() {
            return Ok(());
        }
        let settled @ (applied, _) = self.settled();
        let Self { base: Base { id, raft, store, .. }, replies, .. } = self;
        let Some(term) = raft.log.term(applied) else { return Ok(()) };
        if applied > Index(0) {
            store.abort_snapshot();
            let mut contents =
                Contents { partition: *id, store, replies, settled: Some(settled), keeps_lineage };
            let mut chunks = Chunks::begin(Owner::Replica, &mut contents, raft);
            new.snapshot(*id, applied, term, |out| chunks.next(contents.store, config, out))?;
        }
        let indexes = successors(Some(applied.next()), |index| Some(index.next()));
        for index in indexes.take_while(|index| *index <= raft.log.last()) {
            let (term, bytes) = raft.log.entry(index).expect("what is not applied is held");
            new.entry(*id, term, index, bytes);
        }
        new.note_complete(*id)
    }
}
