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

    /// Reads a file as a starting node does.
    pub(crate) fn sync_and_read(&mut self, pool: &mut Pool, id: FileId) -> FileContent<'_> {
        self.files.iter_mut().filter(|file| file.id == id).for_each(|file| file.write_back(pool));
        self.read(id)
    }

    /// For a planted bug: the unsynced writes can be read, but never become durable.
    pub(crate) fn skip_syncs(&mut self) {
        for file in self.files.iter_mut().filter(|file| !file.pending.is_empty()) {
            file.cached = Some(file.written());
            file.pending.clear();
        }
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
