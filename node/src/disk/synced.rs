//! The file beside a log that says how far the log was synced: see [`SyncedEnd`].

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use driftless_core::EngineId;
use driftless_core::extra::SyncedEnd;
use tokio::time::Instant;

use super::private::{create_directory, private_draft, private_file};
use super::{Disk, engine_folder, parse_name};

const NAME: &str = "synced";
/// The content of that file until the log is first synced.
const NO_END: &[u8] = b"nothing\n";
/// How often the end of a busy log is stored. The mark behind the last sync comes a little later
/// than this, and wakes the worker once more.
const STORE_EVERY: Duration = Duration::from_millis(4);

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
        let bytes = end.encode();
        let open = || {
            let file = private_file().open(&self.path)?;
            file.set_len(bytes.len() as u64).map(|()| file)
        };
        let file = self.open.take().map_or_else(open, Ok)?;
        self.open.insert(file).write_all_at(&bytes, 0)
    }

    /// After a failure, the disk has an earlier end or none. Both are safe.
    pub(super) fn sync(&self) {
        _ = self.open.as_ref().map(File::sync_data);
    }
}

/// Whether the folder of an engine has neither a log nor a valid file `synced`.
pub(super) fn is_blank(folder: &Path) -> bool {
    let has_log = fs::read_dir(folder).map_or_else(
        // Recovery reports a folder that cannot be listed.
        |_| folder.exists(),
        |files| files.flatten().any(|it| parse_name(&it.file_name().to_string_lossy()).is_some()),
    );
    let is_whole = |bytes: Vec<u8>| bytes == NO_END || SyncedEnd::decode(&bytes).is_ok();
    !has_log && !fs::read(folder.join(NAME)).is_ok_and(is_whole)
}

/// Gives each engine a folder with the file `synced`, before any engine runs. `was_done`: an
/// earlier start has done so. A blank folder then counts as lost, as it does beside a synced log.
/// Its new file has a synced end, so recovery reports damage.
pub(super) fn prepare_folders(path: &Path, engines: u8, was_done: bool) -> io::Result<()> {
    let folders: Vec<_> = (0..engines).map(|id| path.join(engine_folder(EngineId(id)))).collect();
    let has_run = folders.iter().any(|folder| SyncedFile::in_folder(folder).read().is_some());
    for folder in folders.iter().filter(|folder| is_blank(folder)) {
        create_directory(folder)?;
        let (file, lost) = (private_draft(&folder.join(NAME))?, SyncedEnd::FIRST_BYTE.encode());
        file.write_all_at(if was_done || has_run { &lost } else { NO_END }, 0)?;
        file.sync_all()?;
        File::open(folder)?.sync_all()?;
    }
    Ok(())
}

/// The end that a worker has stored last.
#[derive(Debug, Default)]
pub(super) struct StoredEnd {
    last: Option<(SyncedEnd, Instant)>,
    has_failed: bool,
}

impl StoredEnd {
    pub(super) fn is_due(&self, latest: SyncedEnd) -> bool {
        self.last.is_none_or(|(end, at)| end != latest && at.elapsed() >= STORE_EVERY)
    }

    /// The log is safe without its end, so a failure is no error.
    pub(super) fn replace(&mut self, end: SyncedEnd, disk: &mut dyn Disk) {
        self.last = Some((end, Instant::now()));
        let outcome = disk.store_synced_end(end);
        if let (Err(error), false) = (&outcome, self.has_failed) {
            tracing::warn!(%error, "cannot write the file `{NAME}`: a lost end of the log would go unnoticed");
        }
        self.has_failed = outcome.is_err();
    }
}
