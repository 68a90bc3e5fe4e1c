//! The folder of a cluster. No version of a file in it is ever lost.
//!
//! Until `apply` has run there, the second version of `haproxy.cfg` is `haproxy.2.cfg`, and the
//! highest number counts. Afterwards files have their plain names, and earlier versions move to the
//! archive.

mod disk;
mod versions;

use std::collections::BTreeMap;
use std::fs::{self, File, TryLockError};
use std::path::{Path, PathBuf};

use ring::digest::{SHA256, digest};

use self::disk::{Archive, about, create_directory, write_whole};
use self::versions::{newest_version, numbered_files, with_version};
use super::{hex, plan};
use crate::app::Failure;

/// The digest of each file as it was last written. It also shows that `apply` has run.
const DIGESTS: &str = ".written";

/// Who may read a file, under any umask.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Access {
    Owner = 0o600,
    Anybody = 0o644,
}

/// Collects new files, and writes them together. Names are relative to the folder.
#[derive(Debug)]
pub(crate) struct Folder {
    root: PathBuf,
    has_plain_names: bool,
    digests: BTreeMap<String, String>,
    pending: Vec<Pending>,
    /// The folders of machines that move to the archive.
    retired: Vec<String>,
    /// Keeps a second `init` or `apply` out.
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

/// A file that is about to be written.
#[derive(Debug)]
pub(crate) struct Change<'a> {
    pub(crate) name: &'a str,
    pub(crate) text: &'a str,
    pub(crate) access: Access,
    /// Its present text, if the operator may have edited that.
    pub(crate) edited: Option<String>,
}

impl Folder {
    /// A new or empty folder.
    pub(crate) fn create(root: &Path) -> Result<Self, Failure> {
        if let Some(parent) = root.parent() {
            fs::create_dir_all(parent).map_err(about(parent))?;
        }
        create_directory(root).map_err(about(root))?;
        let mut folder = Self::lock(root)?;
        let shown = root.display();
        if folder.has(plan::FILE)? {
            let advice = "use `driftless apply`, or another --dir for another cluster";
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
    pub(crate) fn open(root: &Path) -> Result<Self, Failure> {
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
            let shown = root.display();
            return Err(format!("another `driftless apply` or `init` is using {shown}").into());
        }
        let listed = fs::read_to_string(root.join(DIGESTS)).ok();
        let lines = listed.iter().flat_map(|it| it.lines()).filter_map(|it| it.split_once("  "));
        Ok(Self {
            root: root.to_owned(),
            has_plain_names: listed.is_some(),
            digests: lines.map(|(digest, name)| (name.to_owned(), digest.to_owned())).collect(),
            pending: Vec::new(),
            retired: Vec::new(),
            _lock: lock,
        })
    }

    /// The next commit gives the newest version of each file its plain name.
    pub(crate) fn with_plain_names(self) -> Self {
        Self { has_plain_names: true, ..self }
    }

    pub(crate) fn has_plain_names(&self) -> bool {
        self.has_plain_names
    }

    pub(crate) fn root(&self) -> &Path {
        &self.root
    }

    pub(crate) fn has(&self, name: &str) -> Result<bool, Failure> {
        Ok(self.pending(name).is_some() || newest_version(&self.root.join(name))?.is_some())
    }

    /// The path that the newest version has after the commit. It may be missing.
    pub(crate) fn path(&self, name: &str) -> Result<PathBuf, Failure> {
        match self.pending(name) {
            Some(pending) => Ok(pending.path.clone()),
            None if self.has_plain_names => Ok(self.root.join(name)),
            None => self.stored_path(name),
        }
    }

    /// The path of the newest version on the disk, which may be missing.
    pub(crate) fn stored_path(&self, name: &str) -> Result<PathBuf, Failure> {
        let first = self.root.join(name);
        Ok(with_version(&first, newest_version(&first)?.unwrap_or(1)))
    }

    /// The text of the newest version.
    pub(crate) fn read(&self, name: &str) -> Result<Option<String>, Failure> {
        match self.pending(name) {
            Some(pending) => Ok(Some(pending.text.clone())),
            None => self.read_stored(name),
        }
    }

    /// The text of the newest version on the disk.
    pub(crate) fn read_stored(&self, name: &str) -> Result<Option<String>, Failure> {
        if newest_version(&self.root.join(name))?.is_none() {
            return Ok(None);
        }
        let path = self.stored_path(name)?;
        Ok(Some(driftless::unicode::read_file(&path).map_err(about(&path))?))
    }

    /// The text of the oldest version that is left.
    pub(crate) fn read_first(&self, name: &str) -> Option<String> {
        let mut places = Archive::all_in(&self.root).into_iter().chain([self.root.clone()]);
        places.find_map(|place| fs::read_to_string(place.join(name)).ok())
    }

    /// The names of the folders in this one, in order.
    pub(crate) fn folders(&self) -> Result<Vec<String>, Failure> {
        Ok(disk::folders_in(&self.root)?)
    }

    pub(crate) fn refuse_existing(&self, name: &str) -> Result<(), Failure> {
        let path = self.root.join(name);
        if path.symlink_metadata().is_ok() {
            return Err(format!("{} exists already: move it away", path.display()).into());
        }
        Ok(())
    }

    /// Adds a version of a file, unless the newest one has this text.
    pub(crate) fn put(&mut self, name: &str, text: String, access: Access) -> Result<(), Failure> {
        let first = self.root.join(name);
        let newest = newest_version(&first)?.filter(|_| !self.has_plain_names);
        let path = with_version(&first, newest.map_or(1, |it| it.saturating_add(1)));
        self.push(Pending { name: name.to_owned(), path, text, access })
    }

    /// The same for a file that works only under its plain name.
    pub(crate) fn replace(&mut self, name: &str, text: String) -> Result<(), Failure> {
        let path = self.root.join(name);
        self.push(Pending { name: name.to_owned(), path, text, access: Access::Anybody })
    }

    fn push(&mut self, file: Pending) -> Result<(), Failure> {
        self.pending.retain(|it| it.name != file.name);
        if self.read_stored(&file.name)?.as_ref() == Some(&file.text) {
            self.digests.insert(file.name, digest_of(&file.text));
        } else {
            self.pending.push(file);
        }
        Ok(())
    }

    /// Moves the folder of a machine to the archive, with the next commit.
    pub(crate) fn retire(&mut self, name: &str) {
        self.retired.push(name.to_owned());
    }

    pub(crate) fn changes(&self) -> Result<Vec<Change<'_>>, Failure> {
        let mut changes = Vec::new();
        for Pending { name, text, access, .. } in &self.pending {
            let is_edited = |old: &String| self.digests.get(name) != Some(&digest_of(old));
            let edited = self.read_stored(name)?.filter(is_edited);
            changes.push(Change { name, text, access: *access, edited });
        }
        Ok(changes)
    }

    /// The numbered files that the next commit gives their plain names.
    pub(crate) fn numbered(&self) -> Result<Vec<PathBuf>, Failure> {
        Ok(numbered_files(&self.root)?.into_iter().map(|it| it.newest()).collect())
    }

    /// Writes the files in their order, and returns their paths.
    pub(crate) fn commit(&mut self) -> Result<Vec<PathBuf>, Failure> {
        let archive = Archive::next_in(&self.root);
        if self.has_plain_names {
            for file in numbered_files(&self.root)? {
                file.make_plain(&archive)?;
            }
        }
        let pending = std::mem::take(&mut self.pending);
        let mut created = Vec::new();
        if let Err(error) = pending.iter().try_for_each(|it| it.write(&archive, &mut created)) {
            if self.has_plain_names {
                return Err(error.into());
            }
            for path in created.iter().rev() {
                let _ = fs::remove_file(path).or_else(|_| fs::remove_dir(path));
            }
            return Err(format!("{error}; nothing was written").into());
        }
        for name in std::mem::take(&mut self.retired) {
            archive.take(&self.root.join(name))?;
        }
        if self.has_plain_names {
            self.note_digests(&pending)?;
        }
        Ok(pending.into_iter().map(|it| it.path).collect())
    }

    fn note_digests(&mut self, written: &[Pending]) -> Result<(), String> {
        self.digests.extend(written.iter().map(|it| (it.name.clone(), digest_of(&it.text))));
        let lines: Vec<_> =
            self.digests.iter().map(|(name, it)| format!("{it}  {name}\n")).collect();
        write_whole(&self.root.join(DIGESTS), &lines.concat(), Access::Owner)
    }

    fn pending(&self, name: &str) -> Option<&Pending> {
        self.pending.iter().find(|it| it.name == name)
    }
}

impl Pending {
    /// Notes each path that it creates.
    fn write(&self, archive: &Archive, created: &mut Vec<PathBuf>) -> Result<(), String> {
        let parent = self.path.parent().expect("a file lies in the folder");
        if create_directory(parent).map_err(about(parent))? {
            created.push(parent.to_owned());
        }
        if self.path.symlink_metadata().is_ok() {
            archive.copy(&self.path)?;
        } else {
            created.push(self.path.clone());
        }
        write_whole(&self.path, &self.text, self.access)
    }
}

fn digest_of(text: &str) -> String {
    hex(digest(&SHA256, text.as_bytes()).as_ref())
}
