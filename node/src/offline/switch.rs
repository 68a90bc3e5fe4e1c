//! Replaces the files of format 1 in a directory by those of its draft.
//!
//! **Invariant: the first new `node.toml` commits a migration for all its directories.** All drafts
//! are synced before it, and no old file is touched before it. Each later step can be repeated.

use std::path::{Path, PathBuf};
use std::{fs, io};

use driftless_core::EngineId;
use driftless_core::offline::Format;

use super::problem;
use crate::disk::{IDENTITY, Owner, create_directory, engine_folder, sync};
use crate::error::NodeError;

/// The folder of a data directory in which its new files are written.
const DRAFT: &str = "migration";
/// The folder that keeps the old files. It is a data directory of format 1.
pub(super) const KEPT: &str = crate::disk::FORMAT_1_FOLDER;

pub(super) fn draft_of(path: &Path) -> PathBuf {
    path.join(DRAFT)
}

/// Whether a directory has its new `node.toml`, but perhaps old files.
pub(super) fn is_unfinished(path: &Path) -> bool {
    let is_new = |owner: Owner| owner.format == Format::Current;
    draft_of(path).exists() && Owner::read(path).ok().flatten().is_some_and(is_new)
}

pub(super) fn refuse_unfinished(path: &Path) -> Result<(), NodeError> {
    let text = "its migration from format 1 was interrupted: start its node once";
    if is_unfinished(path) { Err(problem(path, text)) } else { Ok(()) }
}

/// Removes the draft of a migration that was not committed.
pub(super) fn discard(path: &Path) -> io::Result<()> {
    match fs::remove_dir_all(draft_of(path)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed.and_then(|()| sync(path)),
    }
}

/// Gives a directory of format 1 the `node.toml` of its draft. The old program refuses it then.
pub(super) fn commit(path: &Path) -> io::Result<()> {
    let kept = path.join(KEPT);
    create_directory(&kept)?;
    fs::copy(path.join(IDENTITY), kept.join(IDENTITY))?;
    sync(&kept.join(IDENTITY))?;
    rename(&draft_of(path).join(IDENTITY), &path.join(IDENTITY), &kept)
}

/// Exchanges the folders of the engines in a committed directory. The empty draft stays, so that
/// the node waits for the end of the migration.
pub(super) fn exchange(path: &Path, engines: u8) -> io::Result<()> {
    let draft = draft_of(path);
    let kept = path.join(KEPT);
    for name in (0..engines).map(|engine| engine_folder(EngineId(engine))) {
        if !draft.join(&name).try_exists()? {
            continue;
        }
        if path.join(&name).try_exists()? {
            rename(&path.join(&name), &kept.join(&name), path)?;
        }
        rename(&draft.join(&name), &path.join(&name), &kept)?;
    }
    Ok(())
}

/// Renames durably, once the entries of the folder `after` are durable.
fn rename(from: &Path, to: &Path, after: &Path) -> io::Result<()> {
    sync(after)?;
    fs::rename(from, to)?;
    [to, from].into_iter().filter_map(Path::parent).try_for_each(sync)
}
