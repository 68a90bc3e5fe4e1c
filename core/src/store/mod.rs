//! The keys and values of one partition. Only committed entries change them.
//!
//! Each keyspace is an extendible hash table. Its segments split one at a time, so no write waits
//! until a whole table is rebuilt. Some results must be equal on all replicas: the order of expiry,
//! the digest and scan cursors. They depend on the contents alone, not on the history of the table.

mod changes;
mod check;
mod chunks;
mod closed;
mod collection;
mod content;
mod deadline;
mod defrag;
mod documents;
mod draw;
mod events;
mod eviction;
mod flushes;
mod hash;
mod index;
mod journal;
mod keyspace_snapshot;
mod large;
mod locks;
mod memo;
mod offset;
mod order;
mod part;
mod passing;
mod patch;
mod prefetch;
mod record;
mod removals;
mod retention;
mod retime;
mod sample;
mod scan;
mod segment;
mod shadow;
mod slots;
mod snapshot;
mod stream;
mod swap;
mod table;
#[cfg(test)]
mod tests;
mod text;
mod transfer;
mod tree;
mod types;
mod unlisted;
mod verify;
mod waste;

use alloc::boxed::Box;
use alloc::vec;
use alloc::vec::Vec;

pub use changes::{Change, ChangeKind, Changes};
pub(crate) use closed::CLOSED;
pub(crate) use collection::{Builder, DocumentText, Hashing, Item};
pub use collection::{Collection, Edit, Field, Items, Layout, Score, score_of};
use content::Body;
pub use content::{Content, WrongType};
pub(crate) use defrag::Pass;
pub use events::{EVENTS, EventClass};
pub(crate) use events::{EVENTS_SETTING, EventClasses, KeyEvent};
pub(crate) use eviction::Candidate;
pub(crate) use index::{
    Catalog, Document, INDEXED_KEYSPACE, INDEXES, SearchIndex, Sorted, StoredDefinition, Upkeep,
};
pub use index::{IndexState, IndexStatus};
pub(crate) use journal::Rollback;
pub(crate) use keyspace_snapshot::Owner;
pub(crate) use locks::{LockSet, Locks};
pub(crate) use offset::{Median, Offset};
pub(crate) use order::Due;
pub(crate) use passing::{ChunkReader, Head, Passing};
pub(crate) use patch::{Baseline, Patch};
pub(crate) use prefetch::{Prefetch, TOGETHER};
use record::MAX_INLINE;
pub(crate) use retime::retime;
pub(crate) use sample::Sampling;
pub(crate) use scan::Grain;
pub(crate) use shadow::ChunkEnd;
pub(crate) use stream::RecordReader;
pub(crate) use stream::StreamEdit;
pub use stream::{
    Consumer, ConsumerGroup, Pending, Stream, StreamEntry, StreamHead, StreamId, Word,
};
pub(crate) use swap::Swap;
pub use table::Edited;
pub use text::{Blocks, Text};
pub(crate) use transfer::ITEM_COST;
pub use transfer::{Exported, KeySet};
pub use types::Type;
pub(crate) use unlisted::{AUDIENCE, BUILT, SCRIPT_TIME};

use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::config::{EngineConfig, Limits, Size};
use crate::ids::{KEYSPACES, Key, Keyspace};
use crate::store::deadline::Deadline;
use crate::store::events::Events;
use crate::store::segment::Entry;
use crate::store::table::Table;
use crate::store::waste::Waste;
use crate::time::WallTime;

/// The value of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Value<'a> {
    /// The string or the collection.
    pub content: Content<'a>,
    /// When the key expires, if ever.
    pub expires_at: Option<WallTime>,
    /// The write that set it.
    pub version: Version,
}

impl<'a> Value<'a> {
    /// The bytes of a string.
    #[inline]
    pub fn text(self) -> Result<Text<'a>, WrongType> {
        match self.content {
            Content::Text(text) => Ok(text),
            Content::Items(_) => Err(WrongType),
        }
    }

    /// When it is gone, if ever. A hash also ends with its last field.
    #[inline(always)]
    pub fn ends_at(self) -> Option<WallTime> {
        match self.content {
            Content::Text(_) => self.expires_at,
            Content::Items(items) => match (self.expires_at, items.last_deadline()) {
                (Some(key), Some(fields)) => Some(key.min(fields)),
                (key, fields) => key.or(fields),
            },
        }
    }

    /// The elements of a collection of this kind.
    #[inline]
    pub fn items(self, kind: Type) -> Result<Items<'a>, WrongType> {
        match self.content {
            Content::Items(items) if items.value_type() == kind => Ok(items),
            _ => Err(WrongType),
        }
    }
}

/// Identifies a write within its partition: log index and position within the entry. Later writes
/// have larger versions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Version(pub u64);

/// A segment splits beyond this many entries. Few, so that a split is short; many, so that the
/// fixed cost of a segment is small. The allocator rounds an arena up to a multiple of 64 KB.
const SEGMENT_ENTRIES: Size = Size::new(4096, 4);

/// The keys and values of one partition.
#[derive(Debug)]
pub struct Store {
    /// By keyspace, up to the last one that was ever written. The first one always exists.
    tables: Vec<Table>,
    /// One bit for each table that has changed. Removed values may have left memory there that is
    /// not free yet.
    changed: u32,
    /// One bit for each other table with deadlines.
    expiring: u32,
    /// One bit for each other table whose digest is not 0.
    filled: u32,
    changes: Changes,
    events: Events,
    flushes: flushes::Flushes,
    indexes: index::Indexes,
    journal: Option<journal::Journal>,
    memo: memo::Memo,
    /// The table that [`Store::verify`] is reading.
    verifying: usize,
    /// State between two chunks of a snapshot that is being loaded.
    loading: snapshot::Loading,
    /// The shadows that have begun and not ended.
    shadows: Vec<u64>,
    /// See [`Store::pin_seed`].
    pinned: Option<Version>,
    /// In a part: the other keys of the whole store, if that has lent them.
    borrowed: Option<Box<Self>>,
}

impl Store {
    /// An empty store. All replicas of a cluster use the same `secret`.
    pub fn new(secret: u64) -> Self {
        let Limits { packed_bytes, page_bytes, .. } = Limits::default();
        Self::with_layout(secret, packed_bytes, page_bytes)
    }

    /// An empty store with packed collections of at most `packed` bytes, and pages of `page` bytes.
    /// All replicas must have the same `packed`. No result depends on `page`.
    pub(crate) fn with_layout(secret: u64, packed: usize, page: usize) -> Self {
        Self::sized(SEGMENT_ENTRIES.usual(), Layout { seed: secret, packed, page })
    }

    /// An empty store with the layout of an engine.
    pub(crate) fn of_engine(EngineConfig { secret, limits, .. }: &EngineConfig) -> Self {
        let layout = Layout { seed: *secret, packed: limits.packed_bytes, page: limits.page_bytes };
        Self::sized(SEGMENT_ENTRIES.within(limits), layout)
    }

    /// An empty store whose segments split beyond `max` entries. No result depends on `max`;
    /// tests choose small ones to get many splits.
    #[cfg(test)]
    pub(crate) fn with_segments_of(secret: u64, max: usize) -> Self {
        let layout = Self::new(secret).tables[0].layout;
        Self::sized(max, layout)
    }

    fn sized(max: usize, layout: Layout) -> Self {
        Self {
            tables: vec![Table::new(Keyspace(0), max, layout)],
            changed: 0,
            expiring: 0,
            filled: 0,
            changes: Changes::default(),
            events: Events::default(),
            flushes: flushes::Flushes::default(),
            indexes: index::Indexes::default(),
            journal: None,
            memo: memo::Memo::default(),
            verifying: 0,
            loading: snapshot::Loading::default(),
            shadows: Vec::new(),
            pinned: None,
            borrowed: None,
        }
    }

    /// Remembers changes later than `before` from now on, in about `max` bytes.
    pub fn remember_changes(&mut self, max: usize, before: Version) {
        self.changes = Changes::begin(max, before);
    }

    /// Lets the latest changes take less memory than usual. The history is shorter then, but each
    /// change in it is the same as on other replicas.
    pub(crate) fn limit_changes(&mut self, bytes: usize) {
        self.changes.limit(bytes);
    }

    /// A reader of the latest changes will go on from their present end.
    pub(crate) fn mark_changes(&mut self) {
        self.changes.mark();
    }

    /// The latest changes.
    pub fn changes(&self) -> &Changes {
        &self.changes
    }

    /// The value of a key, expired or not: the caller compares `expires_at` with the current time.
    pub fn get(&self, key: Key<'_>) -> Option<Value<'_>> {
        self.table(key.keyspace)?.get(key.name).map(Entry::to_value)
    }

    /// Sets a key. Overwrites the old value in place, without allocation, if the new one fits.
    pub fn set(
        &mut self,
        key: Key<'_>,
        value: &[u8],
        expires_at: Option<WallTime>,
        version: Version,
    ) {
        self.set_content(key, Content::Text(Text::Whole(value)), expires_at, version);
    }

    /// Gives a key an empty string. Watchers see only the splice that has to follow.
    pub(crate) fn create(&mut self, key: Key<'_>, version: Version) {
        let content = Content::Text(Text::Whole(&[]));
        let deadline = Deadline::NEVER;
        self.table_mut(key.keyspace).set(Entry { key: key.name, content, deadline, version });
    }

    /// Like [`Store::set`], for any value. Blocks and pages are shared, not copied.
    #[inline(always)]
    fn set_content(
        &mut self,
        key: Key<'_>,
        content: Content<'_>,
        expires_at: Option<WallTime>,
        version: Version,
    ) {
        let deadline = Deadline::new(expires_at);
        self.table_mut(key.keyspace).set(Entry { key: key.name, content, deadline, version });
        if matches!(content, Content::Text(text) if key.name.len() + text.len() > MAX_INLINE) {
            return self.note_long_string(key, deadline.time(), version);
        }
        self.changes.note_content(key, content, deadline.time(), version);
    }

    /// The history of changes shares the blocks of a string with its key.
    fn note_long_string(&mut self, key: Key<'_>, expires_at: Option<WallTime>, version: Version) {
        let body = self.tables[usize::from(key.keyspace.0)].large_body(key.name);
        let Some(Body::Text(blocks)) = body else { unreachable!("an arena holds no long string") };
        let value = Some(blocks.text());
        let change = Change { version, kind: ChangeKind::Set, key, value, expires_at };
        self.changes.note_blocks(change, blocks);
    }

    /// Overwrites part of a value, as SETRANGE does: pads with zeros up to `at` if the value is
    /// shorter. Returns whether the key exists.
    pub fn splice(
        &mut self,
        key: Key<'_>,
        at: usize,
        bytes: &[u8],
        expires_at: Option<WallTime>,
        version: Version,
    ) -> bool {
        let deadline = Deadline::new(expires_at);
        let exists = self.table_mut(key.keyspace).splice(key.name, at, bytes, deadline, version);
        if exists {
            let Self { tables, changes, .. } = self;
            let entry = tables[usize::from(key.keyspace.0)].get(key.name);
            let content = entry.expect("it was just changed").content;
            changes.note_content(key, content, deadline.time(), version);
        }
        exists
    }

    /// Changes the collection of a key. A missing one begins empty, and an empty one is removed.
    /// With `now`, a key that has ended by then stays as it is.
    pub fn edit(
        &mut self,
        key: Key<'_>,
        kind: Type,
        now: Option<WallTime>,
        version: Version,
        edit: &mut dyn FnMut(&mut Edit<'_>),
    ) -> Edited {
        let edited = if self.has_open_journal() {
            self.edit_in_journal(key, kind, now, version, edit)
        } else {
            self.table_mut(key.keyspace).edit_items(key.name, kind, now, version, edit)
        };
        match edited {
            Edited::WrongType | Edited::Ended | Edited::Unchanged => {}
            Edited::Removed => {
                self.trace_emptied(key, version);
                self.changes.note(removal(key, ChangeKind::Removed, version));
            }
            Edited::Changed { expires_at, .. } => {
                self.changes.note_edit(key, kind, expires_at, version);
            }
        }
        edited
    }

    /// A new collection, in no key yet. `fill` adds its items.
    pub fn collect(&self, kind: Type, fill: impl FnOnce(&mut Edit<'_>)) -> Collection {
        let mut new = Collection::new(kind);
        let mut waste = Waste::default();
        fill(&mut Edit::new(&mut new, self.tables[0].layout, &mut waste));
        new
    }

    /// Sets a key to a collection, without a deadline. An empty one removes the key.
    pub fn set_items(&mut self, key: Key<'_>, collection: &Collection, version: Version) {
        self.set_items_until(key, collection, None, version);
    }

    /// The same with a deadline. Watchers see both as one change.
    pub(crate) fn set_items_until(
        &mut self,
        key: Key<'_>,
        collection: &Collection,
        expires_at: Option<WallTime>,
        version: Version,
    ) {
        if collection.items().is_empty() {
            self.remove(key, version);
        } else {
            self.set_content(key, Content::Items(collection.items()), expires_at, version);
        }
    }

    /// Copies the value of a key that exists to another key. Large values are shared, not copied.
    pub(crate) fn duplicate(
        &mut self,
        from: Key<'_>,
        to: Key<'_>,
        expires_at: Option<WallTime>,
        version: Version,
    ) {
        let body = self.get(from).expect("the key exists").content.to_body();
        self.set_content(to, body.content(), expires_at, version);
    }

    /// A random number for a write. All replicas get the same, and no client can foresee it.
    pub fn seed(&self, version: Version) -> u64 {
        let version = self.pinned.unwrap_or(version);
        xxh3_64_with_seed(&version.0.to_le_bytes(), self.tables[0].layout.seed)
    }

    /// Lets a write draw its random number from this version, because its draft lacks the real one.
    pub(crate) fn pin_seed(&mut self, version: Option<Version>) {
        self.pinned = version;
    }

    /// Takes over the contents of another store.
    pub fn replace(&mut self, other: Self) {
        let old = core::mem::replace(self, other);
        self.changed = self.all_tables();
        self.indexes.retire(old.indexes);
        for mut table in old.tables {
            table.end_snapshots(|_| true);
            table.clear();
            self.tables[0].waste.append(table.waste);
        }
    }

    /// Frees memory that removed values have left, in at most `steps` small steps.
    #[inline(always)]
    pub fn free(&mut self, steps: usize) {
        let mut steps = Some(steps);
        while self.changed != 0 {
            let at = self.changed.trailing_zeros();
            let table = &mut self.tables[at as usize];
            // If it waited any longer, a fault of memory could get into the digest.
            table.complete_digest();
            if !table.waste.is_empty() {
                table.waste.free(steps.take().unwrap_or(0));
                if !table.waste.is_empty() {
                    return;
                }
            }
            self.changed &= self.changed - 1;
            self.expiring &= !(1 << at);
            self.expiring |= u32::from(table.has_deadlines()) << at;
            self.filled &= !(1 << at);
            self.filled |= u32::from(table.digest() != 0) << at;
        }
    }

    /// Whether removed values may have left memory that is not free yet.
    pub fn has_waste(&self) -> bool {
        self.changed != 0
    }

    /// Removes a key. Returns whether it existed.
    pub fn remove(&mut self, key: Key<'_>, version: Version) -> bool {
        self.trace_removal(key, version);
        let exists = self.remove_entry(key);
        if exists {
            self.changes.note(removal(key, ChangeKind::Removed, version));
        }
        exists
    }

    /// Changes only the expiry of a key. Returns whether the key exists.
    pub(crate) fn set_expiry(
        &mut self,
        key: Key<'_>,
        expires_at: Option<WallTime>,
        version: Version,
    ) -> bool {
        let deadline = Deadline::new(expires_at);
        let exists = self.table_mut(key.keyspace).set_deadline(key.name, deadline, version);
        if exists {
            let kind = ChangeKind::Expiry;
            let value = None;
            let expires_at = deadline.time();
            self.changes.note(Change { version, kind, key, value, expires_at });
        }
        exists
    }

    /// Removes all keys of one keyspace, or of all keyspaces that clients can select.
    pub fn clear(&mut self, keyspace: Option<Keyspace>, version: Version) {
        for number in 0..Keyspace::USERS.0.min(self.tables.len() as u8) {
            let cleared = Keyspace(number);
            if keyspace.is_some_and(|only| only != cleared) {
                continue;
            }
            if self.len(cleared) > 0 {
                self.trace_flush(cleared, version);
                let all = Key { keyspace: cleared, name: b"" };
                self.changes.note(removal(all, ChangeKind::Cleared, version));
                self.changes.cleared = self.changes.cleared.with(cleared);
            }
            self.clear_table(cleared);
        }
    }

    /// Keys of a keyspace, including expired ones that are not removed yet.
    pub fn len(&self, keyspace: Keyspace) -> u64 {
        self.table(keyspace).map_or(0, |table| table.len)
    }

    /// Keys of one type, in all keyspaces that clients can select.
    pub fn len_of(&self, kind: Type) -> u64 {
        let tables = self.tables.iter().take(KEYSPACES.into());
        tables.map(|table| table.len_by_kind[kind as usize]).sum()
    }

    /// Whether all keyspaces are empty.
    pub fn is_empty(&self) -> bool {
        self.tables.iter().all(|table| table.len == 0)
    }

    /// Keys of a keyspace that have an expiry.
    pub fn len_expiring(&self, keyspace: Keyspace) -> u64 {
        self.table(keyspace).map_or(0, |table| table.len_expiring)
    }

    /// Expired keys of a keyspace that are not removed yet. Takes time in proportion to their
    /// number.
    pub(crate) fn len_ended(&self, keyspace: Keyspace, now: WallTime) -> u64 {
        self.table(keyspace).map_or(0, |table| table.len_ended(Deadline::new(Some(now))))
    }

    /// Whether a key or field may have a deadline.
    pub(crate) fn may_expire(&self) -> bool {
        self.changed | self.expiring != 0
    }

    /// The earliest deadline of any key or field.
    pub fn next_deadline(&self) -> Option<WallTime> {
        let tables = self.tables_in(self.changed | self.expiring);
        tables.filter_map(Table::first_deadline).min()?.0.time()
    }

    /// The earliest deadline of any key or field of a keyspace.
    pub fn next_deadline_in(&self, keyspace: Keyspace) -> Option<WallTime> {
        self.table(keyspace)?.first_deadline()?.0.time()
    }

    /// Removes at most `max` keys and fields that have ended. Returns the number of keys. The
    /// order is total and the same on every replica: by deadline, then hash, keyspace and name.
    /// The fields of a hash that have ended go together.
    pub fn expire(&mut self, now: WallTime, max: u32, version: Version) -> u32 {
        let mut left = max as usize;
        let mut removed = 0;
        let mut name = Vec::new();
        while left > 0 {
            let tables = self.tables.iter().enumerate();
            let firsts = tables.filter_map(|(at, table)| table.first_deadline().map(|it| (it, at)));
            let Some((first, at)) = firsts.min() else { break };
            if first.0.time().is_none_or(|time| time > now) {
                break;
            }
            let entry = self.tables[at].first_ended(first);
            name.clear();
            name.extend_from_slice(entry.key);
            let key = Key { keyspace: Keyspace(at as u8), name: &name };
            if entry.deadline == first.0 {
                self.note_event(EventClass::Expired, "expired", key, version);
                self.trace_removal(key, version);
                self.table_mut(key.keyspace).remove(&name);
                self.changes.note(removal(key, ChangeKind::Expired, version));
                left -= 1;
                removed += 1;
            } else {
                self.edit(key, Type::Hash, None, version, &mut |hash| {
                    left -= hash.expire(now, left);
                });
                self.note_event(EventClass::Hash, "hexpired", key, version);
                if self.get(key).is_none() {
                    self.note_event(EventClass::Generic, "del", key, version);
                }
            }
        }
        removed
    }

    /// Wrapping sum of a 128-bit hash of each entry: key, version, expiry and value. Each write
    /// updates it in O(1).
    pub fn digest(&self) -> u128 {
        self.tables_in(self.changed | self.filled).map(Table::digest).fold(0, u128::wrapping_add)
    }

    /// The part of the digest that belongs to one keyspace.
    pub fn digest_of(&self, keyspace: Keyspace) -> u128 {
        self.table(keyspace).map_or(0, Table::digest)
    }

    /// Bytes of memory, tables and indexes included.
    pub fn memory(&self) -> usize {
        let tables: usize = self.tables.iter().map(Table::memory).sum();
        size_of::<Self>() + tables + self.changes.memory() + self.index_memory()
    }

    /// Bytes of memory of one key, including its share of the table.
    pub fn memory_of(&self, key: Key<'_>) -> Option<usize> {
        let table = self.table(key.keyspace)?;
        let hash = table.hasher.hash_key(key.name);
        let segment = table.directory.segment(hash)?;
        segment.find(hash, key.name).map(|slot| segment.memory_of(slot.offset))
    }

    /// The table of a keyspace; `None` if it was never written.
    fn table(&self, keyspace: Keyspace) -> Option<&Table> {
        self.tables.get(usize::from(keyspace.0))
    }

    fn table_mut(&mut self, keyspace: Keyspace) -> &mut Table {
        self.changed |= 1 << keyspace.0;
        if usize::from(keyspace.0) >= self.tables.len() {
            self.add_tables(keyspace);
        }
        &mut self.tables[usize::from(keyspace.0)]
    }

    /// Takes a key out of its table. Returns whether it was there. A failed COPY may have named a
    /// keyspace out of range, which must get no table.
    fn remove_entry(&mut self, key: Key<'_>) -> bool {
        key.keyspace <= Keyspace::SCRIPTS && self.table_mut(key.keyspace).remove(key.name)
    }

    #[cold]
    fn add_tables(&mut self, last: Keyspace) {
        let Table { segment_entries, layout, .. } = self.tables[0];
        let missing = self.tables.len() as u8..=last.0;
        self.tables.extend(missing.map(|at| Table::new(Keyspace(at), segment_entries, layout)));
    }

    /// The tables whose bits are set. Most keyspaces are empty, so a turn does not visit all.
    fn tables_in(&self, mut bits: u32) -> impl Iterator<Item = &Table> {
        core::iter::from_fn(move || {
            let table = self.tables.get(bits.trailing_zeros() as usize)?;
            bits &= bits - 1;
            Some(table)
        })
    }

    /// The bits of all tables.
    fn all_tables(&self) -> u32 {
        (1 << self.tables.len()) - 1
    }
}

fn removal(key: Key<'_>, kind: ChangeKind, version: Version) -> Change<'_> {
    Change { version, kind, key, value: None, expires_at: None }
}
