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

/// Bytes that arrive within this many milliseconds share their time of arrival.
const ARRIVAL_MS: u64 = 100;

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
    /// Chunks of the stream, each with the Unix time of its arrival in milliseconds.
    Stream(Vec<(Vec<u8>, i64)>),
    Failed(io::Error),
}

#[derive(Debug)]
enum Stored {
    Item(Item),
    /// The unread ranges of a file, each with its time of arrival. The last one may be empty.
    Stream(File, VecDeque<(Range<u64>, i64)>),
}

/// What the two threads know of each other.
#[derive(Debug, Default)]
pub(super) struct Status {
    pub(super) is_connected: bool,
    /// Whether the shard has ever granted a PSYNC.
    pub(super) is_granted: bool,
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
        let spool =
            Self { folder: folder.to_owned(), queue: Mutex::default(), status: Mutex::default() };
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
        let now = driftless::system::clock::wall().0.cast_signed();
        loop {
            if let Some(Stored::Stream(file, unread)) = queue.back_mut()
                && let Some((last, arrived)) = unread.back_mut().filter(|it| it.0.end < FILE_BYTES)
            {
                file.write_all_at(bytes, last.end).map_err(|error| self.blame(&error))?;
                let added = last.end..last.end + bytes.len() as u64;
                if now.abs_diff(*arrived) < ARRIVAL_MS {
                    last.end = added.end;
                } else {
                    unread.push_back((added, now));
                }
                return Ok(());
            }
            queue.push_back(Stored::Stream(self.create()?, [(0..0, now)].into()));
        }
    }

    /// Takes the next item. A part of the stream has at most `max` bytes.
    pub(super) fn take(&self, max: usize) -> io::Result<Option<Item>> {
        let mut queue = self.queue();
        loop {
            let is_last = queue.len() == 1;
            if let Some(Stored::Stream(file, unread)) = queue.front_mut() {
                let chunks = read(file, unread, max as u64).map_err(|error| self.blame(&error))?;
                if !chunks.is_empty() || is_last {
                    return Ok((!chunks.is_empty()).then_some(Item::Stream(chunks)));
                }
            }
            match queue.pop_front() {
                Some(Stored::Item(item)) => return Ok(Some(item)),
                Some(Stored::Stream(..)) => (),
                None => return Ok(None),
            }
        }
    }

    fn queue(&self) -> MutexGuard<'_, VecDeque<Stored>> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Takes the first bytes of these ranges. The last range stays, as it marks the end of the file.
fn read(
    file: &File,
    unread: &mut VecDeque<(Range<u64>, i64)>,
    max: u64,
) -> io::Result<Vec<(Vec<u8>, i64)>> {
    let mut chunks = Vec::new();
    let mut headroom = max;
    for (range, arrived) in unread.iter_mut().filter(|it| !it.0.is_empty()) {
        let length = (range.end - range.start).min(headroom);
        if length == 0 {
            break;
        }
        let mut bytes = vec![0; length as usize];
        file.read_exact_at(&mut bytes, range.start)?;
        range.start += length;
        headroom -= length;
        chunks.push((bytes, *arrived));
    }
    let done = unread.iter().take_while(|it| it.0.is_empty()).count();
    unread.drain(..done.min(unread.len() - 1));
    Ok(chunks)
}
