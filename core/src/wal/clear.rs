//! Deletes a replica from the log.

use super::Durable;
use super::partition::PartitionLog;
use super::record::{Record, SnapshotFile};
use super::writer::{Completion, Wal};
use crate::ids::PartitionId;
use crate::outputs::{DiskBatch, FileId};

impl Wal {
    /// Whether no record of a partition is on its way to the disk.
    pub fn is_idle(&self, id: PartitionId) -> bool {
        let copies = self.copies.iter().map(|(_, what)| what);
        let mut waiting = self.pending.iter().map(|pending| &pending.what).chain(copies);
        self.begun
            && self.finished.iter().all(|finished| finished.partition != id)
            && waiting.all(|what| what.partition() != Some(id))
    }

    /// Whether the record of a repair is on its way to the disk.
    pub(crate) fn is_saving_repair(&self) -> bool {
        self.pending
            .iter()
            .any(|it| matches!(it.what, Completion::Notify(Durable::Repaired { .. })))
    }

    /// Voids the entries, the snapshot and the vote of an idle partition. It counts as damaged from
    /// now on, because its promises are gone.
    pub fn clear(&mut self, partition: PartitionId, disk: &mut DiskBatch) {
        let snapshot = self.partitions.get(&partition).and_then(|log| log.durable);
        self.replace(partition, PartitionLog::new(true), snapshot, disk);
    }

    /// Voids the entries and the snapshot of an idle partition, as a recovery does if it cannot
    /// read that snapshot. The term, the vote and the file stay.
    pub(crate) fn drop_data(&mut self, partition: PartitionId, disk: &mut DiskBatch) {
        let mut empty = PartitionLog::new(true);
        empty.hard_state = self.partition(partition).hard_state;
        self.replace(partition, empty, None, disk);
    }

    /// Replaces all that the log has of a partition. Once that is durable, it removes `snapshot`.
    fn replace(
        &mut self,
        partition: PartitionId,
        mut empty: PartitionLog,
        snapshot: Option<SnapshotFile>,
        disk: &mut DiskBatch,
    ) {
        assert!(self.is_idle(partition), "the next replica must not get reports of this one");
        if self.open.contains_key(&partition) {
            self.abort_snapshot(partition, disk);
        }
        self.prepare_segment();
        empty.valid_from = self.end();
        let record = Record::Partition(empty.state(partition));
        self.partitions.insert(partition, empty);
        self.put_twice(record, Completion::Cleared { partition, snapshot });
        // At the end of the turn, the second copy would undo the records of a new replica.
        self.copy();
    }

    /// Whether a recovery still needs a snapshot, because the record that voids it is not durable.
    pub(super) fn is_being_cleared(&self, id: PartitionId, file: FileId) -> bool {
        let copies = self.copies.iter().map(|(_, what)| what);
        let mut waiting = self.pending.iter().map(|pending| &pending.what).chain(copies);
        waiting.any(|what| match *what {
            Completion::Cleared { partition, snapshot: Some(snapshot) } => {
                partition == id && snapshot.file_id(id) == file
            }
            _ => false,
        })
    }
}

impl Completion {
    fn partition(&self) -> Option<PartitionId> {
        match *self {
            Self::Notify(
                Durable::Entry { partition, .. }
                | Durable::HardState { partition, .. }
                | Durable::Snapshot { partition, .. }
                | Durable::Chunks { partition }
                | Durable::Repaired { partition },
            )
            | Self::Snapshot { partition, .. }
            | Self::Cleared { partition, .. } => Some(partition),
            Self::Notify(Durable::Begun) | Self::Trim(_) => None,
        }
    }
}
