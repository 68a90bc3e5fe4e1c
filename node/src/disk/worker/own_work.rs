//! A batch that the thread of an engine carries out by itself, in place of the worker.
//!
//! **Invariant: while an [`OwnWork`] exists, the worker takes no batch.** So the log is written and
//! synced in order.

use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{io, mem};

use driftless_core::{DiskBatch, DiskOp, FileId, SyncToken};

use super::{DiskQueue, Writer};

/// An engine syncs by itself only if this many syncs in a row were faster than [`FAST_SYNC`].
const FAST_SYNCS: u8 = 8;
pub(super) const FAST_SYNC: Duration = Duration::from_millis(1);

/// Such a batch. If it is dropped instead, the worker gets it.
pub(crate) struct OwnWork {
    queue: Arc<DiskQueue>,
    batch: Option<DiskBatch>,
    failure: Option<io::Error>,
}

impl DiskQueue {
    /// Takes the requests out of `batch` if they are only for the log, the disk is fast, and the
    /// worker is idle.
    pub(crate) fn claim(self: &Arc<Self>, batch: &mut DiskBatch) -> Option<OwnWork> {
        if !self.syncs_for_writes() || !batch.ops.iter().all(is_of_segment) {
            return None;
        }
        let mut state = self.lock();
        if state.is_busy() || state.fast_syncs < FAST_SYNCS {
            return None;
        }
        state.writer = Some(Writer::Engine);
        let batch = mem::replace(batch, state.spare.pop().unwrap_or_default());
        Some(OwnWork { queue: self.clone(), batch: Some(batch), failure: None })
    }
}

impl OwnWork {
    /// Does what the worker would do. The worker ends with an error of this, as with its own.
    pub(crate) fn carry_out(mut self, mut report: impl FnMut(SyncToken)) {
        let batch = self.batch.take().expect("it is carried out once");
        let queue = &self.queue;
        let begun = Instant::now();
        let done = queue.store_end().and_then(|()| queue.carry_out(batch.steps(), &mut report));
        self.failure = done.err();
        // A write can be slow although its sync is fast.
        if begun.elapsed() > 2 * FAST_SYNC {
            queue.lock().fast_syncs = 0;
        }
        queue.recycle(batch);
    }
}

impl Drop for OwnWork {
    fn drop(&mut self) {
        let mut state = self.queue.lock();
        if let Some(batch) = self.batch.take() {
            state.waiting.push_front(batch);
        }
        // After a failure, a later sync could succeed although earlier bytes are lost.
        let has_failed = self.failure.is_some() || std::thread::panicking();
        state.failure = self.failure.take();
        if !has_failed {
            state.writer = None;
        }
        let has_work = state.is_busy() || state.stopping;
        drop(state);
        if has_work {
            self.queue.work.notify_one();
        }
    }
}

fn is_of_segment(op: &DiskOp) -> bool {
    match op {
        DiskOp::Write { file, .. } | DiskOp::Sync { file, .. } => {
            matches!(file, FileId::Segment(_))
        }
        DiskOp::Report { .. } | DiskOp::Remove { .. } => false,
    }
}
