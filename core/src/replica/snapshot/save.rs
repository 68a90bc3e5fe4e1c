//! Writes a snapshot of the keys in memory to the disk here.

use super::{Chunks, Contents, Snapshots};
use crate::context::Context;
use crate::ids::Index;
use crate::raft::Raft;
use crate::store::Owner;

/// A snapshot on its way to the disk.
#[derive(Debug)]
pub(super) struct Saving {
    pub(super) chunks: Chunks,
    /// The next chunk has to wait, because the disk is busy.
    pub(super) waits: bool,
}

impl Snapshots {
    /// Whether a snapshot is wanted, and no other one keeps it from beginning.
    pub(in crate::replica) fn may_begin(&self) -> bool {
        self.wanted && self.taking.is_none()
    }

    /// Begins the wanted snapshot, if the keys contain an entry from `min` on.
    pub(in crate::replica) fn begin_saving(
        &mut self,
        min: Index,
        contents: &mut Contents<'_>,
        raft: &Raft,
        context: &mut Context<'_>,
    ) {
        let first = if self.rewrites { self.newest.max(Index(1)) } else { self.newest.next() };
        let Some((index, _)) = contents.settled else { return };
        let is_due = self.may_begin() && index >= first.max(min);
        if !is_due || self.saving.is_some() {
            return;
        }
        let Some(term) = raft.log.term(index) else { return };
        self.wanted = false;
        self.newest = index;
        self.replay_items = 0;
        let id = contents.partition;
        // Two files of one index are the most, so the last one has to be durable first.
        let rewrites = core::mem::take(&mut self.rewrites) && context.wal.is_settled(id);
        context.wal.begin_snapshot(id, index, term, rewrites);
        if context.wal.knows_snapshot(id) {
            return context.wal.end_snapshot(id, false, &mut context.out.disk);
        }
        let chunks = Chunks::begin(Owner::Replica, contents, raft);
        self.saving = Some(Saving { chunks, waits: false });
        self.save_chunk(contents, context);
    }

    /// Writes the next chunk, if the disk has room and this turn has time for it.
    pub(in crate::replica) fn save(
        &mut self,
        contents: &mut Contents<'_>,
        context: &mut Context<'_>,
    ) {
        let Some(saving) = &mut self.saving else { return };
        saving.waits = !context.wal.snapshot_has_headroom(contents.partition);
        if !saving.waits && context.may_copy() {
            self.save_chunk(contents, context);
        }
    }

    fn save_chunk(&mut self, contents: &mut Contents<'_>, context: &mut Context<'_>) {
        let saving = self.saving.as_mut().expect("a snapshot is under way");
        let mut is_last = false;
        context.wal.snapshot_chunk_with(contents.partition, &mut context.out.disk, |out| {
            let start = out.len();
            is_last = saving.chunks.next(contents.store, context.config, out);
            *context.copied += out.len() - start;
        });
        if is_last {
            self.saving = None;
            context.wal.end_snapshot(contents.partition, false, &mut context.out.disk);
        }
    }
}
