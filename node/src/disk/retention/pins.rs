//! The files of a log that it takes to undo its flushes: those that were in use at each.
//!
//! **Invariant: the pins of a flush are stored before a later snapshot is synced, or any file is
//! removed.** Until then the files are in use, and a restart applies the flush again. So an engine
//! never waits for its pins.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::PathBuf;
use std::sync::Mutex;
use std::time::Duration;

use driftless_core::{AppliedFlush, FileId, WallTime};

use super::{after, lock};
use crate::disk::claim::replace;
use crate::disk::live::{names_in, segment_number};
use crate::disk::names::{file_name, parse_name};
use crate::system::clock;

/// Each line has the name of a file, and the Unix time of the last flush that needs it.
pub(in crate::disk) const PINS: &str = "pins";

#[derive(Debug)]
pub(super) struct Pins {
    folder: PathBuf,
    period: Duration,
    /// Covers the flushes that have no pins yet.
    pending: Mutex<Option<AppliedFlush>>,
    /// Locked while pins are stored, so that the other disk worker waits for them.
    flushed_at: Mutex<BTreeMap<FileId, WallTime>>,
}

impl Pins {
    pub(super) fn read(folder: PathBuf, period: Duration) -> Self {
        let text = fs::read_to_string(folder.join(PINS)).unwrap_or_default();
        let pin = |line: &str| {
            let (name, at) = line.split_once(' ')?;
            Some((parse_name(name)?, WallTime(at.parse().ok()?).min(clock::wall())))
        };
        let flushed_at = Mutex::new(text.lines().filter_map(pin).collect());
        Self { folder, period, pending: Mutex::default(), flushed_at }
    }

    pub(super) fn note(&self, flush: AppliedFlush) {
        let mut pending = lock(&self.pending);
        *pending = Some(flush.covering(*pending));
    }

    /// Pins the files of the flushes so far. On a full disk, that may not outlast a restart.
    pub(super) fn settle(&self) {
        let mut pins = lock(&self.flushed_at);
        let pending = lock(&self.pending).take();
        if let Some(flush) = pending.filter(|it| self.lasts(it.at))
            && let Err(error) = self.pin(flush, &mut pins)
        {
            tracing::warn!(%error, "cannot note which files it takes to undo a flush");
        }
    }

    /// The time until which a flush needs a file.
    pub(super) fn deadline(&self, file: FileId) -> Option<WallTime> {
        self.settle();
        lock(&self.flushed_at).get(&file).map(|at| after(*at, self.period))
    }

    fn pin(&self, flush: AppliedFlush, pins: &mut BTreeMap<FileId, WallTime>) -> io::Result<()> {
        let files = names_in(&self.folder)?;
        let first = files.iter().copied().find_map(segment_number).unwrap_or(flush.segment);
        // The last segments may still be on their way to the disk.
        let segments = (first..=flush.segment).map(FileId::Segment);
        for file in files.into_iter().filter(|it| segment_number(*it).is_none()).chain(segments) {
            let at = pins.entry(file).or_default();
            *at = flush.at.max(*at);
        }
        pins.retain(|_, at| self.lasts(*at));
        let lines = pins.iter().map(|(file, at)| format!("{} {}\n", file_name(*file), at.0));
        replace(&self.folder, PINS, &lines.collect::<Vec<_>>().concat())
    }

    fn lasts(&self, flushed_at: WallTime) -> bool {
        after(flushed_at, self.period) > clock::wall()
    }
}
