//! The file beside a log that says how far the log was synced: see [`SyncedEnd`].

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use driftless_core::EngineId;
use driftless_core::config::SyncedEnd;
use tokio::time::Instant;

use super::live::names_in;
use super::private::{create_directory, private_draft, private_file};
use super::{Disk, engine_folder, is_damage};

pub(super) const NAME: &str = "synced";
/// The content of that file until the log is first synced.
const NO_END: &[u8] = b"nothing\n";
/// How often the end of a busy log is stored. The mark behind the last sync comes a little later
/// than this, and wakes the worker once more.
const STORE_EVERY: Duration = Duration::from_millis(4);

/// Whether an engine has synced a log, by the other files of its data directory.
#[derive(Clone, Copy, Debug)]
pub(super) enum HadLog {
    Unknown,
    /// Its node has a ring, but this engine may have been slower than the first one.
    UnlessDenied,
    Certainly,
}

impl HadLog {
    pub(super) fn of(engine: EngineId, had_ring: bool) -> Self {
        match engine {
            _ if !had_ring => Self::Unknown,
            EngineId(0) => Self::Certainly,
            EngineId(_) => Self::UnlessDenied,
        }
    }
}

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

    /// The stored end. `had_log`: the engine is known to have synced a log. So if the file says
    /// nothing, the end still shows recovery that a missing log was lost.
    pub(super) fn read(&self, had_log: HadLog) -> io::Result<Option<SyncedEnd>> {
        let bytes = match fs::read(&self.path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound || is_damage(&error) => {
                Vec::new()
            }
            read => read?,
        };
        let is_expected = match had_log {
            HadLog::Unknown => false,
            HadLog::UnlessDenied => bytes != NO_END,
            HadLog::Certainly => true,
        };
        Ok(SyncedEnd::decode(&bytes).ok().or(is_expected.then_some(SyncedEnd::FIRST_BYTE)))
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

/// Gives each engine without a log a folder with the file `synced`, before a first start.
pub(super) fn prepare_folders(path: &Path, engines: u8) -> io::Result<()> {
    for folder in (0..engines).map(|id| path.join(engine_folder(EngineId(id)))) {
        let has_end = SyncedFile::in_folder(&folder).read(HadLog::Unknown)?.is_some();
        if has_end || !names_in(&folder)?.is_empty() {
            continue;
        }
        create_directory(&folder)?;
        let file = private_draft(&folder.join(NAME))?;
        file.write_all_at(NO_END, 0)?;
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
