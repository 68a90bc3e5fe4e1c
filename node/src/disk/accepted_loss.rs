//! Remembers the damage that an operator has accepted, until snapshots have replaced the damaged
//! files. So a node that ends before that starts again without `--accept-loss`.
//!
//! **Invariant: the file excuses only the damage that it lists.**

use std::path::{Path, PathBuf};
use std::{fs, io};

use driftless_core::{Engine, EngineId, Event};

use super::claim::replace;
use super::{create_directory, engine_folder, file_name};

pub(super) const FILE: &str = "accepted-loss";

/// The file of one engine.
#[derive(Debug, Default)]
pub(crate) struct AcceptedLoss {
    folder: PathBuf,
    /// Its text, if it exists.
    listed: Option<String>,
}

impl AcceptedLoss {
    /// Reads the file. A damaged one excuses nothing.
    pub(crate) fn read(data_dir: &Path, engine: EngineId) -> Self {
        let folder = data_dir.join(engine_folder(engine));
        Self { listed: fs::read_to_string(folder.join(FILE)).ok(), folder }
    }

    /// Whether an earlier start has accepted a loss, and may not have saved the remaining keys.
    pub(crate) fn is_pending(&self) -> bool {
        self.listed.is_some()
    }

    /// Accepts the damage in the events of a recovery.
    pub(crate) fn accept(&mut self, events: &[Event]) {
        if !events.iter().any(|it| matches!(it, Event::Damaged { .. } | Event::LossAccepted { .. }))
        {
            return;
        }
        let text: String = events.iter().filter_map(describe).map(|line| line + "\n").collect();
        match create_directory(&self.folder).and_then(|()| replace(&self.folder, FILE, &text)) {
            Ok(()) => self.listed = Some(text),
            Err(error) => tracing::warn!(%error, "cannot store that the loss is accepted"),
        }
    }

    /// Fails if a recovery that relied on the file has found further damage.
    pub(crate) fn check(&self, events: &[Event]) -> Result<(), String> {
        let Some(listed) = &self.listed else { return Ok(()) };
        let is_new = |line: &String| listed.lines().all(|it| it != line);
        events.iter().filter_map(describe).find(is_new).map_or(Ok(()), |damage| {
            Err(format!(
                "it has more damage than was accepted: restore a backup, or start once more with \
                 --accept-loss ({damage})"
            ))
        })
    }

    /// Removes the file once the engine's disk needs it no more.
    #[inline]
    pub(crate) fn remove_if_saved(&mut self, engine: &Engine) {
        if self.listed.take_if(|_| !engine.has_unsaved_loss()).is_some()
            && let Err(error) = fs::remove_file(self.folder.join(FILE))
            && error.kind() != io::ErrorKind::NotFound
        {
            tracing::warn!(file = FILE, %error, "cannot remove a file");
        }
    }
}

fn describe(event: &Event) -> Option<String> {
    match *event {
        Event::Damaged { file, offset } => {
            Some(format!("{} is damaged or missing from byte {offset}", file_name(file)))
        }
        Event::LossAccepted { partition, entries, chunks } if entries > 0 || chunks > 0 => {
            Some(format!("partition {} lacks {entries} entries and {chunks} chunks", partition.0))
        }
        _ => None,
    }
}
