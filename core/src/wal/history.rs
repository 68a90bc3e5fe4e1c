//! Reads segments and snapshots one by one, also those that the log no longer needs.

use super::LoggedEntry;
use super::record::{PartitionState, Record, SnapshotFile, take};
use super::scan::{Item, Scanned};
use super::snapshot::SnapshotReader;
use crate::ids::{Index, PartitionId, Term};
use crate::outputs::FileId;

/// A record with data of a partition.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Logged<'a> {
    /// An entry, and the term of the one before it.
    Entry(LoggedEntry<'a>, Term),
    Snapshot(NamedSnapshot),
}

/// A snapshot that a record names.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NamedSnapshot(PartitionId, SnapshotFile);

impl NamedSnapshot {
    pub(crate) fn file(&self) -> FileId {
        self.1.file_id(self.0)
    }

    /// The last entry that it contains.
    pub(crate) fn last(&self) -> (Term, Index) {
        (self.1.term, self.1.index)
    }

    /// Visits the chunks in the chunks that `fetch` yields. Returns whether the file is intact.
    pub(crate) fn read(
        &self,
        fetch: impl FnOnce(&mut dyn FnMut(&[u8])),
        mut visit: impl FnMut(&[u8]),
    ) -> bool {
        let mut reader = SnapshotReader::new(self.0, self.1);
        fetch(&mut |chunk| reader.feed(chunk, &mut visit));
        reader.end().is_ok()
    }
}

/// Visits the readable entries and snapshots of a segment, up to a torn tail.
pub(crate) fn each_logged(
    (number, file): (u64, &[u8]),
    mut visit: impl FnMut(PartitionId, Logged<'_>),
) {
    let Ok(scanned) = Scanned::new(number, file, &[]) else { return };
    let (valid, _) = scanned.end();
    let records = scanned.items.iter().filter_map(|item| match *item {
        Item::Record { from, end, .. } if end <= valid => take(file, number, from).ok()?,
        Item::Record { .. } | Item::Hole { .. } => None,
    });
    for framed in records {
        match framed.record {
            Record::Entry { partition, term, index, previous, committed, bytes } => {
                let entry = LoggedEntry { term, index, committed, bytes };
                visit(partition, Logged::Entry(entry, previous));
            }
            Record::Snapshot { partition, snapshot, .. }
            | Record::Partition(PartitionState { partition, snapshot: Some(snapshot), .. }) => {
                visit(partition, Logged::Snapshot(NamedSnapshot(partition, snapshot)));
            }
            _ => {}
        }
    }
}
