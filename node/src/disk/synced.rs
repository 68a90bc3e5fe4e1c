//! The file beside a log that says how far the log was synced: see [`SyncedEnd`].

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use driftless_core::extra::SyncedEnd;

use super::private::private_file;

const NAME: &str = "synced";

/// That file in the folder of an engine.
#[derive(Debug)]
pub(super) struct SyncedFile {
    path: PathBuf,
    open: Option<File>,
}

impl SyncedFile {
    pub(super) fn in_folder(folder: &Path) -> Self {
        Self { path: folder.join(NAME), open: None }
    }

    /// `None` if the file is missing or torn. Releases before 0.4.0 do not write it.
    pub(super) fn read(&self) -> Option<SyncedEnd> {
        SyncedEnd::decode(&fs::read(&self.path).ok()?).ok()
    }

    /// Overwrites the file, without a sync.
    pub(super) fn write(&mut self, end: SyncedEnd) -> io::Result<()> {
        let file = self.open.take().map_or_else(|| private_file().open(&self.path), Ok)?;
        self.open.insert(file).write_all_at(&end.encode(), 0)
    }

    /// After a failure, the disk has an earlier end or none. Both are safe.
    pub(super) fn sync(&self) {
        _ = self.open.as_ref().map(File::sync_data);
    }
}
