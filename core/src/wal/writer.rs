//! The writer of the log. Records are buffered until a flush writes them, and reported durable
//! after a sync.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;

use super::kept::Kept;
use super::partition::PartitionLog;
use super::places::Placed;
use super::reads::Reads;
use super::record::{Boots, COPY_DISTANCE, Header, Hole, Position, Record, SnapshotFile, Tail};
use super::snapshot::SnapshotWriter;
use super::sync::Syncs;
use super::write_buffer::WriteBuffer;
use super::{Durable, Identity};
use crate::config::Fsync;
use crate::ids::{Boot, Index, NodeId, PartitionId, Term};
use crate::outputs::{DiskBatch, DiskOp, FileId};
use crate::time::Span;

/// The log that is being written, and at most one snapshot in progress for each partition.
///
/// Records are reported durable in the order in which they were written, with two exceptions. Votes
/// and snapshot records are written twice, so they follow the rest of their turn. Entries after a
/// snapshot from a leader follow that snapshot. If syncs overlap, unsynced entries also pass the
/// records of other snapshots.
///
/// Nothing may be promised before [`Durable::Begun`]. Until then, the number of this boot and the
/// recovered state may not be on disk.
#[derive(Debug)]
pub struct Wal {
    pub(super) identity: Identity,
    pub(super) segment_bytes: u64,
    pub(super) fsync: Fsync,
    pub(super) sync_every: Span,
    pub(super) boot: Boot,
    /// The last boot that recovery has found on the disk, or 0.
    pub(super) previous_boot: Boot,
    pub(super) boots: Boots,
    /// The number of entries in this boot when the driver last set the files aside.
    pub(super) set_aside_at: Option<u64>,
    /// Whether the next segment is the first one of this boot.
    pub(super) boot_due: bool,
    pub(super) partitions: BTreeMap<PartitionId, PartitionLog>,
    /// Whether partitions that are not in `partitions` are damaged.
    pub(super) damaged: bool,
    pub(super) holes: Vec<Hole>,
    /// Number and length of each segment, oldest first. The last one is being written.
    pub(super) segments: VecDeque<(u64, u64)>,
    pub(super) bytes: u64,
    /// Bytes of all snapshots when this segment was begun.
    pub(super) snapshot_bytes: u64,
    /// The oldest segment that is still needed.
    pub(super) oldest: u64,
    /// Files to remove after [`Durable::Begun`].
    pub(super) unused_files: Vec<FileId>,
    /// The current segment: its number, and its bytes that are written, synced, and covered by a
    /// mark.
    pub(super) number: u64,
    pub(super) written: u64,
    pub(super) synced: u64,
    pub(super) marked: u64,
    /// The end of its checkpoint.
    pub(super) checkpoint_end: u64,
    pub(super) chain: u32,
    /// Records that are not written yet: those of this turn, or more if the segment may not be
    /// written yet.
    pub(super) buffer: WriteBuffer,
    /// Records of this turn whose second copy is due, each with its completion, and the end of the
    /// last one.
    pub(super) copies: Vec<(Record<'static>, Completion)>,
    pub(super) copies_from: u64,
    pub(super) pending: VecDeque<Pending>,
    pub(super) syncs: Syncs,
    /// The number of entries written in this boot.
    pub(super) records: u64,
    /// Snapshots in progress.
    pub(super) open: BTreeMap<PartitionId, OpenSnapshot>,
    /// Complete snapshots without a record, in order. The first one is synced next.
    pub(super) finished: VecDeque<FinishedSnapshot>,
    /// Durable entries that follow a snapshot which is not durable yet.
    pub(super) held_back: Vec<(PartitionId, Durable)>,
    pub(super) trim_due: bool,
    /// Whether [`Durable::Begun`] was reported.
    pub(super) begun: bool,
    /// Writes of snapshots until then. A disk with snapshots but no log would look as if it had
    /// lost its log.
    pub(super) deferred: DiskBatch,
    pub(super) kept: Kept,
    pub(crate) reads: Reads,
}

/// A completion that waits until the log is durable up to `end`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pending {
    pub(super) end: Position,
    /// Whether it waits for a sync with every setting of [`Fsync`].
    pub(super) synced: bool,
    pub(super) what: Completion,
}

/// The action for a record that became durable.
#[derive(Clone, Copy, Debug)]
pub(super) enum Completion {
    /// Report it.
    Notify(Durable),
    /// The record was that of a snapshot: remove what the snapshot replaces.
    Snapshot { partition: PartitionId, snapshot: SnapshotFile, installed: bool },
    /// The record has deleted a replica: remove its snapshot.
    Cleared { partition: PartitionId, snapshot: Option<SnapshotFile> },
    /// Remove the segments below this number.
    Trim(u64),
}

/// A snapshot in progress.
#[derive(Debug)]
pub(super) enum OpenSnapshot {
    /// Its file is being written.
    Writing(SnapshotWriter),
    /// The same snapshot is already on disk, and must not be overwritten while it is needed.
    OnDisk(SnapshotFile),
}

/// A complete snapshot that has no record in the log yet.
#[derive(Clone, Copy, Debug)]
pub(super) struct FinishedSnapshot {
    pub(super) partition: PartitionId,
    pub(super) snapshot: SnapshotFile,
    pub(super) installed: bool,
    /// The snapshot makes the partition's entries before this position void.
    pub(super) valid_from: Position,
    /// Bytes of the file that were not synced at its end.
    pub(super) unsynced: u64,
    pub(super) synced: bool,
}

impl Wal {
    /// The number of this boot, larger than that of any earlier boot on this disk. Messages may
    /// carry it after [`Durable::Begun`].
    pub fn boot(&self) -> Boot {
        self.boot
    }

    pub(crate) fn previous_boot(&self) -> Boot {
        self.previous_boot
    }

    /// Begins a boot above `above`. Other nodes know later boots of this node than its disk, so the
    /// disk was restored to an older state. [`Durable::Begun`] is reported again. `damaged`: from
    /// then on, partitions without records are damaged.
    pub(crate) fn raise_boot(&mut self, above: Boot, salt: u32, damaged: bool) {
        let number = above.number().max(self.number) + 1;
        self.boot = Boot::new(number, salt);
        self.boot_due = true;
        // The replicas are about to learn of all that the disk has missed below this boot.
        self.boots.own.clear();
        self.damaged |= damaged;
    }

    /// Marks a partition as damaged from the next boot on.
    pub(crate) fn mark_damaged(&mut self, partition: PartitionId) {
        self.partition(partition).damaged = true;
    }

    /// Writes an entry, which replaces those from its index on. Its index is at most one above the
    /// last. Returns the number of the record, as in [`Durable::Entry`].
    pub fn entry(&mut self, partition: PartitionId, term: Term, index: Index, entry: &[u8]) -> u64 {
        self.entry_after(Index(0), (partition, term, index), entry, None)
    }

    /// Like [`Wal::entry`], and notes that the entries up to `committed` are committed. Recovery
    /// may apply those at once. If the entry is `shared`, then `entry` is empty.
    pub(crate) fn entry_after(
        &mut self,
        committed: Index,
        (partition, term, index): (PartitionId, Term, Index),
        entry: &[u8],
        shared: Option<&Arc<Vec<u8>>>,
    ) -> u64 {
        self.records += 1;
        let record = self.records;
        self.prepare_segment();
        let number = self.number;
        let at = self.end();
        let bytes = shared.map_or(entry.len(), |shared| shared.len()) as u64;
        let previous = self.partition(partition).append(Placed { at, term, index, bytes });
        self.put_with(
            &Record::Entry { partition, term, index, previous, committed, bytes: entry },
            shared,
        );
        // The first commit of a term makes everything before it durable on a majority. So a power
        // cut takes nothing that survived an earlier one and was read in between.
        let synced = term > previous;
        let end = self.end();
        // Entries that are already written must not wait for this one.
        let in_buffer = self.written;
        if let Some(pending) = self.pending.back_mut()
            && let Completion::Notify(Durable::Entry {
                partition: same,
                term: last_term,
                index: last,
                record: last_record,
            }) = &mut pending.what
            && (*same, last.next()) == (partition, index)
            && pending.end.segment == number
            && pending.end.offset > in_buffer
        {
            *last_term = term;
            *last = index;
            *last_record = record;
            pending.end = end;
            pending.synced |= synced;
            return record;
        }
        let what = Completion::Notify(Durable::Entry { partition, term, index, record });
        self.pending.push_back(Pending { end, synced, what });
        record
    }

    /// Lets the entry that was just written wait for a sync, with every setting of [`Fsync`].
    pub(crate) fn sync_last_entry(&mut self) {
        let pending = self.pending.back_mut().expect("an entry was just written");
        pending.synced = true;
    }

    /// Writes a term and vote.
    pub fn hard_state(&mut self, partition: PartitionId, term: Term, vote: Option<NodeId>) {
        self.prepare_segment();
        let log = self.partition(partition);
        assert!(term >= log.hard_state.0, "a partition's term only grows");
        log.hard_state = (term, vote);
        let notice = Durable::HardState { partition, term, vote };
        self.put_twice(Record::HardState { partition, term, vote }, Completion::Notify(notice));
    }

    /// Records that a damaged replica is repaired: see [`super::RecoveredPartition::damaged`].
    pub fn repaired(&mut self, partition: PartitionId) {
        self.prepare_segment();
        self.partition(partition).damaged = false;
        self.put(&Record::Repaired(partition));
        let end = self.end();
        self.notify_at(end, Durable::Repaired { partition });
    }

    /// The partition that should make a snapshot: the log is longer than `max` bytes, and it needs
    /// the oldest segment. `None` while such a snapshot is in progress.
    pub(crate) fn wants_snapshot(&mut self, max: u64) -> Option<PartitionId> {
        let oldest = self.segments.front().map_or(0, |segment| segment.0);
        if self.bytes() <= max || oldest == self.number {
            return None;
        }
        let busy = |partition: &PartitionId| {
            self.open.contains_key(partition)
                || self.finished.iter().any(|finished| finished.partition == *partition)
                || self.partitions[partition].logged != self.partitions[partition].durable
        };
        let holds = |(_, log): &(_, &PartitionLog)| log.oldest_needed() == Some(oldest);
        let mut holding = self.partitions.iter().filter(holds).peekable();
        let is_unneeded = holding.peek().is_none() && oldest >= self.oldest;
        let wants =
            holding.find(|(partition, _)| !busy(partition)).map(|(partition, _)| *partition);
        self.trim_due |= is_unneeded;
        wants
    }

    /// Bytes of all segments.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Updates the bytes of all snapshots.
    pub(super) fn sum_snapshots(&mut self) {
        let states = self.partitions.iter().map(|(&partition, log)| log.state(partition));
        self.snapshot_bytes = states.filter_map(|state| state.snapshot).map(|it| it.bytes).sum();
    }

    /// The approximate bytes of all snapshots.
    pub(crate) fn snapshot_bytes(&self) -> u64 {
        self.snapshot_bytes
    }

    /// Bytes of the newest snapshot of a partition.
    pub(crate) fn snapshot_bytes_of(&self, partition: PartitionId) -> u64 {
        self.partitions.get(&partition).and_then(|log| log.logged).map_or(0, |it| it.bytes)
    }

    /// Whether a snapshot is being written, or waits for its record.
    pub(crate) fn has_snapshot_under_way(&self) -> bool {
        !self.open.is_empty() || !self.finished.is_empty()
    }

    /// A log without segments.
    pub(super) fn empty(identity: Identity, segment_bytes: u64) -> Self {
        Self {
            identity,
            segment_bytes,
            fsync: Fsync::Always,
            sync_every: Span(0),
            boot: Boot(0),
            previous_boot: Boot(0),
            boots: Boots::default(),
            set_aside_at: None,
            boot_due: false,
            partitions: BTreeMap::new(),
            damaged: false,
            holes: Vec::new(),
            segments: VecDeque::new(),
            bytes: 0,
            snapshot_bytes: 0,
            oldest: 0,
            unused_files: Vec::new(),
            number: 0,
            written: 0,
            synced: 0,
            marked: 0,
            checkpoint_end: 0,
            chain: 0,
            buffer: WriteBuffer::new(segment_bytes),
            copies: Vec::new(),
            copies_from: 0,
            pending: VecDeque::new(),
            syncs: Syncs::default(),
            records: 0,
            open: BTreeMap::new(),
            finished: VecDeque::new(),
            held_back: Vec::new(),
            trim_due: false,
            begun: false,
            deferred: DiskBatch::default(),
            kept: Kept::default(),
            reads: Reads::default(),
        }
    }

    /// Begins the first segment of a boot.
    pub(super) fn begin_boot(&mut self, number: u64, boot: Boot, previous: Tail) {
        self.boot = boot;
        self.note_own_boot();
        if self.oldest == 0 {
            self.oldest = number;
        }
        self.begin_segment(number, previous);
        let end = self.end();
        self.notify_at(end, Durable::Begun);
    }

    /// Begins a segment with a header and a checkpoint of all partitions. Both are written twice,
    /// so that one bad sector cannot destroy them.
    fn begin_segment(&mut self, number: u64, previous: Tail) {
        assert!(number > self.number, "segment numbers are not reused");
        assert!(self.buffer.is_empty(), "the buffer belongs to one segment");
        self.number = number;
        self.chain = previous.chain;
        self.written = 0;
        self.synced = 0;
        self.marked = 0;
        let others = self.segments.iter().filter(|segment| segment.0 != previous.segment);
        let ends = others.copied().collect();
        self.segments.push_back((number, 0));
        let header = Record::Header(Header {
            version: super::record::VERSION,
            identity: self.identity,
            boot: self.boot,
            oldest: self.oldest,
            previous,
            is_early: self.syncs.is_early,
            damaged: self.damaged,
            holes: self.holes.clone(),
            ends,
        });
        let mut checkpoint = vec![header];
        for (&partition, log) in &self.partitions {
            checkpoint.push(Record::Partition(log.state(partition)));
            if log.commit.index > Index(0) {
                checkpoint.push(Record::Commit(partition, log.commit));
            }
        }
        if !self.boots.note.is_empty() {
            checkpoint.push(Record::Boots(self.boots.clone()));
        }
        self.sum_snapshots();
        for copy in 0..2 {
            if copy > 0 {
                self.put(&Record::Gap(COPY_DISTANCE as u32));
            }
            for record in &checkpoint {
                self.put(record);
            }
        }
        self.checkpoint_end = self.end().offset;
    }

    /// Called before the first record of a turn. Begins a new segment if this one is full, else
    /// writes a mark if more is synced.
    pub(super) fn prepare_segment(&mut self) {
        if !self.buffer.is_empty() {
            return;
        }
        if self.boot_due || self.is_full() {
            let previous = Tail { segment: self.number, end: self.written, chain: self.chain };
            self.leave_segment();
            if core::mem::take(&mut self.boot_due) {
                self.begin_boot(self.boot.number(), self.boot, previous);
            } else {
                self.begin_segment(self.number + 1, previous);
            }
        } else {
            self.mark();
        }
    }

    pub(super) fn is_full(&self) -> bool {
        self.written >= self.checkpoint_end + self.segment_bytes
    }

    pub(super) fn mark(&mut self) {
        if self.synced > self.marked {
            self.marked = self.synced;
            self.put(&Record::Mark(self.synced));
        }
    }

    pub(super) fn partition(&mut self, partition: PartitionId) -> &mut PartitionLog {
        let damaged = self.damaged;
        self.partitions.entry(partition).or_insert_with(|| PartitionLog::new(damaged))
    }

    /// The position of the next record.
    pub(super) fn end(&self) -> Position {
        Position { segment: self.number, offset: self.written + self.buffer.length() }
    }

    fn put(&mut self, record: &Record<'_>) {
        self.put_with(record, None);
    }

    fn put_with(&mut self, record: &Record<'_>, shared: Option<&Arc<Vec<u8>>>) {
        let position = self.end();
        self.chain = self.buffer.put((position, self.chain), record, shared);
    }

    fn notify_at(&mut self, end: Position, durable: Durable) {
        self.complete_at(end, Completion::Notify(durable));
    }

    pub(super) fn complete_at(&mut self, end: Position, what: Completion) {
        self.pending.push_back(Pending { end, synced: true, what });
    }

    /// Appends a record for the next flush. Returns the position after it.
    pub(super) fn append(&mut self, record: &Record<'_>) -> Position {
        self.prepare_segment();
        self.put(record);
        self.end()
    }

    /// Appends a record that must survive one bad sector: the flush writes a second copy.
    pub(super) fn put_twice(&mut self, record: Record<'static>, completion: Completion) {
        self.prepare_segment();
        self.put(&record);
        self.copies.push((record, completion));
        self.copies_from = self.end().offset;
    }

    /// Appends the second copies, at a sufficient distance from the first ones.
    pub(super) fn copy(&mut self) {
        if self.copies.is_empty() {
            return;
        }
        let apart = self.end().offset - self.copies_from;
        if apart < COPY_DISTANCE {
            self.put(&Record::Gap((COPY_DISTANCE - apart) as u32));
        }
        let mut copies = core::mem::take(&mut self.copies);
        for (record, completion) in copies.drain(..) {
            self.put(&record);
            let end = self.end();
            self.complete_at(end, completion);
        }
        // Put back to reuse its memory.
        self.copies = copies;
    }

    pub(super) fn complete(
        &mut self,
        pending: Pending,
        disk: &mut DiskBatch,
        durable: &mut dyn FnMut(Durable),
    ) {
        match pending.what {
            Completion::Notify(notice @ Durable::Entry { partition, .. }) => {
                let log = &self.partitions[&partition];
                if pending.end <= self.valid_from(partition, log) {
                    // The entry is void. The partition may have appended an equal one that is not
                    // durable yet.
                } else if log.installing > 0 {
                    self.held_back.push((partition, notice));
                } else {
                    durable(notice);
                }
            }
            Completion::Notify(Durable::Begun) => {
                self.run_deferred(disk);
                durable(Durable::Begun);
            }
            Completion::Notify(notice) => durable(notice),
            Completion::Snapshot { partition, snapshot, installed } => {
                self.snapshot_durable(partition, snapshot, installed);
                durable(Durable::Snapshot {
                    partition,
                    index: snapshot.index,
                    term: snapshot.term,
                });
                self.release_held(partition, durable);
            }
            Completion::Cleared { partition, snapshot } => {
                disk.ops.extend(snapshot.map(|it| DiskOp::Remove { file: it.file_id(partition) }));
                self.trim_due = true;
                self.sum_snapshots();
            }
            Completion::Trim(oldest) => self.remove_before(oldest),
        }
    }

    /// Carries out what had to wait for the first record of this boot.
    fn run_deferred(&mut self, disk: &mut DiskBatch) {
        self.begun = true;
        for file in self.unused_files.drain(..) {
            disk.ops.push(DiskOp::Remove { file });
        }
        for op in self.deferred.ops.drain(..) {
            match op {
                DiskOp::Write { file, offset, bytes } => {
                    let bytes = bytes.start as usize..bytes.end as usize;
                    disk.write(file, offset, &self.deferred.bytes[bytes]);
                }
                DiskOp::Sync { .. } | DiskOp::Report { .. } | DiskOp::Remove { .. } => {
                    disk.ops.push(op);
                }
            }
        }
        self.deferred = DiskBatch::default();
    }

    /// Finds segments that no partition needs, and writes a trim record. They are removed once it
    /// is durable.
    pub(super) fn trim(&mut self) {
        self.trim_due = false;
        if self.synced < self.checkpoint_end {
            // The current checkpoint, which replaces them, is not durable yet.
            self.trim_due = true;
            return;
        }
        let needed = self.partitions.values().filter_map(PartitionLog::oldest_needed).min();
        let needed = needed.unwrap_or(self.number);
        let oldest = self.segments.iter().map(|segment| segment.0).find(|&number| number >= needed);
        let oldest = oldest.expect("a needed segment exists");
        if oldest > self.oldest {
            self.oldest = oldest;
            let end = self.append(&Record::Trim(oldest));
            self.complete_at(end, Completion::Trim(oldest));
        }
    }

    fn remove_before(&mut self, oldest: u64) {
        while let Some(&(number, bytes)) = self.segments.front()
            && number < oldest
        {
            self.segments.pop_front();
            self.bytes -= bytes;
            self.retire_segment(number, bytes);
        }
        self.holes.retain(|hole| hole.segment >= oldest);
    }
}
