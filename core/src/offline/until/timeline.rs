//! Finds the entry at which a log passes a Unix time, without applying anything.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use super::batches::Batches;
use crate::command::{self, Effect, Step, WriteSet};
use crate::entry::Operations;
use crate::ids::{BatchId, Index};
use crate::placement::KeyspaceSet;
use crate::store::Store;
use crate::time::{Stamp, WallTime};
use crate::wal::LoggedEntry;

/// A log notes no smaller offset to the wall clock. So a flush whose stamp is this close before a
/// time may have been sent after it.
pub(super) const UNCERTAIN_MS: i64 = 1_000;

/// The keys that a history has to rebuild.
#[derive(Clone, Copy, Debug)]
pub(super) struct Goal {
    pub(super) until: WallTime,
    /// Flushes of other keyspaces are writes like any other.
    pub(super) keyspaces: KeyspaceSet,
}

impl Goal {
    /// Whether a write set flushes wanted keys in the last second, or later.
    fn avoids(self, write_set: WriteSet<'_>) -> bool {
        write_set.time().is_some_and(|at| self.until.ahead_of(at) < UNCERTAIN_MS)
            && Effect::of_write_set(write_set).flushes_any(self.keyspaces)
    }
}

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
    /// The last entry with a write that is not too late. It may lie beyond the cut.
    pub(super) due: Index,
    /// In partition 0: the decided batches with a flush to avoid.
    pub(super) decided_flushes: BTreeSet<BatchId>,
    pub(super) batches: Batches,
    /// The first entry that is too late. Parts of a large batch may lie between the cut and it.
    pub(super) past: Option<Index>,
    skew: i64,
    operations: Operations,
}

impl Timeline {
    pub(super) fn new(index: Index, store: &Store, stamp: Stamp, goal: Goal) -> Self {
        let ends = stamp.wall().shifted(-store.leader_skew());
        let kept = WriteSet::all_kept(store).into_iter();
        let flushes =
            kept.filter(|&(id, batch)| goal.avoids(WriteSet(&WriteSet::kept(store, id, batch))));
        Self {
            begins: (index > Index(0)).then_some(ends),
            base: index,
            ends,
            cut: index,
            avoids_flush: false,
            due: Index(0),
            decided_flushes: flushes.map(|(_, batch)| batch).collect(),
            batches: Batches::after(store),
            past: None,
            skew: store.leader_skew(),
            operations: Operations::default(),
        }
    }

    /// The earliest time for which the base cannot hide a flush that the cut must avoid.
    pub(super) fn sure_from(&self) -> Option<WallTime> {
        Some(self.begins?.shifted(if self.base > Index(0) { UNCERTAIN_MS } else { 0 }))
    }

    /// Takes the next entry.
    pub(super) fn add(&mut self, logged: LoggedEntry<'_>, goal: Goal) {
        let Some((stamp, operations)) = self.operations.of(logged.bytes) else { return };
        let until = goal.until;
        let mut flushes = false;
        let mut writes = false;
        let mut steps = Vec::new();
        for operation in operations {
            self.skew = command::offset_in(operation.bytes).map_or(self.skew, |it| it.millis);
            if let Ok(step) = Step::take(operation.bytes) {
                steps.push(step);
            } else {
                let effect = Effect::of(operation.bytes);
                flushes |= effect.flushes_any(goal.keyspaces);
                writes |= effect.writes;
            }
        }
        self.ends = stamp.wall().shifted(-self.skew);
        self.begins.get_or_insert(self.ends);
        self.past = self.past.or((self.ends > until).then_some(logged.index));
        if self.past.is_none() && flushes && until.ahead_of(self.ends) < UNCERTAIN_MS {
            self.past = Some(logged.index);
            self.avoids_flush = true;
        }
        let within = self.past.is_none().then_some(logged.index);
        self.cut = within.unwrap_or(self.cut);
        let mut is_due = writes && self.ends <= until;
        for step in steps {
            let mut latest = until;
            match step {
                // All partitions have to agree on a batch, so only its own time counts.
                Step::Finish(_, write_set) if write_set.time().is_some_and(|at| at <= until) => {
                    if goal.avoids(write_set) {
                        latest = until.shifted(-UNCERTAIN_MS);
                        self.avoids_flush = true;
                    }
                    is_due |= (self.avoids_flush || self.ends <= until)
                        && Effect::of_write_set(write_set).writes;
                }
                Step::Keep(batch, _, write_set) if goal.avoids(write_set) => {
                    self.decided_flushes.insert(batch);
                }
                Step::Lock(..) | Step::Finish(..) | Step::Keep(..) | Step::Reply(_) => {}
            }
            self.batches.add(step, within, latest);
        }
        if is_due {
            self.due = logged.index;
        }
    }
}
