//! Where the records are kept: in three stores, with a tally for each keyspace.
//!
//! * `heads` has a string for each key with records (see [`Head`]).
//! * `elements` has a hash for each key with elements. A field holds the records of one cell.
//! * `long` has the bytes of long strings. The view shares their blocks.
//!
//! So a change costs one cell, large keys are trees of shared pages, and snapshots are those of
//! stores. Nothing expires here. The deadline of a head or field is the time at which the sweep
//! should look at it, which makes the index of deadlines the queue of the sweep.

use alloc::boxed::Box;
use alloc::vec::Vec;

use crate::config::EngineConfig;
use crate::crdt::record::{Cell, Rank, Record, Records};
use crate::crdt::working_copy::{Head, Part, Tally, WorkingCopy, oldest_leftover};
use crate::ids::{KEYSPACES, Key, Keyspace};
use crate::rope::Rope;
use crate::store::{Due, Field, Items, Store, Text, Type, Value, Version};
use crate::time::{Stamp, WallTime};

/// The top bits of the cursor of a key give its range.
pub(super) const RANGE_BITS: u32 = 10;
/// The ranges of a keyspace.
pub(super) const RANGES: usize = 1 << RANGE_BITS;

/// Bytes of a buffer that are kept for the next change.
const KEPT: usize = 16 << 10;

/// All records of a replica.
#[derive(Debug)]
pub(super) struct Shelf {
    secret: u64,
    heads: Store,
    elements: Store,
    long: Store,
    keyspaces: [Totals; KEYSPACES as usize],
    /// The version of all writes to the stores. It rises with each snapshot.
    version: Version,
    buffer: Vec<u8>,
}

/// What is known about all records of a keyspace.
#[derive(Debug, Default)]
struct Totals {
    tally: Tally,
    /// The sum of each range, once there was a record.
    sums: Option<Box<[u64; RANGES]>>,
    /// No record is later.
    latest: Stamp,
    /// The cell of the keyspace: a tombstone, or nothing. It belongs to the first range.
    cell: Vec<u8>,
}

impl Totals {
    #[inline]
    fn add(&mut self, range: usize, change: Tally, latest: Stamp) {
        let sum = &mut self.sums.get_or_insert_with(|| Box::new([0; RANGES]))[range];
        *sum = sum.wrapping_add(change.sum);
        self.tally.add(change);
        self.latest = self.latest.max(latest);
    }
}

/// An empty store with the layout of this engine.
pub(super) fn new_store(config: &EngineConfig) -> Store {
    Store::of_engine(config)
}

/// The bytes of a head.
#[inline]
pub(super) fn head_in(value: Value<'_>) -> Option<&[u8]> {
    match value.items(Type::List) {
        Ok(large) => large.at(0),
        Err(_) => value.text().ok()?.whole(),
    }
}

impl Shelf {
    pub(super) fn new(config: &EngineConfig) -> Self {
        let [heads, elements, long] = [(); 3].map(|()| new_store(config));
        let keyspaces = Default::default();
        let version = Version(1);
        let buffer = Vec::new();
        Self { secret: config.secret, heads, elements, long, keyspaces, version, buffer }
    }

    /// The seed of the hashes of dots.
    pub(super) fn secret(&self) -> u64 {
        self.secret
    }

    /// Counts all records.
    pub(super) fn tally(&self) -> Tally {
        let mut all = Tally::default();
        self.keyspaces.iter().for_each(|totals| all.add(totals.tally));
        all
    }

    /// The sums of the ranges of a keyspace; `None` if it has no records.
    pub(super) fn sums(&self, keyspace: Keyspace) -> Option<&[u64; RANGES]> {
        let totals = self.totals(keyspace);
        totals.sums.as_deref().filter(|_| totals.tally.records > 0)
    }

    /// No record of the keyspace is later.
    pub(super) fn latest(&self, keyspace: Keyspace) -> Stamp {
        self.totals(keyspace).latest
    }

    /// The rank of the tombstone of a keyspace.
    #[inline]
    pub(super) fn floor(&self, keyspace: Keyspace) -> Option<Rank> {
        self.cell(Cell::Keyspace(keyspace)).next().map(Record::rank)
    }

    #[inline(always)]
    pub(super) fn head(&self, key: Key<'_>) -> Head<'_> {
        self.heads.get(key).and_then(head_in).and_then(Head::decode).unwrap_or_default()
    }

    /// The records of a cell, by rank.
    #[inline]
    pub(super) fn cell(&self, cell: Cell<'_>) -> Records<'_> {
        match cell {
            Cell::Keyspace(keyspace) => Records(&self.totals(keyspace).cell),
            Cell::Key(key) => self.head(key).own,
            Cell::Element(key, name) => {
                let item = self.items(key).and_then(|items| items.get(name));
                Records(item.map_or(&[], |item| Field::of(item).value))
            }
        }
    }

    /// The keys of a keyspace from a cursor on, each with its cursor.
    pub(super) fn keys_from(
        &self,
        keyspace: Keyspace,
        cursor: u64,
    ) -> impl Iterator<Item = (u64, Key<'_>, Head<'_>)> {
        self.heads.keys_from(keyspace, cursor).map(move |(cursor, name, value)| {
            let head = head_in(value).and_then(Head::decode).unwrap_or_default();
            (cursor, Key { keyspace, name }, head)
        })
    }

    /// The elements of a key from a cursor on, each with its cursor, name and records.
    pub(super) fn elements_from<'a>(
        &'a self,
        key: Key<'_>,
        cursor: u64,
    ) -> impl Iterator<Item = (u64, &'a [u8], Records<'a>)> + use<'a> {
        let items = self.items(key).map(|items| self.elements.items_from(items, cursor));
        items.into_iter().flatten().map(|(cursor, item)| {
            let Field { name, value, .. } = Field::of(item);
            (cursor, name, Records(value))
        })
    }

    /// The store of long strings.
    pub(super) fn long(&self) -> &Store {
        &self.long
    }

    /// The bytes of a value in a cell, wherever they are.
    pub(super) fn text<'a>(&'a self, cell: Cell<'_>, value: Record<'a>) -> Text<'a> {
        match cell {
            Cell::Key(key) if value.is_apart() => {
                let long = self.long.get(key).and_then(|long| long.text().ok());
                long.expect("a value that is apart has its bytes")
            }
            _ => Text::Whole(value.value()),
        }
    }

    /// Appends a record of a cell for another replica, with all bytes of its value.
    pub(super) fn put_whole(&self, cell: Cell<'_>, record: Record<'_>, out: &mut Rope) {
        if record.is_apart() {
            let text = self.text(cell, record);
            record.put_before(text.len(), out.tail());
            text.share_from(0, out);
        } else {
            out.tail().extend_from_slice(record.bytes());
        }
    }

    /// Copies the head of a key into a working copy, and the cell of an element.
    #[inline]
    pub(super) fn open(&self, key: Key<'_>, element: Option<&[u8]>, working: &mut WorkingCopy) {
        let cell = element.map(|name| self.cell(Cell::Element(key, name)));
        working.reset(self.secret, self.head(key), cell.unwrap_or_default());
    }

    /// Adds a record to the working copy of a key. The bytes of a long string are stored at once,
    /// or shared with the `view` if a command has put them there.
    #[inline]
    pub(super) fn insert(
        &mut self,
        key: Key<'_>,
        working: &mut WorkingCopy,
        part: Part,
        new: Record<'_>,
        view: &Store,
    ) {
        if !new.is_long() {
            return working.insert(part, new);
        }
        let shown = view.get(key).and_then(|value| value.text().ok());
        if shown.is_some_and(|text| text.sparse().is_none() && text == new.value().into()) {
            self.long.share(key, view, None, self.version);
        } else {
            self.long.set(key, new.value(), None, self.version);
        }
        self.buffer.clear();
        new.put_apart(&mut self.buffer);
        Records(&self.buffer).for_each(|apart| working.insert(part, apart));
    }

    /// Stores what [`Shelf::open`] has copied, with its changes.
    #[inline]
    pub(super) fn store(&mut self, key: Key<'_>, element: Option<&[u8]>, working: &WorkingCopy) {
        if let Some(name) = element.filter(|_| working.has_changed(Part::Element)) {
            let mut cell = working.records(Part::Element);
            let value = cell.0;
            let due = oldest_leftover(Records(value), cell.any(|record| record.kind().is_some()));
            self.put_element(key, Field { name, value, expires_at: due });
        }
        let head = working.head();
        if head.own.0.is_empty() && head.elements.tally.records == 0 {
            self.heads.remove(key, self.version);
        } else {
            self.put_head(key, head);
        }
        if self.long.len(key.keyspace) > 0 && !{ head.own }.any(Record::is_apart) {
            self.long.remove(key, self.version);
        }
        let (change, latest) = working.change();
        self.count(key, change, latest);
    }

    /// Makes a short string the only record of a key, without a working copy. Returns false, and
    /// changes nothing, unless it is above all records, and these are all in the head.
    #[inline]
    pub(super) fn replace_all(&mut self, key: Key<'_>, new: Record<'_>) -> bool {
        let head = self.head(key);
        let rank = new.rank();
        if head.elements.tally.records > 0 || self.floor(key.keyspace) > Some(rank) {
            return false;
        }
        let mut change = Tally::of(new, self.secret);
        for old in head.own {
            if old.rank() >= rank || old.is_apart() {
                return false;
            }
            change.subtract(Tally::of(old, self.secret));
        }
        self.buffer.clear();
        Head::put_plain(Records(new.bytes()), &mut self.buffer);
        self.heads.set(key, &self.buffer, None, self.version);
        self.count(key, change, rank.time);
        true
    }

    /// Removes all elements of the key of a working copy at once.
    pub(super) fn drop_elements(&mut self, key: Key<'_>, working: &mut WorkingCopy) {
        self.elements.remove(key, self.version);
        working.forget_elements();
    }

    /// Removes all records of a keyspace at once.
    pub(super) fn drop_keyspace(&mut self, keyspace: Keyspace) {
        let version = self.version;
        self.stores_mut().into_iter().for_each(|store| store.clear(Some(keyspace), version));
        self.keyspaces[usize::from(keyspace.0)] = Totals::default();
    }

    /// Replaces the tombstone of a keyspace.
    pub(super) fn set_floor(&mut self, keyspace: Keyspace, new: Option<Record<'_>>) {
        let mut change = new.map_or_default(|new| Tally::of(new, self.secret));
        for old in self.cell(Cell::Keyspace(keyspace)) {
            change.subtract(Tally::of(old, self.secret));
        }
        let totals = &mut self.keyspaces[usize::from(keyspace.0)];
        totals.add(0, change, new.map_or_default(|new| new.rank().time));
        totals.cell = new.map_or_default(|new| new.bytes().to_vec());
    }

    /// The key or element that the sweep should look at first, if that is due before `time`.
    pub(super) fn first_due(&self, time: WallTime) -> Option<Due> {
        let both = [&self.heads, &self.elements].map(|store| store.first_due(time));
        both.into_iter().flatten().min_by_key(|due| due.at)
    }

    /// Whether there is a record that a sweep will remove.
    pub(super) fn has_leftovers(&self) -> bool {
        self.tally().tombstones > 0
            || self.heads.next_deadline().or(self.elements.next_deadline()).is_some()
    }

    /// Lets the sweep look at a cell again at a later time.
    pub(super) fn postpone(&mut self, key: Key<'_>, element: Option<&[u8]>, until: WallTime) {
        if let Some(name) = element {
            let value = self.cell(Cell::Element(key, name)).0.to_vec();
            self.put_element(key, Field { name, value: &value, expires_at: Some(until) });
        } else {
            self.heads.set_expiry(key, Some(until), self.version);
        }
    }

    /// The stores, in the order in which a snapshot has them.
    pub(super) fn stores(&self) -> [&Store; 3] {
        [&self.long, &self.elements, &self.heads]
    }

    pub(super) fn stores_mut(&mut self) -> [&mut Store; 3] {
        [&mut self.long, &mut self.elements, &mut self.heads]
    }

    /// Begins a snapshot of each store, all of the same moment.
    pub(super) fn begin_snapshot(&mut self) {
        let moment = self.version;
        self.stores_mut().into_iter().for_each(|store| store.begin_snapshot(moment));
        self.version.0 += 1;
    }

    /// Bytes of memory. Long strings count in the view.
    pub(super) fn memory(&self) -> usize {
        let sums = self.keyspaces.iter().filter(|totals| totals.sums.is_some()).count();
        self.heads.memory() + self.elements.memory() + sums * size_of::<[u64; RANGES]>()
    }

    pub(super) fn live_memory(&self) -> usize {
        self.heads.live_memory() + self.elements.live_memory()
    }

    /// Corrupts the last byte of the string of a key, if that is its highest record.
    pub(super) fn spoil(&mut self, key: Key<'_>) -> bool {
        match self.head(key).own.last().filter(|record| record.is_string()) {
            Some(record) if record.is_apart() => self.long.spoil(key, false),
            Some(record) if !record.value().is_empty() => self.heads.spoil(key, false),
            _ => false,
        }
    }

    /// Adds a change of a key to the totals of its keyspace.
    #[inline]
    fn count(&mut self, key: Key<'_>, change: Tally, latest: Stamp) {
        let range = self.heads.cursor_of(key) >> (Store::CURSOR_BITS - RANGE_BITS);
        self.keyspaces[usize::from(key.keyspace.0)].add(range as usize, change, latest);
    }

    #[inline]
    fn put_head(&mut self, key: Key<'_>, head: Head<'_>) {
        self.buffer.clear();
        head.put(&mut self.buffer);
        let due = oldest_leftover(head.own, head.kind().is_some());
        if self.buffer.len() <= Text::MAX_WHOLE {
            return self.heads.set(key, &self.buffer, due, self.version);
        }
        // A counter with hundreds of slots. A string would be cut into blocks, but an item is not.
        let large = self.heads.collect(Type::List, |list| list.push(&self.buffer));
        self.heads.set_items(key, &large, self.version);
        self.heads.set_expiry(key, due, self.version);
    }

    /// Puts the cell of an element, or removes it if it is empty.
    fn put_element(&mut self, key: Key<'_>, field: Field<'_>) {
        let item = &mut self.buffer;
        item.clear();
        field.put(item);
        self.elements.edit(key, Type::Hash, None, self.version, &mut |hash| {
            if field.value.is_empty() { _ = hash.remove(field.name) } else { hash.put(item) }
        });
        item.clear();
        item.shrink_to(KEPT);
    }

    fn items(&self, key: Key<'_>) -> Option<Items<'_>> {
        self.elements.get(key)?.items(Type::Hash).ok()
    }

    #[inline]
    fn totals(&self, keyspace: Keyspace) -> &Totals {
        &self.keyspaces[usize::from(keyspace.0)]
    }
}
