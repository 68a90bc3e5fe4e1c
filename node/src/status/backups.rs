//! The backups that this node writes.

use std::sync::Mutex;

use driftless_core::FinalSave;
use driftless_core::command::connection::Saves;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;

use super::lock;
use crate::status::overview::BackupFacts;
use crate::system::clock;

/// Connects the task that writes backups with the engines and the listeners.
#[derive(Debug, Default)]
pub(crate) struct Backups {
    /// `None`: the node has no folder for backups.
    state: Mutex<Option<(Saves, Option<BackupFile>)>>,
    listing: Mutex<Option<BackupListing>>,
    /// Notified when a client asks for a backup.
    pub wanted: Notify,
    final_save: Mutex<FinalSave>,
}

/// A complete backup in the folder.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BackupFile {
    /// Its name within the folder.
    pub name: String,
    /// Its size.
    pub bytes: u64,
    /// Its keys, if this process has written it.
    pub keys: Option<u64>,
}

/// The backups of a node, as it saw them when it last looked at its folder.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct BackupListing {
    pub(crate) folder: String,
    /// The number of all its backups.
    pub(crate) count: usize,
    /// The newest of them, the newest first.
    pub(crate) files: Vec<ListedBackup>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ListedBackup {
    pub(crate) name: String,
    pub(crate) bytes: u64,
    /// The Unix time at which it was complete.
    pub(crate) at_ms: u64,
}

impl Backups {
    /// Notes the content of the folder.
    pub(crate) fn note_listing(&self, listing: BackupListing) {
        *lock(&self.listing) = Some(listing);
    }

    /// `None` if the node has no folder for backups.
    pub(crate) fn listing(&self) -> Option<BackupListing> {
        lock(&self.listing).clone()
    }

    /// Notes the attempts so far, and the newest file.
    pub(crate) fn note(&self, saves: Saves, last: Option<BackupFile>) {
        *lock(&self.state) = Some((saves, last));
    }

    /// Notes what a client has asked for by SHUTDOWN.
    pub(crate) fn wish_at_shutdown(&self, save: FinalSave) {
        *lock(&self.final_save) = save;
    }

    /// The latest such wish.
    #[cfg(not(madsim))]
    pub(crate) fn final_save(&self) -> FinalSave {
        *lock(&self.final_save)
    }

    /// The facts for operators, if the node has a folder for backups.
    pub(crate) fn facts(&self) -> Option<BackupFacts> {
        let (saves, last) = lock(&self.state).clone()?;
        Some(BackupFacts {
            last_at: saves.last_at.map(|at| at.0 / 1_000),
            age_seconds: saves.last_at.map(|at| clock::wall().0.saturating_sub(at.0) / 1_000),
            last_bytes: last.as_ref().map(|file| file.bytes),
            last_keys: last.as_ref().and_then(|file| file.keys),
            last_file: last.map(|file| file.name),
            in_progress: saves.is_in_progress(),
            error: saves.error,
        })
    }
}
