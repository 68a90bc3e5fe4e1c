//! A simulated disk that keeps a random part of unsynced writes after a power cut.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use crate::outputs::{DiskBatch, DiskOp, FileId, SyncToken};
use crate::rng::Rng;
use crate::wal::FileContent;

const SECTOR: usize = 512;

/// Files as the process sees them, and as a power cut may leave them.
#[derive(Default)]
pub(super) struct Disk {
    files: BTreeMap<FileId, File>,
    /// Removed files that may reappear after a power cut.
    removed: BTreeMap<FileId, File>,
    unreadable: BTreeSet<FileId>,
    /// From here on, a file cannot be read.
    unreadable_end: Option<(FileId, u64)>,
    /// The requests in flight. A sync has its file, and how many writes it covers.
    pub(super) in_flight: Vec<(SyncToken, Option<(FileId, usize)>)>,
}

#[derive(Default)]
struct File {
    /// The content as the process reads it.
    content: Vec<u8>,
    /// The synced content.
    synced: Vec<u8>,
    /// Whether the directory entry is synced.
    durable: bool,
    unsynced: Vec<(usize, Vec<u8>)>,
}

impl Disk {
    /// Carries out a batch and empties it.
    pub(super) fn carry_out(&mut self, batch: &mut DiskBatch) {
        for op in &batch.ops {
            match op {
                DiskOp::Write { file, offset, bytes } => {
                    let bytes = batch.bytes[bytes.start as usize..bytes.end as usize].to_vec();
                    let file = self.files.entry(*file).or_default();
                    put(&mut file.content, *offset as usize, &bytes);
                    file.unsynced.push((*offset as usize, bytes));
                }
                DiskOp::Sync { file, token } => {
                    let covered = self.files.get(file).expect("the file exists").unsynced.len();
                    self.in_flight.push((*token, Some((*file, covered))));
                }
                DiskOp::Report { token } => {
                    self.in_flight.push((*token, None));
                }
                DiskOp::Remove { file } => {
                    let syncing =
                        self.in_flight.iter().filter_map(|it| it.1).any(|it| it.0 == *file);
                    assert!(!syncing, "a file is not removed during its sync");
                    if let Some(gone) = self.files.remove(file)
                        && gone.durable
                    {
                        self.removed.insert(*file, gone);
                    }
                }
            }
        }
        batch.clear();
    }

    /// Completes the last sync or report in flight.
    pub(super) fn complete_sync(&mut self) -> Option<SyncToken> {
        let (token, sync) = self.in_flight.pop()?;
        let Some((file, covered)) = sync else { return Some(token) };
        let file = self.files.get_mut(&file).expect("the file exists");
        for (offset, bytes) in file.unsynced.drain(..covered) {
            put(&mut file.synced, offset, &bytes);
        }
        file.durable = true;
        Some(token)
    }

    /// Kills the process; the operating system keeps running.
    pub(super) fn crash(&mut self) {
        self.in_flight.clear();
    }

    /// Cuts the power: a random part of unsynced writes is lost.
    pub(super) fn cut_power(&mut self, rng: &mut Rng) {
        self.in_flight.clear();
        for (id, file) in core::mem::take(&mut self.removed) {
            if rng.chance(1, 4) && !self.files.contains_key(&id) {
                self.files.insert(id, file);
            }
        }
        self.files.retain(|_, file| file.durable || rng.chance(1, 2));
        for file in self.files.values_mut() {
            let taste = rng.up_to(4);
            for (offset, bytes) in file.unsynced.drain(..) {
                keep_some(&mut file.synced, offset, &bytes, taste, rng);
            }
            file.content = file.synced.clone();
            file.durable = true;
        }
    }

    /// Cuts the power, and loses all unsynced writes.
    pub(super) fn lose_unsynced(&mut self) {
        self.in_flight.clear();
        self.files.retain(|_, file| file.durable);
        for file in self.files.values_mut() {
            file.unsynced.clear();
            file.content = file.synced.clone();
        }
    }

    /// Names and sizes of all files.
    pub(super) fn listing(&self) -> Vec<(FileId, u64)> {
        self.files.iter().map(|(&file, stored)| (file, stored.content.len() as u64)).collect()
    }

    /// The content of a file, as far as it can be read.
    pub(super) fn read(&self, file: FileId) -> FileContent<'_> {
        if self.unreadable.contains(&file) {
            return FileContent::from(None);
        }
        let mut content = FileContent::from(self.files[&file].content.as_slice());
        if let Some((_, from)) = self.unreadable_end.filter(|end| end.0 == file) {
            content.bytes.to_mut()[from as usize..].fill(0);
            content.unreadable = Some(content.bytes.len() as u64);
        }
        content
    }

    /// Makes the end of a file unreadable.
    pub(super) fn break_end(&mut self, file: FileId, from: u64) {
        self.unreadable_end = Some((file, from));
    }

    /// Makes a file unreadable.
    pub(super) fn break_file(&mut self, file: FileId) {
        self.unreadable.insert(file);
    }

    /// Makes all files readable again.
    pub(super) fn mend(&mut self) {
        self.unreadable.clear();
        self.unreadable_end = None;
    }

    /// Truncates a file.
    pub(super) fn shorten(&mut self, file: FileId, length: u64) {
        let file = self.files.get_mut(&file).expect("the file exists");
        file.content.truncate(length as usize);
        file.synced.truncate(length as usize);
    }

    /// Removes a file.
    pub(super) fn lose_file(&mut self, file: FileId) {
        self.files.remove(&file);
    }

    /// Overwrites bytes without a write of the process: bit rot.
    pub(super) fn rot(&mut self, file: FileId, offset: u64, bytes: &[u8]) {
        let file = self.files.get_mut(&file).expect("the file exists");
        put(&mut file.content, offset as usize, bytes);
        put(&mut file.synced, offset as usize, bytes);
    }

    /// Adds a file that the process did not write.
    pub(super) fn plant(&mut self, file: FileId, bytes: Vec<u8>) {
        self.files.insert(
            file,
            File { content: bytes.clone(), synced: bytes, durable: true, unsynced: Vec::new() },
        );
    }
}

fn put(content: &mut Vec<u8>, offset: usize, bytes: &[u8]) {
    let end = offset + bytes.len();
    if content.len() < end {
        content.resize(end, 0);
    }
    content[offset..end].copy_from_slice(bytes);
}

/// Applies the sectors of an unsynced write that survive.
fn keep_some(synced: &mut Vec<u8>, offset: usize, bytes: &[u8], taste: u64, rng: &mut Rng) {
    let mut at = 0;
    let whole = rng.chance(1, 2);
    while at < bytes.len() {
        let sector_end = (offset + at + 1).next_multiple_of(SECTOR) - offset;
        let end = sector_end.min(bytes.len());
        let keep = match taste {
            0 => true,
            1 => false,
            2 => whole,
            _ => rng.chance(1, 2),
        };
        if keep {
            put(synced, offset + at, &bytes[at..end]);
        }
        at = end;
    }
}
