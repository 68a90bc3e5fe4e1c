//! The records of a key while they change: those of its own cell, and those of one element.
//!
//! The *head* of a key is stored as a string:
//!
//! | bytes | content |
//! |---|---|
//! | 1 | 0 for a plain head, else 1 plus the type of the elements |
//! | 64 | unless it is plain: the top (24), and of the elements their latest time and their [`Tally`] |
//! | rest | the records of the cell of the key, by rank |
//!
//! A plain head has no elements, and its top is its highest value or slot.

use alloc::vec::Vec;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::bytes::{Reader, put_u8, put_u64};
use crate::crdt::record::{Form, Rank, Record, Records};
use crate::dots::Dot;
use crate::store::Type;
use crate::time::{Stamp, WallTime};

/// Counts records. All numbers wrap, so a tally can also be the difference of two others.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Tally {
    pub(super) records: u64,
    /// Values and slots.
    pub(super) typed: u64,
    pub(super) tombstones: u64,
    /// The sum of the hashes of the dots.
    pub(super) sum: u64,
}

impl Tally {
    #[inline]
    pub(super) fn of(record: Record<'_>, secret: u64) -> Self {
        Self {
            records: 1,
            typed: record.kind().is_some().into(),
            tombstones: (record.form() == Form::Tombstone).into(),
            sum: hash_of(record.dot(), secret),
        }
    }

    #[inline]
    pub(super) fn add(&mut self, other: Self) {
        *self = self.zip(other, u64::wrapping_add);
    }

    #[inline]
    pub(super) fn subtract(&mut self, other: Self) {
        *self = self.zip(other, u64::wrapping_sub);
    }

    #[inline]
    fn zip(self, other: Self, combine: impl Fn(u64, u64) -> u64) -> Self {
        Self {
            records: combine(self.records, other.records),
            typed: combine(self.typed, other.typed),
            tombstones: combine(self.tombstones, other.tombstones),
            sum: combine(self.sum, other.sum),
        }
    }
}

/// The hash of a dot, as sums and chunks have it.
#[inline]
pub(super) fn hash_of(dot: Dot, secret: u64) -> u64 {
    xxh3_64_with_seed([dot.actor.0, dot.sequence].map(u64::to_le_bytes).as_flattened(), secret)
}

/// What a key knows about all its elements. It spares most floors a walk over them.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Elements {
    pub(super) tally: Tally,
    /// No record of an element is later.
    pub(super) latest: Stamp,
    /// The type of their values and slots, if there are any.
    pub(super) kind: Option<Type>,
}

/// The head of a key, as it is stored.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Head<'a> {
    /// The records of the cell of the key.
    pub(super) own: Records<'a>,
    pub(super) elements: Elements,
    /// The top (R7), unless the head is plain.
    top: Option<Rank>,
}

impl<'a> Head<'a> {
    #[inline(always)]
    pub(super) fn decode(bytes: &'a [u8]) -> Option<Self> {
        let (&first, rest) = bytes.split_first()?;
        if first == 0 {
            return Some(Self { own: Records(rest), ..Self::default() });
        }
        let (top, rest) = rest.split_first_chunk()?;
        let mut reader = Reader::new(rest);
        let [latest, records, typed, tombstones, sum] = [(); 5].map(|()| reader.u64().ok());
        let tally = Tally { records: records?, typed: typed?, tombstones: tombstones?, sum: sum? };
        let kind = Type::numbered(first - 1).filter(|it| !it.is_of_module())?;
        let kind = (tally.typed > 0).then_some(kind);
        let elements = Elements { tally, latest: Stamp(latest?), kind };
        Some(Self { own: Records(reader.rest()), elements, top: Some(Rank::from_bytes(top)) })
    }

    #[inline]
    pub(super) fn put(self, out: &mut Vec<u8>) {
        let Elements { tally, latest, kind } = self.elements;
        if tally.records == 0 && self.highest().is_none_or(|rank| rank == self.top()) {
            return Self::put_plain(self.own, out);
        }
        put_u8(out, 1 + kind.unwrap_or(Type::String) as u8);
        self.top().put(out);
        for number in [latest.0, tally.records, tally.typed, tally.tombstones, tally.sum] {
            put_u64(out, number);
        }
        out.extend_from_slice(self.own.0);
    }

    #[inline]
    pub(super) fn put_plain(own: Records<'_>, out: &mut Vec<u8>) {
        put_u8(out, 0);
        out.extend_from_slice(own.0);
    }

    /// The type of the key, if it has a value or slot.
    #[inline]
    pub(super) fn kind(mut self) -> Option<Type> {
        self.elements.kind.or_else(|| self.own.find_map(Record::kind))
    }

    /// The highest rank of a value or slot since the key last had none (R7).
    #[inline]
    pub(super) fn top(self) -> Rank {
        self.top.or_else(|| self.highest()).unwrap_or_default()
    }

    /// The rank of its floor (R5).
    #[inline]
    pub(super) fn floor(mut self) -> Option<Rank> {
        // A floor has removed all below it.
        self.own.next().filter(|first| first.is_floor()).map(Record::rank)
    }

    /// No record of the key is later, nor is its top.
    #[inline]
    pub(super) fn latest(self) -> Stamp {
        let own = self.own.last().map_or_default(|record| record.rank().time);
        own.max(self.elements.latest).max(self.top.unwrap_or_default().time)
    }

    /// Whether it has other records than a tombstone.
    pub(super) fn has_content(mut self) -> bool {
        self.elements.tally.records > 0 || self.own.any(|it| it.form() != Form::Tombstone)
    }

    #[inline]
    fn highest(self) -> Option<Rank> {
        self.own.filter(|record| record.kind().is_some()).last().map(Record::rank)
    }
}

/// The records of a cell that a sweep removes in time (R14): a tombstone, and deadline records
/// unless there `is_value` to which they belong.
#[inline]
pub(super) fn leftovers(cell: Records<'_>, is_value: bool) -> impl Iterator<Item = Record<'_>> {
    cell.filter(move |record| match record.form() {
        Form::Tombstone => true,
        Form::Deadline => !is_value,
        Form::Value | Form::Slot => false,
    })
}

/// The time of the oldest of the [`leftovers`].
#[inline]
pub(super) fn oldest_leftover(cell: Records<'_>, is_value: bool) -> Option<WallTime> {
    leftovers(cell, is_value).next().map(|record| record.rank().time.wall())
}

/// One of the two cells of a [`WorkingCopy`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Part {
    Own,
    Element,
}

/// A copy of a head, and of the cell of one element, to be changed and stored again. Its memory is
/// reused.
#[derive(Debug, Default)]
pub(super) struct WorkingCopy {
    secret: u64,
    /// The records of both parts.
    cells: [Vec<u8>; 2],
    changed: [bool; 2],
    elements: Elements,
    top: Rank,
    /// The difference that all changes make.
    change: Tally,
    /// The latest time of a new record.
    latest: Stamp,
}

impl WorkingCopy {
    /// Begins with these records.
    #[inline]
    pub(super) fn reset(&mut self, secret: u64, head: Head<'_>, element: Records<'_>) {
        for (cell, records) in self.cells.iter_mut().zip([head.own, element]) {
            cell.clear();
            cell.extend_from_slice(records.0);
        }
        self.secret = secret;
        self.elements = head.elements;
        self.top = head.top();
        self.changed = [false; 2];
        self.change = Tally::default();
        self.latest = Stamp(0);
    }

    #[inline]
    pub(super) fn head(&self) -> Head<'_> {
        Head { own: self.records(Part::Own), elements: self.elements, top: Some(self.top) }
    }

    #[inline]
    pub(super) fn records(&self, part: Part) -> Records<'_> {
        Records(&self.cells[part as usize])
    }

    pub(super) fn has_changed(&self, part: Part) -> bool {
        self.changed[part as usize]
    }

    /// The difference that all changes make, and the latest time of a new record.
    pub(super) fn change(&self) -> (Tally, Stamp) {
        (self.change, self.latest)
    }

    /// Adds a record that the rules admit.
    #[inline]
    pub(super) fn insert(&mut self, part: Part, new: Record<'_>) {
        let rank = new.rank();
        if new.kind().is_some() {
            self.top = if self.head().kind().is_some() { self.top.max(rank) } else { rank };
        }
        let lower = self.records(part).take_while(|record| record.rank() < rank);
        let at: usize = lower.map(|record| record.bytes().len()).sum();
        let cell = &mut self.cells[part as usize];
        cell.extend_from_slice(new.bytes());
        cell[at..].rotate_right(new.bytes().len());

        let tally = Tally::of(new, self.secret);
        self.change.add(tally);
        self.latest = self.latest.max(rank.time);
        self.changed[part as usize] = true;
        if part == Part::Element {
            self.elements.tally.add(tally);
            self.elements.latest = self.elements.latest.max(rank.time);
            self.elements.kind = new.kind().or(self.elements.kind);
        }
    }

    /// Removes the records for which `goes` returns true.
    #[inline]
    pub(super) fn remove(&mut self, part: Part, mut goes: impl FnMut(Record<'_>) -> bool) {
        let cell = &mut self.cells[part as usize];
        let mut at = 0;
        while let Some(record) = Records(&cell[at..]).next() {
            let end = at + record.bytes().len();
            if !goes(record) {
                at = end;
                continue;
            }
            let tally = Tally::of(record, self.secret);
            cell.drain(at..end);
            self.change.subtract(tally);
            self.changed[part as usize] = true;
            if part == Part::Element {
                self.elements.tally.subtract(tally);
                self.elements.kind = self.elements.kind.filter(|_| self.elements.tally.typed > 0);
            }
        }
    }

    /// Takes note that all elements are gone at once.
    pub(super) fn forget_elements(&mut self) {
        self.change.subtract(core::mem::take(&mut self.elements).tally);
        self.cells[Part::Element as usize].clear();
        self.changed[Part::Own as usize] = true;
    }

    /// Restores the top of a key that is loaded.
    pub(super) fn raise_top(&mut self, top: Rank) {
        self.changed[Part::Own as usize] |= top > self.top;
        self.top = self.top.max(top);
    }
}
