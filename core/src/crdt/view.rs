//! The view: an ordinary store with what the records show (R8). Commands run on it.
//!
//! **Invariant: between two changes, the view is a function of the records.** It keeps keys and
//! fields that have ended, because a record of another replica may extend them.

use alloc::vec::Vec;

use crate::command::{decimal, parse_integer};
use crate::config::EngineConfig;
use crate::crdt::record::{Cell, Form, Record, Records};
use crate::crdt::shelf::{Shelf, new_store};
use crate::crdt::working_copy::Head;
use crate::ids::{KEYSPACES, Key, Keyspace};
use crate::store::{Edited, Field, Score, Store, Type, Version};
use crate::time::WallTime;

/// What the records of one cell show.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Shown<'a> {
    /// The type, unless the cell has neither a value nor a slot.
    pub(super) kind: Option<Type>,
    /// The highest value.
    pub(super) value: Option<Record<'a>>,
    pub(super) deadline: Option<WallTime>,
    /// The sum of the integer slots above the value, if there are any.
    added: Option<i128>,
    /// Of a sorted set: the value, plus the slots above it in the order of rank.
    pub(super) score: f64,
}

impl<'a> Shown<'a> {
    /// Reads records in the order of rank.
    #[inline]
    pub(super) fn of(records: impl Iterator<Item = Record<'a>>) -> Self {
        let mut shown = Self::default();
        for record in records {
            let kind = record.kind();
            match (record.form(), kind == Some(Type::SortedSet)) {
                (Form::Value, has_score) => {
                    let value = Some(record);
                    let deadline = record.deadline();
                    let score = if has_score { record.score() } else { 0.0 };
                    shown = Self { kind, value, deadline, added: None, score };
                }
                (Form::Slot, true) => shown.score += record.score(),
                (Form::Slot, false) => {
                    shown.added = Some(shown.added.unwrap_or(0).saturating_add(record.amount()));
                }
                (Form::Deadline, _) if !record.is_renewal() => shown.deadline = record.deadline(),
                (Form::Deadline | Form::Tombstone, _) => {}
            }
            shown.kind = shown.kind.or(kind);
        }
        shown
    }

    /// The value plus the slots, before it saturates. `None` if the value is no integer.
    pub(super) fn integer(self) -> Option<i128> {
        let base = self.value.map_or(Some(0), |value| parse_integer(value.value()))?;
        Some(self.added.unwrap_or(0).saturating_add(base.into()))
    }

    /// Whether the cell has a value or slot, and has not ended.
    pub(super) fn is_live(self, now: WallTime) -> bool {
        self.kind.is_some() && self.deadline.is_none_or(|at| at > now)
    }

    /// The bytes of a string or field. `digits` has room for a sum.
    #[inline]
    fn bytes<'b>(self, digits: &'b mut [u8; 20]) -> &'b [u8]
    where
        'a: 'b,
    {
        match self.added.and_then(|_| self.integer()) {
            Some(sum) => decimal(sum.clamp(i64::MIN.into(), i64::MAX.into()) as i64, digits),
            None => self.value.map_or(&[], Record::value),
        }
    }
}

/// The store that commands see.
#[derive(Debug)]
pub(super) struct View {
    pub(super) store: Store,
    /// Rises with each command. It means nothing to other replicas.
    pub(super) version: Version,
}

impl View {
    pub(super) fn new(config: &EngineConfig) -> Self {
        Self { store: new_store(config), version: Version(1) }
    }

    /// Shows the cell of a key: a string, or the deadline of a collection.
    #[inline]
    pub(super) fn show_key(&mut self, key: Key<'_>, head: Head<'_>, shelf: &Shelf) {
        let shown = Shown::of(head.own);
        match head.kind() {
            None => _ = self.store.remove(key, self.version),
            Some(Type::String) if shown.value.is_some_and(Record::is_apart) => {
                self.store.share(key, shelf.long(), shown.deadline, self.version);
            }
            Some(Type::String) => {
                self.store.set(key, shown.bytes(&mut [0; _]), shown.deadline, self.version);
            }
            Some(_) => _ = self.store.set_expiry(key, shown.deadline, self.version),
        }
    }

    /// Shows the cell of an element. Returns whether the key is new, and so lacks its deadline.
    pub(super) fn show_element(&mut self, key: Key<'_>, name: &[u8], cell: Records<'_>) -> bool {
        let shown = Shown::of(cell);
        let Some(kind) = shown.kind else {
            self.hide_element(key, name);
            return false;
        };
        loop {
            let edited = self.store.edit(key, kind, None, self.version, &mut |items| {
                let mut item = items.buffer();
                put_item(kind, name, shown, &mut item);
                items.put(&item);
                items.keep(item);
            });
            if edited != Edited::WrongType {
                return matches!(edited, Edited::Changed { new: true, .. });
            }
            self.store.remove(key, self.version);
        }
    }

    /// Removes an element, if the key has it.
    pub(super) fn hide_element(&mut self, key: Key<'_>, name: &[u8]) {
        let kind = self.store.get(key).map(|value| value.content.value_type());
        if let Some(kind) = kind.filter(|kind| *kind != Type::String) {
            self.store.edit(key, kind, None, self.version, &mut |items| _ = items.remove(name));
        }
    }

    /// Shows a cell as it is stored.
    pub(super) fn show(&mut self, key: Key<'_>, element: Option<&[u8]>, shelf: &Shelf) {
        let show = |name| self.show_element(key, name, shelf.cell(Cell::Element(key, name)));
        if element.is_none_or(show) {
            self.show_key(key, shelf.head(key), shelf);
        }
    }

    /// Makes a key anew from all its records.
    pub(super) fn rebuild_key(&mut self, key: Key<'_>, shelf: &Shelf) {
        self.store.remove(key, self.version);
        for (_, name, cell) in shelf.elements_from(key, 0) {
            self.show_element(key, name, cell);
        }
        self.show_key(key, shelf.head(key), shelf);
    }

    /// Makes all keys anew.
    pub(super) fn rebuild(&mut self, shelf: &Shelf) {
        self.store.clear(None, self.version);
        for (_, key, _) in (0..KEYSPACES).flat_map(|at| shelf.keys_from(Keyspace(at), 0)) {
            self.rebuild_key(key, shelf);
        }
    }
}

/// Appends an element as its collection holds it.
fn put_item(kind: Type, name: &[u8], shown: Shown<'_>, item: &mut Vec<u8>) {
    if kind == Type::Hash {
        return Field { name, value: shown.bytes(&mut [0; _]), expires_at: shown.deadline }
            .put(item);
    }
    if kind == Type::SortedSet {
        item.extend_from_slice(&Score::new(shown.score).0.to_be_bytes());
    }
    item.extend_from_slice(name);
}
