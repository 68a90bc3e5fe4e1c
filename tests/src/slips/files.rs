//! The files of a data directory that a slip hits.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fs, io};

/// A kind of files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Files {
    Logs,
    Snapshots,
    /// The folders of the engines.
    Engines,
    /// `node.toml`.
    Identity,
    /// All that is in the directory.
    Contents,
    Directory,
}

impl Files {
    /// Those of a data directory.
    pub(super) fn within(self, directory: &Path) -> io::Result<Vec<PathBuf>> {
        let of_engines = |extension: &str| {
            let mut found = Vec::new();
            for engine in Self::Engines.within(directory)? {
                found.extend(entries(&engine)?);
            }
            found.retain(|path| path.extension().is_some_and(|it| it == extension));
            Ok(found)
        };
        match self {
            Self::Logs => of_engines("log"),
            Self::Snapshots => of_engines("snap"),
            Self::Engines => Ok(["engine-0", "engine-1"].map(|it| directory.join(it)).into()),
            Self::Identity => Ok(vec![directory.join("node.toml")]),
            Self::Contents => entries(directory),
            Self::Directory => Ok(vec![directory.to_owned()]),
        }
    }
}

/// The bytes of all files below a path.
pub(super) type Contents = BTreeMap<PathBuf, Vec<u8>>;

/// Reads the files below some paths. One that a running node removes meanwhile is left out.
pub(super) fn read_all(paths: &[PathBuf]) -> io::Result<Contents> {
    let mut all = Contents::new();
    for path in paths {
        if path.is_dir() {
            all.extend(read_all(&entries(path)?)?);
        } else if let Some(bytes) = unless_gone(fs::read(path))? {
            all.insert(path.clone(), bytes);
        }
    }
    Ok(all)
}

/// Writes files, each to the path that `place` gives it.
pub(super) fn write_all(contents: &Contents, place: impl Fn(&Path) -> PathBuf) -> io::Result<()> {
    for (path, bytes) in contents {
        let path = place(path);
        fs::create_dir_all(path.parent().expect("a file is in a folder"))?;
        fs::write(path, bytes)?;
    }
    Ok(())
}

/// Removes a file or a folder, if it exists. A running node may add files meanwhile.
pub(super) fn remove(path: &Path) -> io::Result<()> {
    loop {
        let removed = if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) };
        if !removed.as_ref().is_err_and(|it| it.kind() == io::ErrorKind::DirectoryNotEmpty) {
            return unless_gone(removed).map(drop);
        }
    }
}

pub(super) fn unless_gone<T>(outcome: io::Result<T>) -> io::Result<Option<T>> {
    match outcome {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        outcome => outcome.map(Some),
    }
}

fn entries(folder: &Path) -> io::Result<Vec<PathBuf>> {
    fs::read_dir(folder)?.map(|entry| Ok(entry?.path())).collect()
}
