//! Saves the keys of a node whose files were lost or replaced while it ran. Its engines write a new
//! data directory within the old one, which then takes the place of the lost logs.
//!
//! **Invariant: a rescue replaces only what is left of the node's own files.** Beside any others it
//! stays in its folder, and the node does not start until an operator has chosen.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use driftless_core::EngineId;

use super::claim::{IDENTITY, LOCK, lock_directory, replace};
use super::drafts::{draft_of, finish_drafts, remove_folder, sync};
use super::errors::with_advice;
use super::inventory::Fate;
use super::{Directory, Disk as _, Ledger, create_directory, engine_folder};
use crate::error::NodeError;
use crate::system;
use crate::system::clock;

/// The new data directory. Its `node.toml` is written last.
pub(super) const RESCUED: &str = "rescued";
/// An empty file that a rescue leaves for the next start.
const SIGN: &str = "was-rescued";

/// What a node has noticed, and what it still knows of its small files.
#[derive(Debug, Default)]
pub(super) struct Loss {
    /// The first file with the worst fate.
    worst: Option<(Fate, String)>,
    /// The engines whose files are not intact.
    engines: BTreeSet<EngineId>,
    /// Whether each engine has written its keys.
    pub(super) outcomes: BTreeMap<EngineId, io::Result<()>>,
    /// The last text of `node.toml` and of the files beside it.
    pub(super) texts: BTreeMap<&'static str, String>,
}

impl Loss {
    pub(super) fn note(&mut self, engine: Option<EngineId>, fate: Fate, file: String) {
        self.engines.extend(engine);
        if self.worst.as_ref().is_none_or(|(worst, _)| fate > *worst) {
            self.worst = Some((fate, file));
        }
    }

    /// The file that has caused the alarm.
    pub(super) fn file(&self) -> &str {
        &self.worst.as_ref().expect("an alarm has a cause").1
    }

    fn is_total(&self) -> bool {
        self.outcomes.values().all(Result::is_err)
    }
}

/// The rescue of one data directory.
#[derive(Debug)]
pub(super) struct Rescue {
    path: PathBuf,
    engines: u8,
    /// The volume that the directory was on at the start.
    device: u64,
    mount: Option<u64>,
    history: Arc<Ledger>,
}

impl Rescue {
    pub(super) fn new(path: &Path, engines: u8, history: Arc<Ledger>) -> io::Result<Self> {
        let device = fs::metadata(path)?.dev();
        let mount = system::mount_of(path);
        Ok(Self { path: std::path::absolute(path)?, engines, device, mount, history })
    }

    /// Lets `write` fill the new folder of an engine. Nothing of it stays after an error.
    pub(super) fn write(
        &self,
        engine: EngineId,
        write: impl FnOnce(&mut Directory) -> io::Result<()>,
    ) -> io::Result<()> {
        if !self.is_on_its_volume(&self.path) {
            return Ok(());
        }
        if self.folder().join(IDENTITY).try_exists()? {
            return Err(io::Error::other(format!("the folder {RESCUED} holds other keys")));
        }
        let folder = self.folder().join(engine_folder(engine));
        remove_folder(&folder)?;
        let written = Directory::open(&folder).and_then(|mut disk| {
            write(&mut disk)?;
            disk.sync_all()
        });
        written.inspect_err(|_| _ = remove_folder(&folder))
    }

    /// Completes the rescue after the last engine. Returns the cause, and the next step.
    pub(super) fn finish(&self, loss: &Loss) -> String {
        let (fate, file) = loss.worst.as_ref().expect("an alarm has a cause");
        if !self.is_on_its_volume(&self.path) {
            return "its volume was unmounted or covered while the node ran, so it stops: mount \
                    that volume again, and start the node"
                .to_owned();
        }
        let cause = match fate {
            Fate::Lost => format!("{file} was deleted or emptied while the node ran"),
            Fate::Replaced => format!("{file} was replaced while the node ran"),
        };
        // A folder on a volume of its own cannot be exchanged.
        let is_movable = |id: &EngineId| self.is_on_its_volume(&self.path.join(engine_folder(*id)));
        let stays_apart = *fate == Fate::Replaced || !loss.engines.iter().all(is_movable);
        let finished = if stays_apart { self.complete(loss) } else { self.put_in_place(loss) };
        let needed =
            loss.outcomes.iter().filter(|(id, _)| stays_apart || loss.engines.contains(id));
        let mut outcomes = needed.map(|(_, outcome)| outcome).chain([&finished]);
        match outcomes.find_map(|outcome| outcome.as_ref().err()) {
            Some(error) => format!(
                "{cause}, and it cannot write its keys again: {}. Then put the files back, or let \
                 other nodes or a backup replace them",
                with_advice(error)
            ),
            None if stays_apart => format!("{cause}, so it stops. {}", choice(&self.path)),
            None => format!("{cause}, so it has written its keys again: start it again"),
        }
    }

    /// Makes the folder a data directory of its own.
    fn complete(&self, loss: &Loss) -> io::Result<()> {
        if loss.is_total() {
            return Ok(());
        }
        replace(&self.folder(), SIGN, "")?;
        write_texts(&self.folder(), loss)
    }

    fn put_in_place(&self, loss: &Loss) -> io::Result<()> {
        create_directory(&self.path)?;
        // The lock of this process has gone with its file.
        let lacks_lock = !self.path.join(LOCK).try_exists()?;
        let lock = lacks_lock.then(|| lock_directory(&self.path, true)).transpose();
        let _held = lock.map_err(io::Error::other)?;
        write_texts(&self.path, loss)?;
        if loss.is_total() {
            return Ok(());
        }
        replace(&self.path, SIGN, "")?;
        for intact in (0..self.engines).map(EngineId).filter(|it| !loss.engines.contains(it)) {
            remove_folder(&self.folder().join(engine_folder(intact)))?;
        }
        if !loss.engines.is_empty() {
            self.history.note_gap(clock::wall());
            self.history.save();
        }
        fs::rename(self.folder(), draft_of(&self.path, self.engines))?;
        finish_drafts(&self.path, self.engines)
    }

    /// Whether a path is on the volume of the directory, or would be created there.
    fn is_on_its_volume(&self, path: &Path) -> bool {
        let Some(nearest) = path.ancestors().find(|path| path.exists()) else { return false };
        fs::metadata(nearest).is_ok_and(|facts| facts.dev() == self.device)
            && system::mount_of(nearest) == self.mount
    }

    fn folder(&self) -> PathBuf {
        self.path.join(RESCUED)
    }
}

/// Refuses a directory with two sets of keys.
pub(super) fn refuse_beside_rescue(path: &Path) -> Result<(), NodeError> {
    let problem = match path.join(RESCUED).join(IDENTITY).try_exists() {
        Ok(false) => return Ok(()),
        // An operator's file may have that name.
        Err(error) if error.kind() == io::ErrorKind::NotADirectory => return Ok(()),
        Ok(true) => format!("its files were replaced while a node ran. {}", choice(path)),
        Err(error) => format!("cannot read {RESCUED}: {}", with_advice(&error)),
    };
    Err(NodeError::Directory { path: path.to_owned(), problem })
}

/// Says at the first start after a rescue where the keys come from.
pub(super) fn report_rescue(path: &Path) {
    if fs::remove_file(path.join(SIGN)).is_ok() {
        tracing::warn!(
            path = %path.display(),
            "starts with keys that it has saved when its files were deleted or replaced: to begin \
             empty, stop the node before you delete its directory"
        );
    }
}

fn choice(path: &Path) -> String {
    format!(
        "The keys of that run are in {}: put that folder in the place of the data directory, or \
         delete it to go on with the other files. If it lacks the folder of an engine, keep the old one",
        path.join(RESCUED).display()
    )
}

/// Writes the small files that a data directory lacks, and `node.toml` last.
fn write_texts(path: &Path, loss: &Loss) -> io::Result<()> {
    let (identity, others): (Vec<_>, Vec<_>) =
        loss.texts.iter().partition(|(name, _)| **name == IDENTITY);
    for (name, text) in others.into_iter().chain(identity) {
        if !fs::metadata(path.join(name)).is_ok_and(|facts| facts.len() > 0) {
            replace(path, name, text)?;
        }
    }
    sync(path)
}
