//! Where the chunks of a copy come from: a snapshot file, or the keys in memory.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use super::Leader;
use crate::context::Context;
use crate::ids::{Index, NodeId, PartitionId, Term};
use crate::outputs::FileId;
use crate::replica::snapshot::Chunks;
use crate::store::{Owner, Store};
use crate::wal::{Block, Spot, StoredSnapshot, Unreadable, Wal};

/// The chunks of one copy, in order.
#[derive(Debug)]
pub(super) struct Source {
    /// The last entry that it contains, and its term.
    pub(super) index: Index,
    pub(super) index_term: Term,
    /// The bytes of all chunks; an estimate until the last one is known.
    pub(super) bytes: u64,
    /// The number of chunks so far, and whether the last one is among them.
    pub(super) count: u32,
    pub(super) is_done: bool,
    way: Way,
}

#[derive(Debug)]
enum Way {
    Memory(Chunks),
    /// The place of the next chunk.
    File(Spot),
}

impl Source {
    /// A snapshot of the keys as they are now, unless an entry is applied in part.
    pub(super) fn of_memory(to: NodeId, leader: &mut Leader<'_>) -> Option<Self> {
        let (index, _) = leader.contents.settled?;
        let index_term = leader.raft.log.term(index)?;
        let chunks = Chunks::begin(Owner::Follower(to), &mut leader.contents, leader.raft);
        let bytes = leader.contents.store.live_memory() as u64;
        let way = Way::Memory(chunks);
        Some(Self { index, index_term, bytes, count: 0, is_done: false, way })
    }

    /// A snapshot on disk, of keys that take `data` bytes of memory.
    pub(super) fn of_file(snapshot: &StoredSnapshot, data: u64) -> Self {
        let (index, index_term) = snapshot.last();
        let bytes = if snapshot.is_complete { snapshot.bytes() } else { data };
        let way = Way::File(Spot { file: snapshot.file_id(), offset: 0 });
        Self { index, index_term, bytes, count: 0, is_done: false, way }
    }

    pub(super) fn file(&self) -> Option<FileId> {
        match self.way {
            Way::Memory(_) => None,
            Way::File(spot) => Some(spot.file),
        }
    }

    /// Whether its file is gone although chunks are left.
    pub(super) fn is_removed(&self, id: PartitionId, wal: &Wal) -> bool {
        !self.is_done && self.file().is_some() && self.stored(id, wal).is_none()
    }

    /// Makes the next chunk from memory, if this turn has time for it.
    pub(super) fn make(&mut self, store: &mut Store, context: &mut Context<'_>) -> Option<Vec<u8>> {
        let Way::Memory(chunks) = &mut self.way else { return None };
        assert!(!self.is_done, "no chunk follows the last one");
        context.may_copy().then(|| {
            let mut chunk = Vec::new();
            self.is_done = chunks.next(store, context.config, &mut chunk);
            self.count += 1;
            *context.copied += chunk.len();
            chunk
        })
    }

    /// What to read for the next chunks, once they have reached the file.
    pub(super) fn wanted(&self, id: PartitionId, wal: &Wal) -> Option<Spot> {
        let Way::File(spot) = self.way else { return None };
        let is_written = self.stored(id, wal).is_some_and(|it| spot.offset < it.readable);
        (is_written && !self.is_done).then_some(spot)
    }

    /// Appends the chunks of a block, if that is the wanted one.
    pub(super) fn on_read(
        &mut self,
        id: PartitionId,
        block: &Block<'_>,
        chunks: &mut VecDeque<Vec<u8>>,
        context: &Context<'_>,
    ) -> Result<(), Unreadable> {
        let is_wanted = self.wanted(id, context.wal) == Some(block.spot);
        let Some(snapshot) = self.stored(id, context.wal).filter(|_| is_wanted) else {
            return Ok(());
        };
        let (read, offset) = block.chunks(&snapshot, self.count)?;
        self.count += read.len() as u32;
        self.is_done = snapshot.ends_after(self.count);
        self.way = Way::File(Spot { offset, ..block.spot });
        if snapshot.is_complete {
            self.bytes = snapshot.bytes();
        }
        chunks.extend(read.into_iter().map(<[u8]>::to_vec));
        Ok(())
    }

    /// Bytes of the old values that it keeps.
    pub(super) fn memory(&self, store: &Store) -> usize {
        match &self.way {
            Way::Memory(chunks) => chunks.memory(store),
            Way::File(_) => 0,
        }
    }

    pub(super) fn release(&self, store: &mut Store) {
        if let Way::Memory(chunks) = &self.way {
            chunks.abort(store);
        }
    }

    fn stored(&self, id: PartitionId, wal: &Wal) -> Option<StoredSnapshot> {
        wal.stored_snapshots(id).find(|snapshot| Some(snapshot.file_id()) == self.file())
    }
}
