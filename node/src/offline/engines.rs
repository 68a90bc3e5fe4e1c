//! Changes the number of engines of a data directory. The new logs are written into a draft, whose
//! name has their number.
//!
//! **Invariant: the new number in `node.toml` commits the change.** The draft is synced before
//! that, and no old file is touched. Each later step can be repeated.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use driftless_core::config::EngineConfig;
use driftless_core::ring::Level;
use driftless_core::wal::{RegroupError, Regrouping};
use driftless_core::{EngineId, FileId, NodeId, PartitionId};

use super::{CHUNK_BYTES, Tell};
use crate::disk::{
    Directory, Disk as _, Identity, draft_of, engine_folder, file_name, finish_drafts,
    lock_directory, sync, with_advice,
};
use crate::engine::explain;
use crate::error::NodeError;

/// Gives the directory of a stopped node `engines` engines, and completes or undoes an interrupted
/// change. `lock`: that of the directory, if the caller holds it.
pub fn set_engines(
    path: &Path,
    engines: u8,
    lock: Option<&File>,
    tell: Tell<'_>,
) -> Result<(), NodeError> {
    let has_drafts = (1..=u8::MAX).any(|count| draft_of(path, count).exists());
    if Identity::read(path)?.is_none_or(|it| it.shared.engines == engines && !has_drafts) {
        return Ok(());
    }
    let _lock = lock.is_none().then(|| lock_directory(path, true)).transpose()?;
    let Some(mut identity) = Identity::read(path)? else { return Ok(()) };
    let before = identity.shared.engines;
    let failed = |error: io::Error| NodeError::Directory {
        path: path.to_owned(),
        problem: format!("cannot change the number of engines: {}", with_advice(&error)),
    };
    finish_drafts(path, before).map_err(failed)?;
    if engines == before {
        return Ok(());
    }
    // An earlier release would take a directory amid the change for a whole one.
    if !identity.has_level(Level::RELEASE_0_3) {
        let problem = format!(
            "{} has {before}: start once with {before} before you change it",
            path.display()
        );
        return Err(NodeError::setting("engines", problem));
    }
    tell(&format!("changing the number of engines from {before} to {engines}"));
    if let Err(error) = write_draft(path, &identity, engines, tell) {
        // The draft may have filled the disk. The next start removes what stays.
        _ = finish_drafts(path, before);
        return Err(failed(error));
    }
    identity.shared.engines = engines;
    identity.write(path).and_then(|()| finish_drafts(path, engines)).map_err(failed)
}

fn write_draft(path: &Path, old: &Identity, engines: u8, tell: Tell<'_>) -> io::Result<()> {
    let config = EngineConfig::new(old.shared.cluster_id(), NodeId(old.node));
    let mut logs =
        Regrouping::new(&EngineConfig { engines: old.shared.engines, ..config }, engines);
    let folder = |engine| draft_of(path, engines).join(engine_folder(engine));
    let disks = (0..engines).map(|engine| Directory::open(&folder(EngineId(engine))));
    let mut disks = disks.collect::<io::Result<Vec<_>>>()?;
    let mut write = |logs: &mut Regrouping| {
        logs.write(|engine, batch| disks[usize::from(engine.0)].perform(batch))
    };
    for engine in (0..old.shared.engines).map(EngineId) {
        let refused = |error| refusal(&error, engine, old.shared.engines);
        let mut disk = Directory::as_it_is(&path.join(engine_folder(engine)))?;
        let mut from = 0;
        logs.begin_engine(engine, &disk.list()?);
        logs.note_synced_end(disk.synced_end());
        while let Some(file) = logs.wants() {
            let max = if matches!(file, FileId::Segment(_)) { usize::MAX } else { CHUNK_BYTES };
            let (chunk, is_last) = disk.read_chunk(file, from, max)?;
            from = if is_last { 0 } else { from + chunk.bytes.len() as u64 };
            logs.feed_chunk(&chunk, is_last).map_err(refused)?;
            write(&mut logs)?;
        }
        logs.end_engine().map_err(refused)?;
    }
    for (file, from, to) in logs.finish() {
        let from = path.join(engine_folder(from)).join(file_name(file));
        let to = folder(to).join(file_name(file));
        // Engines must not share a file, and not all file systems have hard links.
        let is_copy =
            matches!(file, FileId::Snapshot { partition, .. } if partition > PartitionId::MAX);
        if is_copy || fs::hard_link(&from, &to).is_err() {
            fs::copy(&from, &to)?;
        }
        sync(&to)?;
    }
    write(&mut logs)?;
    if logs.ring().is_some_and(|ring| ring.partitioning().partitions() < engines.into()) {
        tell(
            "some engines get no partition: raise their number with `driftless ring set partitions`",
        );
    }
    disks.iter_mut().try_for_each(Directory::sync_all)?;
    (0..engines).try_for_each(|engine| sync(&folder(EngineId(engine))))
}

fn refusal(error: &RegroupError, engine: EngineId, before: u8) -> io::Error {
    io::Error::other(match error {
        RegroupError::Unusable(error) => explain(error),
        RegroupError::Damaged => format!(
            "the files in {} are damaged or missing. Start the cluster with --engines {before} \
             until this node is repaired, or has accepted the loss",
            engine_folder(engine)
        ),
    })
}
