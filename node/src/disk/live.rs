//! The data directory of a running node, as readers beside its engines see it. Nothing here changes
//! a file, or keeps an engine from removing one.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, Read as _, Take};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use driftless_core::ring::Ring;
use driftless_core::{EngineId, FileId, PartitionId};
use serde::{Deserialize, Serialize};

use super::claim::IDENTITY;
use super::names::{file_name, parse_name};
use super::retention::RETAINED;
use super::stopped::engine_folder;
use crate::log_end::LogEnd;

/// A snapshot may hide a flush, so it serves only for times that are this much later.
const UNCERTAIN_MS: u64 = 1_000;
/// Attempts to list the files of an engine while it neither creates nor removes one.
const ATTEMPTS: usize = 100;

/// The files of a node. Each cut to its listed size, they are what a crash could have left.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Listing {
    /// The text of `node.toml`.
    pub identity: String,
    /// The files of all engines.
    pub files: Vec<Listed>,
}

/// A segment or a snapshot.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Listed {
    /// Its engine.
    pub engine: u8,
    /// Its name within the folder of that engine.
    pub name: String,
    /// Its size.
    pub bytes: u64,
    /// For a retained file, the Unix time at which the engine removed it, in milliseconds.
    pub removed_at_ms: Option<u64>,
}

impl Listing {
    pub(crate) fn of(path: &Path, log_ends: &[Arc<LogEnd>]) -> io::Result<Self> {
        let mut files = Vec::new();
        for (log_end, engine) in log_ends.iter().zip((0..).map(EngineId)) {
            let [own, retained] = folders(path, engine);
            let in_use = list_in_use(&own, engine, log_end)?;
            // The engine may have removed some of those meanwhile.
            let mut older = names_in(&retained)?;
            older.retain(|file| !in_use.contains_key(file));
            files.extend(in_use.into_values());
            files.extend(older.into_iter().filter_map(|it| list(&retained, engine, it, true)));
        }
        Ok(Self { identity: fs::read_to_string(path.join(IDENTITY))?, files })
    }
}

/// Opens a file that is in use or retained, up to its present end.
pub(crate) fn open(path: &Path, engine: EngineId, file: FileId) -> io::Result<Option<Take<File>>> {
    for folder in folders(path, engine) {
        match File::open(folder.join(file_name(file))) {
            Ok(file) => return file.metadata().map(|it| Some(file.take(it.len()))),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
    }
    Ok(None)
}

/// The folder of an engine's files in use, and that of its retained ones.
pub(crate) fn folders(path: &Path, engine: EngineId) -> [PathBuf; 2] {
    let own = path.join(engine_folder(engine));
    let retained = own.join(RETAINED);
    [own, retained]
}

/// The Unix time in milliseconds from which the files can rebuild all consensus partitions. This is
/// an estimate from the ages of the files, since the exact time takes a pass over all of them.
pub(crate) fn history_from(path: &Path, engines: u8, ring: &Ring) -> Option<u64> {
    let of_engine = |engine| history_of(&folders(path, EngineId(engine)), ring);
    (0..engines).try_fold(0, |latest, engine| Some(latest.max(of_engine(engine)?)))
}

/// Files go in the order of their removal, so the oldest snapshot of a partition still has all its
/// later entries. The copy of the ring counts too: it dates the replicas that have no snapshot yet.
fn history_of([own, retained]: &[PathBuf; 2], ring: &Ring) -> Option<u64> {
    let mut files = names_in(own).ok()?;
    files.append(&mut names_in(retained).ok()?);
    let created = |file: FileId| {
        let facts =
            [own, retained].into_iter().find_map(|it| it.join(file_name(file)).metadata().ok())?;
        facts.created().or_else(|_| facts.modified()).ok().map(unix_ms)
    };
    let first = files.iter().find_map(|file| segment_number(*file))?;
    let begun = created(FileId::Segment(first))?;
    if first == 1 {
        return Some(begun);
    }
    let mut oldest = BTreeMap::new();
    for &file in &files {
        if let FileId::Snapshot { partition, .. } = file
            && (partition > PartitionId::MOST || !ring.is_eventual(partition))
            && let Entry::Vacant(entry) = oldest.entry(partition)
            && let Some(at) = created(file)
        {
            entry.insert(at + UNCERTAIN_MS);
        }
    }
    Some(oldest.into_values().fold(begun, u64::max))
}

/// Records are only appended, and a snapshot is complete before a record names it. So the sizes fit
/// together if the newest segment is measured first, and the names stay the same.
fn list_in_use(
    folder: &Path,
    engine: EngineId,
    log_end: &LogEnd,
) -> io::Result<BTreeMap<FileId, Listed>> {
    let measure = |file| {
        let listed = list(folder, engine, file, false)?;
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
fn list(folder: &Path, engine: EngineId, file: FileId, is_retained: bool) -> Option<Listed> {
    let name = file_name(file);
    let facts = folder.join(&name).metadata().ok()?;
    let removed_at_ms = is_retained.then(|| facts.modified().map_or(0, unix_ms));
    Some(Listed { engine: engine.0, name, bytes: facts.len(), removed_at_ms })
}

fn names_in(folder: &Path) -> io::Result<BTreeSet<FileId>> {
    let entries = match fs::read_dir(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(BTreeSet::new()),
        entries => entries?,
    };
    let id = |entry: fs::DirEntry| entry.file_name().to_str().and_then(parse_name);
    entries.filter_map(|entry| entry.map(id).transpose()).collect()
}

fn segment_number(file: FileId) -> Option<u64> {
    if let FileId::Segment(number) = file { Some(number) } else { None }
}

fn unix_ms(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64
}
