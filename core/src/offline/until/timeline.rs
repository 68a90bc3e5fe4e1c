//! Finds the entry at which a log passes a Unix time, without applying anything.

use alloc::vec::Vec;

use super::batches::Batches;
use crate::bytes::Reader;
use crate::command::{self, Step};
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
        Self { batches, begins, ends, cut: index, avoids_flush: false, is_past: false, skew, batch }
    }

    /// Takes the next entry.
    pub(super) fn add(&mut self, logged: LoggedEntry<'_>, until: WallTime) {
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
            flushes |= command::has_flush(operation.bytes);
            steps.extend(Step::take(operation.bytes));
        }
        self.ends = stamp.wall().shifted(-self.skew);
        self.begins.get_or_insert(self.ends);
        self.is_past |= self.ends > until;
        if !self.is_past && flushes && until.ahead_of(self.ends) < UNCERTAIN_MS {
            (self.is_past, self.avoids_flush) = (true, true);
        }
        let within = (!self.is_past).then_some(logged.index);
        self.cut = within.unwrap_or(self.cut);
        for step in steps {
            self.batches.add(step, within, until);
        }
        self.batch.clear();
    }
}
