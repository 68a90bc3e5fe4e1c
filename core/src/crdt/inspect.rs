//! Copies of records, for tests and for the checkers of the simulator.

use alloc::vec::Vec;

use crate::bytes::Malformed;
use crate::crdt::entry::Batch;
use crate::crdt::position::{ALL_RANGES, Position};
use crate::crdt::record::{Cell, Form, Record};
use crate::crdt::shelf::{RANGES, Shelf};
use crate::dots::Dot;
use crate::ids::Keyspace;
use crate::store::Type;
use crate::time::{Stamp, WallTime};

/// A copy of a record.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RecordView {
    /// Its keyspace.
    pub keyspace: Keyspace,
    /// Its key; empty for the tombstone of a keyspace.
    pub key: Vec<u8>,
    /// The member or field, unless it is in the cell of the key.
    pub element: Option<Vec<u8>>,
    /// Whether it is the tombstone of the whole keyspace.
    pub is_flush: bool,
    /// Its time. With the dot, that is its rank.
    pub time: Stamp,
    /// Its dot.
    pub dot: Dot,
    /// What it says.
    pub content: RecordContent,
}

/// What a record says.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RecordContent {
    /// A string or an element.
    Value {
        /// The type of its key.
        kind: Type,
        /// None for a member of a set. A score has the 8 bytes of [`crate::store::Score`], the
        /// highest first.
        bytes: Vec<u8>,
        /// When it ends, if ever.
        deadline: Option<WallTime>,
    },
    /// What one actor has added.
    Slot {
        /// The type of its key.
        kind: Type,
        /// The sum. For a sorted set, the bits of a double.
        amount: i128,
    },
    /// A deadline, none, or [`super::RENEWAL`].
    Deadline(Option<WallTime>),
    /// The key or keyspace was deleted.
    Tombstone,
}

/// A copy of a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BatchView {
    /// The first dot of its run.
    pub first: Dot,
    /// The last sequence number of its run.
    pub last: u64,
    /// Its records, in the order in which they were written.
    pub added: Vec<RecordView>,
    /// The dots that it removes. Floors remove more.
    pub removed: Vec<Dot>,
}

impl BatchView {
    /// Reads a batch.
    pub fn decode(batch: &[u8]) -> Result<Self, Malformed> {
        let Batch { first, last, deltas } = Batch::decode(batch)?;
        let mut view = Self { first, last, added: Vec::new(), removed: Vec::new() };
        for delta in deltas {
            let copy = |record| RecordView::of(delta.cell, record, || record.value().to_vec());
            view.added.extend(delta.added.map(copy));
            view.removed.extend(delta.removed);
        }
        Ok(view)
    }
}

/// Visits all records.
pub(super) fn each_record(shelf: &Shelf, mut visit: impl FnMut(Cell<'_>, Record<'_>)) {
    for first in (0..ALL_RANGES).step_by(RANGES) {
        let keyspace = Position::of_range(first)..Position::of_range(first + RANGES as u16);
        shelf.walk(keyspace, |cell, records| {
            records.for_each(|record| visit(cell, record));
            true
        });
    }
}

impl RecordView {
    /// Copies a record. `text` returns the bytes of a value.
    pub(super) fn of(cell: Cell<'_>, record: Record<'_>, text: impl FnOnce() -> Vec<u8>) -> Self {
        let (keyspace, key, element) = match cell {
            Cell::Keyspace(keyspace) => (keyspace, Vec::new(), None),
            Cell::Key(key) => (key.keyspace, key.name.to_vec(), None),
            Cell::Element(key, name) => (key.keyspace, key.name.to_vec(), Some(name.to_vec())),
        };
        let kind = record.kind().unwrap_or(Type::String);
        let deadline = record.deadline();
        let content = match record.form() {
            Form::Value => RecordContent::Value { kind, bytes: text(), deadline },
            Form::Slot => RecordContent::Slot { kind, amount: record.amount() },
            Form::Deadline => RecordContent::Deadline(deadline),
            Form::Tombstone => RecordContent::Tombstone,
        };
        let is_flush = matches!(cell, Cell::Keyspace(_));
        Self {
            keyspace,
            key,
            element,
            is_flush,
            time: record.rank().time,
            dot: record.dot(),
            content,
        }
    }
}
