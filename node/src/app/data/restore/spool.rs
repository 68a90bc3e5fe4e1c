//! The folder of a restore. It holds all data of the cluster, so it is private and does not last.

use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use driftless::net;
use driftless::system::clock;

use crate::app::process::signals;

const PREFIX: &str = "driftless-restore-";
/// The file that is locked while the restore runs.
const LOCK: &str = "lock";
/// The exit code after a signal to stop, as a shell gives it for Ctrl-C.
const INTERRUPTED: i32 = 130;

/// Dropping it removes the folder, and so does a signal to stop.
#[derive(Debug)]
pub(super) struct Spool {
    path: PathBuf,
    _lock: File,
}

impl Spool {
    /// Creates the folder within another, and removes those that killed runs have left there.
    pub(super) fn create(within: Option<&Path>) -> io::Result<Self> {
        let within = within.map_or_else(std::env::temp_dir, Path::to_owned);
        remove_abandoned(&within);
        let path = within.join(format!("{PREFIX}{}-{}", std::process::id(), clock::wall().0));
        let lock = create_locked(&path).map_err(|error| failed(&within, &error))?;
        let spool = Self { path: path.clone(), _lock: lock };
        net::run_on_thread("signals".to_owned(), async move {
            if signals::stop_or_hangup().await.is_ok() {
                _ = fs::remove_dir_all(path);
                eprintln!("driftless: interrupted; run the command again to go on");
                std::process::exit(INTERRUPTED);
            }
        })?;
        Ok(spool)
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// The error for a write to the folder.
    pub(super) fn failed(&self, error: &io::Error) -> io::Error {
        failed(&self.path, error)
    }
}

impl Drop for Spool {
    fn drop(&mut self) {
        _ = fs::remove_dir_all(&self.path);
    }
}

/// The lock gets its name only once it is held, so that no other run finds the folder abandoned.
fn create_locked(path: &Path) -> io::Result<File> {
    DirBuilder::new().mode(0o700).create(path)?;
    let draft = path.join(LOCK).with_extension("new");
    let lock = File::create(&draft)?;
    lock.lock()?;
    fs::rename(draft, path.join(LOCK)).map(|()| lock)
}

fn remove_abandoned(within: &Path) {
    for entry in fs::read_dir(within).into_iter().flatten().flatten() {
        let is_spool = entry.file_name().to_string_lossy().starts_with(PREFIX)
            && entry.file_type().is_ok_and(|it| it.is_dir());
        if is_spool && File::open(entry.path().join(LOCK)).is_ok_and(|it| it.try_lock().is_ok()) {
            _ = fs::remove_dir_all(entry.path());
        }
    }
}

fn failed(path: &Path, error: &io::Error) -> io::Error {
    let path = path.display();
    io::Error::other(format!("cannot write to {path}: {error}: choose another --spool-dir"))
}
