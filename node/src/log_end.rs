//! The end of an engine's log, behind which its worker writes zeros.

use std::io::{self, IoSlice};
use std::sync::{Mutex, MutexGuard, PoisonError};

use driftless_core::FileId;
use driftless_core::wal::Padding;

static ZEROS: [u8; 16 << 10] = [0; _];

/// Shared by the worker that writes the log and the readers of its files.
#[derive(Debug, Default)]
pub(crate) struct LogEnd(Mutex<Padding>);

impl LogEnd {
    pub(crate) fn begin(&self, padding: Padding) {
        *self.padding() = padding;
    }

    pub(crate) fn note_write(&self, file: FileId, end: u64) {
        self.padding().note_write(file, end);
    }

    /// Passes the zeros that are due before a sync to `write`, with their offset.
    pub(crate) fn pad(
        &self,
        file: FileId,
        write: impl FnOnce(u64, &mut [IoSlice<'_>]) -> io::Result<()>,
    ) {
        let Some(zeros) = self.padding().before_sync(file) else { return };
        let chunk = |at| IoSlice::new(&ZEROS[..ZEROS.len().min((zeros.end - at) as usize)]);
        let mut chunks: Vec<_> = zeros.clone().step_by(ZEROS.len()).map(chunk).collect();
        // The records fit, so a full volume is no error yet. The sync reports a broken disk.
        if let Err(error) = write(zeros.start, &mut chunks) {
            tracing::debug!(?file, %error, "cannot write zeros ahead of the log");
        }
    }

    /// The size of a file without the zeros that records are about to replace.
    pub(crate) fn without_zeros(&self, file: FileId, size: u64) -> u64 {
        self.padding().end_of_records(file).map_or(size, |end| end.min(size))
    }

    fn padding(&self) -> MutexGuard<'_, Padding> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
