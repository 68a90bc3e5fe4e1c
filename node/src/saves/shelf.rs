//! The place of a node's backups: a directory, or a folder in a bucket.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use driftless_core::WallTime;

use crate::disk::create_directory;
use crate::s3::{Address, Bucket};

/// A place that stores files by name. It may also hold files that are no backups of this node.
#[derive(Debug)]
pub(super) enum Shelf {
    Directory(PathBuf),
    /// A bucket, and what its keys have before the names.
    Bucket(Bucket, String),
}

/// A complete file.
#[derive(Debug)]
pub(super) struct Stored {
    pub(super) name: String,
    pub(super) bytes: u64,
    pub(super) written_at: WallTime,
}

impl Shelf {
    /// Creates a missing directory, but no bucket.
    pub(super) fn open(path: &Path, s3_endpoint: Option<&str>) -> io::Result<Self> {
        if !Address::is_one(path) {
            return create_directory(path).map(|()| Self::Directory(path.to_owned()));
        }
        // Joining adds a slash only if there is none, as it does for the name of a backup.
        let address = Address::parse(&path.join(""), s3_endpoint).map_err(io::Error::other)?;
        Ok(Self::Bucket(Bucket::open(&address)?, address.key))
    }

    /// The files whose names begin with `prefix`, in no order.
    pub(super) fn list(&self, prefix: &str) -> io::Result<Vec<Stored>> {
        match self {
            Self::Directory(path) => list_directory(path, prefix),
            Self::Bucket(bucket, folder) => {
                let objects = bucket.list(&format!("{folder}{prefix}"))?.into_iter();
                let stored = objects.filter_map(|it| {
                    let name = it.key.strip_prefix(folder)?.to_owned();
                    Some(Stored { name, bytes: it.bytes, written_at: it.written_at })
                });
                Ok(stored.collect())
            }
        }
    }

    pub(super) fn remove(&self, name: &str) -> io::Result<()> {
        match self {
            Self::Directory(path) => fs::remove_file(path.join(name)),
            Self::Bucket(bucket, folder) => bucket.delete(&format!("{folder}{name}")),
        }
    }

    /// Removes the unfinished files whose names begin with `prefix`, if `is_meant` says so of the
    /// rest of the name that they were to get.
    pub(super) fn remove_drafts(&self, prefix: &str, is_meant: fn(&str) -> bool) -> io::Result<()> {
        if let Self::Bucket(bucket, folder) = self {
            return bucket.abort_uploads(&format!("{folder}{prefix}"), is_meant);
        }
        let is_draft = |file: &Stored| meant_name(&file.name[prefix.len()..]).is_some_and(is_meant);
        self.list(prefix)?.into_iter().filter(is_draft).try_for_each(|it| self.remove(&it.name))
    }

    /// The names that the unfinished files were to get, as far as they begin with `prefix`.
    pub(super) fn drafts(&self, prefix: &str) -> io::Result<Vec<String>> {
        Ok(if let Self::Bucket(bucket, folder) = self {
            let keys = bucket.uploads(&format!("{folder}{prefix}"))?;
            keys.iter().filter_map(|key| key.strip_prefix(folder)).map(str::to_owned).collect()
        } else {
            let files = self.list(prefix)?;
            files.iter().filter_map(|file| meant_name(&file.name)).map(str::to_owned).collect()
        })
    }

    /// Whether its files take space on the volume of a directory.
    pub(super) fn shares_volume(&self, other: &Path) -> io::Result<bool> {
        let Self::Directory(path) = self else { return Ok(false) };
        Ok(fs::metadata(path)?.dev() == fs::metadata(other)?.dev())
    }
}

/// `NAME` of a file `NAME.PID.part`.
fn meant_name(draft: &str) -> Option<&str> {
    draft.strip_suffix(".part")?.rsplit_once('.').map(|(name, _)| name)
}

fn list_directory(path: &Path, prefix: &str) -> io::Result<Vec<Stored>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(path)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        if name.starts_with(prefix) {
            let facts = entry.metadata()?;
            let written_at = WallTime(facts.mtime().unsigned_abs() * 1_000);
            files.push(Stored { name, bytes: facts.len(), written_at });
        }
    }
    Ok(files)
}
