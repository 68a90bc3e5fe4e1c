//! The sweep (R14). It removes what has ended, and tombstones that have done their work.
//!
//! It takes cells from the indexes of deadlines, oldest first, so it never scans keys. Its removals
//! are ordinary deltas.

use crate::crdt::record::{Cell, Form, Record};
use crate::crdt::working_copy::leftovers;
use crate::crdt::write::Writer;
use crate::dots::Seen;
use crate::ids::{KEYSPACES, Key, Keyspace};
use crate::store::Due;
use crate::time::{Span, WallTime};

/// A tombstone that a peer lacks waits this many milliseconds, so that it holds up no others.
const RETRY_MS: u64 = 1_000;

/// What a sweep may remove.
#[derive(Clone, Copy, Debug)]
pub struct Sweep<'a> {
    /// The wall clock.
    pub now: WallTime,
    /// The replica knows all writes before this time. Keys and fields that ended before it go.
    pub settled: WallTime,
    /// A tombstone must be this much older than `settled`.
    pub grace: Span,
    /// A tombstone must be in each of these.
    pub seen_by_peers: &'a [&'a Seen],
    /// Above this number of tombstones, the oldest go early.
    pub max_tombstones: u64,
    /// The most cells to visit.
    pub steps: usize,
}

/// What a sweep keeps, although it is due.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Keeps {
    /// Keys and fields that have ended.
    pub(crate) expired: bool,
    /// The tombstones of keyspaces.
    pub(crate) flushes: bool,
}

/// What a sweep has done.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Swept {
    /// Keys that had ended.
    pub keys: u64,
    /// Tombstones that are gone, with the early ones.
    pub tombstones: u64,
    /// Tombstones that went early, because there were too many.
    pub early: u64,
    /// Whether it has stopped before it had seen all that is due.
    pub more: bool,
}

/// One sweep while it runs.
pub(super) struct Sweeper<'a> {
    writer: Writer<'a>,
    sweep: Sweep<'a>,
    /// Tombstones from before this time are old enough.
    old: WallTime,
    swept: Swept,
}

impl<'a> Sweeper<'a> {
    pub(super) fn run(writer: Writer<'a>, sweep: Sweep<'a>, keeps: Keeps) -> Swept {
        let sweep = Sweep { settled: sweep.settled.min(sweep.now), ..sweep };
        let old = WallTime(sweep.settled.0.saturating_sub(sweep.grace.as_millis()));
        let mut sweeper = Self { writer, sweep, old, swept: Swept::default() };
        if !keeps.flushes {
            sweeper.remove_flushes();
        }
        let mut steps = sweep.steps.max(1);
        while steps > 0 && sweeper.writer.state.purges.is_empty() {
            // Both kinds of work take turns, so that neither starves the other.
            let done = usize::from(sweeper.remove_leftover())
                + usize::from(!keeps.expired && sweeper.end_next());
            if done == 0 {
                return sweeper.swept;
            }
            steps = steps.saturating_sub(done);
        }
        Swept { more: true, ..sweeper.swept }
    }

    /// Ends the key or field with the earliest deadline. Returns whether one was due.
    fn end_next(&mut self) -> bool {
        let view = &mut self.writer.state.view;
        let Some(Due { keyspace, name, field, .. }) = view.store.first_due(self.sweep.settled)
        else {
            return false;
        };
        let key = Key { keyspace, name: &name };
        if let Some(field) = &field {
            view.hide_element(key, field);
            self.swept.keys += u64::from(view.store.get(key).is_none());
            self.writer.remove(Cell::Element(key, field), |_| true);
        } else {
            self.end_part_of(key);
        }
        true
    }

    /// Removes one element of a key that has ended, and the key with its last one.
    fn end_part_of(&mut self, key: Key<'_>) {
        if let Some(element) = self.writer.first_element(key) {
            self.writer.state.view.hide_element(key, &element);
            self.writer.remove(Cell::Element(key, &element), |_| true);
            if self.writer.state.view.store.get(key).is_some() {
                return;
            }
        }
        let view = &mut self.writer.state.view;
        view.store.remove(key, view.version);
        self.swept.keys += 1;
        assert!(self.writer.end_key(key), "the writer of a sweep has no limit");
    }

    /// Looks at the cell with the oldest tombstone, or deadline record without a value. Returns
    /// whether one was due.
    fn remove_leftover(&mut self) -> bool {
        let shelf = &self.writer.state.shelf;
        let is_crowded = || shelf.tally().tombstones > self.sweep.max_tombstones;
        let due = shelf
            .first_due(self.old)
            .or_else(|| if is_crowded() { shelf.first_due(WallTime(u64::MAX)) } else { None });
        let Some(Due { keyspace, name, field, .. }) = due else { return false };
        let key = Key { keyspace, name: &name };
        let field = field.as_deref();
        let cell = Cell::of(key, field);
        let is_value = field.is_none() && shelf.head(key).kind().is_some();
        let oldest = leftovers(shelf.cell(cell), is_value).next();
        if let Some(oldest) = oldest.filter(|oldest| self.may_go(*oldest) || is_crowded()) {
            let dot = oldest.dot();
            let is_tombstone = oldest.form() == Form::Tombstone;
            self.swept.early += u64::from(is_tombstone && !self.may_go(oldest));
            self.swept.tombstones += u64::from(is_tombstone);
            self.writer.remove(cell, |record| record.dot() == dot);
        } else {
            self.writer.state.shelf.postpone(key, field, WallTime(self.old.0 + RETRY_MS));
        }
        true
    }

    /// Removes the tombstones of keyspaces. They are too few to go early.
    fn remove_flushes(&mut self) {
        for cell in (0..KEYSPACES).map(|number| Cell::Keyspace(Keyspace(number))) {
            if self.writer.state.shelf.cell(cell).any(|tombstone| self.may_go(tombstone)) {
                self.swept.tombstones += self.writer.remove(cell, |_| true);
            }
        }
    }

    fn may_go(&self, record: Record<'_>) -> bool {
        let is_known = self.sweep.seen_by_peers.iter().all(|seen| seen.contains(record.dot()));
        record.rank().time.wall() < self.old && is_known
    }
}
