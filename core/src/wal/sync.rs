//! Writes and syncs the log, and reports what is durable. [`Fsync`] says what each setting
//! guarantees.
//!
//! **Invariant: segments are synced in order, and a synced record has only synced ones before it.**

use alloc::collections::VecDeque;

use super::Durable;
use super::record::Position;
use super::writer::{Completion, Pending, Wal};
use crate::config::{Fsync, SyncedEnd};
use crate::ids::PartitionId;
use crate::outputs::{DiskBatch, DiskOp, FileId, SyncToken};
use crate::time::{Instant, Span};

/// How long a mark waits for a record. Under load one comes in time, and a write of its own would
/// wake the thread of the disk once more for each sync.
pub(crate) const MARK_DELAY: Span = Span::millis(5);

/// The syncs and reports of a log.
#[derive(Debug, Default)]
pub(super) struct Syncs {
    /// The request in flight in each [`Queue`].
    queues: [Option<(SyncToken, InFlight)>; 3],
    last_token: SyncToken,
    /// When to sync entries that were reported durable before a sync.
    deadline: Option<Instant>,
    /// Since when only a mark is left to write, and how long it may wait.
    unmarked_since: Option<Instant>,
    mark_delay: Span,
    /// The ends of earlier segments that are not synced yet, oldest first.
    pub(super) full_segments: VecDeque<Position>,
    /// The unsynced bytes of the last of those.
    full_bytes: u64,
    /// Whether the current segment may be written before they are synced.
    pub(super) is_early: bool,
}

/// Kinds of requests that need not wait for each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Queue {
    Log,
    Reports,
    Snapshots,
}

impl Syncs {
    fn is_free(&self, queue: Queue) -> bool {
        self.queues[queue as usize].is_none()
    }

    /// The slowest request in flight that the log may have to wait for.
    fn awaited(&self) -> Option<&(SyncToken, InFlight)> {
        self.queues.iter().flatten().find(|(_, it)| it.queue() != Queue::Snapshots)
    }

    fn may_write(&self) -> bool {
        self.is_early || self.full_segments.is_empty()
    }
}

/// The purpose of a sync or report in flight.
#[derive(Clone, Copy, Debug)]
pub(super) enum InFlight {
    /// The log is synced up to this position.
    Log(Position),
    /// The log is written up to this position.
    Written(Position),
    /// The file of the first complete snapshot is synced.
    Snapshot,
    /// This many bytes of a snapshot in progress are synced.
    Chunks(PartitionId, FileId, u64),
}

impl InFlight {
    fn queue(self) -> Queue {
        match self {
            Self::Log(_) => Queue::Log,
            Self::Written(_) => Queue::Reports,
            Self::Snapshot | Self::Chunks(..) => Queue::Snapshots,
        }
    }
}

impl Wal {
    /// Lets a mark wait this long for a record. At first, it does not wait.
    pub(crate) fn delay_marks(&mut self, delay: Span) {
        self.syncs.mark_delay = delay;
    }

    /// Writes this turn's records, and requests the syncs and reports that are due. Call it at
    /// the end of every turn, even if the turn only handled a finished sync.
    pub fn flush(&mut self, now: Instant, disk: &mut DiskBatch) {
        self.copy();
        self.write(now, disk);
        if self.boot_due && self.buffer.is_empty() {
            self.prepare_segment();
            self.write(now, disk);
        }
        self.request_syncs(now, disk);
    }

    /// Handles a finished sync or report, and passes the results to `durable`.
    pub fn synced(
        &mut self,
        token: SyncToken,
        disk: &mut DiskBatch,
        durable: &mut dyn FnMut(Durable),
    ) {
        let asked =
            self.syncs.queues.iter_mut().find_map(|queue| queue.take_if(|it| it.0 == token));
        let (_, target) = asked.expect("the token is that of a request in flight");
        match target {
            InFlight::Snapshot => {
                self.finished.front_mut().expect("a snapshot is complete").synced = true;
                self.log_snapshots();
            }
            InFlight::Chunks(partition, file, bytes) => {
                durable(self.chunks_synced(partition, file, bytes));
            }
            InFlight::Written(end) => {
                while let Some(pending) =
                    self.next_written(end).and_then(|at| self.pending.remove(at))
                {
                    self.complete(pending, disk, durable);
                }
            }
            InFlight::Log(end) => {
                self.note_synced(end);
                while let Some(pending) = self.pending.pop_front_if(|first| first.end <= end) {
                    self.complete(pending, disk, durable);
                }
                if self.trim_due {
                    self.trim();
                }
            }
        }
    }

    /// `None` until the first sync of the current segment.
    pub(crate) fn synced_end(&self) -> Option<SyncedEnd> {
        (self.synced > 0).then_some(SyncedEnd { segment: self.number, offset: self.synced })
    }

    /// The synced end once all that is written has been synced.
    pub(crate) fn end_after_sync(&self) -> Option<SyncedEnd> {
        (self.written > 0).then_some(SyncedEnd { segment: self.number, offset: self.written })
    }

    /// The number of the segment that takes new records.
    pub(crate) fn newest_segment(&self) -> u64 {
        self.number
    }

    /// Whether this is the request of [`Wal::in_flight`]. A report that passes a sync says nothing
    /// about the disk.
    pub(crate) fn awaits(&self, token: SyncToken) -> bool {
        self.syncs.awaited().is_some_and(|(asked, _)| *asked == token)
    }

    /// Whether that request is a report, which returns without a sync.
    pub(crate) fn awaits_report(&self) -> bool {
        self.syncs.awaited().is_some_and(|(_, it)| it.queue() == Queue::Reports)
    }

    /// The bytes that the sync or report in flight covers, if the log may have to wait for one. The
    /// engine measures the disk with it.
    pub fn in_flight(&self) -> Option<u64> {
        let &(_, target) = self.syncs.awaited()?;
        let log = match target {
            InFlight::Log(end) if end.segment == self.number => end.offset - self.synced,
            InFlight::Log(_) => self.syncs.full_bytes,
            InFlight::Written(_) | InFlight::Snapshot | InFlight::Chunks(..) => 0,
        };
        // A disk may write all pending data before it completes the sync of one file.
        Some(log + self.unsynced_snapshots())
    }

    /// When [`Wal::flush`] is due even if nothing else happens.
    pub(crate) fn flush_due(&self) -> Option<Instant> {
        if !self.buffer.is_empty() && self.syncs.may_write() {
            // A turn writes only a part of a long buffer.
            return Some(Instant(0));
        }
        let sync = self.syncs.deadline.filter(|_| self.syncs.is_free(Queue::Log));
        let mark = self.syncs.unmarked_since.map(|since| since.plus(self.syncs.mark_delay));
        Instant::earlier(sync, mark)
    }

    /// The next segment is about to begin.
    pub(super) fn leave_segment(&mut self) {
        let is_synced = self.synced == self.written;
        // Recovery relies on the checkpoint of the segment before an early one.
        self.syncs.is_early =
            self.wants_early_segments() && self.has_checkpoint() && !is_synced && !self.boot_due;
        assert!(
            !self.syncs.is_early || self.syncs.full_segments.is_empty(),
            "segments are synced in order"
        );
        if !is_synced {
            self.syncs.full_segments.push_back(self.written_end());
            self.syncs.full_bytes = self.written - self.synced;
        }
    }

    fn wants_early_segments(&self) -> bool {
        self.fsync != Fsync::Always
    }

    fn has_checkpoint(&self) -> bool {
        self.synced >= self.checkpoint_end
    }

    fn written_end(&self) -> Position {
        Position { segment: self.number, offset: self.written }
    }

    /// The place of the next completion, if it only needs the log written up to `end`.
    fn next_written(&self, end: Position) -> Option<usize> {
        // No entry depends on these.
        let only_compacts = |it: &Pending| {
            matches!(it.what, Completion::Trim(_) | Completion::Snapshot { installed: false, .. })
        };
        let at = self.pending.iter().position(|it| !only_compacts(it))?;
        (self.pending[at].end <= end && self.needs_no_sync(&self.pending[at])).then_some(at)
    }

    /// Whether this completes as soon as it is written.
    fn needs_no_sync(&self, pending: &Pending) -> bool {
        !pending.synced && self.fsync != Fsync::Always
    }

    fn write(&mut self, now: Instant, disk: &mut DiskBatch) {
        let unmarked_since = self.syncs.unmarked_since.take().unwrap_or(now);
        if !self.syncs.may_write() {
            return;
        }
        // Each sync should cover a mark of the sync before. Without further syncs, a mark is still
        // written.
        let syncs = self.syncs.is_free(Queue::Log) && !self.pending.is_empty();
        let idle = self.buffer.is_empty() && self.pending.is_empty() && !self.is_full();
        if syncs || (idle && now.since(unmarked_since) >= self.syncs.mark_delay) {
            self.mark();
        } else if idle && self.synced > self.marked {
            self.syncs.unmarked_since = Some(unmarked_since);
        }
        if self.buffer.is_empty() {
            return;
        }
        let before = self.written_end();
        let length = self.buffer.write(FileId::Segment(self.number), self.written, disk);
        self.written += length;
        self.bytes += length;
        self.segments.back_mut().expect("there is a current segment").1 = self.written;
        // A mark alone needs no sync.
        if self.pending.back().is_some_and(|last| last.end > before) {
            self.plan_sync(now);
        }
    }

    fn plan_sync(&mut self, now: Instant) {
        if self.fsync == Fsync::Interval {
            self.sync_by(now.plus(self.sync_every));
        }
    }

    /// Syncs the log by this time, even if nothing waits for that.
    pub(super) fn sync_by(&mut self, deadline: Instant) {
        self.syncs.deadline = Instant::earlier(self.syncs.deadline, Some(deadline));
    }

    /// Requests what is due in each free queue.
    fn request_syncs(&mut self, now: Instant, disk: &mut DiskBatch) {
        use Queue::{Log, Reports, Snapshots};
        let segment = FileId::Segment(self.number);
        let written = self.written_end();
        for queue in [Reports, Log, Snapshots] {
            let due = match queue {
                _ if !self.syncs.is_free(queue) => None,
                Log => self
                    .next_sync(now)
                    .map(|end| (FileId::Segment(end.segment), InFlight::Log(end))),
                Reports => {
                    self.next_written(written).map(|_| (segment, InFlight::Written(written)))
                }
                Snapshots => self.snapshot_to_sync().filter(|_| self.begun),
            };
            if let Some((file, target)) = due {
                self.request(file, target, now, disk);
            }
        }
    }

    fn request(&mut self, file: FileId, target: InFlight, now: Instant, disk: &mut DiskBatch) {
        self.syncs.last_token.0 += 1;
        let token = self.syncs.last_token;
        let queue = target.queue();
        disk.ops.push(match target {
            InFlight::Written(_) => DiskOp::Report { token },
            InFlight::Log(_) | InFlight::Snapshot | InFlight::Chunks(..) => {
                DiskOp::Sync { file, token }
            }
        });
        match queue {
            // The deadline may be for the latest bytes, so only a sync that covers them clears it.
            Queue::Log if file == FileId::Segment(self.number) && self.buffer.is_empty() => {
                self.syncs.deadline = None;
            }
            Queue::Reports => self.plan_sync(now),
            Queue::Log | Queue::Snapshots => {}
        }
        self.syncs.queues[queue as usize] = Some((token, target));
    }

    /// The position up to which the log needs a sync, if it does.
    fn next_sync(&self, now: Instant) -> Option<Position> {
        if let Some(end) = self.syncs.full_segments.front() {
            return Some(*end);
        }
        // Only a synced checkpoint lets old segments go, and the next one begin early.
        let needs_checkpoint =
            self.trim_due || (self.wants_early_segments() && !self.has_checkpoint());
        let is_due = (needs_checkpoint && self.written >= self.checkpoint_end)
            || self.syncs.deadline.is_some_and(|by| by <= now);
        let is_awaited = self.pending.front().is_some_and(|first| first.end <= self.written_end())
            && self.pending.iter().any(|pending| !self.needs_no_sync(pending));
        (is_due || is_awaited).then(|| self.written_end())
    }

    fn note_synced(&mut self, end: Position) {
        if end.segment == self.number {
            self.trim_due |= !self.has_checkpoint();
            self.synced = end.offset;
        } else {
            self.syncs.full_segments.pop_front_if(|full| *full == end);
        }
    }
}
