//! A new log in place of one whose files are lost, written from what its engine has in memory.
//!
//! **Invariant: a partition of the new log keeps all promises of the old one, or is damaged.**
//!
//! **Invariant: the new log has a boot above that of the old one**, so no other node takes it for
//! an older copy.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use super::{Beginning, Wal, WalRecovery};
use crate::ids::{Index, PartitionId, Term};
use crate::outputs::DiskBatch;

/// The new log. It counts only after [`Rewrite::finish`].
pub(crate) struct Rewrite<'a, E> {
    old: &'a Wal,
    new: Wal,
    disk: DiskBatch,
    /// Carries out a whole batch, its syncs too, before it returns.
    perform: &'a mut dyn FnMut(&DiskBatch) -> Result<(), E>,
    /// The partitions whose data is all in the new log.
    complete: BTreeSet<PartitionId>,
}

impl<'a, E> Rewrite<'a, E> {
    pub(crate) fn begin(
        old: &'a Wal,
        perform: &'a mut dyn FnMut(&DiskBatch) -> Result<(), E>,
    ) -> Result<Self, E> {
        let empty = WalRecovery::new(old.identity, old.segment_bytes, &[]);
        let (_, new) = empty.finish(Beginning::default());
        let mut this =
            Self { old, new, disk: DiskBatch::default(), perform, complete: BTreeSet::new() };
        this.settle()?;
        Ok(this)
    }

    /// Writes a snapshot that ends with this entry. `next_chunk` appends a chunk, and returns
    /// whether it is the last one.
    pub(crate) fn snapshot(
        &mut self,
        id: PartitionId,
        index: Index,
        term: Term,
        mut next_chunk: impl FnMut(&mut Vec<u8>) -> bool,
    ) -> Result<(), E> {
        assert!(!self.new.partitions.contains_key(&id), "a snapshot comes before all entries");
        let vote_floor = self.old.partitions.get(&id).map_or(Term(0), |log| log.vote_floor);
        self.new.raise_vote_floor(id, vote_floor);
        self.new.begin_snapshot(id, index, term, false);
        let mut is_last = false;
        while !is_last {
            self.new.snapshot_chunk_with(id, &mut self.disk, |out| is_last = next_chunk(out));
            self.settle()?;
        }
        self.new.end_snapshot(id, true, &mut self.disk);
        self.settle()
    }

    /// Writes a snapshot of one chunk: the copy of the ring, or of the users.
    pub(crate) fn copy(
        &mut self,
        id: PartitionId,
        (index, term): (Index, Term),
        bytes: &[u8],
    ) -> Result<(), E> {
        self.snapshot(id, index, term, |out| {
            out.extend_from_slice(bytes);
            true
        })?;
        self.note_complete(id)
    }

    /// Adds the next entry behind the snapshot.
    pub(crate) fn entry(&mut self, id: PartitionId, term: Term, index: Index, bytes: &[u8]) {
        self.new.entry(id, term, index, bytes);
    }

    /// The partition has all its data.
    pub(crate) fn note_complete(&mut self, id: PartitionId) -> Result<(), E> {
        assert!(self.complete.insert(id), "a partition is written once");
        self.settle()
    }

    /// Ends the log with a checkpoint of the terms, votes and damage of all partitions.
    pub(crate) fn finish(mut self) -> Result<(), E> {
        for (id, old) in &self.old.partitions {
            let new = self.new.partition(*id);
            new.hard_state = old.hard_state;
            new.commit = old.commit;
            new.damaged = old.damaged || !self.complete.contains(id);
        }
        self.new.raise_boot(self.old.boot, 0, self.old.damaged);
        self.new.boots.clone_from(&self.old.boots);
        assert!(self.new.boot > self.old.boot, "lives only grow");
        self.settle()
    }

    fn settle(&mut self) -> Result<(), E> {
        self.new.settle(&mut self.disk, self.perform)
    }
}
