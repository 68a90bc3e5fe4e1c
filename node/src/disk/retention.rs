//! Keeps the segments and snapshots that engines have removed, for `restore` and `export --until`.
//!
//! The files in use at a time, and all later ones, give the keys of that time. So it is enough to
//! keep each file for the period after its removal. A flush [pins] the files that were in use, and
//! the later of the two deadlines holds.
//!
//! **Invariant: retained files never cost the node a write.** They count as free space, take at
//! most half of it, and go when the volume is full.

mod ledger;
mod pins;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, UNIX_EPOCH};

use driftless_core::{AppliedFlush, EngineId, FileId, PartitionId, WallTime};

use super::live::{names_in, unix_ms};
use super::log_folder::{LogFolder, RETAINED};
use super::names::file_name;
use super::private::create_directory;
use crate::system::clock;
pub(super) use ledger::LEDGER;
pub(crate) use ledger::Ledger;
pub(super) use pins::PINS;
use pins::Pins;

/// The retained files of all engines of a node.
#[derive(Debug, Default)]
pub struct Retention {
    path: PathBuf,
    policy: Policy,
    /// By the folder of their log.
    pins: BTreeMap<PathBuf, Pins>,
    files: Mutex<Files>,
    pub(crate) ledger: Arc<Ledger>,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Policy {
    /// `retention-s`.
    pub(super) period: Duration,
    /// `flush-retention-s`.
    pub(super) after_flush: Duration,
    /// `max-disk`.
    pub(super) limit: u64,
}

#[derive(Debug, Default)]
struct Files {
    by_deadline: BTreeMap<(WallTime, PathBuf), Retained>,
    bytes: u64,
    /// The last measurement.
    measured: DiskUse,
}

/// The bytes that the logs and snapshots of a node take on its disk.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct DiskUse {
    /// All files, the retained ones included.
    pub(crate) total: u64,
    pub(crate) retained: u64,
}

#[derive(Clone, Copy, Debug)]
struct Retained {
    file: FileId,
    bytes: u64,
    /// The file has this as its time of modification.
    removed_at: WallTime,
    /// The end of its pin.
    pinned_until: Option<WallTime>,
}

impl Retention {
    /// Takes over the files that earlier runs have retained in a data directory.
    pub(super) fn open(path: &Path, engines: u8, policy: Policy) -> Self {
        let folders = LogFolder::all(path, engines).map(|it| path.join(it.name()));
        let pins = folders.map(|it| (it.clone(), Pins::read(it, policy.after_flush))).collect();
        let mut this = Self { path: path.to_owned(), policy, pins, ..Self::default() };
        this.pins.keys().for_each(|folder| this.adopt(folder));
        this.ledger = Arc::new(Ledger::open(path, this.oldest_removal()));
        for former in LogFolder::former_in(path) {
            if let Err(error) = this.retire(&path.join(former.name())) {
                tracing::warn!(folder = former.name(), %error, "old files stay until the next start");
            }
        }
        this
    }

    /// An engine has applied a flush. Call this before the disk work of that turn.
    pub(crate) fn note_flush(&self, engine: EngineId, flush: AppliedFlush) {
        let folder = self.path.join(LogFolder::Engine(engine).name());
        self.pins.get(&folder).inspect(|pins| pins.note(flush));
        self.ledger.note_applied(flush.at);
    }

    /// `flush-retention-s`.
    pub(crate) fn after_flush(&self) -> Duration {
        self.policy.after_flush
    }

    /// The Unix time from which each flush that this node has applied still has its files.
    pub(crate) fn flushes_kept_from_ms(&self) -> u64 {
        let expired = clock::wall().0.saturating_sub(self.after_flush().as_millis() as u64);
        expired.max(self.ledger.flushes_whole_from_ms())
    }

    /// A snapshot in the folder of an engine is about to be synced.
    pub(super) fn before_snapshot(&self, folder: &Path) {
        self.pins.get(folder).inspect(|pins| pins.settle());
    }

    /// Moves a file out of the folder of its log. If that returns false, the caller deletes it.
    pub(super) fn keep(&self, folder: &Path, file: FileId) -> bool {
        let pinned_until = self.pins.get(folder).and_then(|pins| pins.deadline(file));
        let retained = Retained { file, bytes: 0, removed_at: clock::wall(), pinned_until };
        if self.deadline(&retained) > retained.removed_at {
            match self.move_aside(folder, retained) {
                Ok(()) => return true,
                Err(error) if error.kind() == io::ErrorKind::NotFound => return false,
                Err(error) => {
                    tracing::warn!(file = file_name(file), %error, "cannot retain a file");
                }
            }
        }
        self.note_loss(&retained);
        false
    }

    pub(super) fn bytes(&self) -> u64 {
        lock(&self.files).bytes
    }

    /// What the files took at the last call of [`Self::surplus`].
    pub(crate) fn disk_use(&self) -> DiskUse {
        lock(&self.files).measured
    }

    /// Gives up the files that are too old or do not fit, for the caller to delete. The node's
    /// files may take `headroom` bytes of the volume, and those in use take `used`.
    pub(super) fn surplus(&self, headroom: u64, used: u64) -> Vec<PathBuf> {
        let max = headroom.min(self.policy.limit).saturating_sub(used) / 2;
        let now = clock::wall();
        let Files { by_deadline, bytes, measured } = &mut *lock(&self.files);
        let mut surplus = Vec::new();
        while let Some(first) = by_deadline.first_entry() {
            let is_early = now < first.key().0;
            if is_early && *bytes <= max {
                break;
            }
            let ((_, path), retained) = first.remove_entry();
            if is_early {
                let others = tracing::field::Empty;
                let seconds = now.0.saturating_sub(retained.removed_at.0) / 1_000;
                if retained.pinned_until > Some(now) {
                    tracing::warn!(
                        others,
                        "retains less than flush-retention-s, for lack of disk space"
                    );
                } else {
                    tracing::warn!(
                        seconds,
                        others,
                        "retains less than retention-s, for lack of disk space"
                    );
                }
            }
            *bytes -= retained.bytes;
            self.note_loss(&retained);
            surplus.push(path);
        }
        *measured = DiskUse { total: used + *bytes, retained: *bytes };
        surplus
    }

    fn adopt(&self, folder: &Path) {
        for file in names_in(&folder.join(RETAINED)).unwrap_or_default() {
            let path = folder.join(RETAINED).join(file_name(file));
            let Ok(facts) = path.metadata() else { continue };
            let removed_at = WallTime(facts.modified().map_or(0, unix_ms)).min(clock::wall());
            let pinned_until = self.pins[folder].deadline(file);
            self.add(path, Retained { file, bytes: facts.len(), removed_at, pinned_until });
        }
    }

    /// Files without a pin go in the order of their removal, so no later one is missing.
    fn oldest_removal(&self) -> WallTime {
        let files = lock(&self.files);
        let unpinned = files.by_deadline.values().filter(|it| it.pinned_until.is_none());
        unpinned.map(|it| it.removed_at).min().unwrap_or_else(clock::wall)
    }

    /// Treats the files of a former engine as removed. Its folder goes once it retains none.
    fn retire(&self, folder: &Path) -> io::Result<()> {
        for file in names_in(folder)?.into_iter().filter(|file| !self.keep(folder, *file)) {
            fs::remove_file(folder.join(file_name(file)))?;
        }
        if names_in(&folder.join(RETAINED))?.is_empty() {
            fs::remove_dir_all(folder)?;
        }
        Ok(())
    }

    fn move_aside(&self, folder: &Path, retained: Retained) -> io::Result<()> {
        let name = file_name(retained.file);
        let aside = folder.join(RETAINED);
        let from = folder.join(&name);
        let to = aside.join(name);
        let file = File::open(&from)?;
        let bytes = file.metadata()?.len();
        create_directory(&aside)?;
        file.set_modified(UNIX_EPOCH + Duration::from_millis(retained.removed_at.0))?;
        // The name of a snapshot may be used again.
        if to.exists() {
            lock(&self.files).forget(&to);
        }
        fs::rename(from, &to).map(|()| self.add(to, Retained { bytes, ..retained }))
    }

    fn add(&self, path: PathBuf, retained: Retained) {
        let Files { by_deadline, bytes, .. } = &mut *lock(&self.files);
        let replaced = by_deadline.insert((self.deadline(&retained), path), retained);
        *bytes = *bytes + retained.bytes - replaced.map_or(0, |it| it.bytes);
    }

    fn deadline(&self, retained: &Retained) -> WallTime {
        after(retained.removed_at, self.policy.period)
            .max(retained.pinned_until.unwrap_or_default())
    }

    fn note_loss(&self, &Retained { file, removed_at, pinned_until, .. }: &Retained) {
        // The copies of the ring and of the users hold no keys.
        if !matches!(file, FileId::Snapshot { partition, .. } if partition > PartitionId::MAX) {
            self.ledger.note_gap(removed_at);
            if let Some(WallTime(until)) = pinned_until {
                let flushed = until.saturating_sub(self.after_flush().as_millis() as u64);
                self.ledger.note_lost_flush(WallTime(flushed));
            }
        }
    }
}

impl Files {
    fn forget(&mut self, path: &Path) {
        self.by_deadline.retain(|(_, own), _| own != path);
        self.bytes = self.by_deadline.values().map(|it| it.bytes).sum();
    }
}

fn after(WallTime(time): WallTime, period: Duration) -> WallTime {
    WallTime(time.saturating_add(period.as_millis() as u64))
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
