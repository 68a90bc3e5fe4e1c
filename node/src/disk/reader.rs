//! Carries out the reads of an engine on a thread of their own, so that they hold up neither its
//! turns nor the syncs of its log.

use std::sync::Arc;
use std::sync::mpsc::{Sender, channel};
use std::{io, thread};

use driftless_core::DiskRead;

use super::{Disk, DiskQueue};
use crate::inbox::Inbox;
use crate::system::SMALL_STACK;

/// The way to that thread, which starts with the first read and ends with this value.
pub(crate) struct FileReader {
    queue: Arc<DiskQueue>,
    inbox: Arc<Inbox>,
    thread: Option<Sender<DiskRead>>,
}

impl FileReader {
    /// A reader that leaves its results in `inbox`.
    pub(crate) fn new(queue: Arc<DiskQueue>, inbox: Arc<Inbox>) -> Self {
        Self { queue, inbox, thread: None }
    }

    /// Begins a read. A simulated disk has no thread, and reads at once.
    pub(crate) fn begin(&mut self, read: DiskRead) {
        if self.thread.is_none() {
            self.thread = self.queue.take_reading_handle().and_then(|disk| self.start(disk).ok());
        }
        if self.thread.as_ref().is_none_or(|thread| thread.send(read).is_err()) {
            report(read, self.queue.read_at(read), &self.inbox);
        }
    }

    fn start(&self, mut disk: Box<dyn Disk>) -> io::Result<Sender<DiskRead>> {
        let (sender, reads) = channel::<DiskRead>();
        let inbox = self.inbox.clone();
        let run = move || {
            for read in reads {
                report(read, disk.read_at(read.file, read.offset, read.length), &inbox);
            }
        };
        thread::Builder::new().name("reader".into()).stack_size(SMALL_STACK).spawn(run)?;
        Ok(sender)
    }
}

/// The engine takes an error for a read of no bytes, and warns if it still needed them.
fn report(read: DiskRead, bytes: io::Result<Vec<u8>>, inbox: &Inbox) {
    let note = |error: &io::Error| tracing::debug!(file = ?read.file, %error, "cannot read a file");
    inbox.push_read(read.token, bytes.inspect_err(note).unwrap_or_default());
}
