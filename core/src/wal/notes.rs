//! Notes in the log: what an engine knows of boots, and how far each partition is committed.
//!
//! No promise waits for a note, and each checkpoint repeats the notes. They need the level of
//! release 0.8.

use alloc::vec::Vec;

use super::record::Record;
use super::writer::Wal;
use crate::ids::{Boot, PartitionId};
use crate::message::EntryId;
use crate::ring::Level;
use crate::time::{Instant, Span};

/// How long a note waits for the sync of other records. Under load it needs none of its own.
const SYNC_DELAY: Span = Span::millis(500);

/// The boots of its own that a log remembers. An old copy that starts more often than that before
/// it meets a witness is noticed only by its entries.
const MAX_OWN_BOOTS: usize = 32;

impl Wal {
    /// The latest boots of this log, oldest first. The last one is the present one.
    pub(crate) fn own_boots(&self) -> &[Boot] {
        &self.boots.own
    }

    /// A boot begins. Its first checkpoint lists it, so no power cut leaves a gap in the list.
    pub(super) fn note_own_boot(&mut self) {
        let own = &mut self.boots.own;
        own.drain(..own.len().saturating_sub(MAX_OWN_BOOTS - 1));
        own.push(self.boot);
    }

    /// The bytes of the last [`Wal::note_boots`], also from an earlier boot.
    pub(crate) fn note_on_boots(&self) -> &[u8] {
        &self.boots.note
    }

    /// Whether the cluster has the level for lineages. The ring has `level`, but its file may be
    /// lost. Then the notes here still show it.
    pub(crate) fn keeps_lineage(&self, level: Level) -> bool {
        level >= Level::RELEASE_0_8 || !self.boots.note.is_empty()
    }

    /// Notes what the engine knows of boots. Any later vote or entry is durable only with it.
    pub(crate) fn note_boots(&mut self, note: Vec<u8>, now: Instant) {
        if self.boots.note != note {
            self.boots.note = note;
            // A new boot may begin with the segment, and the record must list it.
            self.prepare_segment();
            self.append(&Record::Boots(self.boots.clone()));
            self.sync_by(now.plus(SYNC_DELAY));
        }
    }

    /// Notes that a partition has committed this entry.
    pub(crate) fn note_commit(&mut self, partition: PartitionId, entry: EntryId, now: Instant) {
        if self.partition(partition).commit != entry {
            self.append(&Record::Commit(partition, entry));
            self.partition(partition).commit = entry;
            self.sync_by(now.plus(SYNC_DELAY));
        }
    }

    /// Whether the driver has to set the files aside, to keep the entry with this record number.
    /// It need not if it has done so since that entry was written.
    pub(crate) fn set_aside(&mut self, record: u64) -> bool {
        let is_due = self.set_aside_at.is_none_or(|kept| kept < record);
        // Entries on their way to the disk may miss the copy.
        let kept = if self.pending.is_empty() { self.records } else { 0 };
        if is_due {
            self.set_aside_at = self.set_aside_at.max(Some(kept));
        }
        is_due
    }
}
