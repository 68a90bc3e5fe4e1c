//! What a shard has sent and the target lacks, in files without names. They vanish with the
//! process, so the checkpoint is the only state that outlives it.

use std::collections::VecDeque;
use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Bytes of the stream in one file, which is freed once it is applied.
const FILE_BYTES: u64 = 64 << 20;
/// Bytes of the stream that are taken at a time.
const TAKEN_BYTES: u64 = 256 << 10;

/// A queue from the thread that receives to the thread that applies.
#[derive(Debug)]
pub(super) struct Spool {
    folder: PathBuf,
    queue: Mutex<VecDeque<Stored>>,
    status: Mutex<Status>,
}

/// Something that a shard has sent.
#[derive(Debug)]
pub(super) enum Item {
    /// A whole RDB file, with its replication ID and offset.
    Snapshot(File, String, u64),
    /// The stream goes on under this replication ID.
    Continued(String),
    Stream(Vec<u8>),
    Failed(io::Error),
}

#[derive(Debug)]
enum Stored {
    Item(Item),
    Stream(File, Range<u64>),
}

/// What the two threads know of each other.
#[derive(Debug, Default)]
pub(super) struct Status {
    pub(super) is_connected: bool,
    /// Bytes so far, while a snapshot arrives.
    pub(super) snapshot_bytes: Option<u64>,
    /// The offset of the last byte that has arrived.
    pub(super) received: u64,
    /// The replication ID and the offset in the checkpoint.
    pub(super) applied: (String, u64),
}

impl Spool {
    /// Fails if the folder takes no files.
    pub(super) fn new(folder: &Path) -> io::Result<Self> {
        let (queue, status) = Default::default();
        let spool = Self { folder: folder.to_owned(), queue, status };
        spool.create().map(|_| spool)
    }

    pub(super) fn status(&self) -> MutexGuard<'_, Status> {
        self.status.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn create(&self) -> io::Result<File> {
        let path = self.folder.join(format!("driftless-spool-{:x}", super::target::random()?));
        let file = File::options().read(true).write(true).create_new(true).mode(0o600).open(&path);
        file.and_then(|file| fs::remove_file(&path).map(|()| file)).map_err(|it| self.blame(&it))
    }

    pub(super) fn blame(&self, error: &io::Error) -> io::Error {
        io::Error::other(format!("--spool-dir {}: {error}", self.folder.display()))
    }

    /// A snapshot replaces all that waits.
    pub(super) fn push(&self, item: Item) {
        let mut queue = self.queue();
        if matches!(item, Item::Snapshot(..)) {
            queue.clear();
        }
        queue.push_back(Stored::Item(item));
    }

    pub(super) fn append(&self, bytes: &[u8]) -> io::Result<()> {
        let mut queue = self.queue();
        loop {
            if let Some(Stored::Stream(file, unread)) = queue.back_mut()
                && unread.end < FILE_BYTES
            {
                file.write_all_at(bytes, unread.end).map_err(|error| self.blame(&error))?;
                unread.end += bytes.len() as u64;
                return Ok(());
            }
            queue.push_back(Stored::Stream(self.create()?, 0..0));
        }
    }

    pub(super) fn take(&self) -> io::Result<Option<Item>> {
        let mut queue = self.queue();
        loop {
            let is_last = queue.len() == 1;
            match queue.front_mut() {
                Some(Stored::Stream(file, unread)) if unread.start < unread.end => {
                    let mut bytes = vec![0; (unread.end - unread.start).min(TAKEN_BYTES) as usize];
                    file.read_exact_at(&mut bytes, unread.start).map_err(|it| self.blame(&it))?;
                    unread.start += bytes.len() as u64;
                    return Ok(Some(Item::Stream(bytes)));
                }
                Some(Stored::Stream(..)) if is_last => return Ok(None),
                None => return Ok(None),
                Some(_) => (),
            }
            if let Some(Stored::Item(item)) = queue.pop_front() {
                return Ok(Some(item));
            }
        }
    }

    fn queue(&self) -> MutexGuard<'_, VecDeque<Stored>> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
