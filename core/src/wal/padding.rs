//! Zeros ahead of the log. A sync of a file that has grown must also commit its new size and
//! blocks, which doubles the cost of a small write. So the file grows in steps, by zeros that later
//! records replace.
//!
//! **Invariant: zeros are written only behind the last record, and a full segment has none left.**

use core::ops::Range;

use crate::outputs::FileId;

/// Only syncs of at most this many bytes gain more than it costs to write their place twice.
const SMALL_SYNC: u64 = 32 << 10;
/// The largest step. Its sync takes about a millisecond, once in hundreds of syncs.
const LARGEST_STEP: u64 = 1 << 20;
/// Zeros end with a block of the file system.
const BLOCK: u64 = 4 << 10;

/// Tells a driver where to write zeros. It may leave out any of them, for example on a full volume.
/// The default asks for none.
#[derive(Clone, Debug, Default)]
pub struct Padding {
    /// No zeros go beyond this offset, which the records of a full segment have passed.
    limit: u64,
    /// The newest segment.
    segment: u64,
    /// Where its records ended at the last sync, and where they end now.
    synced: u64,
    written: u64,
    /// Where its zeros end.
    padded: u64,
}

impl Padding {
    pub(crate) fn up_to(limit: u64) -> Self {
        Self { limit, ..Self::default() }
    }

    /// The driver has written a file up to `end`.
    pub fn note_write(&mut self, file: FileId, end: u64) {
        let FileId::Segment(segment) = file else { return };
        if segment != self.segment {
            *self = Self { segment, ..Self::up_to(self.limit) };
        }
        self.written = self.written.max(end);
    }

    /// The driver is about to sync a file. Returns where it should write zeros first.
    pub fn before_sync(&mut self, file: FileId) -> Option<Range<u64>> {
        let end = self.end_of_records(file)?;
        let is_small = end - core::mem::replace(&mut self.synced, end) <= SMALL_SYNC;
        if !is_small || end <= self.padded || end >= self.limit {
            return None;
        }
        // A short segment gets short steps, since a restart leaves its zeros unused.
        let to = (end + (end / 4).min(LARGEST_STEP)).next_multiple_of(BLOCK).min(self.limit);
        self.padded = to;
        Some(end..to)
    }

    /// Where the records of the newest segment end. Its size does not show that, and a reader
    /// beside the engine must stop there.
    pub fn end_of_records(&self, file: FileId) -> Option<u64> {
        (file == FileId::Segment(self.segment)).then_some(self.written)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KB: u64 = 1 << 10;

    #[test]
    fn small_syncs_get_zeros_up_to_the_end_of_the_segment() {
        let mut padding = Padding::up_to(6_100 * KB);
        let table = [
            (1, 8, Some(8..12)),
            (1, 12, None),
            (1, 13, Some(13..20)),
            // A large write appends.
            (1, 5_000, None),
            (1, 5_001, Some(5_001..6_028)),
            (1, 6_020, None),
            (1, 6_030, Some(6_030..6_100)),
            (1, 6_090, None),
            (1, 6_101, None),
            (2, 8, Some(8..12)),
        ];
        for (segment, end, zeros) in table {
            let file = FileId::Segment(segment);
            padding.note_write(file, end * KB);
            let zeros = zeros.map(|zeros| zeros.start * KB..zeros.end * KB);
            assert_eq!(padding.before_sync(file), zeros, "at {end} KB");
        }
        assert_eq!(padding.before_sync(FileId::Segment(1)), None, "it is full");
    }
}
