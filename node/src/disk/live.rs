//! The data directory of a running node, as readers beside its engines see it. Nothing here changes
//! a file, or keeps an engine from removing one.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, Read as _, Take};
use std::path::Path;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use driftless_core::{EngineId, FileId};
use serde::{Deserialize, Serialize};

use super::claim::IDENTITY;
use super::log_folder::LogFolder;
use super::names::{file_name, parse_name};
use crate::log_end::LogEnd;

/// Attempts to list the files of an engine while it neither creates nor removes one.
const ATTEMPTS: usize = 100;

/// The files of a node. Each cut to its listed size, they are what a crash could have left.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Listing {
    /// The text of `node.toml`.
    pub identity: String,
    /// The files of all engines.
    pub files: Vec<Listed>,
    /// The retained files of the engines from before a change of their number.
    #[serde(default)]
    pub former: Vec<Listed>,
}

/// A segment or a snapshot.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Listed {
    /// Its engine. For a former one this is 255, which no engine has.
    pub engine: u8,
    /// For a former engine, the number of its folder.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub former: Option<u32>,
    /// Its name within the folder of that engine.
    pub name: String,
    /// Its size.
    pub bytes: u64,
    /// For a retained file, the Unix time at which the engine removed it, in milliseconds.
    pub removed_at_ms: Option<u64>,
}

impl Listed {
    /// Its path below `/files`.
    pub fn route(&self) -> String {
        match self.folder() {
            LogFolder::Engine(EngineId(engine)) => format!("{engine}/{}", self.name),
            former @ LogFolder::Former(_) => format!("{}/{}", former.name(), self.name),
        }
    }

    pub(crate) fn folder(&self) -> LogFolder {
        self.former.map_or(LogFolder::Engine(EngineId(self.engine)), LogFolder::Former)
    }
}

impl Listing {
    pub(crate) fn of(path: &Path, log_ends: &[Arc<LogEnd>]) -> io::Result<Self> {
        let mut files = Vec::new();
        let mut former = Vec::new();
        for log in LogFolder::all(path, log_ends.len() as u8) {
            let [own, retained] = log.paths(path);
            let (all, in_use) = match log {
                LogFolder::Engine(EngineId(engine)) => {
                    (&mut files, list_in_use(&own, log, &log_ends[usize::from(engine)])?)
                }
                LogFolder::Former(_) => (&mut former, BTreeMap::new()),
            };
            // The engine may have removed some of those meanwhile.
            let mut older = names_in(&retained)?;
            older.retain(|file| !in_use.contains_key(file));
            all.extend(in_use.into_values());
            all.extend(older.into_iter().filter_map(|it| list(&retained, log, it, true)));
        }
        Ok(Self { identity: fs::read_to_string(path.join(IDENTITY))?, files, former })
    }
}

/// Opens a file that is in use or retained, up to its present end.
pub(crate) fn open(path: &Path, log: LogFolder, file: FileId) -> io::Result<Option<Take<File>>> {
    for folder in log.paths(path) {
        match File::open(folder.join(file_name(file))) {
            Ok(file) => return file.metadata().map(|it| Some(file.take(it.len()))),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
    }
    Ok(None)
}

/// Records are only appended, and a snapshot is complete before a record names it. So the sizes fit
/// together if the newest segment is measured first, and the names stay the same.
fn list_in_use(
    folder: &Path,
    log: LogFolder,
    log_end: &LogEnd,
) -> io::Result<BTreeMap<FileId, Listed>> {
    let measure = |file| {
        let listed = list(folder, log, file, false)?;
        Some((file, Listed { bytes: log_end.without_zeros(file, listed.bytes), ..listed }))
    };
    for _ in 0..ATTEMPTS {
        let names = names_in(folder)?;
        let (segments, snapshots): (Vec<_>, Vec<_>) =
            names.iter().copied().partition(|file| segment_number(*file).is_some());
        let listed: Option<_> = segments.into_iter().rev().chain(snapshots).map(measure).collect();
        if let Some(listed) = listed
            && names_in(folder)? == names
        {
            return Ok(listed);
        }
    }
    Err(io::Error::other("its files change too fast"))
}

/// `None` if the file is gone.
fn list(folder: &Path, log: LogFolder, file: FileId, is_retained: bool) -> Option<Listed> {
    let name = file_name(file);
    let facts = folder.join(&name).metadata().ok()?;
    let removed_at_ms = is_retained.then(|| facts.modified().map_or(0, unix_ms));
    let (engine, former) = match log {
        LogFolder::Engine(EngineId(engine)) => (engine, None),
        LogFolder::Former(number) => (u8::MAX, Some(number)),
    };
    Some(Listed { engine, former, name, bytes: facts.len(), removed_at_ms })
}

pub(super) fn names_in(folder: &Path) -> io::Result<BTreeSet<FileId>> {
    let entries = match fs::read_dir(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(BTreeSet::new()),
        entries => entries?,
    };
    let id = |entry: fs::DirEntry| entry.file_name().to_str().and_then(parse_name);
    entries.filter_map(|entry| entry.map(id).transpose()).collect()
}

pub(super) fn segment_number(file: FileId) -> Option<u64> {
    if let FileId::Segment(number) = file { Some(number) } else { None }
}

pub(super) fn unix_ms(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64
}
