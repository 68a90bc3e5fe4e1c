//! Files that recovery no longer needs, but that a follower may.
//!
//! The log has recorded their end as usual, and only their removal waits. So the next start takes
//! them for leftovers, and no compaction waits for a follower.
//!
//! **Invariant: kept files never cost the node a write.** They do not count as used, and the oldest
//! go whenever the other files need their headroom.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use super::record::SnapshotFile;
use super::writer::{OpenSnapshot, Wal};
use crate::ids::{Index, PartitionId, Term};
use crate::outputs::{DiskBatch, DiskOp, FileId};

/// The kept files of an engine.
#[derive(Debug, Default)]
pub(super) struct Kept {
    /// Number and length of each segment, oldest first.
    segments: VecDeque<(u64, u64)>,
    snapshots: Vec<StoredSnapshot>,
    /// Bytes of all of them.
    bytes: u64,
    /// Whether one has come since the last [`Wal::release`].
    has_grown: bool,
    /// How many needed ones have gone for lack of room.
    displaced: u64,
}

/// What the followers of an engine need of its files.
#[derive(Debug, Default)]
pub(crate) struct Needs {
    /// The oldest segment for the followers that catch up now.
    active: Option<u64>,
    /// The same for those that may return.
    absent: Option<u64>,
    snapshots: Vec<FileId>,
}

/// The room for kept files, in bytes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KeptHeadroom {
    /// For all files of the engine.
    pub(crate) files: u64,
    /// For the segments that only absent followers need.
    pub(crate) absent: u64,
}

/// A snapshot file that can be read, perhaps while it is still being written.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StoredSnapshot {
    pub(super) partition: PartitionId,
    /// Its description so far.
    pub(super) file: SnapshotFile,
    /// The chunks before this offset have reached the file.
    pub(crate) readable: u64,
    pub(crate) is_complete: bool,
}

impl StoredSnapshot {
    fn whole(partition: PartitionId, file: SnapshotFile) -> Self {
        Self { partition, file, readable: file.bytes, is_complete: true }
    }

    pub(crate) fn file_id(&self) -> FileId {
        self.file.file_id(self.partition)
    }

    /// Its last entry.
    pub(crate) fn last(&self) -> (Index, Term) {
        (self.file.index, self.file.term)
    }

    /// Its length so far.
    pub(crate) fn bytes(&self) -> u64 {
        self.file.bytes
    }

    /// Whether it ends after this number of chunks.
    pub(crate) fn ends_after(&self, chunks: u32) -> bool {
        self.is_complete && self.file.chunks == chunks
    }
}

impl Needs {
    /// A follower needs the entries of a partition after `index`.
    pub(crate) fn add_log(&mut self, wal: &Wal, id: PartitionId, index: Index, is_active: bool) {
        let segment = wal.partitions.get(&id).and_then(|log| log.places.segment_after(index));
        let oldest = if is_active { &mut self.active } else { &mut self.absent };
        *oldest = oldest.iter().copied().chain(segment).min();
    }

    pub(crate) fn add_snapshot(&mut self, file: FileId) {
        self.snapshots.push(file);
    }
}

impl Wal {
    /// The snapshots of a partition that can be read, the newest first.
    pub(crate) fn stored_snapshots(&self, id: PartitionId) -> impl Iterator<Item = StoredSnapshot> {
        let open = self.open.get(&id).and_then(|open| match open {
            OpenSnapshot::Writing(writer) => Some((writer.description(), writer.unsynced(), false)),
            OpenSnapshot::OnDisk(_) => None,
        });
        let finished = self.finished.iter().rev().filter(move |it| it.partition == id);
        let finished = finished.map(|it| (it.snapshot, it.unsynced, true));
        let unsynced =
            open.into_iter().chain(finished).map(move |(file, unsynced, is_complete)| {
                StoredSnapshot { partition: id, file, readable: file.bytes - unsynced, is_complete }
            });
        let logged = self.partitions.get(&id).and_then(|log| log.logged);
        let durable = self.partitions.get(&id).and_then(|log| log.durable);
        let named = logged.into_iter().chain(durable).map(move |it| StoredSnapshot::whole(id, it));
        let kept = self.kept.snapshots.iter().rev().filter(move |it| it.partition == id);
        unsynced.chain(named).chain(kept.copied())
    }

    /// Whether it keeps any file.
    #[inline]
    pub(crate) fn keeps_files(&self) -> bool {
        !self.kept.segments.is_empty() || !self.kept.snapshots.is_empty()
    }

    /// Whether [`Wal::release`] cannot wait: a file is new, or all take more than `headroom` bytes.
    pub(crate) fn must_release(&self, headroom: u64) -> bool {
        self.kept.has_grown || self.file_bytes() > headroom
    }

    /// Removes the kept files that no follower needs, and the oldest ones that have no room.
    pub(crate) fn release(&mut self, needs: &Needs, headroom: KeptHeadroom, disk: &mut DiskBatch) {
        self.kept.has_grown = false;
        self.release_snapshots(|file| !needs.snapshots.contains(&file), disk);
        let mut log_bytes: u64 = self.kept.segments.iter().map(|(_, bytes)| bytes).sum();
        let mut excess = self.file_bytes().saturating_sub(headroom.files);
        while let Some(&(number, bytes)) = self.kept.segments.front() {
            let is_needed_from = |oldest: Option<u64>| oldest.is_some_and(|it| it <= number);
            let is_needed = is_needed_from(needs.active)
                || (is_needed_from(needs.absent) && log_bytes <= headroom.absent);
            if is_needed && excess == 0 {
                return;
            }
            self.kept.displaced += u64::from(is_needed);
            self.kept.segments.pop_front();
            self.kept.bytes -= bytes;
            log_bytes -= bytes;
            excess = excess.saturating_sub(bytes);
            self.remove_segment(number, disk);
        }
        if excess > 0 {
            self.kept.displaced += self.kept.snapshots.len() as u64;
            self.release_snapshots(|_| true, disk);
        }
    }

    /// The number of files that followers needed, and that have gone for lack of room.
    pub(crate) fn displaced_files(&self) -> u64 {
        self.kept.displaced
    }

    /// Recovery no longer needs a segment.
    pub(super) fn retire_segment(&mut self, number: u64, bytes: u64) {
        self.kept.segments.push_back((number, bytes));
        self.kept.bytes += bytes;
        self.kept.has_grown = true;
    }

    /// Recovery no longer needs a snapshot.
    pub(super) fn retire_snapshot(&mut self, id: PartitionId, it: SnapshotFile) {
        self.kept.snapshots.push(StoredSnapshot::whole(id, it));
        self.kept.bytes += it.bytes;
        self.kept.has_grown = true;
    }

    fn release_snapshots(&mut self, goes: impl Fn(FileId) -> bool, disk: &mut DiskBatch) {
        let gone: Vec<_> = self.kept.snapshots.extract_if(.., |it| goes(it.file_id())).collect();
        for snapshot in gone {
            self.kept.bytes -= snapshot.bytes();
            self.remove_snapshot(snapshot.partition, snapshot.file_id(), disk);
        }
    }

    fn remove_segment(&mut self, number: u64, disk: &mut DiskBatch) {
        self.partitions.values_mut().for_each(|log| log.places.forget_through(number));
        disk.ops.push(DiskOp::Remove { file: FileId::Segment(number) });
    }

    /// Bytes of all files: the log, the snapshots, those under way, and the kept ones.
    fn file_bytes(&self) -> u64 {
        self.bytes + self.snapshot_bytes + self.bytes_under_way() + self.kept.bytes
    }

    /// Bytes of the snapshots that the log does not name yet.
    pub(crate) fn bytes_under_way(&self) -> u64 {
        let open = self.open.values().map(|open| match open {
            OpenSnapshot::Writing(writer) => writer.written(),
            OpenSnapshot::OnDisk(_) => 0,
        });
        let finished = self.finished.iter().map(|finished| finished.snapshot.bytes);
        open.chain(finished).sum()
    }
}
