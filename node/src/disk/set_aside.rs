//! Keeps the files of a node as they are, before an accepted loss replaces some of its entries.
//!
//! The result is a data directory within the node's own, for `driftless export`. It shares the
//! finished files by hard links, so it takes room only once the node has replaced those.

use std::fs::{self, DirBuilder};
use std::io::{self, ErrorKind};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use driftless_core::{EngineId, FileId};

use super::{IDENTITY, create_directory, engine_folder, file_name, parse_name, sync};

/// The folder with one such directory for each time.
const SET_ASIDE: &str = "set-aside";

/// Whether a node keeps any such directory.
pub(super) fn has_files_aside(data_dir: &Path) -> bool {
    fs::read_dir(data_dir.join(SET_ASIDE)).is_ok_and(|mut entries| entries.next().is_some())
}

/// Returns the new directory.
pub(super) fn set_aside(data_dir: &Path) -> io::Result<PathBuf> {
    let aside = create_numbered(&data_dir.join(SET_ASIDE))?;
    let engines = (0..=u8::MAX).map(|engine| engine_folder(EngineId(engine)));
    for folder in engines.filter(|folder| data_dir.join(folder).is_dir()) {
        keep_log(&data_dir.join(&folder), &aside.join(&folder))?;
    }
    // Only with this file is it a data directory.
    copy(&data_dir.join(IDENTITY), &aside.join(IDENTITY))?;
    sync(&aside)?;
    Ok(aside)
}

/// Creates the folder with the lowest free number. Another engine may do the same meanwhile.
fn create_numbered(parent: &Path) -> io::Result<PathBuf> {
    create_directory(parent)?;
    let mut number = 1_u32;
    loop {
        let folder = parent.join(number.to_string());
        match DirBuilder::new().mode(0o700).create(&folder) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => number += 1,
            created => return created.and_then(|()| sync(parent)).map(|()| folder),
        }
    }
}

/// Keeps the files of one engine, which goes on writing and removing them.
fn keep_log(from: &Path, to: &Path) -> io::Result<()> {
    create_directory(to)?;
    let files = files_in(from)?;
    let newest = files.iter().copied().filter(|file| matches!(file, FileId::Segment(_))).max();
    for file in files.into_iter().filter(|file| Some(*file) != newest) {
        link(from, to, file)?;
    }
    // This segment gets the records that void the entries.
    if let Some(name) = newest.map(file_name) {
        copy(&from.join(&name), &to.join(&name))?;
    }
    // The copy may name a snapshot that has begun since the listing.
    for file in files_in(from)?.into_iter().filter(|file| matches!(file, FileId::Snapshot { .. })) {
        link(from, to, file)?;
    }
    sync(to)
}

fn files_in(folder: &Path) -> io::Result<Vec<FileId>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(folder)? {
        files.extend(entry?.file_name().to_str().and_then(parse_name));
    }
    Ok(files)
}

/// A file that is gone since the listing was no longer needed.
fn link(from: &Path, to: &Path, file: FileId) -> io::Result<()> {
    let name = file_name(file);
    match fs::hard_link(from.join(&name), to.join(&name)) {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::AlreadyExists) => {
            Ok(())
        }
        // Some file systems have no hard links.
        linked => linked.or_else(|_| copy(&from.join(&name), &to.join(&name))),
    }
}

fn copy(from: &Path, to: &Path) -> io::Result<()> {
    fs::copy(from, to)?;
    sync(to)
}
