//! Replaces the logs of a data directory by new ones, which were written into a draft.
//!
//! **Invariant: a draft whose name has the number of engines in `node.toml` is committed.** Each
//! step that puts it in place can be repeated.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use driftless_core::EngineId;

use super::{LogFolder, engine_folder};
use crate::error::NodeError;

/// The folder in which the logs for a number of engines are written.
pub(crate) fn draft_of(path: &Path, engines: u8) -> PathBuf {
    path.join(format!("for-{engines}-engines"))
}

/// Refuses a directory whose `node.toml` names `engines` engines that are not all in place.
pub(super) fn refuse_unfinished(path: &Path, engines: u8) -> Result<(), NodeError> {
    if !draft_of(path, engines).exists() {
        return Ok(());
    }
    let problem = "a change of its engines was interrupted: run `driftless serve` on it once";
    Err(NodeError::Directory { path: path.to_owned(), problem: problem.into() })
}

/// Puts the draft for the `engines` of `node.toml` in place, if there is one. Removes all drafts.
pub(crate) fn finish_drafts(path: &Path, engines: u8) -> io::Result<()> {
    // A process that was killed may have left its last step unsynced.
    sync(path)?;
    let draft = draft_of(path, engines);
    let is_committed = draft.try_exists()?;
    for engine in (0..u8::MAX).filter(|_| is_committed) {
        let [new, old] = [&draft, path].map(|it| it.join(engine_folder(EngineId(engine))));
        if new.try_exists()? {
            set_aside(path, &old)?;
            fs::rename(&new, &old)?;
            sync(path).and_then(|()| sync(&draft))?;
        } else if engine >= engines {
            set_aside(path, &old)?;
        }
    }
    (1..=u8::MAX).try_for_each(|count| remove_folder(&draft_of(path, count)))
}

/// Makes the folder of an engine a former one, if it exists. The node retains its files or deletes
/// them, like all that an engine has removed.
fn set_aside(path: &Path, folder: &Path) -> io::Result<()> {
    if !folder.try_exists()? {
        return Ok(());
    }
    let mut names = (0..u32::MAX).map(|number| path.join(LogFolder::Former(number).name()));
    fs::rename(folder, names.find(|it| !it.exists()).expect("no directory has them all"))?;
    sync(path)
}

/// Removes a folder durably, if it exists.
pub(super) fn remove_folder(folder: &Path) -> io::Result<()> {
    match fs::remove_dir_all(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed.and_then(|()| folder.parent().map_or(Ok(()), sync)),
    }
}

pub(crate) fn sync(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}
