//! From commands to records (R4, R6, R9).
//!
//! A command runs on the view and leaves notes of the cells that it has touched. For each note, the
//! writer reads the outcome from the view, and writes the delta that makes the records show it.

use alloc::vec::Vec;

use crate::command::{Merging, Note, parse_integer};
use crate::crdt::delta::Dots;
use crate::crdt::entry::OpenBatch;
use crate::crdt::floors::just_below;
use crate::crdt::record::{Cell, Content, Form, RENEWAL, Record};
use crate::crdt::rules::{Effect, Source, State};
use crate::crdt::view::Shown;
use crate::dots::Actor;
use crate::ids::{KEYSPACES, Key, Keyspace};
use crate::store::{self, Field, Score, Store, Text, Type};
use crate::time::{Stamp, WallTime};

/// A slot of a score may lose this part of the result to rounding.
const MAX_ROUNDING: f64 = 1e-12;

/// Adds deltas to the open batch, and applies them.
#[derive(Debug)]
pub(super) struct Writer<'a> {
    pub(super) state: &'a mut State,
    pub(super) batch: &'a mut OpenBatch,
    /// The dots that the next delta removes.
    pub(super) removed: &'a mut Vec<u8>,
    pub(super) now: WallTime,
    /// The elements of ended keys that it may still remove.
    pub(super) steps: usize,
}

/// The new record of a delta.
#[derive(Clone, Copy, Debug)]
enum New {
    Nothing,
    /// The value that the view has. If it has none, a key gets a tombstone, and an element nothing.
    AsInView(Stamp),
    Other(Stamp, Content<'static>),
}

impl Writer<'_> {
    /// Records what a command has done. FLUSHALL clears the `keyspaces` whose bits are set.
    /// Returns false if it has run out of steps, and needs the same note again.
    #[inline]
    pub(super) fn record(&mut self, note: Note<'_>, merging: Merging, keyspaces: u16) -> bool {
        match note {
            Note::Key(key) => {
                if matches!(merging, Merging::Add) && !self.has_string(key) && !self.renew_key(key)
                {
                    return false;
                }
                self.record_cell(key, None, merging);
            }
            Note::Element(key, name) => self.record_cell(key, Some(name), merging),
            Note::Creation(key) => return self.renew_key(key),
            Note::Flush(Some(keyspace)) => self.flush(keyspace),
            Note::Flush(None) => {
                let all = (0..KEYSPACES).filter(|number| keyspaces >> number & 1 == 1);
                all.for_each(|number| self.flush(Keyspace(number)));
            }
        }
        true
    }

    /// Removes the records of a key that shows nothing, by their dots (R9). So all writes survive
    /// that this replica has not seen. Returns false if it has run out of steps before the end.
    pub(super) fn end_key(&mut self, key: Key<'_>) -> bool {
        self.end_key_with(key, |_| New::Nothing)
    }

    /// The same for a write that begins the key anew.
    fn renew_key(&mut self, key: Key<'_>) -> bool {
        self.end_key_with(key, |writer| writer.renewal(key))
    }

    /// The record by which peers tell the deadline of a new key from an extension (R21).
    fn renewal(&self, key: Key<'_>) -> New {
        New::Other(self.time_for(key), Content::Deadline(Some(RENEWAL)))
    }

    fn end_key_with(&mut self, key: Key<'_>, last: impl Fn(&Self) -> New) -> bool {
        self.state.finish_purges_of(key);
        if !self.state.shelf.head(key).has_content() {
            return true;
        }
        let last = last(self);
        // The deadline goes last, so that the rest of the key stays hidden after a crash.
        while let Some(name) = self.first_element(key) {
            let Some(steps) = self.steps.checked_sub(1) else { return false };
            self.steps = steps;
            self.remove(Cell::Element(key, &name), |_| true);
        }
        // A tombstone takes the place of a string, so that older writes still lose (R5).
        let cell = Cell::Key(key);
        let shelf = &self.state.shelf;
        let string = shelf.cell(cell).find(|it| it.is_string()).map(|it| it.rank().time);
        let flushed = shelf.floor(key.keyspace).map(|floor| floor.time);
        let time = string.filter(|_| string > flushed);
        self.mark(cell, |record| record.form() != Form::Tombstone);
        if let Some(time) = time {
            self.write(cell, New::Other(time, Content::Tombstone));
        }
        if !self.removed.is_empty() || !matches!(last, New::Nothing) {
            self.write(cell, last);
        }
        true
    }

    /// Removes records by their dots, whether they are held or not. A tombstone keeps the floor of
    /// a `string` with that time. No command has changed the view, so it follows as at a peer.
    pub(super) fn retract(&mut self, cell: Cell<'_>, removed: Dots<'_>, string: Option<Stamp>) {
        assert!(self.removed.is_empty(), "no other delta is half written");
        let new = string.map(|time| (just_below(time), Content::Tombstone));
        let record = self.batch.add(cell, removed, new).next();
        self.state.change(cell, removed, record, Source::Batch, &mut Effect::default());
    }

    /// Removes a live key, to free its memory (R18).
    pub(super) fn evict(&mut self, key: Key<'_>) {
        self.state.finish_purges_of(key);
        let State { view, shelf, .. } = self.state;
        view.store.remove(key, view.version);
        let mut head = shelf.head(key);
        if head.elements.tally.records > 0 || head.own.any(|it| it.form() == Form::Slot) {
            // One record removes all, so no part of the key lives on without its deadline.
            self.bury(key);
        } else {
            assert!(self.end_key(key), "a key without elements takes no steps");
        }
    }

    /// Writes a tombstone just above the records of a key.
    fn bury(&mut self, key: Key<'_>) {
        self.write(Cell::Key(key), New::Other(self.time_above(key), Content::Tombstone));
    }

    /// The name of an element of a key that has records.
    pub(super) fn first_element(&self, key: Key<'_>) -> Option<Vec<u8>> {
        self.state.shelf.elements_from(key, 0).next().map(|(_, name, _)| name.to_vec())
    }

    /// Whether the records of a key show a string that has not expired.
    fn has_string(&mut self, key: Key<'_>) -> bool {
        self.state.finish_purges_of(key);
        Shown::of(self.state.shelf.cell(Cell::Key(key))).is_live(self.now)
    }

    /// Removes the records of a cell for which `goes` returns true. Returns how many.
    pub(super) fn remove(&mut self, cell: Cell<'_>, goes: impl Fn(Record<'_>) -> bool) -> u64 {
        let count = self.mark(cell, goes);
        if count > 0 {
            self.write(cell, New::Nothing);
        }
        count
    }

    #[inline]
    fn record_cell(&mut self, key: Key<'_>, element: Option<&[u8]>, merging: Merging) {
        self.state.finish_purges_of(key);
        match merging {
            Merging::Add => self.add(key, element),
            Merging::Deadline => self.set_deadline(key, element),
            _ => self.assign(key, element),
        }
    }

    /// Records the value that the view has in a cell, or that it has none.
    #[inline]
    fn assign(&mut self, key: Key<'_>, element: Option<&[u8]>) {
        let cell = Cell::of(key, element);
        // In the cell of a key, the new record is a floor. It needs no list of what it replaces.
        if element.is_some() {
            self.mark(cell, |_| true);
        }
        self.write(cell, New::AsInView(self.time_for(key)));
    }

    fn set_deadline(&mut self, key: Key<'_>, element: Option<&[u8]>) {
        let cell = Cell::of(key, element);
        let view = &self.state.view.store;
        let deadline = match (element, view.get(key), value_in(view, cell)) {
            (None, Some(value), _) => value.expires_at,
            (Some(_), _, Some(Content::Value(_, _, deadline))) => deadline,
            // A deadline in the past has removed it.
            _ => return self.assign(key, element),
        };
        self.mark(cell, |record| record.form() == Form::Deadline && !record.is_renewal());
        self.write(cell, New::Other(self.time_for(key), Content::Deadline(deadline)));
    }

    fn flush(&mut self, keyspace: Keyspace) {
        // A record that waits for a purge does not count for the latest time yet.
        self.state.finish_purges();
        let time = self.not_before(after(self.state.shelf.latest(keyspace)));
        self.write(Cell::Keyspace(keyspace), New::Other(time, Content::Tombstone));
    }

    /// Records an increment in the slot of this actor (R6).
    fn add(&mut self, key: Key<'_>, element: Option<&[u8]>) {
        let cell = Cell::of(key, element);
        if element.is_some()
            && !Shown::of(self.state.shelf.cell(cell)).is_live(self.now)
            && self.mark(cell, |_| true) > 0
        {
            self.write(cell, self.renewal(key));
        }
        let records = self.state.shelf.cell(cell);
        let shown = Shown::of(records);
        let own = slot_of(self.batch.actor(), records, shown).map(Record::rank);
        let others = Shown::of(records.filter(|record| Some(record.rank()) != own));
        let Some(Content::Value(kind, result, _)) = value_in(&self.state.view.store, cell) else {
            unreachable!("an increment leaves a value")
        };
        let result = result.whole().expect("a number is short");
        let Some(amount) = amount_for(kind, result, shown, others) else {
            return self.assign(key, element);
        };
        self.mark(cell, |record| Some(record.rank()) == own);
        let time = own.map_or_else(|| self.time_for(key), |own| own.time);
        self.write(cell, New::Other(time, Content::Slot(kind, amount)));
        if kind == Type::SortedSet {
            // The sum in the order of rank may differ from the result in its last digit.
            self.state.view.show(key, element, &self.state.shelf);
        }
    }

    /// Lets the next delta remove some records of its cell. Returns how many.
    fn mark(&mut self, cell: Cell<'_>, goes: impl Fn(Record<'_>) -> bool) -> u64 {
        let going = self.state.shelf.cell(cell).filter(|record| goes(*record));
        going.map(|record| record.dot().put(self.removed)).count() as u64
    }

    #[inline]
    fn write(&mut self, cell: Cell<'_>, new: New) {
        let new = match new {
            New::Nothing => None,
            New::AsInView(time) => {
                let missing = matches!(cell, Cell::Key(_)).then_some(Content::Tombstone);
                value_in(&self.state.view.store, cell).or(missing).map(|content| (time, content))
            }
            New::Other(time, content) => Some((time, content)),
        };
        let removed = Dots(self.removed);
        let mut effect = Effect::default();
        let record = self.batch.add(cell, removed, new).next();
        self.state.change(cell, removed, record, Source::Own, &mut effect);
        self.removed.clear();
        let State { view, shelf, purges, .. } = self.state;
        match (cell, record) {
            // Only at the end of time is a new record not above the old ones.
            (Cell::Key(key) | Cell::Element(key, _), Some(_)) if effect.added == 0 => {
                view.rebuild_key(key, shelf);
            }
            (Cell::Key(key), Some(record)) if record.is_long() && purges.is_empty() => {
                view.show(key, None, shelf);
            }
            _ => {}
        }
    }

    /// The time of a new record (R4).
    #[inline]
    fn time_for(&self, key: Key<'_>) -> Stamp {
        self.not_before(self.time_above(key))
    }

    #[inline]
    fn not_before(&self, min: Stamp) -> Stamp {
        Stamp::at(self.now).max(min)
    }

    /// The time just above all records of a key, and the tombstone of its keyspace.
    #[inline]
    fn time_above(&self, key: Key<'_>) -> Stamp {
        let floor = self.state.shelf.floor(key.keyspace).unwrap_or_default();
        after(self.state.shelf.head(key).latest().max(floor.time))
    }
}

fn after(time: Stamp) -> Stamp {
    Stamp(time.0.saturating_add(1))
}

/// The slot of an actor, if it counts (R8).
fn slot_of<'a>(
    actor: Actor,
    records: impl Iterator<Item = Record<'a>>,
    shown: Shown<'_>,
) -> Option<Record<'a>> {
    let base = shown.value.map(Record::rank);
    let mut counting = records.filter(|record| Some(record.rank()) > base);
    counting.find(|record| record.form() == Form::Slot && record.dot().actor == actor)
}

/// The amount of the slot with which a cell shows `result`, beside its `others`. `None` if no slot
/// expresses the increment: the cell was saturated, a score is infinite, or rounding loses it.
fn amount_for(kind: Type, result: &[u8], before: Shown<'_>, others: Shown<'_>) -> Option<i128> {
    if kind != Type::SortedSet {
        i64::try_from(before.integer()?).ok()?;
        return i128::from(parse_integer(result)?).checked_sub(others.integer()?);
    }
    let result = Score(u64::from_be_bytes(*result.first_chunk()?)).number();
    let amount = result - others.score;
    let is_close = (others.score + amount - result).abs() <= result.abs() * MAX_ROUNDING;
    (amount.is_finite() && is_close).then_some(amount.to_bits().into())
}

/// The string or element that the view has in a cell.
#[inline]
fn value_in<'a>(view: &'a Store, cell: Cell<'a>) -> Option<Content<'a>> {
    let (Cell::Key(key) | Cell::Element(key, _)) = cell else { return None };
    let value = view.get(key)?;
    match (value.content, cell) {
        (store::Content::Text(text), Cell::Key(_)) => {
            Some(Content::Value(Type::String, text, value.expires_at))
        }
        (store::Content::Items(items), Cell::Element(_, name)) => {
            let item = items.find(name)?;
            let (bytes, deadline) = match items.value_type() {
                Type::Hash => (Field::of(item).value, Field::of(item).expires_at),
                // A score precedes the name, and a member of a set is only its name.
                _ => (&item[..item.len() - name.len()], None),
            };
            Some(Content::Value(items.value_type(), Text::Whole(bytes), deadline))
        }
        _ => None,
    }
}
