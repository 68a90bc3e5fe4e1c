//! All records that were ever written in a partition, and what became of them.

use std::collections::{BTreeMap, BTreeSet};

use driftless_core::crdt::{RENEWAL, RecordContent, RecordView};
use driftless_core::dots::Dot;
use driftless_core::store::{Score, Type};
use driftless_core::{Key, Keyspace, NodeId, Stamp, WallTime};

use crate::check::Moment;
use crate::trace::show_bytes;

/// A key, or a whole keyspace.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Place {
    pub(super) keyspace: Keyspace,
    /// `None` for the keyspace.
    pub(super) name: Option<Vec<u8>>,
}

impl Place {
    pub(super) fn of(record: &RecordView) -> Self {
        Self { keyspace: record.keyspace, name: (!record.is_flush).then(|| record.key.clone()) }
    }

    pub(super) fn of_key(key: Key<'_>) -> Self {
        Self { keyspace: key.keyspace, name: Some(key.name.to_vec()) }
    }

    pub(super) fn key(&self) -> Option<Key<'_>> {
        Some(Key { keyspace: self.keyspace, name: self.name.as_ref()? })
    }
}

/// A record, and its fate so far.
#[derive(Clone, Debug)]
pub(super) struct Written {
    pub(super) record: RecordView,
    pub(super) writer: NodeId,
    pub(super) at: Moment,
    /// The latest time that the wall clock of its writer had shown until then.
    pub(super) clock: WallTime,
    /// Whether its writer has had it on disk.
    pub(super) synced_by_writer: bool,
    /// The record itself.
    pub(super) itself: Kept,
    /// The knowledge that it was removed.
    pub(super) removal: Kept,
}

/// Whether disks have to keep something.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Kept {
    /// No disk has had it yet.
    #[default]
    NotYet,
    /// A disk has had it.
    Promised,
    /// A fault may have taken its last disk.
    Excused,
}

impl Kept {
    pub(super) fn promise(&mut self) {
        if *self == Self::NotYet {
            *self = Self::Promised;
        }
    }
}

impl Written {
    pub(super) fn dot(&self) -> Dot {
        self.record.dot
    }

    pub(super) fn rank(&self) -> (Stamp, Dot) {
        (self.record.time, self.record.dot)
    }

    /// The type of a value or slot.
    pub(super) fn kind(&self) -> Option<Type> {
        match self.record.content {
            RecordContent::Value { kind, .. } | RecordContent::Slot { kind, .. } => Some(kind),
            RecordContent::Deadline(_) | RecordContent::Tombstone => None,
        }
    }

    /// Whether it says that a write has begun its key or field anew (R21).
    pub(super) fn is_renewal(&self) -> bool {
        self.record.content == RecordContent::Deadline(Some(RENEWAL))
    }

    /// The deadline that it gives its cell.
    pub(super) fn deadline(&self) -> Option<WallTime> {
        match self.record.content {
            RecordContent::Deadline(deadline) | RecordContent::Value { deadline, .. } => {
                deadline.filter(|_| !self.is_renewal())
            }
            RecordContent::Slot { .. } | RecordContent::Tombstone => None,
        }
    }

    pub(super) fn is_floor(&self) -> bool {
        let content = &self.record.content;
        matches!(
            content,
            RecordContent::Tombstone | RecordContent::Value { kind: Type::String, .. }
        )
    }

    /// Whether it removes a record of its key or keyspace by R5.
    pub(super) fn buries(&self, other: &Self) -> bool {
        self.is_floor() && self.rank() > other.rank()
    }

    /// Whether it removes a record of its key by R6.
    fn continues(&self, other: &Self) -> bool {
        let is_slot = |it: &Self| matches!(it.record.content, RecordContent::Slot { .. });
        let own = self.dot();
        let earlier = other.dot();
        (is_slot(self) && is_slot(other) && self.record.element == other.record.element)
            && (own.actor == earlier.actor && own.sequence > earlier.sequence)
    }

    /// Whether it may remove a record of its key by R7.
    pub(super) fn displaces(&self, other: &Self) -> bool {
        let differ = self.kind().zip(other.kind()).is_some_and(|(own, other)| own != other);
        differ && self.rank() > other.rank()
    }
}

/// Shows a record as the command that has its effect.
impl std::fmt::Display for Written {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let RecordView { keyspace, key, element, content, is_flush, .. } = &self.record;
        let key = show_bytes(key);
        let element = element.as_deref().map(show_bytes);
        let cell = element.as_ref().map_or(key.clone(), |element| format!("{key} {element}"));
        let member = element.as_deref().unwrap_or_default();
        let hash = if element.is_some() { "H" } else { "" };
        let command = match content {
            RecordContent::Value { kind: Type::Set, .. } => format!("SADD {cell}"),
            RecordContent::Value { kind: Type::SortedSet, bytes, .. } => {
                let score = bytes.first_chunk().map_or(0, |it| u64::from_be_bytes(*it));
                format!("ZADD {key} {} {member}", Score(score).number())
            }
            RecordContent::Value { bytes, .. } => format!("{hash}SET {cell} {}", show_bytes(bytes)),
            RecordContent::Slot { kind: Type::SortedSet, amount } => {
                format!("ZINCRBY {key} {} {member}", f64::from_bits(*amount as u64))
            }
            RecordContent::Slot { amount, .. } => format!("{hash}INCRBY {cell} {amount}"),
            RecordContent::Deadline(Some(RENEWAL)) => format!("renewal of {cell}"),
            RecordContent::Deadline(Some(at)) => format!("{hash}PEXPIREAT {cell} {}", at.0),
            RecordContent::Deadline(None) => format!("{hash}PERSIST {cell}"),
            RecordContent::Tombstone if *is_flush => "FLUSHDB".into(),
            RecordContent::Tombstone => format!("DEL {cell}"),
        };
        write!(
            formatter,
            "the record `{command}` in keyspace {}, written by node {} at {} ms",
            keyspace.0,
            self.writer.0,
            self.at.0 / 1_000_000
        )
    }
}

/// The records of one partition.
#[derive(Debug, Default)]
pub(super) struct Ledger {
    records: BTreeMap<Dot, Written>,
    /// The dots of each key and keyspace, in the order of their writing.
    places: BTreeMap<Place, Vec<Dot>>,
    /// The records for which no reason to be gone is known.
    living: BTreeSet<Dot>,
    /// The tombstones that neither a command nor an eviction has asked for.
    unasked: BTreeSet<Dot>,
}

impl Ledger {
    /// Adds a record, unless an earlier one has its dot. Returns whether it is new.
    pub(super) fn add(&mut self, written: Written) -> bool {
        let dot = written.dot();
        if self.records.contains_key(&dot) {
            return false;
        }
        self.places.entry(Place::of(&written.record)).or_default().push(dot);
        self.records.insert(dot, written);
        self.living.insert(dot)
    }

    /// A batch has removed a record by its dot, or the rules have a reason to remove it.
    pub(super) fn release(&mut self, dot: Dot) {
        self.living.remove(&dot);
    }

    /// From now on, this tombstone is no reason to remove a record.
    pub(super) fn note_unasked(&mut self, dot: Dot) {
        self.unasked.insert(dot);
    }

    pub(super) fn get(&self, dot: Dot) -> Option<&Written> {
        self.records.get(&dot)
    }

    pub(super) fn get_mut(&mut self, dot: Dot) -> Option<&mut Written> {
        self.records.get_mut(&dot)
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Written> {
        self.records.values()
    }

    pub(super) fn all_mut(&mut self) -> impl Iterator<Item = &mut Written> {
        self.records.values_mut()
    }

    /// The dots of the records that are not released.
    pub(super) fn living(&self) -> impl Iterator<Item = Dot> {
        self.living.iter().copied()
    }

    pub(super) fn is_living(&self, dot: Dot) -> bool {
        self.living.contains(&dot)
    }

    /// All keys that have had a record.
    pub(super) fn keys(&self) -> impl Iterator<Item = Key<'_>> {
        self.places.keys().filter_map(Place::key)
    }

    /// The records of a key, or the tombstones of a keyspace.
    pub(super) fn at(&self, place: &Place) -> impl Iterator<Item = &Written> + use<'_> {
        self.places.get(place).into_iter().flatten().map(|dot| &self.records[dot])
    }

    /// The records of the same key, and the tombstones of the same keyspace.
    pub(super) fn rivals(&self, of: &Written) -> impl Iterator<Item = &Written> + use<'_> {
        let keyspace = Place { keyspace: of.record.keyspace, name: None };
        self.at(&Place::of(&of.record)).chain(self.at(&keyspace))
    }

    /// Whether some record removes this one by R5 to R7.
    pub(super) fn is_outranked(&self, it: &Written) -> bool {
        let mut rivals = self.rivals(it).filter(|rival| !self.unasked.contains(&rival.dot()));
        rivals.any(|rival| rival.buries(it) || rival.continues(it) || rival.displaces(it))
    }
}
