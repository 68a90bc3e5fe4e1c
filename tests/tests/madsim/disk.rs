//! Disks in memory. Unsynced data is lost when the node is killed.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use driftless::NodeError;
use driftless::disk::{Disk, Disks, Found};
use driftless_core::{EngineId, FileContent, FileId};

/// Duration of a batch.
const DELAY: Duration = Duration::from_millis(1);

/// All disks of one node. They outlive its processes.
#[derive(Clone, Default)]
pub(crate) struct NodeDisks {
    engines: Arc<Mutex<BTreeMap<EngineId, Arc<Mutex<Files>>>>>,
}

/// The files of one engine.
#[derive(Default)]
struct Files {
    files: BTreeMap<FileId, Contents>,
    /// Counts crashes. A killed process can no longer write.
    boot: u32,
}

#[derive(Default)]
struct Contents {
    durable: Vec<u8>,
    /// Whether the directory entry is durable.
    named: bool,
    unsynced: Vec<(u64, Vec<u8>)>,
}

/// The disk of one engine, as one process sees it.
struct Handle {
    files: Arc<Mutex<Files>>,
    boot: u32,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl NodeDisks {
    /// Kills the node as a power cut does: unsynced data is lost.
    pub(crate) fn crash(&self) {
        for files in lock(&self.engines).values() {
            let mut files = lock(files);
            files.boot += 1;
            files.files.retain(|_, contents| {
                contents.unsynced.clear();
                contents.named
            });
        }
    }
}

impl Disks for NodeDisks {
    fn peek(&mut self) -> Result<Found, NodeError> {
        // The address in memory is as unique as a random number, and it stays the same.
        let instance = Arc::as_ptr(&self.engines).addr() as u64;
        Ok(Found { instance, used: !lock(&self.engines).is_empty(), has_risen: false })
    }

    fn claim(&mut self) -> Result<(), NodeError> {
        Ok(())
    }

    fn open(&mut self, engine: EngineId) -> Result<Box<dyn Disk>, NodeError> {
        let files = lock(&self.engines).entry(engine).or_default().clone();
        let boot = lock(&files).boot;
        Ok(Box::new(Handle { files, boot }))
    }
}

impl Handle {
    fn files(&self) -> io::Result<MutexGuard<'_, Files>> {
        let files = lock(&self.files);
        if files.boot == self.boot { Ok(files) } else { Err(io::ErrorKind::BrokenPipe.into()) }
    }
}

impl Disk for Handle {
    fn list(&mut self) -> io::Result<Vec<(FileId, u64)>> {
        let files = self.files()?;
        Ok(files.files.iter().map(|(&id, contents)| (id, contents.durable.len() as u64)).collect())
    }

    fn read(&mut self, file: FileId) -> io::Result<FileContent<'static>> {
        let files = self.files()?;
        files
            .files
            .get(&file)
            .map(|contents| contents.durable.clone().into())
            .ok_or(io::ErrorKind::NotFound.into())
    }

    fn write(&mut self, file: FileId, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.files()?.files.entry(file).or_default().unsynced.push((offset, bytes.to_vec()));
        Ok(())
    }

    fn sync(&mut self, file: FileId) -> io::Result<()> {
        let mut files = self.files()?;
        let contents = files.files.entry(file).or_default();
        contents.named = true;
        for (offset, bytes) in std::mem::take(&mut contents.unsynced) {
            let start = offset as usize;
            let end = start + bytes.len();
            if contents.durable.len() < end {
                contents.durable.resize(end, 0);
            }
            contents.durable[start..end].copy_from_slice(&bytes);
        }
        Ok(())
    }

    fn sync_all(&mut self) -> io::Result<()> {
        let files: Vec<FileId> = self.files()?.files.keys().copied().collect();
        files.into_iter().try_for_each(|file| self.sync(file))
    }

    fn cut_unsynced(&mut self) {}

    fn remove(&mut self, file: FileId) -> io::Result<()> {
        self.files()?.files.remove(&file);
        Ok(())
    }

    fn delay(&mut self) -> Duration {
        DELAY
    }
}
