//! The snapshots of an eventual replica. They only shorten the log here, and no peer gets them.
//!
//! **Invariant (R17): a snapshot has the records and `seen` of one moment, that of its index.**

use alloc::vec::Vec;

use crate::context::Context;
use crate::crdt::Crdt;
use crate::event::Event;
use crate::eventual::log::TERM;
use crate::ids::{Index, PartitionId};
use crate::wal::Rewrite;

/// The snapshot that is being made.
#[derive(Debug, Default)]
pub(super) struct Snapshots {
    state: State,
    /// The index of the newest snapshot. Another one of the same index would free no log.
    newest: Index,
    /// Recovery has read past damage. Only a new snapshot lets an ordinary start do so too.
    is_salvage: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum State {
    #[default]
    Idle,
    Wanted,
    Making,
}

impl Snapshots {
    /// The disk has a snapshot of this index.
    pub(super) fn after(newest: Index) -> Self {
        Self { newest, ..Self::default() }
    }

    /// The disk needs a snapshot before any further entry.
    pub(super) fn salvage() -> Self {
        Self { state: State::Wanted, newest: Index(0), is_salvage: true }
    }

    pub(super) fn is_salvage(&self) -> bool {
        self.is_salvage
    }

    /// Asks for a snapshot of the log up to `last`. Returns whether that is news.
    pub(super) fn want(&mut self, last: Index) -> bool {
        let is_news = self.state == State::Idle && last > self.newest;
        if is_news {
            self.state = State::Wanted;
        }
        is_news
    }

    /// Whether the next turn can go on with a snapshot.
    pub(super) fn has_work(&self, id: PartitionId, context: &Context<'_>) -> bool {
        self.state != State::Idle && context.wal.snapshot_has_headroom(id)
    }

    /// Begins or continues a snapshot. `crdt` is as the log up to `last` has left it.
    pub(super) fn advance(
        &mut self,
        id: PartitionId,
        crdt: &mut Crdt,
        last: Index,
        context: &mut Context<'_>,
    ) {
        if !self.has_work(id, context) || !context.may_copy() || crdt.is_busy() {
            return;
        }
        assert!(!crdt.has_open_batch(), "a snapshot has whole entries only");
        let mut chunk = Vec::new();
        let is_last = if self.state == State::Wanted {
            self.state = State::Making;
            self.newest = last;
            context.wal.begin_snapshot(id, last, TERM, self.is_salvage);
            crdt.begin_snapshot(&mut chunk);
            false
        } else {
            crdt.snapshot_chunk(&mut chunk, context.config.limits.chunk_bytes)
        };
        *context.copied += chunk.len();
        context.wal.snapshot_chunk(id, &chunk, &mut context.out.disk);
        if is_last {
            self.state = State::Idle;
            context.wal.end_snapshot(id, false, &mut context.out.disk);
        }
    }

    /// Gives up a snapshot, because the records are corrupt.
    pub(super) fn abort(&mut self, id: PartitionId, crdt: &mut Crdt, context: &mut Context<'_>) {
        if core::mem::take(&mut self.state) == State::Making {
            crdt.abort_snapshot();
            context.wal.abort_snapshot(id, &mut context.out.disk);
            self.newest = context.wal.snapshot_index(id);
        }
    }

    /// A snapshot is on disk.
    pub(super) fn note_durable(
        &mut self,
        id: PartitionId,
        index: Index,
        context: &mut Context<'_>,
    ) {
        self.is_salvage = false;
        context.out.events.push(Event::SnapshotMade { partition: id, index });
    }
}

/// Writes the records into a new log. `crdt` is as the log up to `last` has left it.
pub(super) fn rewrite<E>(
    id: PartitionId,
    crdt: &mut Crdt,
    last: Index,
    chunk_bytes: usize,
    new: &mut Rewrite<'_, E>,
) -> Result<(), E> {
    if last > Index(0) {
        crdt.abort_snapshot();
        let mut is_header = true;
        new.snapshot(id, last, TERM, |out| {
            if core::mem::take(&mut is_header) {
                crdt.begin_snapshot(out);
                return false;
            }
            crdt.snapshot_chunk(out, chunk_bytes)
        })?;
    }
    new.note_complete(id)
}
