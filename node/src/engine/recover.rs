//! Recovery of an engine from its files.

use std::io;
use std::sync::atomic::AtomicUsize;

use driftless_core::budget::{Budget, Holder};
use driftless_core::config::EngineConfig;
use driftless_core::ring::{Member, Ring};
use driftless_core::rng::Seed;
use driftless_core::store::Store;
use driftless_core::wal::WalError;
use driftless_core::{Engine, Event, FileContent, FileId, Outputs, PartitionId, Recovery, Span};
use driftless_recording::{EngineStart, Entry, Recorder};

use crate::disk::{Disk, file_name, is_damage, with_advice};
use crate::memory::{KeyHeadroom, LargeReplay};
use crate::status::Loading;
use crate::system::clock::Clock;

/// Segments of the log that fit on a volume, unless that makes them smaller than this.
const MIN_SEGMENTS: u64 = 32;
const SMALLEST_SEGMENT: u64 = 64 << 10;
/// Bytes of a snapshot that are read at a time.
const CHUNK_BYTES: usize = 1 << 20;
/// Time between two lines on the progress of a long recovery.
const TELL_EVERY: Span = Span::millis(5_000);

/// What the recovery of an engine knows before it reads a file.
pub(crate) struct RecoveryPlan<'a> {
    pub(crate) config: EngineConfig,
    /// The ring with which the cluster was founded.
    pub(crate) first: Ring,
    pub(crate) me: Member,
    pub(crate) seed: Seed,
    /// The engines of a node add up the bytes of their keys here.
    pub(crate) all_keys: &'a AtomicUsize,
    pub(crate) loading: &'a Loading,
    /// The keys from which the only snapshot on the disk has just been written.
    pub(crate) installed: Option<(PartitionId, Store)>,
}

/// Reads the files of an engine and continues from its last durable state. The recorder gets all
/// that is read. The error is one line that names the problem.
pub(crate) fn recover(
    plan: RecoveryPlan<'_>,
    disk: &mut dyn Disk,
    clock: &mut Clock,
    recorder: &mut Recorder,
) -> Result<(Engine, Outputs), String> {
    let RecoveryPlan { mut config, first, me, seed, all_keys, loading, installed } = plan;
    let listing = list(disk)?;
    let headroom =
        disk.headroom().map_err(|error| format!("cannot read the size of its volume: {error}"))?;
    config.synced_end = disk.synced_end();
    let limits = &mut config.limits;
    let budget = config.budget;
    limits.volume_bytes = limits.volume_bytes.min(headroom) / u64::from(config.engines.max(1));
    // Recovery reads a segment at once.
    limits.segment_bytes =
        limits.segment_bytes.min((budget.share(Holder::Log) as u64 / 2).max(SMALLEST_SEGMENT));
    // The log shrinks by whole segments, so a small volume needs small ones.
    limits.segment_bytes =
        (limits.volume_bytes / MIN_SEGMENTS).clamp(SMALLEST_SEGMENT, limits.segment_bytes);
    recorder.start(|| {
        let start = EngineStart::new(clock.now(), &config, (&first, &me), seed, &listing);
        Entry::Engine(Box::new(start))
    });
    let id = config.engine;
    let engines = usize::from(config.engines.max(1));
    let mut recovery = Recovery::new(config, (first, me), seed, &listing);
    let is_own_snapshot = installed.is_some();
    if let Some((partition, store)) = installed {
        recovery.take_over(partition, store);
    }
    // Recovery reads each segment twice.
    let times = |file: &FileId| if matches!(file, FileId::Segment(_)) { 2 } else { 1 };
    let about: u64 = listing.iter().map(|(file, bytes)| times(file) * bytes).sum();
    loading.note(id, 0, about);
    let mut read = 0;
    let mut told_at = clock.now().mono;
    let process = budget.process().unwrap_or(usize::MAX);
    let mut headroom = KeyHeadroom::new(process, engines, all_keys, !recorder.is_on());
    let mut note_progress = |bytes: usize, recovery: &mut Recovery| {
        headroom.review(recovery);
        read += bytes as u64;
        loading.note(id, read, about);
        let now = clock.now().mono;
        if now.since(told_at) >= TELL_EVERY {
            tracing::info!(bytes = read.min(about), of = about, "reads its disk");
            told_at = now;
        }
    };
    let mut large_replay = LargeReplay::default();
    let usual = budget.share(Holder::Log);
    while let Some(file) = recovery.wants() {
        let length = listing.iter().find(|(listed, _)| *listed == file).map(|(_, bytes)| *bytes);
        // A large write is a long segment, or has parts in many.
        let segment = length.filter(|_| matches!(file, FileId::Segment(_))).unwrap_or(0);
        large_replay.review(recovery.waiting_bytes().saturating_add(segment as usize) > usual);
        let is_cached = is_own_snapshot && matches!(file, FileId::Snapshot { .. });
        feed((file, length, is_cached), disk, &mut recovery, recorder, &mut note_progress)?;
    }
    if let Some(own) = recovery.needed_for_keys() {
        let others = headroom.others();
        // The other engines are assumed to have come as far through their files.
        let all =
            own + (others as u128 * own as u128 / recovery.key_bytes().max(1) as u128) as usize;
        return Err(too_large(all, process));
    }
    let mut outputs = Outputs::default();
    let engine = recorder
        .finish_recovery(recovery, clock.now(), &mut outputs)
        .map_err(|error| explain(&error) + &first_damage(&outputs.events))?;
    Ok((engine, outputs))
}

/// A file that the events of a recovery call damaged, and that is missing or empty.
pub(crate) fn lost_file(disk: &mut dyn Disk, events: &[Event]) -> Result<Option<FileId>, String> {
    let listing = list(disk)?;
    let has_bytes = |file| listing.iter().any(|&(listed, bytes)| listed == file && bytes > 0);
    Ok(events.iter().find_map(|event| match *event {
        Event::Damaged { file, .. } if !has_bytes(file) => Some(file),
        _ => None,
    }))
}

fn list(disk: &mut dyn Disk) -> Result<Vec<(FileId, u64)>, String> {
    disk.list().map_err(|error| format!("cannot list its files: {}", with_advice(&error)))
}

/// Reads a file into the recovery: a segment at once, and a snapshot in chunks. `length`: if it is
/// listed. `is_cached`: whether this process has synced it, so that the cache has the same bytes.
fn feed(
    (file, length, is_cached): (FileId, Option<u64>, bool),
    disk: &mut dyn Disk,
    recovery: &mut Recovery,
    recorder: &mut Recorder,
    note_progress: &mut impl FnMut(usize, &mut Recovery),
) -> Result<(), String> {
    let max = if matches!(file, FileId::Segment(_)) { usize::MAX } else { CHUNK_BYTES };
    let mut from = 0;
    loop {
        let is_missing =
            |error: &io::Error| length.is_none() && error.kind() == io::ErrorKind::NotFound;
        let read = if is_cached {
            let is_last = Some(from + max as u64) >= length;
            disk.read_at(file, from, max).map(|bytes| (FileContent::from(bytes), is_last))
        } else {
            disk.read_chunk(file, from, max)
        };
        let (chunk, is_last) = match read {
            Ok(read) => read,
            Err(error) if is_damage(&error) || is_missing(&error) => {
                tracing::warn!(file = file_name(file), %error, "cannot read a file");
                (FileContent::from(None), true)
            }
            Err(error) => {
                return Err(format!("cannot read {}: {}", file_name(file), with_advice(&error)));
            }
        };
        note_progress(chunk.bytes.len(), recovery);
        from += chunk.bytes.len() as u64;
        recorder.feed_chunk(recovery, chunk, is_last).map_err(|error| explain(&error))?;
        if is_last {
            return Ok(());
        }
    }
}

/// The end of an error, which names the first damaged file. Segments come first: a snapshot seems
/// to be missing if the log has lost the record of its successor.
fn first_damage(events: &[Event]) -> String {
    let damaged = events.iter().filter_map(|event| match *event {
        Event::Damaged { file, offset } => Some((file, offset)),
        _ => None,
    });
    let first = damaged.min_by_key(|(file, _)| !matches!(file, FileId::Segment(_)));
    first.map_or_else(String::new, |(file, offset)| {
        format!(" ({} is damaged or missing from byte {offset})", file_name(file))
    })
}

pub(super) fn too_large(keys: usize, process: usize) -> String {
    let [keys, process, needed] =
        [keys, process, Budget::process_for_keys(keys)].map(|bytes| bytes.div_ceil(1 << 20));
    format!(
        "its data takes about {keys} MB, too much for a process with {process} MB of memory: start \
         it with at least {needed} MB"
    )
}

pub(crate) fn explain(error: &WalError) -> String {
    match error {
        WalError::Foreign(identity) => format!("its log belongs to another engine: {identity:?}"),
        WalError::Version(version) => {
            let release = driftless_core::VERSION;
            let ours = driftless_core::wal::VERSION;
            format!("its log has version {version}, but release {release} uses version {ours}")
        }
        WalError::Unsteady(file) => {
            format!(
                "its disk has returned different bytes for {file:?}: check the disk, and start again"
            )
        }
        WalError::Lost(partition) => format!(
            "damage has destroyed data of partition {}, and no other node has a copy: put back \
             missing files, restore a backup, or start once with --accept-loss to continue with \
             all readable data",
            partition.0
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::parse_name;

    #[test]
    fn a_damaged_segment_is_named_before_the_snapshot_that_it_has_replaced() {
        let events = ["snapshot-1-2.snap", "segment-2.log", "segment-3.log"]
            .map(|name| Event::Damaged { file: parse_name(name).unwrap(), offset: 0 });
        assert!(first_damage(&events).contains("segment-2.log"));
        assert!(first_damage(&events[..1]).contains("snapshot-1-2.snap"));
    }
}
