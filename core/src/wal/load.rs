//! The second half of recovery: reads the snapshots and entries that the records have named.
//!
//! The files may be as large as the keys. So a [`Loader`] gets each chunk and each entry as soon as
//! it is read, and recovery keeps only what no loader takes.

use alloc::vec::Vec;

use super::record::{Record, SnapshotFile, take};
use super::replay::PartitionReplay;
use super::snapshot::{self, SnapshotReader};
use crate::ids::{Index, PartitionId, Term};

/// Builds the replicas of some partitions. A partition gets its snapshot before its entries.
pub(crate) trait Loader {
    /// Whether it builds this partition. The reply may change only after the ring's snapshot.
    fn takes(&self, partition: PartitionId) -> bool;
    /// Takes the next chunk of a snapshot.
    fn chunk(&mut self, partition: PartitionId, chunk: &[u8]);
    /// The snapshot ends at this entry. `None`: its file is damaged, so its chunks are void.
    fn end_snapshot(&mut self, partition: PartitionId, last: Option<(Index, Term)>);
    /// Takes the next entry.
    fn entry(&mut self, partition: PartitionId, entry: LoggedEntry<'_>);
}

/// An entry that recovery has read.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LoggedEntry<'a> {
    pub(crate) term: Term,
    pub(crate) index: Index,
    /// The entries up to here were committed when this one was written.
    pub(crate) committed: Index,
    pub(crate) bytes: &'a [u8],
}

/// Takes no partition.
pub(super) struct NoLoader;

impl Loader for NoLoader {
    fn takes(&self, _: PartitionId) -> bool {
        false
    }

    fn chunk(&mut self, _: PartitionId, _: &[u8]) {}

    fn end_snapshot(&mut self, _: PartitionId, _: Option<(Index, Term)>) {}

    fn entry(&mut self, _: PartitionId, _: LoggedEntry<'_>) {}
}

/// A snapshot that is being read.
#[derive(Debug)]
pub(super) struct SnapshotLoad {
    pub(super) partition: PartitionId,
    pub(super) file: SnapshotFile,
    reader: SnapshotReader,
    /// The chunks, unless a loader takes them.
    kept: Vec<Vec<u8>>,
    /// Whether all of the file is at hand in the end: it comes in one piece, or a second time.
    pub(super) is_whole: bool,
    is_repeated: bool,
}

impl SnapshotLoad {
    pub(super) fn new(partition: PartitionId, file: SnapshotFile) -> Self {
        let reader = SnapshotReader::new(partition, file);
        Self { partition, file, reader, kept: Vec::new(), is_whole: true, is_repeated: false }
    }

    /// A second reading, for salvage.
    pub(super) fn again(&self) -> Self {
        Self { is_repeated: true, ..Self::new(self.partition, self.file) }
    }

    /// Takes the next bytes of the file.
    pub(super) fn feed(&mut self, bytes: &[u8], is_last: bool, loader: &mut dyn Loader) {
        self.is_whole &= is_last || self.is_repeated;
        let Self { partition, reader, kept, .. } = self;
        if loader.takes(*partition) {
            reader.feed(bytes, &mut |chunk| loader.chunk(*partition, chunk));
        } else {
            reader.feed(bytes, &mut |chunk| kept.push(chunk.to_vec()));
        }
    }

    /// Ends the file, and notes the snapshot in `replay`. The error is the offset of the first
    /// invalid chunk. Then `salvage`, which is the whole file, yields the readable chunks.
    pub(super) fn end(
        self,
        replay: &mut PartitionReplay,
        salvage: Option<&[u8]>,
        loader: &mut dyn Loader,
    ) -> Result<(), u64> {
        let Self { partition, file, reader, kept, .. } = self;
        let read = reader.end();
        if loader.takes(partition) {
            loader.end_snapshot(partition, read.is_ok().then_some((file.index, file.term)));
        }
        if read.is_ok() {
            replay.chunks = Some(kept);
        } else if let Some(bytes) = salvage {
            drop(kept);
            replay.chunks = Some(snapshot::salvage(partition, &file, bytes));
            replay.damaged = true;
            replay.is_salvaged = true;
        }
        read
    }
}

/// Passes on the entries that a partition has in a segment. Returns whether their records are
/// still as the scan has found them.
pub(super) fn entries(
    (partition, replay): (PartitionId, &mut PartitionReplay),
    (number, segment): (u64, &[u8]),
    loader: &mut dyn Loader,
) -> bool {
    while let Some((offset, term, index)) = replay.next_in(number) {
        let found = take(segment, number, offset).ok().flatten();
        let Some(Record::Entry { committed, bytes, .. }) = found.map(|found| found.record) else {
            return false;
        };
        let entry = LoggedEntry { term, index, committed, bytes };
        let takes = replay.is_next_joined() && loader.takes(partition);
        if takes {
            loader.entry(partition, entry);
        }
        replay.pass((!takes).then_some(entry));
    }
    true
}
