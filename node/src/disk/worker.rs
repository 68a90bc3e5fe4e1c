//! The disk workers of an engine: one thread for its log, and one for its snapshots. All requests
//! that arrive while a worker is busy become one batch.

mod own_work;

use std::collections::VecDeque;
use std::io::ErrorKind::{QuotaExceeded, StorageFull};
use std::io::{self, IoSlice};
use std::ops::Range;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use driftless_core::budget::Budget;
use driftless_core::config::{Fsync, SyncedEnd};
use driftless_core::latency::Histogram;
use driftless_core::ring::Level;
use driftless_core::{DiskBatch, DiskOp, DiskRead, FileId, Span, SyncToken};
use tokio::sync::Notify;

use super::synced::StoredEnd;
use super::{Disk, Guard};
use crate::log_end::LogEnd;
use own_work::FAST_SYNC;
pub(crate) use own_work::OwnWork;

/// The most bytes that the thread of an engine writes by itself, while they are in its caches: all
/// that a turn reads from its connections, in about half a millisecond.
const QUICK_BYTES: usize = 576 << 10;
/// Waiting batches are merged up to this size: that is less work than to pass one more on.
const MERGE_BYTES: usize = 256 << 10;
/// The writeback of a file starts in blocks of this size.
const WRITEBACK_BYTES: u64 = 1 << 20;
/// Empty batches kept for reuse.
const SPARE: usize = 4;
/// A larger buffer is freed after use, however much memory there is.
const KEEP_BYTES: usize = 8 << 20;
/// How often the worker looks at the volume and the files, which other programs may change.
const HEADROOM_EVERY: Duration = Duration::from_millis(500);

/// How often a write is tried on a full volume, and the time between two tries.
const TRIES_IF_FULL: u32 = 40;
const PAUSE_IF_FULL: Duration = Duration::from_millis(50);

/// The disk of an engine, and the queue of requests to its worker.
pub(crate) struct DiskQueue {
    disk: Mutex<Box<dyn Disk>>,
    guard: Option<Guard>,
    log_end: Arc<LogEnd>,
    state: Mutex<State>,
    stored_end: Mutex<StoredEnd>,
    work: Notify,
    /// Tells the engine that the worker has run out of work.
    idle: Condvar,
    /// Whether writes were reported without a sync, by `--fsync interval` or `never`.
    reports_unsynced: AtomicBool,
    /// The last level that the disk was raised to.
    level: AtomicU8,
    /// See [`DiskQueue::headroom`].
    headroom: AtomicU64,
    /// The queue of snapshot files, if they have one of their own.
    snapshots: Option<Arc<Self>>,
    /// A handle for the thread of a [`FileReader`](super::FileReader), until that starts.
    reading: Mutex<Option<Box<dyn Disk>>>,
    /// Whether another queue uses the same disk.
    has_sibling: bool,
    /// Whether the calling thread writes the log, and leaves only its syncs to the worker.
    writes_at_once: bool,
    /// The capacity of the largest batch that is reused.
    spare_bytes: usize,
}

#[derive(Debug, Default)]
struct State {
    waiting: VecDeque<DiskBatch>,
    /// The thread that has unfinished requests.
    writer: Option<Writer>,
    /// The error of an [`OwnWork`], until the worker ends with it.
    failure: Option<io::Error>,
    /// Whether the engine waits for the end of those.
    is_awaited: bool,
    spare: Vec<DiskBatch>,
    stopping: bool,
    /// How far the engine knows its log to be synced, and how far it will be after the stop.
    synced_end: Option<SyncedEnd>,
    final_end: Option<SyncedEnd>,
    /// Duration of the syncs.
    syncs: Histogram,
    /// How many of the latest ones were all fast.
    fast_syncs: u8,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Writer {
    Worker,
    /// See [`OwnWork`].
    Engine,
}

impl State {
    fn is_busy(&self) -> bool {
        self.writer.is_some() || !self.waiting.is_empty()
    }
}

impl DiskQueue {
    /// The queues for syncs of the log, syncs of snapshots and reports, which may overlap.
    pub(crate) fn overlapping(
        disk: Box<dyn Disk>,
        fsync: Fsync,
        log_end: Arc<LogEnd>,
        budget: &Budget,
    ) -> Arc<Self> {
        let in_order = |disk| Self::in_order(disk, budget.spare_buffer().min(KEEP_BYTES));
        let second = disk.second_handle();
        let reading = Mutex::new(disk.second_handle());
        let log = Self { log_end, reading, ..in_order(disk) };
        let Some(second) = second else { return Arc::new(log) };
        let snapshots = Some(Arc::new(Self { has_sibling: true, ..in_order(second) }));
        Arc::new(Self {
            snapshots,
            has_sibling: true,
            writes_at_once: fsync != Fsync::Always,
            ..log
        })
    }

    /// The queue of snapshot files, which needs a worker too.
    pub(crate) fn snapshots(&self) -> Option<&Arc<Self>> {
        self.snapshots.as_ref()
    }

    fn in_order(mut disk: Box<dyn Disk>, spare_bytes: usize) -> Self {
        let headroom = AtomicU64::new(disk.headroom().unwrap_or(u64::MAX));
        let guard = disk.guard();
        let disk = Mutex::new(disk);
        let snapshots = None;
        let writes_at_once = false;
        Self {
            disk,
            guard,
            log_end: Arc::default(),
            state: Mutex::default(),
            stored_end: Mutex::default(),
            work: Notify::default(),
            idle: Condvar::default(),
            reports_unsynced: AtomicBool::default(),
            level: AtomicU8::default(),
            headroom,
            snapshots,
            reading: Mutex::new(None),
            has_sibling: false,
            writes_at_once,
            spare_bytes,
        }
    }

    /// See [`Disk::guard`].
    #[inline]
    pub(crate) fn guard(&self) -> Option<&Guard> {
        self.guard.as_ref()
    }

    /// [`Disk::headroom`], as the worker has last seen it.
    pub(crate) fn headroom(&self) -> u64 {
        self.snapshots.as_deref().unwrap_or(self).headroom.load(Ordering::Relaxed)
    }

    /// Prepares the disk for requests with data of a level. If the level is new, the calling thread
    /// waits for the disk.
    #[inline]
    pub(crate) fn allow(&self, level: Level) -> io::Result<()> {
        if level.0 > self.level.load(Ordering::Relaxed) {
            self.disk()?.raise_level(level)?;
            self.level.store(level.0, Ordering::Relaxed);
        }
        Ok(())
    }

    /// See [`Disk::set_aside`]. The calling thread waits for the disk.
    pub(crate) fn set_aside(&self) -> io::Result<()> {
        self.disk()?.set_aside()
    }

    /// Takes an end that the worker should store soon.
    pub(crate) fn note_synced(&self, end: Option<SyncedEnd>) {
        let is_new = end.is_some() && std::mem::replace(&mut self.lock().synced_end, end) != end;
        // Otherwise the next mark wakes the worker.
        if is_new && self.writes_at_once {
            self.work.notify_one();
        }
    }

    /// Takes the requests out of `batch`.
    ///
    /// If the worker is idle, and there are only a few bytes to write and no sync, the calling
    /// thread carries them out. That costs less than waking the worker. Their tokens are then
    /// appended to `done`.
    pub(crate) fn submit(
        &self,
        batch: &mut DiskBatch,
        done: &mut Vec<SyncToken>,
    ) -> io::Result<()> {
        if self.writes_at_once && !batch.ops.is_empty() {
            let writes = batch.steps().filter(|(op, _)| writes_log(op));
            self.carry_out(writes, &mut |token| done.push(token))?;
            batch.ops.retain(|op| !writes_log(op));
            batch.shared.clear();
        }
        if batch.ops.is_empty() {
            batch.clear();
            return Ok(());
        }
        if let Some(snapshots) =
            self.snapshots.as_ref().filter(|_| batch.ops.iter().any(is_of_snapshot))
        {
            self.submit(&mut take_log(batch), done)?;
            return snapshots.submit(batch, done);
        }
        let mut state = self.lock();
        let idle = state.waiting.is_empty();
        if !state.is_busy() && is_quick(batch) {
            drop(state);
            self.carry_out(batch.steps(), &mut |token| done.push(token))?;
            batch.clear();
            return Ok(());
        }
        match state.waiting.back_mut() {
            Some(last) if last.written() + batch.written() <= MERGE_BYTES => merge(last, batch),
            _ => {
                let empty = state.spare.pop().unwrap_or_default();
                state.waiting.push_back(std::mem::replace(batch, empty));
            }
        }
        drop(state);
        if idle {
            self.work.notify_one();
        }
        Ok(())
    }

    /// Blocks for at most this long, while the worker syncs a log whose writes wait for that.
    pub(crate) fn await_sync(&self, max: Duration) {
        if self.syncs_for_writes() {
            let mut state = self.lock();
            state.is_awaited = state.is_busy();
            let waited = self.idle.wait_timeout_while(state, max, |state| state.is_busy());
            let (mut state, _) = waited.unwrap_or_else(PoisonError::into_inner);
            state.is_awaited = false;
        }
    }

    /// Whether writes wait for the syncs of a real thread. A simulated disk has none.
    fn syncs_for_writes(&self) -> bool {
        self.has_sibling && !self.writes_at_once
    }

    pub(super) fn take_reading_handle(&self) -> Option<Box<dyn Disk>> {
        self.reading.lock().unwrap_or_else(PoisonError::into_inner).take()
    }

    /// Carries out a read on the calling thread.
    pub(super) fn read_at(&self, read: DiskRead) -> io::Result<Vec<u8>> {
        self.disk()?.read_at(read.file, read.offset, read.length)
    }

    /// Duration of the syncs so far.
    pub(crate) fn syncs(&self) -> Histogram {
        self.lock().syncs
    }

    /// On a full volume, waits a while for removals that the other worker has not come to yet.
    fn write(&self, file: FileId, range: Range<u64>, chunks: &[IoSlice<'_>]) -> io::Result<()> {
        let mut tries = if self.has_sibling { TRIES_IF_FULL } else { 1 };
        loop {
            let mut disk = self.disk()?;
            match disk.write_chunks(file, range.start, &mut chunks.to_vec()) {
                Err(error) if tries > 1 && matches!(error.kind(), StorageFull | QuotaExceeded) => {
                    tries -= 1;
                }
                Err(error) => return Err(error),
                Ok(()) => {
                    self.log_end.note_write(file, range.end);
                    write_back(disk.as_mut(), file, range);
                    return Ok(());
                }
            }
            drop(disk);
            std::thread::sleep(PAUSE_IF_FULL);
        }
    }

    /// Syncs a file and measures the duration.
    fn sync(&self, file: FileId) -> io::Result<()> {
        let begun = Instant::now();
        if self.writes_at_once {
            let job = self.disk()?.begin_sync(file)?;
            job()?;
        } else {
            let mut disk = self.disk()?;
            self.log_end.pad(file, |offset, zeros| disk.write_chunks(file, offset, zeros));
            disk.sync(file)?;
        }
        let took = begun.elapsed();
        let mut state = self.lock();
        state.syncs.note(Span(u64::try_from(took.as_nanos()).unwrap_or(u64::MAX)));
        state.fast_syncs = if took < FAST_SYNC { state.fast_syncs.saturating_add(1) } else { 0 };
        Ok(())
    }

    /// Carries out steps. After an error, the unsynced end of a file may be unreadable for good.
    /// It is cut off if nobody was told of it, so that the next start does not suspect a loss.
    fn carry_out<'b>(
        &self,
        steps: impl Iterator<Item = (&'b DiskOp, &'b [u8])>,
        report: &mut dyn FnMut(SyncToken),
    ) -> io::Result<()> {
        let done = self.take_steps(steps, report);
        if done.is_err() && !self.writes_at_once && !self.reports_unsynced.load(Ordering::Relaxed) {
            self.disk()?.cut_unsynced();
        }
        done
    }

    fn take_steps<'b>(
        &self,
        steps: impl Iterator<Item = (&'b DiskOp, &'b [u8])>,
        report: &mut dyn FnMut(SyncToken),
    ) -> io::Result<()> {
        let mut steps = steps.peekable();
        while let Some((op, bytes)) = steps.next() {
            match op {
                DiskOp::Write { file, offset, .. } => {
                    // One system call is enough for contiguous writes.
                    let mut chunks = vec![IoSlice::new(bytes)];
                    let mut end = offset + bytes.len() as u64;
                    while let Some((_, bytes)) = steps.next_if(|(op, _)| writes_at(op, *file, end))
                    {
                        chunks.push(IoSlice::new(bytes));
                        end += bytes.len() as u64;
                    }
                    self.write(*file, *offset..end, &chunks)?;
                }
                DiskOp::Sync { file, token } => {
                    self.sync(*file)?;
                    report(*token);
                }
                DiskOp::Report { token } => {
                    self.reports_unsynced.store(true, Ordering::Relaxed);
                    report(*token);
                }
                DiskOp::Remove { file } => self.disk()?.remove_soon(*file)?,
            }
        }
        Ok(())
    }

    /// Ends the worker once all requests are carried out and durable.
    pub(crate) fn stop(&self) {
        if let Some(snapshots) = &self.snapshots {
            snapshots.stop();
        }
        self.lock().stopping = true;
        self.work.notify_one();
    }

    /// Like [`DiskQueue::stop`], and stores this end after the last sync.
    pub(crate) fn stop_at(&self, end: Option<SyncedEnd>) {
        self.lock().final_end = end;
        self.stop();
    }

    /// Runs the worker until it has to stop, and reports finished requests. An error is final:
    /// after a failed sync the state of the disk is unknown, so there is no retry.
    pub(crate) async fn run(&self, mut report: impl FnMut(SyncToken)) -> io::Result<()> {
        let mut look = pin!(tokio::time::sleep(HEADROOM_EVERY));
        loop {
            if look.deadline() <= tokio::time::Instant::now() {
                if self.snapshots.is_none() {
                    self.look_around()?;
                }
                look.as_mut().reset(tokio::time::Instant::now() + HEADROOM_EVERY);
            }
            let (work, stopping) = self.take()?;
            self.store_end()?;
            if work.is_empty() {
                if stopping {
                    return self.finish();
                }
                tokio::select! {
                    biased;
                    () = self.work.notified() => (),
                    () = &mut look => (),
                }
            }
            for batch in work {
                let delay = self.disk()?.delay();
                if !delay.is_zero() {
                    tokio::time::sleep(delay).await;
                }
                self.carry_out(batch.steps(), &mut report)?;
                self.recycle(batch);
            }
        }
    }

    /// Stores how far the log is synced, if that is due.
    fn store_end(&self) -> io::Result<()> {
        let mut stored = self.stored_end();
        let latest = self.lock().synced_end;
        if let Some(end) = latest.filter(|end| stored.is_due(*end)) {
            stored.replace(end, self.disk()?.as_mut());
        }
        Ok(())
    }

    /// Checks the files, and measures the headroom.
    fn look_around(&self) -> io::Result<()> {
        self.guard.as_ref().map_or(Ok(()), Guard::check)?;
        // The last figure stays if there is no new one. A broken disk shows in its writes.
        if let Ok(headroom) = self.disk()?.headroom() {
            self.headroom.store(headroom, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Syncs all files, and then the end that says so.
    fn finish(&self) -> io::Result<()> {
        let mut stored = self.stored_end();
        let State { synced_end, final_end, .. } = *self.lock();
        let mut disk = self.disk()?;
        disk.sync_all()?;
        let Some(end) = final_end.or(synced_end) else { return Ok(()) };
        stored.replace(end, disk.as_mut());
        disk.sync_all()
    }

    /// The next work of the worker, and whether it has to stop after that.
    fn take(&self) -> io::Result<(VecDeque<DiskBatch>, bool)> {
        let mut state = self.lock();
        if state.writer == Some(Writer::Engine) {
            return state.failure.take().map_or(Ok((VecDeque::new(), false)), Err);
        }
        state.writer = (!state.waiting.is_empty()).then_some(Writer::Worker);
        let wakes = !state.is_busy() && std::mem::take(&mut state.is_awaited);
        let taken = (std::mem::take(&mut state.waiting), state.stopping);
        drop(state);
        // A notification is a system call, even if nobody waits.
        if wakes {
            self.idle.notify_one();
        }
        Ok(taken)
    }

    fn recycle(&self, mut batch: DiskBatch) {
        if batch.bytes.capacity() > self.spare_bytes {
            return;
        }
        batch.clear();
        let mut state = self.lock();
        if state.spare.len() < SPARE {
            state.spare.push(batch);
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Lock it before the disk.
    fn stored_end(&self) -> MutexGuard<'_, StoredEnd> {
        self.stored_end.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn disk(&self) -> io::Result<MutexGuard<'_, Box<dyn Disk>>> {
        self.disk.lock().map_err(|_| io::Error::other("its thread broke an invariant and stopped"))
    }
}

/// Whether the batch only writes a few bytes and reports, without a sync.
fn is_quick(batch: &DiskBatch) -> bool {
    let ops = &batch.ops;
    let reports = ops.iter().any(|op| matches!(op, DiskOp::Report { .. }));
    let few = batch.written() <= QUICK_BYTES;
    reports
        && few
        && ops.iter().all(|op| matches!(op, DiskOp::Write { .. } | DiskOp::Report { .. }))
}

fn writes_log(op: &DiskOp) -> bool {
    !is_of_snapshot(op) && !matches!(op, DiskOp::Sync { .. })
}

fn is_of_snapshot(op: &DiskOp) -> bool {
    match op {
        DiskOp::Write { file, .. } | DiskOp::Sync { file, .. } | DiskOp::Remove { file } => {
            matches!(file, FileId::Snapshot { .. })
        }
        DiskOp::Report { .. } => false,
    }
}

/// Takes the requests for the log out of a batch. Only those have shared bytes.
fn take_log(batch: &mut DiskBatch) -> DiskBatch {
    let mut log = DiskBatch { shared: std::mem::take(&mut batch.shared), ..DiskBatch::default() };
    for op in batch.ops.extract_if(.., |op| !is_of_snapshot(op)) {
        match op {
            DiskOp::Write { file, offset, bytes } => {
                log.write(file, offset, &batch.bytes[bytes.start as usize..bytes.end as usize]);
            }
            other => log.ops.push(other),
        }
    }
    log
}

/// Appends `from` to `into` and empties it.
fn merge(into: &mut DiskBatch, from: &mut DiskBatch) {
    let shift = into.bytes.len() as u32;
    into.bytes.extend_from_slice(&from.bytes);
    into.shared.append(&mut from.shared);
    into.ops.extend(from.ops.drain(..).map(|op| match op {
        DiskOp::Write { file, offset, bytes } => {
            DiskOp::Write { file, offset, bytes: bytes.start + shift..bytes.end + shift }
        }
        other @ (DiskOp::Sync { .. } | DiskOp::Report { .. } | DiskOp::Remove { .. }) => other,
    }));
    from.clear();
}

fn writes_at(op: &DiskOp, of: FileId, at: u64) -> bool {
    matches!(op, DiskOp::Write { file, offset, .. } if (*file, *offset) == (of, at))
}

/// Starts to write back the blocks that a write has completed. Each segment and snapshot is synced
/// in the end, with every setting of `--fsync`.
fn write_back(disk: &mut dyn Disk, file: FileId, written: Range<u64>) {
    let [from, to] = [written.start, written.end].map(|at| at - at % WRITEBACK_BYTES);
    if from < to {
        disk.start_writeback(file, from..to);
    }
}

#[cfg(test)]
mod tests;
