//! Finds the entry at which a log passes a Unix time, without applying anything.

use alloc::vec::Vec;

use super::batches::Batches;
use crate::bytes::Reader;
use crate::command::{self, Step};
use crate::config::Flaw;
use crate::entry::{self, Entry, Kind};
use crate::ids::Index;
use crate::store::Store;
use crate::time::{Stamp, WallTime};
use crate::wal::LoggedEntry;

/// A log notes no smaller offset to the wall clock. So a flush whose stamp is this close before a
/// time may have been sent after it.
pub(super) const UNCERTAIN_MS: i64 = 1_000;

/// The times of a stretch, from its first readable base on.
#[derive(Debug)]
pub(super) struct Timeline {
    /// The time of the base, or of entry 1.
    pub(super) begins: Option<WallTime>,
    /// The last entry of the base.
    pub(super) base: Index,
    /// The time of the last entry.
    pub(super) ends: WallTime,
    /// The last entry to apply.
    pub(super) cut: Index,
    /// Whether a flush follows the cut, though its stamp is not too late.
    pub(super) avoids_flush: bool,
    pub(super) batches: Batches,
    is_past: bool,
    skew: i64,
    /// The parts so far of a large batch.
    batch: Vec<u8>,
}

impl Timeline {
    pub(super) fn new(index: Index, store: &Store, stamp: Stamp) -> Self {
        let (skew, batch) = (store.skew(), Vec::new());
        let ends = stamp.wall().shifted(-skew);
        let begins = (index > Index(0)).then_some(ends);
        let batches = Batches::after(store);
        let (base, cut) = (index, index);
        Self { batches, begins, base, ends, cut, avoids_flush: false, is_past: false, skew, batch }
    }

    /// The earliest time for which the base cannot hide a flush that the cut must avoid.
    pub(super) fn sure_from(&self) -> Option<WallTime> {
        Some(self.begins?.shifted(if self.base > Index(0) { UNCERTAIN_MS } else { 0 }))
    }

    /// Takes the next entry.
    pub(super) fn add(&mut self, logged: LoggedEntry<'_>, until: WallTime, flaw: Flaw) {
        let Ok(Entry { kind, stamp, body }) = entry::decode(logged.bytes) else { return };
        if matches!(kind, Kind::Part | Kind::Rest) {
            self.batch.extend_from_slice(body);
        }
        let mut operations = Reader::new(match kind {
            Kind::Part => return,
            Kind::Batch => body,
            Kind::Rest => &self.batch,
            Kind::Open | Kind::Config | Kind::Check => &[],
        });
        let (mut flushes, mut steps) = (false, Vec::new());
        while let Ok(Some(operation)) = entry::take_operation(&mut operations) {
            self.skew = command::offset_in(operation.bytes).map_or(self.skew, |it| it.millis);
            match (Step::take(operation.bytes), command::has_flush(operation.bytes)) {
                (Ok(step), has_flush) => steps.push((step, has_flush)),
                (Err(_), has_flush) => flushes |= has_flush,
            }
        }
        self.ends = stamp.wall().shifted(-self.skew);
        self.begins.get_or_insert(self.ends);
        self.is_past |= self.ends > until;
        if !self.is_past && flushes && until.ahead_of(self.ends) < UNCERTAIN_MS {
            (self.is_past, self.avoids_flush) = (true, true);
        }
        let within = (!self.is_past).then_some(logged.index);
        self.cut = within.unwrap_or(self.cut);
        for (step, has_flush) in steps {
            // All partitions have to agree on a batch, so only its own time counts.
            let avoids = has_flush && !Flaw::UntilIncludesFlush.active(flaw);
            let latest = if avoids { until.shifted(-UNCERTAIN_MS) } else { until };
            let time = self.batches.add(step, within, latest);
            self.avoids_flush |= time.is_some_and(|time| latest < time && time <= until);
        }
        self.batch.clear();
    }
}
