//! The folder of a cluster. No version of a file in it is lost, apart from revoked secrets.
//!
//! Earlier versions move to the archive. Releases before 0.8.0 have written `haproxy.2.cfg` beside
//! `haproxy.cfg` instead, so a folder that is opened notes which of those versions count.

mod disk;
mod redaction;
mod versions;

use std::collections::BTreeMap;
use std::fs::{self, File, TryLockError};
use std::path::{Path, PathBuf};

use data_encoding::HEXLOWER;
use ring::digest::{SHA256, digest};

use self::disk::{Archive, about, create_directory, write_whole};
pub(crate) use self::redaction::names_a_secret;
use self::versions::{Numbered, numbered_files};
use super::plan;
use crate::app::process::Failure;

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
    /// Whether `apply` writes the files.
    is_applied: bool,
    /// The files of an earlier release whose newest version has a number.
    numbered: Vec<Numbered>,
    /// Whether the next commit gives them their plain names.
    drops_numbers: bool,
    digests: BTreeMap<String, String>,
    pending: Vec<Pending>,
    /// The folders of machines that move to the archive.
    retired: Vec<String>,
    /// Keeps a second `init` or `apply` out.
    _lock: File,
}

#[derive(Debug)]
struct Pending {
    name: String,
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
        if folder.has(plan::FILE) {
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
        let folder = root.is_dir().then(|| Self::lock(root)).transpose()?;
        folder.filter(|it| it.has(plan::FILE)).ok_or_else(|| {
            let advice = "give the folder that `driftless init` has written as --dir";
            format!("{} has no {}: {advice}", root.display(), plan::FILE).into()
        })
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
            is_applied: listed.is_some(),
            numbered: numbered_files(root)?,
            drops_numbers: false,
            digests: lines.map(|(digest, name)| (name.to_owned(), digest.to_owned())).collect(),
            pending: Vec::new(),
            retired: Vec::new(),
            _lock: lock,
        })
    }

    /// From the next commit on, `apply` writes the files.
    pub(crate) fn applied(self) -> Self {
        Self { is_applied: true, ..self }
    }

    pub(crate) fn is_applied(&self) -> bool {
        self.is_applied
    }

    /// The next commit gives the newest version of each file its plain name.
    pub(crate) fn drop_numbers(&mut self) {
        self.drops_numbers = true;
    }

    pub(crate) fn root(&self) -> &Path {
        &self.root
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.pending(name).is_some() || self.is_stored(name)
    }

    /// The path of the newest version on the disk, which may be missing.
    pub(crate) fn path(&self, name: &str) -> PathBuf {
        let plain = self.root.join(name);
        self.numbered.iter().find(|it| it.plain() == plain).map_or(plain, Numbered::newest)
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
        if !self.is_stored(name) {
            return Ok(None);
        }
        let path = self.path(name);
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
        self.pending.retain(|it| it.name != name);
        if self.read_stored(name)?.as_ref() == Some(&text) {
            self.digests.insert(name.to_owned(), digest_of(&text));
        } else {
            self.pending.push(Pending { name: name.to_owned(), text, access });
        }
        Ok(())
    }

    /// Moves a file or the folder of a machine to the archive, with the next commit.
    pub(crate) fn retire(&mut self, name: &str) {
        if self.is_stored(name) && !self.retired.iter().any(|it| it == name) {
            self.retired.push(name.to_owned());
        }
    }

    /// Takes all secrets but these out of the archive.
    pub(crate) fn redact_archive(&self, valid: &[&str]) -> Result<(), String> {
        Archive::all_in(&self.root).iter().try_for_each(|it| redaction::redact(it, valid))
    }

    pub(crate) fn changes(&self) -> Result<Vec<Change<'_>>, Failure> {
        let mut changes = Vec::new();
        for Pending { name, text, access } in &self.pending {
            let is_edited = |old: &String| self.digests.get(name) != Some(&digest_of(old));
            let edited = self.read_stored(name)?.filter(is_edited);
            changes.push(Change { name, text, access: *access, edited });
        }
        Ok(changes)
    }

    /// Whether the newest version of any file has a number.
    pub(crate) fn has_numbers(&self) -> bool {
        !self.numbered.is_empty()
    }

    /// Writes the files in their order, and returns the paths that have a new text.
    pub(crate) fn commit(&mut self) -> Result<Vec<PathBuf>, Failure> {
        let archive = Archive::next_in(&self.root);
        let mut written = Vec::new();
        while let Some(file) = self.numbered.pop_if(|_| self.drops_numbers) {
            file.make_plain(&archive)?;
            written.push(file.plain().to_owned());
        }
        let pending = std::mem::take(&mut self.pending);
        let mut created = Vec::new();
        for file in &pending {
            let path = self.root.join(&file.name);
            if let Err(error) = file.write(&path, &archive, &mut created) {
                for path in created.iter().rev() {
                    let _ = fs::remove_file(path).or_else(|_| fs::remove_dir(path));
                }
                let is_undone = written.iter().all(|it| created.contains(it));
                let outcome = if is_undone { "nothing was written" } else { "some files are new" };
                return Err(format!("{error}; {outcome}").into());
            }
            written.retain(|it| *it != path);
            written.push(path);
        }
        for name in std::mem::take(&mut self.retired) {
            archive.take(&self.root.join(name))?;
        }
        if self.is_applied {
            self.note_digests(&pending)?;
        }
        Ok(written)
    }

    fn note_digests(&mut self, written: &[Pending]) -> Result<(), String> {
        self.digests.extend(written.iter().map(|it| (it.name.clone(), digest_of(&it.text))));
        let lines: Vec<_> =
            self.digests.iter().map(|(name, it)| format!("{it}  {name}\n")).collect();
        write_whole(&self.root.join(DIGESTS), &lines.concat(), Access::Owner)
    }

    fn is_stored(&self, name: &str) -> bool {
        self.path(name).symlink_metadata().is_ok()
    }

    fn pending(&self, name: &str) -> Option<&Pending> {
        self.pending.iter().find(|it| it.name == name)
    }
}

impl Pending {
    /// Notes each path that it creates.
    fn write(
        &self,
        path: &Path,
        archive: &Archive,
        created: &mut Vec<PathBuf>,
    ) -> Result<(), String> {
        let parent = path.parent().expect("a file lies in the folder");
        if create_directory(parent).map_err(about(parent))? {
            created.push(parent.to_owned());
        }
        if path.symlink_metadata().is_ok() {
            archive.copy(path)?;
        } else {
            created.push(path.to_owned());
        }
        write_whole(path, &self.text, self.access)
    }
}

fn digest_of(text: &str) -> String {
    HEXLOWER.encode(digest(&SHA256, text.as_bytes()).as_ref())
}
