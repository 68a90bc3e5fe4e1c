//! Keeps removed files for point-in-time exports, as a node with `retention-s` does.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use driftless_core::{FileContent, FileId};

use super::{Disk, File};

/// Beyond this many bytes, the oldest files go.
const MAX_BYTES: usize = 1 << 20;

/// The retained files of one engine, oldest first.
#[derive(Clone, Debug, Default)]
pub(super) struct Retained {
    files: VecDeque<(FileId, Arc<Vec<u8>>)>,
    bytes: usize,
    has_dropped_any: bool,
}

impl Retained {
    pub(super) fn keep(&mut self, file: &File) {
        let bytes = file.written();
        self.bytes += bytes.len();
        self.files.push_back((file.id, Arc::new(bytes)));
        while let Some((_, oldest)) = self.files.pop_front_if(|_| self.bytes > MAX_BYTES) {
            self.bytes -= oldest.len();
            self.has_dropped_any = true;
        }
    }
}

impl Disk {
    /// An empty disk for a node whose earlier files are gone.
    pub(crate) fn without_history() -> Self {
        Self { retained: Retained { has_dropped_any: true, ..<_>::default() }, ..Self::default() }
    }

    /// Whether it still has each file that its node has written.
    pub(crate) fn has_whole_history(&self) -> bool {
        !self.retained.has_dropped_any && !self.was_damaged
    }

    /// The files in use, and the retained ones.
    pub(crate) fn all_files(&self) -> BTreeSet<FileId> {
        let retained = self.retained.files.iter().map(|(id, _)| *id);
        self.files.iter().map(|file| file.id).chain(retained).collect()
    }

    /// Reads the newest of those with a name.
    pub(crate) fn read_any(&self, id: FileId) -> FileContent<'_> {
        let is_in_use = self.files.iter().any(|file| file.id == id);
        let retained = self.retained.files.iter().rfind(|(own, _)| *own == id && !is_in_use);
        retained.map_or_else(|| self.read(id), |(_, bytes)| Some(bytes.as_slice()).into())
    }
}
