//! Keeps the segments and snapshots that engines have removed, for `restore` and `export --until`.
//!
//! The files in use at a time, and all later ones, give the keys of that time. So it is enough to
//! keep each file for the period after its removal.
//!
//! **Invariant: retained files never cost the node a write.** They count as free space, take at
//! most half of it, and go when the volume is full.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, UNIX_EPOCH};

use super::names::parse_name;
use super::private::create_directory;
use crate::clock;
use crate::throttle::Throttle;

/// Their folder within that of an engine.
pub(super) const RETAINED: &str = "retained";

/// The retained files of all engines of a node.
#[derive(Debug, Default)]
pub(super) struct Retention {
    period: Duration,
    /// `max-disk`.
    limit: u64,
    files: Mutex<Files>,
    shortened: Throttle,
}

#[derive(Debug, Default)]
struct Files {
    /// The sizes, by the Unix time of removal. Each file has that as its time of modification.
    by_age: BTreeMap<(Duration, PathBuf), u64>,
    bytes: u64,
}

impl Retention {
    pub(super) fn new(period: Duration, limit: u64) -> Self {
        Self { period, limit, ..Self::default() }
    }

    /// Takes over the files that earlier runs have retained for an engine.
    pub(super) fn adopt(&self, engine: &Path) -> io::Result<()> {
        let entries = fs::read_dir(engine.join(RETAINED)).into_iter().flatten().flatten();
        for entry in entries.filter(|it| it.file_name().to_str().and_then(parse_name).is_some()) {
            let facts = entry.metadata()?;
            let at = facts.modified()?.duration_since(UNIX_EPOCH).unwrap_or_default();
            self.files().add(at.min(now()), entry.path(), facts.len());
        }
        Ok(())
    }

    /// Moves a file out of the folder of its engine. If that returns false, the caller deletes it.
    pub(super) fn keep(&self, engine: &Path, name: &str) -> bool {
        let moved = || {
            let (from, folder, at) = (engine.join(name), engine.join(RETAINED), now());
            let (file, to) = (File::open(&from)?, folder.join(name));
            let bytes = file.metadata()?.len();
            create_directory(&folder)?;
            file.set_modified(UNIX_EPOCH + at)?;
            // The name of a snapshot may be used again.
            if to.exists() {
                self.files().forget(&to);
            }
            fs::rename(from, &to).map(|()| self.files().add(at, to, bytes))
        };
        let warn = |error: &io::Error| {
            if error.kind() != io::ErrorKind::NotFound {
                tracing::warn!(file = name, %error, "cannot retain a file");
            }
        };
        !self.period.is_zero() && moved().inspect_err(warn).is_ok()
    }

    pub(super) fn bytes(&self) -> u64 {
        self.files().bytes
    }

    /// Gives up the files that are too old or do not fit, for the caller to delete. The node's
    /// files may take `room` bytes of the volume, and those in use take `used`.
    pub(super) fn surplus(&self, room: u64, used: u64) -> Vec<PathBuf> {
        let most = room.min(self.limit).saturating_sub(used) / 2;
        let (Files { by_age, bytes }, mut surplus) = (&mut *self.files(), Vec::new());
        while let Some(oldest) = by_age.first_entry() {
            let age = now().saturating_sub(oldest.key().0);
            if age < self.period && *bytes <= most {
                break;
            }
            if age < self.period && self.shortened.now().is_some() {
                let seconds = age.as_secs();
                tracing::warn!(seconds, "retains less than retention-s, for lack of disk space");
            }
            let ((_, path), size) = oldest.remove_entry();
            *bytes -= size;
            surplus.push(path);
        }
        surplus
    }

    fn files(&self) -> MutexGuard<'_, Files> {
        self.files.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Files {
    fn add(&mut self, at: Duration, path: PathBuf, bytes: u64) {
        self.bytes += bytes;
        self.bytes -= self.by_age.insert((at, path), bytes).unwrap_or(0);
    }

    fn forget(&mut self, path: &Path) {
        self.by_age.retain(|(_, own), _| own != path);
        self.bytes = self.by_age.values().sum();
    }
}

fn now() -> Duration {
    Duration::from_millis(clock::wall().0)
}
