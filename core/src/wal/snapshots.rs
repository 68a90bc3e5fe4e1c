//! Snapshots in the log. First the file is written and synced, then a record names it. Once that
//! record is durable, the previous snapshot is removed.

use alloc::vec::Vec;

use super::Durable;
use super::partition::PartitionLog;
use super::record::{Position, Record, SnapshotFile};
use super::snapshot::SnapshotWriter;
use super::sync::InFlight;
use super::writer::{Completion, FinishedSnapshot, OpenSnapshot, Wal};
use crate::ids::{Index, PartitionId, Term};
use crate::outputs::{DiskBatch, DiskOp, FileId};

/// The least limit for unsynced bytes, so that small segments do not cause a sync for each chunk.
const MIN_UNSYNCED: u64 = 64 << 10;

impl Wal {
    /// Begins a snapshot of a partition, which must have no other one in progress. Writes nothing
    /// if there is already a snapshot for this index. There are two exceptions: the new one
    /// `repairs` it, or has another history (see [`crate::event::Event::Overruled`]).
    pub fn begin_snapshot(
        &mut self,
        partition: PartitionId,
        index: Index,
        term: Term,
        repairs: bool,
    ) {
        assert!(
            !self.open.contains_key(&partition),
            "a partition has at most one snapshot in progress"
        );
        let known = self.known_snapshots(partition).rfind(|snapshot| snapshot.index == index);
        let same = |snapshot: &SnapshotFile| snapshot.term == term;
        let open = match known {
            Some(snapshot) if !repairs && same(&snapshot) => OpenSnapshot::OnDisk(snapshot),
            _ => {
                let second = known.is_some_and(|snapshot| !snapshot.second);
                OpenSnapshot::Writing(SnapshotWriter::new(partition, index, second, term))
            }
        };
        self.open.insert(partition, open);
    }

    /// The chunks of the snapshot in progress come from a leader, at the speed of a link.
    pub(crate) fn note_received(&mut self, partition: PartitionId) {
        if let Some(OpenSnapshot::Writing(writer)) = self.open.get_mut(&partition) {
            writer.is_received = true;
        }
    }

    /// Whether such a snapshot is in progress.
    pub(crate) fn receives_snapshot(&self) -> bool {
        self.open.values().any(|open| matches!(open, OpenSnapshot::Writing(it) if it.is_received))
    }

    /// Whether only the end of such a snapshot can free the oldest segment.
    #[inline]
    pub(crate) fn awaits_leader(&self) -> bool {
        let holds_oldest = |(id, open): (&PartitionId, &OpenSnapshot)| {
            matches!(open, OpenSnapshot::Writing(writer) if writer.is_received)
                && self.partitions.get(id).and_then(PartitionLog::oldest_needed)
                    == Some(self.oldest)
        };
        !self.open.is_empty() && self.open.iter().any(holds_oldest)
    }

    /// Whether all complete snapshots of a partition are durable.
    pub(crate) fn is_settled(&self, id: PartitionId) -> bool {
        let is_named = self.partitions.get(&id).is_none_or(|log| log.logged == log.durable);
        is_named && self.finished.iter().all(|finished| finished.partition != id)
    }

    /// Whether no snapshot is under way, and none waits for its successor to become durable.
    pub(crate) fn are_all_settled(&self) -> bool {
        !self.has_snapshot_under_way()
            && self.partitions.values().all(|log| log.logged == log.durable)
    }

    /// The index of the newest snapshot that is on disk or on its way there. Earlier entries may be
    /// removed.
    pub fn snapshot_index(&self, partition: PartitionId) -> Index {
        self.known_snapshots(partition).next_back().map_or(Index(0), |snapshot| snapshot.index)
    }

    /// Adds a chunk to the snapshot in progress.
    pub fn snapshot_chunk(&mut self, partition: PartitionId, chunk: &[u8], disk: &mut DiskBatch) {
        self.snapshot_chunk_with(partition, disk, |out| out.extend_from_slice(chunk));
    }

    /// The same without a copy: `put` appends the chunk to a buffer.
    pub(crate) fn snapshot_chunk_with(
        &mut self,
        partition: PartitionId,
        disk: &mut DiskBatch,
        put: impl FnOnce(&mut Vec<u8>),
    ) {
        let disk = if self.begun { disk } else { &mut self.deferred };
        match self.open.get_mut(&partition).expect("a snapshot is in progress") {
            OpenSnapshot::Writing(writer) => writer.chunk(disk, put),
            OpenSnapshot::OnDisk(_) => put(&mut Vec::new()),
        }
    }

    /// Whether the snapshot in progress is already on disk. Then it can be ended at once.
    pub(crate) fn knows_snapshot(&self, partition: PartitionId) -> bool {
        matches!(self.open.get(&partition), Some(OpenSnapshot::OnDisk(_)))
    }

    /// Whether the snapshot in progress may get more chunks. If not, wait for [`Durable::Chunks`].
    pub(crate) fn snapshot_has_headroom(&self, partition: PartitionId) -> bool {
        let Some(OpenSnapshot::Writing(writer)) = self.open.get(&partition) else { return true };
        writer.unsynced() < self.max_unsynced()
    }

    /// Completes a snapshot: syncs the file, then names it in the log, then reports
    /// [`Durable::Snapshot`]. Afterwards the previous snapshot and unneeded segments are removed.
    ///
    /// `installed`: the snapshot came from a leader and replaces the partition's whole log. Entries
    /// written before this call become void. Later entries follow the snapshot, and are reported
    /// durable only after it.
    pub fn end_snapshot(&mut self, partition: PartitionId, installed: bool, disk: &mut DiskBatch) {
        let disk = if self.begun { disk } else { &mut self.deferred };
        let (mut snapshot, unsynced, synced) =
            match self.open.remove(&partition).expect("a snapshot is in progress") {
                OpenSnapshot::Writing(writer) => {
                    let synced = writer.written() - writer.unsynced();
                    let file = writer.end(disk);
                    (file, file.bytes - synced, false)
                }
                OpenSnapshot::OnDisk(snapshot) => (snapshot, 0, true),
            };
        snapshot.vote_floor = self.partition(partition).vote_floor;
        let valid_from = if installed { self.end() } else { Position::default() };
        if installed {
            let log = self.partition(partition);
            log.installing += 1;
            log.restart(snapshot.index, snapshot.term);
        }
        let finished =
            FinishedSnapshot { partition, snapshot, installed, valid_from, unsynced, synced };
        self.finished.push_back(finished);
        self.log_snapshots();
    }

    /// From the next snapshot on, the replica votes only for candidates that have an entry of this
    /// term or a later one. Recovery returns the term.
    pub(crate) fn raise_vote_floor(&mut self, partition: PartitionId, term: Term) {
        let floor = &mut self.partition(partition).vote_floor;
        *floor = term.max(*floor);
    }

    /// Aborts the snapshot in progress.
    pub(crate) fn abort_snapshot(&mut self, partition: PartitionId, disk: &mut DiskBatch) {
        let disk = if self.begun { disk } else { &mut self.deferred };
        match self.open.remove(&partition).expect("a snapshot is in progress") {
            OpenSnapshot::Writing(writer) => {
                disk.ops.push(DiskOp::Remove { file: writer.file_id() });
            }
            OpenSnapshot::OnDisk(_) => {}
        }
    }

    /// The next snapshot file to sync: a complete one, or one with many unsynced chunks.
    pub(super) fn snapshot_to_sync(&self) -> Option<(FileId, InFlight)> {
        if let Some(finished) = self.finished.front() {
            return Some((finished.snapshot.file_id(finished.partition), InFlight::Snapshot));
        }
        self.open.iter().find_map(|(&partition, open)| {
            let OpenSnapshot::Writing(writer) = open else { return None };
            let due = writer.unsynced() >= self.max_unsynced() / 2;
            due.then(|| {
                (writer.file_id(), InFlight::Chunks(partition, writer.file_id(), writer.written()))
            })
        })
    }

    /// Handles a finished sync of chunks. The snapshot may be complete or aborted by now.
    pub(super) fn chunks_synced(
        &mut self,
        partition: PartitionId,
        file: FileId,
        bytes: u64,
    ) -> Durable {
        if let Some(OpenSnapshot::Writing(writer)) = self.open.get_mut(&partition)
            && writer.file_id() == file
        {
            writer.note_synced(bytes);
        }
        Durable::Chunks { partition }
    }

    /// Bytes of all snapshots that are written and not synced.
    pub(super) fn unsynced_snapshots(&self) -> u64 {
        let open = self.open.values().map(|open| match open {
            OpenSnapshot::Writing(writer) => writer.unsynced(),
            OpenSnapshot::OnDisk(_) => 0,
        });
        let finished = self
            .finished
            .iter()
            .filter(|finished| !finished.synced)
            .map(|finished| finished.unsynced);
        open.chain(finished).sum()
    }

    /// The most unsynced bytes of a snapshot. Syncs of the log have to wait for them.
    fn max_unsynced(&self) -> u64 {
        (self.segment_bytes / 4).max(MIN_UNSYNCED)
    }

    /// Writes the records of synced snapshots, in the order of completion.
    pub(super) fn log_snapshots(&mut self) {
        while let Some(&finished) = self.finished.front()
            && finished.synced
        {
            self.finished.pop_front();
            self.log_snapshot(&finished);
        }
    }

    fn log_snapshot(&mut self, finished: &FinishedSnapshot) {
        let FinishedSnapshot { partition, snapshot, installed, valid_from, .. } = *finished;
        let log = self.partition(partition);
        log.logged = Some(snapshot);
        log.valid_from = log.valid_from.max(valid_from);
        let valid_from = log.valid_from;
        let completion = Completion::Snapshot { partition, snapshot, installed };
        self.put_twice(Record::Snapshot { partition, valid_from, snapshot }, completion);
    }

    /// Handles a durable snapshot record: removes the previous snapshot and trims the log.
    pub(super) fn snapshot_durable(
        &mut self,
        partition: PartitionId,
        snapshot: SnapshotFile,
        installed: bool,
    ) {
        let log = self.partition(partition);
        let replaced = log.durable.replace(snapshot);
        if installed {
            log.installing -= 1;
        }
        log.trim();
        if let Some(replaced) = replaced {
            self.retire_snapshot(partition, replaced);
        }
        self.trim_due = true;
        self.sum_snapshots();
    }

    /// Removes the file of a replaced snapshot, unless another one has that name by now.
    pub(super) fn remove_snapshot(&self, id: PartitionId, file: FileId, disk: &mut DiskBatch) {
        let is_known = self.known_snapshots(id).any(|snapshot| snapshot.file_id(id) == file);
        if !is_known && !self.is_open(id, file) && !self.is_being_cleared(id, file) {
            disk.ops.push(DiskOp::Remove { file });
        }
    }

    /// The position before which all entries of a partition are void or will be.
    pub(super) fn valid_from(&self, partition: PartitionId, log: &PartitionLog) -> Position {
        let finished = self.finished.iter().filter(|finished| finished.partition == partition);
        finished.map(|finished| finished.valid_from).fold(log.valid_from, Position::max)
    }

    /// Reports the entries that waited for a snapshot, unless they wait for another one.
    pub(super) fn release_held(
        &mut self,
        partition: PartitionId,
        durable: &mut dyn FnMut(Durable),
    ) {
        if self.partitions[&partition].installing > 0 {
            return;
        }
        self.held_back.retain(|&(of, notice)| {
            if of == partition {
                durable(notice);
            }
            of != partition
        });
    }

    /// The snapshots of a partition that are on disk or on their way there, the newest last.
    fn known_snapshots(
        &self,
        partition: PartitionId,
    ) -> impl DoubleEndedIterator<Item = SnapshotFile> {
        let log = self.partitions.get(&partition);
        let logged = log.into_iter().flat_map(|log| [log.durable, log.logged]).flatten();
        let finished = self.finished.iter().filter(move |finished| finished.partition == partition);
        logged.chain(finished.map(|finished| finished.snapshot))
    }

    fn is_open(&self, partition: PartitionId, file: FileId) -> bool {
        match self.open.get(&partition) {
            Some(OpenSnapshot::Writing(writer)) => writer.file_id() == file,
            Some(OpenSnapshot::OnDisk(snapshot)) => snapshot.file_id(partition) == file,
            None => false,
        }
    }
}
