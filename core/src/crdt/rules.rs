//! The rules by which a replica takes and removes records (R2, R3, R5 to R7).
//!
//! **Invariant: every change of records goes through [`State::change`] or a purge.** Commands,
//! batches, chunks, the log and snapshots all do, so they cannot come to different results.

use alloc::vec::Vec;

use crate::config::EngineConfig;
use crate::crdt::delta::{Delta, Dots};
use crate::crdt::floors::LostFloors;
use crate::crdt::history::History;
use crate::crdt::purge::{Doom, Purge};
use crate::crdt::record::{Cell, Record};
use crate::crdt::shelf::Shelf;
use crate::crdt::view::View;
use crate::crdt::working_copy::{Part, WorkingCopy};
use crate::dots::Seen;
use crate::ids::{Key, Keyspace};

/// Where a change comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Source {
    /// A command or a sweep of this replica, which has changed the view already.
    Own,
    /// A batch. Its dots enter `seen` at its end.
    Batch,
    /// A chunk of a comparison.
    Diff,
    /// A snapshot, whose `seen` has come first.
    Snapshot,
}

/// What changes have done.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Effect {
    /// Records or `seen` are different now.
    pub(super) changed: bool,
    /// New records that were kept.
    pub(super) added: u64,
}

/// The records of a replica, and all that follows from them.
#[derive(Debug)]
pub(super) struct State {
    pub(super) shelf: Shelf,
    pub(super) view: View,
    pub(super) history: History,
    /// Removals that take several turns. The last one goes on first.
    pub(super) purges: Vec<Purge>,
    pub(super) lost_floors: LostFloors,
    /// The key that is being changed.
    pub(super) working: WorkingCopy,
    /// The cells that a purge visits before it waits for later turns.
    pub(super) steps: usize,
}

/// The cell in a working copy that a change is about.
pub(super) fn part_of(element: Option<&[u8]>) -> Part {
    if element.is_some() { Part::Element } else { Part::Own }
}

impl State {
    pub(super) fn new(config: &EngineConfig, seen: Seen) -> Self {
        Self {
            shelf: Shelf::new(config),
            view: View::new(config),
            history: History::new(seen),
            purges: Vec::new(),
            lost_floors: LostFloors::default(),
            working: WorkingCopy::default(),
            steps: config.limits.write_steps.max(1),
        }
    }

    /// Applies deltas in their order.
    pub(super) fn apply<'a>(
        &mut self,
        deltas: impl Iterator<Item = Delta<'a>>,
        source: Source,
    ) -> Effect {
        let mut effect = Effect::default();
        for Delta { cell, removed, mut added } in deltas {
            self.change(cell, removed, added.next(), source, &mut effect);
            for record in added {
                self.change(cell, Dots::default(), Some(record), source, &mut effect);
            }
        }
        effect
    }

    /// Removes the records with these dots from a cell, then takes a new one if the rules allow.
    #[inline]
    pub(super) fn change(
        &mut self,
        cell: Cell<'_>,
        removed: Dots<'_>,
        new: Option<Record<'_>>,
        source: Source,
        effect: &mut Effect,
    ) {
        match cell {
            Cell::Key(key) if removed.0.is_empty() && self.set_string(key, new, source) => {
                *effect = Effect { changed: true, added: effect.added + 1 };
            }
            Cell::Key(key) => self.change_key((key, None), removed, new, source, effect),
            Cell::Element(key, name) => {
                self.change_key((key, Some(name)), removed, new, source, effect);
            }
            Cell::Keyspace(keyspace) => {
                self.change_keyspace(keyspace, removed, new, source, effect);
            }
        }
    }

    #[inline(never)]
    fn change_key(
        &mut self,
        (key, element): (Key<'_>, Option<&[u8]>),
        removed: Dots<'_>,
        new: Option<Record<'_>>,
        source: Source,
        effect: &mut Effect,
    ) {
        let part = part_of(element);
        self.finish_purges_of(key);
        self.shelf.open(key, element, &mut self.working);
        for dot in removed {
            let was_held = self.remove(part, |record| record.dot() == dot);
            effect.changed |= was_held || self.history.note_gone(dot);
        }
        let is_held = |new: Record<'_>| self.working.records(part).any(|it| it.dot() == new.dot());
        if let Some(new) = new.filter(|new| self.is_news(*new, source) && !is_held(*new)) {
            effect.changed = true;
            effect.added += u64::from(self.admit(key, element, new, source));
        }
        self.close(key, element, source);
    }

    /// A shortcut for the most frequent change: a short string is above all records of a key
    /// without elements. Returns false, and changes nothing, in any other case.
    #[inline]
    fn set_string(&mut self, key: Key<'_>, new: Option<Record<'_>>, source: Source) -> bool {
        let Some(new) = new.filter(|new| new.is_string() && !new.is_long()) else { return false };
        let is_set = matches!(source, Source::Own | Source::Batch)
            && self.purges.is_empty()
            && self.history.covers_records()
            && self.is_news(new, source)
            && self.shelf.replace_all(key, new);
        if is_set && source != Source::Own {
            self.view.store.set(key, new.value(), new.deadline(), self.view.version);
        }
        is_set
    }

    /// Whether a record that is not held may be taken (R2).
    #[inline]
    fn is_news(&self, new: Record<'_>, source: Source) -> bool {
        let was_removed = || self.history.seen().contains(new.dot());
        matches!(source, Source::Own | Source::Snapshot) || !was_removed()
    }

    /// Lets a new record meet those of the open key. Returns false if it loses at once.
    #[inline]
    fn admit(
        &mut self,
        key: Key<'_>,
        element: Option<&[u8]>,
        new: Record<'_>,
        source: Source,
    ) -> bool {
        let part = part_of(element);
        let rank = new.rank();
        let floor = self.working.head().floor().max(self.shelf.floor(key.keyspace));
        if floor > Some(rank) || self.working.records(part).any(|held| held.continues(new)) {
            self.history.note_gone(new.dot());
            return false;
        }
        let doom = if new.is_floor() {
            Some(Doom::Below(rank))
        } else {
            self.remove(part, |held| new.continues(held));
            (self.clashes(new) && rank > self.working.head().top()).then_some(Doom::Typed)
        };
        if matches!(doom, Some(Doom::Typed))
            && let Some(string) = self.working.records(Part::Own).find(|held| held.is_string())
        {
            self.lost_floors.note_lost(key, string.rank());
        }
        if let Some(doom) = doom
            && !self.purge_at_once(key, doom)
        {
            self.begin_purge(key, element, doom, Some(new), source);
            return true;
        }
        self.place(key, part, new, source)
    }

    /// Adds a record to the open key, after all that it replaces is gone. Returns false if a value
    /// or slot of another type has survived (R7).
    #[inline]
    pub(super) fn place(
        &mut self,
        key: Key<'_>,
        part: Part,
        new: Record<'_>,
        source: Source,
    ) -> bool {
        if self.clashes(new) {
            if new.is_string() {
                self.lost_floors.note_lost(key, new.rank());
            }
            self.history.note_gone(new.dot());
            return false;
        }
        if new.is_floor() {
            self.lost_floors.note_floor(key, new.rank().time);
        }
        if matches!(source, Source::Diff | Source::Snapshot) {
            self.history.note_held(new.dot());
        }
        self.shelf.insert(key, &mut self.working, part, new, &self.view.store);
        true
    }

    /// Whether the open key has another type than a new record.
    #[inline]
    fn clashes(&self, new: Record<'_>) -> bool {
        let kinds = new.kind().zip(self.working.head().kind());
        kinds.is_some_and(|(theirs, ours)| theirs != ours)
    }

    /// Removes records of the open key (R3). Returns whether there were any.
    #[inline]
    pub(super) fn remove(&mut self, part: Part, goes: impl Fn(Record<'_>) -> bool) -> bool {
        let mut any = false;
        self.working.remove(part, |record| {
            let goes = goes(record);
            if goes {
                self.history.note_removed(record.dot());
            }
            any |= goes;
            goes
        });
        any
    }

    /// Stores the open key, and shows what has changed.
    #[inline]
    pub(super) fn close(&mut self, key: Key<'_>, element: Option<&[u8]>, source: Source) {
        let Self { shelf, view, working, .. } = self;
        let element = element.filter(|_| working.has_changed(Part::Element));
        if element.is_none() && !working.has_changed(Part::Own) {
            return;
        }
        shelf.store(key, element, working);
        if source == Source::Own {
            return;
        }
        let show = |name| view.show_element(key, name, working.records(Part::Element));
        if element.is_some_and(show) || working.has_changed(Part::Own) {
            view.show_key(key, working.head(), shelf);
        }
    }

    #[cold]
    fn change_keyspace(
        &mut self,
        keyspace: Keyspace,
        removed: Dots<'_>,
        new: Option<Record<'_>>,
        source: Source,
        effect: &mut Effect,
    ) {
        self.finish_purges();
        for dot in removed {
            if self.shelf.floor(keyspace).is_some_and(|floor| floor.dot == dot) {
                self.shelf.set_floor(keyspace, None);
                effect.changed = true;
            }
            effect.changed |= self.history.note_gone(dot);
        }
        let old = self.shelf.floor(keyspace);
        let is_held = |new: Record<'_>| old.is_some_and(|old| old.dot == new.dot());
        let Some(new) = new.filter(|new| self.is_news(*new, source) && !is_held(*new)) else {
            return;
        };
        effect.changed = true;
        if old > Some(new.rank()) {
            self.history.note_gone(new.dot());
            return;
        }
        if let Some(old) = old {
            self.history.note_removed(old.dot);
        }
        self.purge_keyspace(keyspace, new, source);
        if matches!(source, Source::Diff | Source::Snapshot) {
            self.history.note_held(new.dot());
        }
        effect.added += 1;
    }
}
