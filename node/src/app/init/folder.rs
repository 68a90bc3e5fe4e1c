//! The folder of a cluster. No file in it is ever overwritten: the second version of `haproxy.cfg`
//! is `haproxy.2.cfg`, and the highest number counts.

use std::fs::{self, DirBuilder, File, Permissions, TryLockError};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use driftless::disk::private_draft;

use super::plan;
use crate::app::Failure;

/// A file gets its name only once it is whole.
const DRAFT: &str = ".draft";

/// Who may read a file, under any umask.
#[derive(Clone, Copy, Debug)]
pub(super) enum Access {
    Owner = 0o600,
    Anybody = 0o644,
}

/// Collects new files, and writes all or none of them. Names are relative to the folder.
#[derive(Debug)]
pub(super) struct Folder {
    root: PathBuf,
    pending: Vec<Pending>,
    /// Keeps a second `init` out.
    _lock: File,
}

#[derive(Debug)]
struct Pending {
    /// The name without a version.
    name: String,
    path: PathBuf,
    text: String,
    access: Access,
}

impl Folder {
    /// A new or empty folder.
    pub(super) fn create(root: &Path) -> Result<Self, Failure> {
        if let Some(parent) = root.parent() {
            fs::create_dir_all(parent).map_err(about(parent))?;
        }
        create_directory(root).map_err(about(root))?;
        let mut folder = Self::lock(root)?;
        let shown = root.display();
        if folder.has(plan::FILE)? {
            let advice = "use --found, --add or --renew, or another --dir for another cluster";
            return Err(format!("{shown} has a cluster already: {advice}").into());
        }
        if fs::read_dir(root).map_err(about(root))?.next().is_some() {
            let advice = "choose another --dir, or delete it if an interrupted `init` has left it";
            return Err(format!("{shown} is not empty: {advice}").into());
        }
        folder.put(".gitignore", "# This folder has secrets.\n*\n".to_owned(), Access::Anybody)?;
        Ok(folder)
    }

    /// A folder that `init` has written.
    pub(super) fn open(root: &Path) -> Result<Self, Failure> {
        if newest_version(&root.join(plan::FILE))?.is_none() {
            let advice = "give the folder that `driftless init` has written as --dir";
            return Err(format!("{} has no {}: {advice}", root.display(), plan::FILE).into());
        }
        Self::lock(root)
    }

    fn lock(root: &Path) -> Result<Self, Failure> {
        let lock = File::open(root).map_err(about(root))?;
        // Some network file systems have no locks, which is no reason to refuse them.
        if matches!(lock.try_lock(), Err(TryLockError::WouldBlock)) {
            return Err(format!("another `driftless init` is using {}", root.display()).into());
        }
        Ok(Self { root: root.to_owned(), pending: Vec::new(), _lock: lock })
    }

    pub(super) fn has(&self, name: &str) -> Result<bool, Failure> {
        Ok(self.pending(name).is_some() || newest_version(&self.root.join(name))?.is_some())
    }

    /// The path of the newest version, which may be missing.
    pub(super) fn path(&self, name: &str) -> Result<PathBuf, Failure> {
        if let Some(pending) = self.pending(name) {
            return Ok(pending.path.clone());
        }
        let first = self.root.join(name);
        Ok(with_version(&first, newest_version(&first)?.unwrap_or(1)))
    }

    /// The text of the newest version.
    pub(super) fn read(&self, name: &str) -> Result<Option<String>, Failure> {
        if let Some(pending) = self.pending(name) {
            return Ok(Some(pending.text.clone()));
        }
        if !self.has(name)? {
            return Ok(None);
        }
        let path = self.path(name)?;
        Ok(Some(fs::read_to_string(&path).map_err(about(&path))?))
    }

    pub(super) fn refuse_existing(&self, name: &str) -> Result<(), Failure> {
        let path = self.root.join(name);
        if path.symlink_metadata().is_ok() {
            return Err(format!("{} exists already: move it away", path.display()).into());
        }
        Ok(())
    }

    /// Adds a version of a file, unless the newest one has this text.
    pub(super) fn put(&mut self, name: &str, text: String, access: Access) -> Result<(), Failure> {
        assert!(self.pending(name).is_none(), "a step writes each file once");
        if self.read(name)?.as_ref() == Some(&text) {
            return Ok(());
        }
        let first = self.root.join(name);
        let version = newest_version(&first)?.map_or(1, |it| it.saturating_add(1));
        let path = with_version(&first, version);
        self.pending.push(Pending { name: name.to_owned(), path, text, access });
        Ok(())
    }

    /// Writes the files in their order, and returns their paths.
    pub(super) fn commit(self) -> Result<Vec<PathBuf>, Failure> {
        let mut created = Vec::new();
        if let Err(error) = self.pending.iter().try_for_each(|it| it.write(&mut created)) {
            for path in created.iter().rev() {
                let _ = fs::remove_file(path).or_else(|_| fs::remove_dir(path));
            }
            return Err(format!("{error}; nothing was written").into());
        }
        Ok(self.pending.into_iter().map(|it| it.path).collect())
    }

    fn pending(&self, name: &str) -> Option<&Pending> {
        self.pending.iter().find(|it| it.name == name)
    }
}

impl Pending {
    /// Notes each path that it creates.
    fn write(&self, created: &mut Vec<PathBuf>) -> Result<(), String> {
        let parent = self.path.parent().expect("a file lies in the folder");
        if create_directory(parent).map_err(about(parent))? {
            created.push(parent.to_owned());
        }
        if self.path.symlink_metadata().is_ok() {
            return Err(format!("{} exists already", self.path.display()));
        }
        let draft = parent.join(DRAFT);
        created.extend([draft.clone(), self.path.clone()]);
        let write = || {
            let mut file = private_draft(&draft)?;
            file.set_permissions(Permissions::from_mode(self.access as u32))?;
            file.write_all(self.text.as_bytes())?;
            file.sync_all()?;
            fs::rename(&draft, &self.path)?;
            File::open(parent)?.sync_all()
        };
        write().map_err(about(&self.path))
    }
}

/// Creates a directory for its owner alone. Returns false if it exists.
fn create_directory(path: &Path) -> io::Result<bool> {
    if path.is_dir() {
        return Ok(false);
    }
    DirBuilder::new().mode(0o700).create(path)?;
    fs::set_permissions(path, Permissions::from_mode(0o700)).map(|()| true)
}

fn with_version(first: &Path, version: u32) -> PathBuf {
    match first.extension().filter(|_| version > 1) {
        Some(extension) => first.with_extension(format!("{version}.{}", extension.display())),
        None => first.to_owned(),
    }
}

/// The highest version that exists. Lower ones may have been deleted.
fn newest_version(first: &Path) -> Result<Option<u32>, String> {
    let parent = first.parent().expect("a file lies in the folder");
    let entries = match fs::read_dir(parent) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        entries => entries.map_err(about(parent))?,
    };
    let mut newest = None;
    for entry in entries {
        let name = entry.map_err(about(parent))?.file_name();
        let number = name.to_str().and_then(|it| it.rsplit('.').nth(1)?.parse().ok());
        let version = number.unwrap_or(1);
        if with_version(first, version).file_name() == Some(name.as_os_str()) {
            newest = newest.max(Some(version));
        }
    }
    Ok(newest)
}

fn about(path: &Path) -> impl Fn(io::Error) -> String {
    move |error| format!("{}: {error}", path.display())
}
