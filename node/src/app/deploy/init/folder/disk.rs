//! Writes files of the folder whole, and keeps those that they replace.

use std::fs::{self, DirBuilder, File, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use driftless::disk::private_draft;

use super::Access;

/// A file gets its name only once it is whole.
const DRAFT: &str = ".draft";
const ARCHIVE: &str = "archive";

/// The place for the files that one commit replaces: `archive/1`, `archive/2`, and so on.
#[derive(Debug)]
pub(super) struct Archive {
    root: PathBuf,
    number: u64,
}

impl Archive {
    pub(super) fn next_in(root: &Path) -> Self {
        Self { root: root.to_owned(), number: numbers_in(root).last().map_or(1, |it| it + 1) }
    }

    /// The places of all commits, the oldest first.
    pub(super) fn all_in(root: &Path) -> Vec<PathBuf> {
        numbers_in(root).iter().map(|it| root.join(ARCHIVE).join(it.to_string())).collect()
    }

    /// Moves a file or a folder here.
    pub(super) fn take(&self, path: &Path) -> Result<(), String> {
        fs::rename(path, self.place_for(path)?).map_err(about(path))
    }

    pub(super) fn copy(&self, path: &Path) -> Result<(), String> {
        fs::copy(path, self.place_for(path)?).map(drop).map_err(about(path))
    }

    fn place_for(&self, path: &Path) -> Result<PathBuf, String> {
        let name = path.strip_prefix(&self.root).expect("a file lies in the folder");
        let mut place = self.root.join(ARCHIVE).join(self.number.to_string()).join(name);
        let parent = place.parent().expect("a place lies in the archive");
        DirBuilder::new().recursive(true).mode(0o700).create(parent).map_err(about(parent))?;
        while place.symlink_metadata().is_ok() {
            place.as_mut_os_string().push(".later");
        }
        Ok(place)
    }
}

pub(super) fn write_whole(path: &Path, text: &str, access: Access) -> Result<(), String> {
    let parent = path.parent().expect("a file lies in the folder");
    let draft = parent.join(DRAFT);
    let write = || {
        let mut file = private_draft(&draft)?;
        file.set_permissions(Permissions::from_mode(access as u32))?;
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        fs::rename(&draft, path)?;
        File::open(parent)?.sync_all()
    };
    write().inspect_err(|_| _ = fs::remove_file(&draft)).map_err(about(path))
}

/// Creates a directory for its owner alone. Returns false if it exists.
pub(super) fn create_directory(path: &Path) -> io::Result<bool> {
    if path.is_dir() {
        return Ok(false);
    }
    DirBuilder::new().mode(0o700).create(path)?;
    fs::set_permissions(path, Permissions::from_mode(0o700)).map(|()| true)
}

/// The names in a directory, in order. A missing one has none.
pub(super) fn names_in(path: &Path) -> Result<Vec<String>, String> {
    let entries = match fs::read_dir(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.map_err(about(path))?,
    };
    let mut names = Vec::new();
    for entry in entries {
        names.extend(entry.map_err(about(path))?.file_name().into_string());
    }
    names.sort_unstable();
    Ok(names)
}

pub(super) fn folders_in(path: &Path) -> Result<Vec<String>, String> {
    let mut names = names_in(path)?;
    names.retain(|name| path.join(name).is_dir());
    Ok(names)
}

pub(super) fn about(path: &Path) -> impl Fn(io::Error) -> String {
    move |error| format!("{}: {error}", path.display())
}

fn numbers_in(root: &Path) -> Vec<u64> {
    let names = names_in(&root.join(ARCHIVE)).unwrap_or_default();
    let mut numbers: Vec<u64> = names.iter().filter_map(|it| it.parse().ok()).collect();
    numbers.sort_unstable();
    numbers
}
