//! The data directory of a node that does not run. Nothing here changes it, except
//! [`Owner::write_new`].

use std::collections::BTreeSet;
use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};

use driftless_core::config::SyncedEnd;
use driftless_core::offline::Format;
use driftless_core::placement::KeyspaceSet;
use driftless_core::{EngineId, FileContent, FileId, NodeId};
use serde::Deserialize;

use super::claim::{Claim, IDENTITY, Identity, LOCK};
use super::directory::read_chunk;
use super::live::names_in;
use super::log_folder::LogFolder;
use super::names::{file_name, parse_name};
use super::past::Past;
use super::synced::{HadLog, SyncedFile};
use super::with_advice;
use crate::error::NodeError;
use crate::settings::{Flags, Keyspaces, Membership, Settings, Shared};

/// What `node.toml` says, in any released format.
#[derive(Clone, Debug)]
pub struct Owner {
    /// The format of the directory.
    pub format: Format,
    /// Its node.
    pub node: NodeId,
    /// The random number that identifies the directory.
    pub instance: u64,
    /// Format 1 has kept only the name, the engines and the partitions of its cluster.
    pub shared: Shared,
    /// How the node belongs to its cluster.
    pub membership: Membership,
}

/// `node.toml` in format 1.
#[derive(Deserialize)]
struct FirstIdentity {
    format: u32,
    cluster: String,
    node: u32,
    engines: u8,
    partitions: u32,
    #[serde(default)]
    instance: u64,
}

impl Owner {
    /// The owner of a directory, if it has one.
    pub fn read(path: &Path) -> Result<Option<Self>, NodeError> {
        let text = fs::read_to_string(path.join(IDENTITY)).unwrap_or_default();
        let Ok(first @ FirstIdentity { format: 1, .. }) = toml::from_str(&text) else {
            return Ok(Identity::read(path)?.map(|it| Self {
                format: Format::Current,
                node: NodeId(it.node),
                instance: it.instance,
                shared: it.shared,
                membership: it.membership,
            }));
        };
        let Settings { shared, membership, .. } = Settings::check(&Flags {
            cluster: Some(first.cluster),
            engines: Some(first.engines),
            partitions: Some(first.partitions),
            whole_keyspaces: Some(Keyspaces(KeyspaceSet::default())),
            ..Flags::default()
        })?;
        let node = NodeId(first.node);
        let instance = first.instance;
        Ok(Some(Self { format: Format::First, node, instance, shared, membership }))
    }

    /// The owner of a directory, if that has format 1.
    pub fn in_format_1(path: &Path) -> Option<Self> {
        Self::read(path).ok().flatten().filter(|owner| owner.format == Format::First)
    }

    /// Writes the `node.toml` of a node into a new directory.
    pub(crate) fn write_new(settings: &Settings, instance: u64, path: &Path) -> io::Result<()> {
        Identity { instance, ..Claim::new(settings).identity }.write(path)
    }
}

/// The directory of a stopped node. No node can start on it until this is dropped.
#[derive(Debug)]
pub(crate) struct Stopped {
    /// Where it is.
    pub path: PathBuf,
    /// Whose it is.
    pub owner: Owner,
    _lock: Option<File>,
}

impl Stopped {
    /// Refuses a directory that a node uses, or that is none of a node.
    pub(crate) fn open(path: &Path) -> Result<Self, NodeError> {
        let problem = |problem: String| NodeError::Directory { path: path.to_owned(), problem };
        // A copy of a directory may lack this file.
        let lock = match File::open(path.join(LOCK)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) => return Err(problem(format!("cannot lock it: {}", with_advice(&error)))),
            Ok(lock) => Some(lock),
        };
        lock.as_ref().map_or(Ok(()), File::try_lock_shared).map_err(|error| match error {
            TryLockError::WouldBlock => problem("its node runs: stop that first".to_owned()),
            TryLockError::Error(error) => problem(format!("cannot lock it: {error}")),
        })?;
        let owner = Owner::read(path)?.ok_or_else(|| problem(format!("it has no {IDENTITY}")))?;
        super::drafts::refuse_unfinished(path, owner.shared.engines)?;
        Ok(Self { path: path.to_owned(), owner, _lock: lock })
    }

    /// The names and sizes of the files of an engine.
    pub(crate) fn list(&self, engine: EngineId) -> io::Result<Vec<(FileId, u64)>> {
        self.list_in(&self.path.join(engine_folder(engine)))
    }

    /// The files of a log, in use or retained.
    pub(crate) fn list_history(&self, log: LogFolder) -> io::Result<BTreeSet<FileId>> {
        let [own, retained] = log.paths(&self.path).map(|folder| self.list_in(&folder));
        Ok(own?.into_iter().chain(retained?).map(|(file, _)| file).collect())
    }

    /// See [`super::Disk::synced_end`].
    pub(crate) fn synced_end(&self, engine: EngineId) -> io::Result<Option<SyncedEnd>> {
        let folder = self.path.join(engine_folder(engine));
        let had_log = if Past::read(&self.path, None)?.had_ring {
            HadLog::of(engine, true)
        } else if names_in(&folder)?.is_empty() {
            HadLog::UnlessDenied
        } else {
            HadLog::Unknown
        };
        SyncedFile::in_folder(&folder).read(had_log)
    }

    fn list_in(&self, folder: &Path) -> io::Result<Vec<(FileId, u64)>> {
        let entries = match fs::read_dir(folder) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries?,
        };
        let mut files = Vec::new();
        for entry in entries {
            let entry = entry?;
            let name = entry.file_name().to_string_lossy().replace(self.snapshot_suffix(), ".snap");
            if let Some(id) = parse_name(&name) {
                files.push((id, entry.metadata()?.len()));
            }
        }
        Ok(files)
    }

    /// The name of a file within the folder of its engine.
    pub(crate) fn file_name(&self, file: FileId) -> String {
        file_name(file).replace(".snap", self.snapshot_suffix())
    }

    /// See [`super::Disk::read_chunk`].
    pub(crate) fn read_chunk(
        &self,
        (log, file): (LogFolder, FileId),
        from: u64,
        max: usize,
    ) -> io::Result<(FileContent<'static>, bool)> {
        let [folder, retained] = log.paths(&self.path);
        let name = self.file_name(file);
        let opened = match File::open(folder.join(&name)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                File::open(retained.join(name))
            }
            opened => opened,
        };
        read_chunk(&opened?, file, from, max)
    }

    fn snapshot_suffix(&self) -> &'static str {
        if self.owner.format == Format::First { ".img" } else { ".snap" }
    }
}

/// The folder of an engine within a data directory.
pub(crate) fn engine_folder(engine: EngineId) -> String {
    format!("engine-{}", engine.0)
}

/// The data directories in a folder, by name.
pub fn directories_in(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let mut found: Vec<_> = entries.map(|entry| entry.path()).collect();
    found.retain(|path| path.join(IDENTITY).exists());
    found.sort();
    found
}

/// A sentence for each other entry of a folder that may be a data directory.
pub(crate) fn doubtful_in(folder: &Path) -> io::Result<Vec<String>> {
    let mut doubts = Vec::new();
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if !path.is_dir() || path.join(IDENTITY).exists() || path.ends_with("lost+found") {
            continue;
        }
        let why = match Past::read(&path, None) {
            Ok(past) if past == Past::default() => continue,
            Ok(_) => format!("it has lost its {IDENTITY}"),
            Err(error) => with_advice(&error),
        };
        doubts.push(format!("leaves out {}: {why}", path.display()));
    }
    doubts.sort();
    Ok(doubts)
}
