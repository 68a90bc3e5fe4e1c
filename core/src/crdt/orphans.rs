//! A replica that ends a key removes its deadline, but no records that it has not seen (R9). If
//! nobody has extended the key, those *orphans* have expired too, and must not live on (R21).
//!
//! Orphans show when the two sides meet. Either this replica holds the deadline, and a peer sends
//! the end. Or this replica knows the end, and a chunk brings the deadline with the orphans.
//!
//! **Invariant: orphans are removed before the deltas that would reveal them are applied**, in the
//! log too. So no read and no crash finds them revealed. Those of a large key go over several
//! turns, while the deltas wait.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use crate::crdt::delta::{Delta, Deltas, Dots};
use crate::crdt::purge::first_names;
use crate::crdt::record::{Cell, Form, Record, Records};
use crate::crdt::rules::State;
use crate::crdt::write::Writer;
use crate::dots::{Dot, Seen};
use crate::effort::{self, Task};
use crate::ids::{Key, Keyspace};
use crate::time::{Stamp, WallTime};

/// Deltas of a peer that are about to be applied.
#[derive(Clone, Copy, Debug)]
pub(super) struct Arrival<'a> {
    pub(super) deltas: Deltas<'a>,
    /// What the source of a chunk has seen. A batch does not tell.
    pub(super) summary: Option<&'a Seen>,
    pub(super) now: WallTime,
}

/// The orphans of one arrival.
#[derive(Debug, Default)]
pub(super) struct Orphans {
    /// A delta for each of them. That of a string also has the string, without its bytes.
    removals: Vec<u8>,
    /// Whether the arrival overrides a deadline that has run out, without removing it. That is an
    /// extension, unless a missing batch has ended the key.
    pub(super) revives: bool,
    /// The large keys whose elements are still to be searched.
    walks: Vec<Walk>,
    /// The dots that the arrival removes, and those in `removals`.
    removed: BTreeSet<Dot>,
}

/// The search among the elements of a key that has ended.
#[derive(Debug)]
struct Walk {
    keyspace: Keyspace,
    name: Vec<u8>,
    cursor: u64,
    ended_before: Stamp,
    spared: Seen,
}

/// The deadline of a cell, and the record that gives it.
#[derive(Clone, Copy, Debug)]
struct Expiry {
    at: WallTime,
    time: Stamp,
    dot: Dot,
}

/// What the other side knows about an [`Expiry`].
#[derive(Clone, Copy, Debug)]
struct Fate {
    /// It has a later deadline, value or floor.
    is_replaced: bool,
    /// It has begun the key anew after the deadline had passed.
    is_outlived: bool,
    /// If the key has ended: the time before which records have ended with it.
    ended_before: Option<Stamp>,
}

struct Search<'a> {
    state: &'a State,
    arrival: Arrival<'a>,
    added: BTreeMap<Cell<'a>, Vec<Record<'a>>>,
    /// The records of elements that it may still visit at once.
    steps: u64,
    found: Orphans,
}

/// The record that decides the deadline of a cell (R8).
pub(super) fn deciding<'a>(records: impl Iterator<Item = Record<'a>>) -> Option<Record<'a>> {
    records.filter(|record| record.decides_deadline()).max_by_key(|record| record.rank())
}

impl Orphans {
    /// Finds them at a replica.
    pub(super) fn find(state: &State, arrival: Arrival<'_>) -> Self {
        let held = expiries_at_stake(state, arrival);
        let brings_deadlines = arrival.summary.is_some()
            && arrival.deltas.flat_map(|delta| delta.added).any(|it| it.deadline().is_some());
        if held.is_empty() && !brings_deadlines {
            return Self::default();
        }
        let mut search = Search::new(state, arrival);
        for (delta, expiry) in held {
            search.among_held(delta, expiry);
        }
        if brings_deadlines {
            search.among_arriving();
        }
        search.found
    }

    /// Whether [`Self::walk`] has more to do.
    pub(super) fn are_many(&self) -> bool {
        !self.walks.is_empty()
    }

    /// Removes those among the next elements of large keys, into the open batch.
    pub(super) fn walk(&mut self, writer: &mut Writer<'_>) {
        let _task = effort::begin(|| Task::Orphans);
        let mut steps = writer.state.steps;
        let mut dots = Vec::new();
        while let Some(walk) = self.walks.pop_if(|_| steps > 0) {
            let key = Key { keyspace: walk.keyspace, name: &walk.name };
            let elements = writer.state.shelf.elements_from(key, walk.cursor);
            let (names, next) = first_names(elements.map(|(at, name, _)| (at, name, 1)), steps);
            for cell in names.iter().map(|name| Cell::Element(key, name)) {
                let ended = writer.state.shelf.cell(cell).filter(|record| walk.takes(*record));
                for dot in ended.map(Record::dot).filter(|dot| !self.removed.contains(dot)) {
                    dot.put(&mut dots);
                }
                if !dots.is_empty() {
                    writer.retract(cell, Dots(&dots), None);
                    dots.clear();
                }
            }
            steps = steps.saturating_sub(names.len());
            self.walks.extend(next.map(|cursor| Walk { cursor, ..walk }));
        }
    }

    /// Removes all others, into the open batch.
    pub(super) fn remove(&self, writer: &mut Writer<'_>) {
        assert!(!self.are_many(), "a deadline goes after the elements that it hides");
        for Delta { cell, removed, mut added } in Deltas::trusted(&self.removals) {
            writer.retract(cell, removed, added.next().map(|string| string.rank().time));
        }
    }
}

impl Walk {
    fn takes(&self, record: Record<'_>) -> bool {
        record.kind().is_some()
            && record.rank().time < self.ended_before
            && !self.spared.contains(record.dot())
    }
}

/// The deadlines here that have run out, each with a delta that may remove or override it.
fn expiries_at_stake<'a>(state: &State, arrival: Arrival<'a>) -> Vec<(Delta<'a>, Expiry)> {
    let Some(first) = state.view.store.next_deadline() else { return Vec::new() };
    // The clock of the peer may be far ahead.
    let renewals = arrival.deltas.flat_map(|delta| delta.added).filter(|it| it.is_renewal());
    let horizon = renewals.map(|it| it.rank().time.wall()).fold(arrival.now, WallTime::max);
    if first > horizon {
        return Vec::new();
    }
    let matters = |delta: &Delta<'_>| {
        !delta.removed.0.is_empty() || { delta.added }.any(|it| it.form() == Form::Deadline)
    };
    let at_stake = |delta: Delta<'a>| {
        let expiry = Expiry::of(state.shelf.cell(delta.cell))?;
        (expiry.at <= horizon).then_some((delta, expiry))
    };
    arrival.deltas.filter(matters).filter_map(at_stake).collect()
}

impl Expiry {
    fn of<'a>(records: impl Iterator<Item = Record<'a>>) -> Option<Self> {
        let record = deciding(records)?;
        Some(Self { at: record.deadline()?, time: record.rank().time, dot: record.dot() })
    }
}

impl<'a> Search<'a> {
    fn new(state: &'a State, arrival: Arrival<'a>) -> Self {
        let mut added = BTreeMap::<_, Vec<_>>::new();
        for delta in arrival.deltas.filter(|delta| !delta.added.0.is_empty()) {
            added.entry(delta.cell).or_default().extend(delta.added);
        }
        let removed = arrival.deltas.flat_map(|delta| delta.removed).collect();
        let found = Orphans { removed, ..Orphans::default() };
        Self { state, arrival, added, steps: state.steps as u64, found }
    }

    /// Looks under a deadline that this replica holds.
    fn among_held(&mut self, mut delta: Delta<'a>, expiry: Expiry) {
        let is_gone = delta.removed.any(|dot| dot == expiry.dot);
        // In a batch, an extension is the very delta that removes the old deadline.
        let fate = if self.arrival.summary.is_some() {
            self.fate((delta.cell, expiry), is_gone, self.arriving(delta.cell))
        } else {
            self.fate((delta.cell, expiry), is_gone, delta.added)
        };
        self.found.revives |= fate.is_replaced && !is_gone && fate.ended_before.is_none();
        self.take_held(delta.cell, fate, self.arrival.summary.filter(|_| fate.is_replaced));
    }

    /// Looks under the deadlines that a chunk brings.
    fn among_arriving(&mut self) {
        let State { shelf, history, .. } = self.state;
        let expiry_of = |cell: &Cell<'a>| Some((*cell, Expiry::of(self.arriving(*cell))?));
        for (cell, expiry) in self.added.keys().filter_map(expiry_of).collect::<Vec<_>>() {
            let is_gone = history.seen().contains(expiry.dot)
                && shelf.cell(cell).all(|held| held.dot() != expiry.dot);
            let fate = self.fate((cell, expiry), is_gone, shelf.cell(cell));
            if fate.ended_before.is_none() {
                continue;
            }
            let mut cells = alloc::vec![cell];
            if let Cell::Key(key) = cell {
                let elements = self.added.range(Cell::Element(key, b"")..).map(|(at, _)| *at);
                cells.extend(elements.take_while(|element| element.key() == Some(key)));
            }
            for at in cells {
                let news = self.arriving(at).filter(|it| !history.seen().contains(it.dot()));
                for record in news.collect::<Vec<_>>() {
                    self.take(at, record, fate, at == cell);
                }
            }
            if fate.is_outlived && !fate.is_replaced && !is_gone {
                self.take_held(cell, fate, None);
            }
        }
    }

    /// Judges a deadline by the records that the other side has in its cell.
    fn fate(
        &self,
        (cell, expiry): (Cell<'a>, Expiry),
        is_gone: bool,
        others: impl Iterator<Item = Record<'a>>,
    ) -> Fate {
        let key = cell.key().expect("a keyspace has no deadline");
        let later = |cell| {
            let both = self.state.shelf.cell(cell).chain(self.arriving(cell));
            both.filter(move |record| record.rank().time > expiry.time)
        };
        let around = || [Cell::Keyspace(key.keyspace), Cell::Key(key), cell].map(later);
        let renewals = around().into_iter().flatten().filter(|record| record.is_renewal());
        let renewal = renewals.map(|record| record.rank().time).max();
        let successor = deciding(others.filter(|record| record.dot() != expiry.dot));
        let successor = successor.map(|it| it.rank().time).filter(|time| *time >= expiry.time);

        let end = Stamp::at(expiry.at.min(Stamp(u64::MAX).wall()));
        let is_replaced =
            successor.is_some() || around().into_iter().flatten().any(Record::is_floor);
        let is_outlived = renewal >= Some(end) && successor.is_none_or(|time| time >= end);
        let has_ended = is_outlived || (is_gone && !is_replaced && expiry.at <= self.arrival.now);
        let ended_before = has_ended.then(|| renewal.unwrap_or(end).min(end));
        Fate { is_replaced, is_outlived, ended_before }
    }

    /// Takes the orphans that this replica holds under the deadline of a cell, except `spared`.
    fn take_held(&mut self, cell: Cell<'a>, fate: Fate, spared: Option<&Seen>) {
        let Some(ended_before) = fate.ended_before else { return };
        let _task = effort::begin(|| Task::Orphans);
        let shelf = &self.state.shelf;
        let mut key = cell.key().filter(|key| cell == Cell::Key(*key));
        let records = key.map_or(0, |key| shelf.head(key).elements.tally.records);
        if let Some(Key { keyspace, name }) = key.take_if(|_| records > self.steps) {
            let name = name.to_vec();
            let spared = spared.cloned().unwrap_or_default();
            self.found.walks.push(Walk { keyspace, name, cursor: 0, ended_before, spared });
        } else {
            self.steps -= records;
        }
        let elements = key.into_iter().flat_map(|key| {
            shelf.elements_from(key, 0).map(move |(_, name, held)| (Cell::Element(key, name), held))
        });
        // The deadline goes last, so that the rest of the key stays hidden after a crash.
        for (at, held) in elements.chain([(cell, shelf.cell(cell))]) {
            for record in held.filter(|it| !spared.is_some_and(|seen| seen.contains(it.dot()))) {
                self.take(at, record, fate, at == cell);
            }
        }
    }

    /// Takes a record if it is an orphan. `is_beside_deadline`: its cell has the deadline.
    fn take(&mut self, cell: Cell<'_>, record: Record<'_>, fate: Fate, is_beside_deadline: bool) {
        // A deadline of the old key would hide the new one.
        let hides = is_beside_deadline && fate.is_outlived && record.decides_deadline();
        let may_go = record.kind().is_some() || hides;
        let has_ended = Some(record.rank().time) < fate.ended_before;
        if may_go && has_ended && self.found.removed.insert(record.dot()) {
            let mut dot = Vec::new();
            let mut string = Vec::new();
            record.dot().put(&mut dot);
            if record.is_string() {
                record.put_apart(&mut string);
            }
            Delta { cell, removed: Dots(&dot), added: Records(&string) }
                .put(&mut self.found.removals);
        }
    }

    fn arriving(&self, cell: Cell<'a>) -> impl Iterator<Item = Record<'a>> {
        self.added.get(&cell).into_iter().flatten().copied()
    }
}
