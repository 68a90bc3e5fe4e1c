//! Tells a file that has stayed in its place from a copy with the same contents.

use std::collections::BTreeMap;
use std::fs::{self, Metadata};
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize};

use super::redis_files::RedisFiles;

/// It outlasts a new name, owner or mode, but not a copy or a write.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(super) struct Identity(String);

/// The files of Redis that have lain in `dir` since the server has found or written them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Stayed {
    /// There are two while one dump replaces another.
    pub(super) dumps: Vec<Identity>,
    pub(super) aof: Vec<Identity>,
}

/// When the files of Redis were last written, which no program can set back. `cp -p` of a backup
/// over its original changes nothing else.
///
/// A new owner, mode, link or folder changes that time too. So it is noted under all of these, and
/// under the same time of a file of the node, which a `chown -R` changes in any case.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(super) struct ChangeTimes(BTreeMap<String, i64>);

impl ChangeTimes {
    pub(super) fn now(files: &RedisFiles, folder: &Path) -> Self {
        let dump = files.existing_dump().unwrap_or_default();
        let all = dump.into_iter().chain(files.aof_parts().unwrap_or_default());
        Self(all.filter_map(|file| change_time(&file, folder)).collect())
    }

    pub(super) fn is_overwritten(&self, file: &Path, folder: &Path) -> bool {
        let Some((state, now)) = change_time(file, folder) else { return false };
        self.0.get(&state).is_some_and(|before| now > *before)
    }
}

fn change_time(path: &Path, folder: &Path) -> Option<(String, i64)> {
    let nanos = |file: &Metadata| file.ctime() * 1_000_000_000 + file.ctime_nsec();
    let file = fs::metadata(path).ok()?;
    let Identity(identity) = Identity::of(&file);
    let rights = format!("{}:{} {:o}", file.uid(), file.gid(), file.mode());
    let place = fs::metadata(path.parent()?).ok()?.ino();
    let of_node = nanos(&fs::metadata(folder.join("lock")).ok()?);
    Some((format!("{identity} {rights} {} {place} {of_node}", file.nlink()), nanos(&file)))
}

impl Identity {
    pub(super) fn of(file: &Metadata) -> Self {
        let nanos = |time: io::Result<SystemTime>| {
            time.ok()
                .and_then(|it| it.duration_since(UNIX_EPOCH).ok())
                .unwrap_or_default()
                .as_nanos()
        };
        // A new file often gets the inode of a deleted one, but has another time of creation.
        Self(format!("{} {} {}", file.ino(), nanos(file.created()), nanos(file.modified())))
    }

    pub(super) fn at(path: &Path) -> Option<Self> {
        fs::metadata(path).ok().as_ref().map(Self::of)
    }
}

impl Stayed {
    /// A file that cannot be looked at is left out. If the line uses it, its digest fails.
    pub(super) fn now(files: &RedisFiles) -> Self {
        let all = |paths: &[PathBuf]| paths.iter().filter_map(|it| Identity::at(it)).collect();
        Self {
            dumps: all(files.existing_dump().unwrap_or_default().as_slice()),
            aof: all(&files.aof_parts().unwrap_or_default()),
        }
    }

    pub(super) fn has_dump_of(&self, now: &Self) -> bool {
        now.dumps.iter().all(|it| self.dumps.contains(it))
    }

    pub(super) fn has_aof_of(&self, now: &Self) -> bool {
        now.aof.iter().all(|it| self.aof.contains(it))
    }

    /// Forgets the files that are gone, so that their return is noticed.
    pub(super) fn keep_only(&mut self, now: &Self) {
        self.dumps.retain(|it| now.dumps.contains(it));
        self.aof.retain(|it| now.aof.contains(it));
    }
}
