//! What a killed process leaves in the page cache. It stays unsynced until the next process reads
//! it: the node syncs its directory when it opens it, and each file before it reads that.

use driftless_core::{FileContent, FileId};

use super::{Disk, File, put};
use crate::pool::Pool;

impl Disk {
    /// Whether a power cut could change any file.
    pub(crate) fn has_unsynced(&self) -> bool {
        let is_unsynced = |file: &File| !file.named || !file.pending.is_empty();
        !self.removed.is_empty() || self.files.iter().any(is_unsynced)
    }

    /// Names and sizes of all files with their unsynced writes, in order.
    pub(crate) fn written_listing(&self) -> Vec<(FileId, u64)> {
        let size = |file: &File| {
            let ends = file.pending.iter().map(|write| write.offset + write.bytes.len() as u64);
            ends.fold(file.seen().len() as u64, u64::max)
        };
        let mut listing: Vec<_> = self.files.iter().map(|file| (file.id, size(file))).collect();
        listing.sort_unstable();
        listing
    }

    /// Whether some file has this text among the bytes that no power cut takes.
    pub(crate) fn keeps(&self, text: &str) -> bool {
        let mut files = self.files.iter().filter(|file| file.named);
        files.any(|file| file.durable.windows(text.len()).any(|bytes| bytes == text.as_bytes()))
    }

    /// Reads a file as a starting node does.
    pub(crate) fn sync_and_read(&mut self, pool: &mut Pool, id: FileId) -> FileContent<'_> {
        self.files.iter_mut().filter(|file| file.id == id).for_each(|file| file.write_back(pool));
        self.read(id)
    }

    /// Reads a part of a file as a running node does. An unreadable file has no bytes.
    pub(crate) fn read_part(&self, id: FileId, offset: usize, max: usize) -> Vec<u8> {
        let Some(file) = self.files.iter().find(|file| file.id == id && !file.unreadable) else {
            return Vec::new();
        };
        let mut part = file.seen().iter().skip(offset).take(max).copied().collect();
        for write in &file.pending {
            let start = write.offset as usize;
            let from = start.max(offset);
            let to = (start + write.bytes.len()).min(offset + max);
            if from < to {
                put(&mut part, from - offset, &write.bytes[from - start..to - start]);
            }
        }
        part
    }

    /// Bytes of all files, without the zeros ahead of the log.
    pub(crate) fn recorded_bytes(&self) -> u64 {
        let size = |file: &File| {
            let writes = file.pending.iter().filter(|write| !write.is_padding);
            writes.map(|it| it.offset + it.bytes.len() as u64).fold(file.synced as u64, u64::max)
        };
        self.files.iter().map(size).sum()
    }
}

impl File {
    /// The durable bytes with all unsynced writes.
    pub(super) fn written(&self) -> Vec<u8> {
        let mut bytes = self.durable.clone();
        for write in &self.pending {
            put(&mut bytes, write.offset as usize, &write.bytes);
        }
        bytes
    }

    pub(super) fn write_back(&mut self, pool: &mut Pool) {
        for write in self.pending.drain(..) {
            put(&mut self.durable, write.offset as usize, &write.bytes);
            pool.give(write.bytes);
        }
        self.synced = self.durable.len();
    }
}
