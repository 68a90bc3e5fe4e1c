//! Lets small writes gather in their sockets while the log is synced.
//!
//! They could not enter that sync anyway. Taken one by one, each would cost a wake-up, an entry,
//! and a message to each follower. An engine that serves reads or forwards commands does not pause.

use std::time::Duration;

use driftless_core::engine::Counts;
use driftless_core::{DiskBatch, DiskOp, FileId, Instant, Span};

/// The longest pause between two turns. A slower disk gets several batches for each sync.
const LONGEST_PAUSE: Duration = Duration::from_millis(1);
/// A turn that writes more is a batch already, and the next one should overlap with its sync.
const SMALL_BYTES: usize = 12 << 10;
/// How long a read rules pauses out.
const AFTER_READ: Span = Span::millis(100);

/// Decides whether an engine pauses.
#[derive(Debug, Default)]
pub(super) struct Batching {
    /// The reads and forwarded commands so far, and when the last one stops counting.
    reads: u64,
    reading_until: Instant,
    pauses: bool,
}

impl Batching {
    /// Looks at a turn: its disk work, and the counts after it.
    pub(super) fn note_turn(&mut self, disk: &DiskBatch, counts: &Counts, now: Instant) {
        let reads = counts.hits + counts.misses + counts.forwarded;
        if std::mem::replace(&mut self.reads, reads) != reads {
            self.reading_until = now.plus(AFTER_READ);
        }
        let logs = |op: &DiskOp| {
            matches!(
                op,
                DiskOp::Write { file: FileId::Segment(_), .. }
                    | DiskOp::Sync { file: FileId::Segment(_), .. }
            )
        };
        self.pauses =
            self.reading_until <= now && disk.ops.iter().any(logs) && disk.written() <= SMALL_BYTES;
    }

    /// Whether the last turn calls for a pause.
    pub(super) fn pauses(&self) -> bool {
        self.pauses
    }

    /// How long the engine may now wait for its disk, once after each turn.
    pub(super) fn take_pause(&mut self) -> Option<Duration> {
        std::mem::take(&mut self.pauses).then_some(LONGEST_PAUSE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_small_writes_without_recent_reads_pause() {
        let mut batching = Batching::default();
        let pauses = |(bytes, hits, millis)| {
            let mut disk = DiskBatch::default();
            disk.write(FileId::Segment(1), 0, &vec![0; bytes]);
            batching.note_turn(
                &disk,
                &Counts { hits, ..Counts::default() },
                Instant(0).plus(Span::millis(millis)),
            );
            batching.take_pause().is_some()
        };
        let turns = [(100, 0, 0), (1 << 20, 0, 1), (100, 1, 2), (100, 1, 50), (100, 1, 200)];
        assert_eq!(turns.map(pauses), [true, false, false, false, true]);
    }
}
