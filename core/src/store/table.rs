//! The hash table of one keyspace, by extendible hashing. (Fagin, Nievergelt, Pippenger, Strong,
//! "Extendible hashing", 1979.)

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;

use crate::ids::Keyspace;
use crate::store::collection::{Collection, Edit, Items, Layout};
use crate::store::content::{Body, Content};
use crate::store::deadline::Deadline;
use crate::store::hash::Hasher;
use crate::store::index::Watch;
use crate::store::keyspace_snapshot::{KeyspaceSnapshot, Owner};
use crate::store::segment::{Entry, Footprint, Segment};
use crate::store::slots::Slot;
use crate::store::verify::Verified;
use crate::store::waste::Waste;
use crate::store::{Type, Version};
use crate::time::WallTime;

/// A segment also splits beyond this many bytes of records, because a split copies them.
const SEGMENT_BYTES: usize = 1 << 20;

/// The greatest depth of a segment. Slots store 40 bits of the hash, and some of them must differ
/// within a segment.
const MAX_DEPTH: u8 = 28;

/// The directory has at most this many entries for each segment. If the keys of a segment share too
/// many bits for that, the segment grows instead of splitting. So no choice of keys makes the
/// directory explode.
const DIRECTORY_ENTRIES_PER_SEGMENT: usize = 16;

/// The segments, and the index that finds them by the top bits of a hash.
#[derive(Clone, Debug)]
pub(super) struct Directory {
    /// The segment for each value of the top `depth` bits of a hash.
    pub(super) entries: Vec<u32>,
    /// Shared only by [`super::Store::lend`].
    pub(super) segments: Arc<Vec<Segment>>,
    /// The number of bits of the hash that select a segment.
    pub(super) depth: u8,
}

impl Directory {
    fn new() -> Self {
        Self { entries: Vec::new(), segments: Arc::default(), depth: 0 }
    }

    #[inline(always)]
    fn segments_mut(&mut self) -> &mut Vec<Segment> {
        debug_assert_eq!(Arc::strong_count(&self.segments), 1, "a lent table does not change");
        Arc::make_mut(&mut self.segments)
    }

    /// The index of the segment for a hash; `None` if the table is empty.
    pub(super) fn position(&self, hash: u64) -> Option<usize> {
        // Two steps, because a shift by 64 (depth 0) would overflow.
        let prefix = (hash >> 1) >> (63 - self.depth);
        self.entries.get(prefix as usize).map(|&at| at as usize)
    }

    /// The segment for a hash; `None` if the table is empty.
    pub(super) fn segment(&self, hash: u64) -> Option<&Segment> {
        self.position(hash).map(|at| &self.segments[at])
    }

    fn memory(&self) -> usize {
        self.entries.capacity() * size_of::<u32>() + self.segments.capacity() * size_of::<Segment>()
    }

    /// Whether a segment may be split.
    fn may_split(&self, at: usize) -> bool {
        let depth = self.segments[at].depth;
        let doubles = depth == self.depth;
        depth < MAX_DEPTH
            && !(doubles
                && self.entries.len() > self.segments.len() * DIRECTORY_ENTRIES_PER_SEGMENT / 2)
    }

    /// Splits one segment. All others stay as they are.
    fn split(&mut self, at: usize) {
        if self.segments[at].depth == self.depth {
            self.entries = self.entries.iter().flat_map(|&at| [at, at]).collect();
            self.depth += 1;
        }
        let right = self.segments_mut()[at].split();
        let shift = 64 - u32::from(self.depth);
        let range = (right.first >> shift) as usize..=(right.last() >> shift) as usize;
        let new = u32::try_from(self.segments.len()).expect("memory ends before 2^32 segments");
        self.entries[range].fill(new);
        self.segments_mut().push(right);
    }
}

/// The place of the deadlines of keys in [`Table::deadlines`].
const KEYS: usize = 0;
/// The place of the deadlines of fields.
const FIELDS: usize = 1;

/// The outcome of an edit of a collection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Edited {
    /// The key has a value of another kind, which stays as it is.
    WrongType,
    /// The key has ended, but is still there. It stays as it is.
    Ended,
    /// The edit has changed nothing.
    Unchanged,
    /// The collection has other items.
    Changed {
        /// Whether the key is new.
        new: bool,
        /// When the key expires, if ever.
        expires_at: Option<WallTime>,
    },
    /// It was the last item, so the key is gone.
    Removed,
}

/// Where an entry is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Place {
    /// The hash of its key.
    hash: u64,
    /// Its segment.
    at: usize,
    slot: Slot,
}

/// The entries of one keyspace, with the counts, digest and deadlines that each write updates.
#[derive(Debug)]
pub(super) struct Table {
    pub(super) hasher: Hasher,
    pub(super) directory: Directory,
    pub(super) snapshots: Vec<KeyspaceSnapshot>,
    pub(super) len: u64,
    pub(super) len_expiring: u64,
    pub(super) len_by_kind: [u64; Type::ALL.len()],
    /// The sum of the hashes of all entries but [`Table::unhashed`].
    pub(super) digest: u128,
    /// The large value that has changed last. Commands of one turn often change the same one, so
    /// its entry is hashed once, at the end of the turn.
    unhashed: Option<Place>,
    pub(super) verified: Verified,
    /// The deadlines of keys, and the earliest deadline of the fields of each hash. Each comes with
    /// the hash of its key, in the order of removal. Keys with equal deadlines and hashes share an
    /// element.
    pub(super) deadlines: [BTreeSet<(Deadline, u64)>; 2],
    /// Bytes of all segments.
    pub(super) segment_bytes: Footprint,
    pub(super) segment_entries: usize,
    /// How collections are stored.
    pub(super) layout: Layout,
    pub(super) waste: Waste,
    /// Hears of each change, if the keyspace has indexes.
    pub(super) watch: Option<Box<Watch>>,
}

impl Table {
    pub(super) fn new(keyspace: Keyspace, segment_entries: usize, layout: Layout) -> Self {
        assert!(segment_entries > 0, "a segment holds at least one entry");
        Self {
            hasher: Hasher::new(layout.seed, keyspace),
            directory: Directory::new(),
            snapshots: Vec::new(),
            len: 0,
            len_expiring: 0,
            len_by_kind: [0; _],
            digest: 0,
            unhashed: None,
            verified: Verified::default(),
            deadlines: [BTreeSet::new(), BTreeSet::new()],
            segment_bytes: Footprint::default(),
            segment_entries,
            layout,
            waste: Waste::default(),
            watch: None,
        }
    }

    pub(super) fn get(&self, key: &[u8]) -> Option<Entry<'_>> {
        let hash = self.hasher.hash_key(key);
        let segment = self.directory.segment(hash)?;
        let slot = segment.find(hash, key)?;
        Some(segment.entry(slot.offset))
    }

    /// The value of a key, unless it is stored in an arena.
    pub(super) fn large_body(&self, key: &[u8]) -> Option<&Body> {
        let place = self.find(key).ok()?;
        self.directory.segments[place.at].large_body(place.slot.offset)
    }

    #[inline(always)]
    pub(super) fn set(&mut self, entry: Entry<'_>) {
        match self.find(entry.key) {
            Ok(place) => {
                let old = self.directory.segments[place.at].kind(place.slot.offset);
                self.len_by_kind[old as usize] -= 1;
                self.len_by_kind[entry.content.value_type() as usize] += 1;
                self.change(place, |segment, slot, waste| segment.overwrite(slot, entry, waste));
            }
            Err(hash) => self.insert(hash, entry),
        }
    }

    /// Adds an entry whose key must not exist yet.
    pub(super) fn insert(&mut self, hash: u64, entry: Entry<'_>) {
        if let Some(watch) = &mut self.watch {
            watch.note_insert(entry.key);
        }
        self.complete_digest();
        let at = self.segment_with_headroom(hash);
        let segment = &mut self.directory.segments_mut()[at];
        let before = segment.memory();
        let offset = segment.insert(hash, entry);
        let entry_hash = segment.entry_hash(offset, &self.hasher);
        self.segment_bytes.replace(before, segment.memory());
        self.change_digest(hash, entry_hash);
        self.len += 1;
        self.len_by_kind[entry.content.value_type() as usize] += 1;
        self.change_deadlines(hash, [Deadline::NEVER; 2], entry.deadlines());
    }

    /// Overwrites part of a value. Returns whether the key exists.
    pub(super) fn splice(
        &mut self,
        key: &[u8],
        at: usize,
        bytes: &[u8],
        deadline: Deadline,
        version: Version,
    ) -> bool {
        let change = |segment: &mut Segment, slot, waste: &mut Waste| {
            segment.splice(slot, at, bytes, deadline, version, waste)
        };
        self.find(key).map(|place| self.change(place, change)).is_ok()
    }

    /// Changes a collection. A new one begins empty, and an empty one is removed. With `now`, a key
    /// that has ended by then stays as it is.
    pub(super) fn edit_items(
        &mut self,
        key: &[u8],
        kind: Type,
        now: Option<WallTime>,
        version: Version,
        edit: &mut dyn FnMut(&mut Edit<'_>),
    ) -> Edited {
        let layout = self.layout;
        let place = match self.find(key) {
            Ok(place) => place,
            Err(hash) => {
                let mut new = Collection::draft(kind, &[]);
                edit(&mut Edit::new(&mut new, layout, &mut self.waste));
                if new.items().is_empty() {
                    return Edited::Unchanged;
                }
                let content = Content::Items(new.items());
                let deadline = Deadline::NEVER;
                self.insert(hash, Entry { key, content, deadline, version });
                return Edited::Changed { new: true, expires_at: None };
            }
        };
        let value = self.directory.segments[place.at].entry(place.slot.offset).to_value();
        if now.is_some_and(|now| value.ends_at().is_some_and(|at| at <= now)) {
            return Edited::Ended;
        }
        if value.content.value_type() != kind {
            return Edited::WrongType;
        }
        let expires_at = value.expires_at;
        self.snapshots.iter_mut().for_each(KeyspaceSnapshot::mark);
        let mut changed = false;
        let mut empty = false;
        self.change(place, |segment, slot, waste| {
            let offset;
            (offset, changed, empty) = segment.edit_items(slot, version, layout, waste, edit);
            offset
        });
        if !changed {
            self.snapshots.iter_mut().for_each(KeyspaceSnapshot::take_back);
            return Edited::Unchanged;
        }
        if empty {
            self.remove(key);
            return Edited::Removed;
        }
        Edited::Changed { new: false, expires_at }
    }

    /// Changes deadline and version. Returns whether the key exists.
    pub(super) fn set_deadline(
        &mut self,
        key: &[u8],
        deadline: Deadline,
        version: Version,
    ) -> bool {
        let change = |segment: &mut Segment, slot: Slot, _: &mut Waste| {
            segment.set_deadline(slot.offset, deadline, version);
            slot.offset
        };
        self.find(key).map(|place| self.change(place, change)).is_ok()
    }

    /// Removes a key. Returns whether it existed.
    pub(super) fn remove(&mut self, key: &[u8]) -> bool {
        self.find(key).map(|place| self.remove_at(place)).is_ok()
    }

    /// The earliest deadline of a key or a field, with the hash of its key.
    pub(super) fn first_deadline(&self) -> Option<(Deadline, u64)> {
        self.deadlines.iter().filter_map(BTreeSet::first).min().copied()
    }

    /// The number of keys that have ended at `now`. A hash also ends with its last field.
    pub(super) fn len_ended(&self, now: Deadline) -> u64 {
        let [keys, fields] = self.deadlines.each_ref().map(|all| all.range(..=(now, u64::MAX)));
        let keys = if self.deadlines[KEYS].len() as u64 == self.len_expiring {
            keys.count()
        } else {
            // Some elements stand for several keys, which are counted one by one.
            keys.map(|&ended| self.sharing(KEYS, ended).count()).sum()
        };
        let is_over = |entry: &Entry<'_>| {
            entry.deadline > now && Deadline::new(entry.to_value().ends_at()) <= now
        };
        let hashes = fields.map(|&ended| self.sharing(FIELDS, ended).filter(is_over).count());
        (keys + hashes.sum::<usize>()) as u64
    }

    /// About how many keys have ended at `now`, up to `max`.
    pub(super) fn overdue_keys(&self, now: Deadline, max: usize) -> usize {
        self.deadlines[KEYS].range(..=(now, u64::MAX)).take(max).count()
    }

    /// The fields of each hash in which some have ended at `now`.
    pub(super) fn overdue_hashes(&self, now: Deadline) -> impl Iterator<Item = usize> {
        let hashes = self.deadlines[FIELDS].range(..=(now, u64::MAX));
        let entries = hashes.flat_map(|&ended| self.sharing(FIELDS, ended));
        entries.map(|entry| entry.to_value().items(Type::Hash).map_or(1, Items::len))
    }

    /// The first entry, by its key, among those with this deadline and hash. Either the key has
    /// ended or a field.
    pub(super) fn first_ended(&self, ended: (Deadline, u64)) -> Entry<'_> {
        let entries = self.sharing(KEYS, ended).chain(self.sharing(FIELDS, ended));
        entries.min_by_key(|entry| entry.key).expect("a deadline belongs to a key")
    }

    /// The entries that an element of `deadlines[of]` stands for.
    fn sharing(
        &self,
        of: usize,
        (deadline, hash): (Deadline, u64),
    ) -> impl Iterator<Item = Entry<'_>> {
        let segment = self.directory.segment(hash).expect("a key with a deadline has a segment");
        let slots = segment.slots().starting_at(hash).take_while(move |slot| slot.hash <= hash);
        let entries = slots.map(move |slot| segment.entry(slot.offset));
        entries.filter(move |entry| {
            entry.deadlines()[of] == deadline && self.hasher.hash_key(entry.key) == hash
        })
    }

    /// Removes all keys.
    pub(super) fn clear(&mut self) {
        if let Some(watch) = &mut self.watch {
            watch.note_clear(&mut self.waste);
        }
        let directory = Arc::new(core::mem::replace(&mut self.directory, Directory::new()));
        self.snapshots.iter_mut().for_each(|snapshot| snapshot.freeze(&directory));
        if let Some(directory) = Arc::into_inner(directory) {
            self.waste.add_table(directory);
        }
        self.len = 0;
        self.len_expiring = 0;
        self.len_by_kind = [0; _];
        self.digest = 0;
        self.unhashed = None;
        self.reset_verifying();
        for deadlines in core::mem::take(&mut self.deadlines) {
            self.waste.add_deadlines(deadlines);
        }
        self.segment_bytes = Footprint::default();
    }

    /// Whether any key or field has a deadline.
    pub(super) fn has_deadlines(&self) -> bool {
        self.deadlines.iter().any(|of| !of.is_empty())
    }

    pub(super) fn memory(&self) -> usize {
        let snapshots: usize = self.snapshots.iter().map(KeyspaceSnapshot::memory).sum();
        self.live_memory() - self.segment_bytes.live + self.segment_bytes.held + snapshots
    }

    pub(super) fn live_memory(&self) -> usize {
        // Most tables have never had a key, and the quota of each script asks all of them.
        if self.directory.entries.is_empty() {
            return 0;
        }
        self.segment_bytes.live
            + self.directory.memory()
            + self.deadlines.iter().map(BTreeSet::len).sum::<usize>() * DEADLINE_COST
    }

    /// The keys that have a deadline, the earliest first, from a deadline and hash on.
    pub(super) fn slots_by_deadline(
        &self,
        from: (Deadline, u64),
    ) -> impl Iterator<Item = (&Segment, Slot)> {
        self.deadlines[KEYS].range(from..).filter_map(|&first| {
            let Place { at, slot, .. } = self.find(self.sharing(KEYS, first).next()?.key).ok()?;
            Some((&self.directory.segments[at], slot))
        })
    }

    /// Frees the waste of the segment from which a key was just removed.
    pub(super) fn trim_beside(&mut self, key: &[u8]) {
        assert!(self.unhashed.is_none(), "no place is remembered while records move");
        let at = self.directory.position(self.hasher.hash_key(key)).expect("the key was there");
        let segment = &mut self.directory.segments_mut()[at];
        let before = segment.memory();
        segment.trim();
        self.segment_bytes.replace(before, segment.memory());
    }

    /// Where a key is, or the hash of a missing one.
    #[inline(always)]
    fn find(&self, key: &[u8]) -> Result<Place, u64> {
        // The large value that has changed last often changes again.
        if let Some(place) = self.unhashed
            && self.directory.segments[place.at].key_at(place.slot.offset) == key
        {
            return Ok(place);
        }
        let hash = self.hasher.hash_key(key);
        let at = self.directory.position(hash).ok_or(hash)?;
        let slot = self.directory.segments[at].find(hash, key).ok_or(hash)?;
        Ok(Place { hash, at, slot })
    }

    /// Changes an entry, and updates counts, digest and deadlines. `change` returns the new offset
    /// of the record.
    fn change(
        &mut self,
        mut place: Place,
        change: impl FnOnce(&mut Segment, Slot, &mut Waste) -> usize,
    ) {
        let Place { hash, at, slot } = place;
        if let Some(watch) = &mut self.watch {
            watch.note_change(self.directory.segments[at].key_at(slot.offset));
        }
        self.capture(place);
        let is_unhashed = self.unhashed.is_some_and(|last| last == place);
        if !is_unhashed {
            self.complete_digest();
        }
        let segment = &mut self.directory.segments_mut()[at];
        let before = segment.memory();
        let may_end = !self.deadlines.iter().all(BTreeSet::is_empty);
        let old_deadlines =
            if may_end { segment.deadlines(slot.offset) } else { [Deadline::NEVER; 2] };
        let hash_of = |segment: &Segment, offset| segment.entry_hash(offset, &self.hasher);
        let old_hash = if is_unhashed { 0 } else { hash_of(segment, slot.offset) };
        let offset = change(segment, slot, &mut self.waste);
        place.slot.offset = offset;
        self.unhashed = segment.is_large(offset).then_some(place);
        let new_hash = if self.unhashed.is_some() { 0 } else { hash_of(segment, offset) };
        self.segment_bytes.replace(before, segment.memory());
        let new_deadlines = segment.deadlines(offset);
        self.change_digest(hash, new_hash.wrapping_sub(old_hash));
        self.change_deadlines(hash, old_deadlines, new_deadlines);
    }

    /// The sum of the hashes of all entries.
    pub(super) fn digest(&self) -> u128 {
        self.digest.wrapping_add(self.unhashed.map_or(0, |place| self.hash_of(place)))
    }

    /// Hashes the value that has changed last.
    pub(super) fn complete_digest(&mut self) {
        if let Some(place) = self.unhashed.take() {
            self.change_digest(place.hash, self.hash_of(place));
        }
    }

    fn hash_of(&self, place: Place) -> u128 {
        self.directory.segments[place.at].entry_hash(place.slot.offset, &self.hasher)
    }

    fn remove_at(&mut self, place: Place) {
        self.complete_digest();
        self.capture(place);
        let Place { hash, at, slot } = place;
        if let Some(watch) = &mut self.watch {
            watch.note_removal(self.directory.segments[at].key_at(slot.offset));
        }
        let segment = &mut self.directory.segments_mut()[at];
        let before = segment.memory();
        let deadlines = segment.deadlines(slot.offset);
        let entry_hash = segment.entry_hash(slot.offset, &self.hasher);
        self.len_by_kind[segment.kind(slot.offset) as usize] -= 1;
        segment.remove(slot, &mut self.waste);
        self.segment_bytes.replace(before, segment.memory());
        self.len -= 1;
        self.change_digest(hash, entry_hash.wrapping_neg());
        self.change_deadlines(hash, deadlines, [Deadline::NEVER; 2]);
    }

    /// The segment for a new entry. Splits it until it has room.
    fn segment_with_headroom(&mut self, hash: u64) -> usize {
        if self.directory.segments.is_empty() {
            self.directory.entries = vec![0];
            self.directory.segments_mut().push(Segment::new(0, 0));
        }
        loop {
            let at = self.directory.position(hash).expect("there is at least one segment");
            let segment = &self.directory.segments[at];
            let has_headroom =
                segment.len() < self.segment_entries && segment.live_bytes() < SEGMENT_BYTES;
            if has_headroom || !self.directory.may_split(at) {
                return at;
            }
            self.split(at);
        }
    }

    fn split(&mut self, at: usize) {
        let before = self.directory.segments[at].memory();
        self.directory.split(at);
        let right = self.directory.segments.last().expect("the split has added it").memory();
        self.segment_bytes.replace(before, self.directory.segments[at].memory());
        self.segment_bytes.replace(Footprint::default(), right);
    }

    /// Adds an entry of a snapshot. Returns false if its key exists.
    pub(super) fn load(&mut self, entry: Entry<'_>) -> bool {
        let Err(hash) = self.find(entry.key) else { return false };
        self.expect_like_previous(hash);
        self.insert(hash, entry);
        true
    }

    /// A snapshot has most entries in the order of their hashes, which are spread evenly. So an
    /// empty segment will become as deep and as large as the one before it, and need not grow step
    /// by step.
    fn expect_like_previous(&mut self, hash: u64) -> Option<()> {
        let mut at = self.directory.position(hash)?;
        let empty = Some(&self.directory.segments[at]).filter(|it| it.len() == 0)?;
        let previous = self.directory.segment(empty.first.checked_sub(1)?)?;
        let depth = previous.depth;
        let len = previous.len();
        let bytes = previous.live_bytes();
        while self.directory.segments[at].depth < depth && self.directory.may_split(at) {
            self.split(at);
            at = self.directory.position(hash)?;
        }
        let segment = &mut self.directory.segments_mut()[at];
        let before = segment.memory();
        segment.expect(len, bytes);
        self.segment_bytes.replace(before, segment.memory());
        Some(())
    }

    /// Ends the snapshots of some owners.
    pub(super) fn end_snapshots(&mut self, ends: impl Fn(Owner) -> bool) {
        for snapshot in self.snapshots.extract_if(.., |snapshot| ends(snapshot.owner)) {
            snapshot.discard(&mut self.waste);
        }
    }

    /// Called before an entry changes: a snapshot in progress may need the old one.
    #[inline(always)]
    fn capture(&mut self, place: Place) {
        for snapshot in &mut self.snapshots {
            let segment = &self.directory.segments[place.at];
            snapshot.capture(place.hash, segment, place.slot.offset);
        }
    }

    /// Called after an entry changed, with its deadlines before and now.
    #[inline]
    fn change_deadlines(&mut self, hash: u64, old: [Deadline; 2], new: [Deadline; 2]) {
        if old != new {
            self.replace_deadlines(hash, old, new);
        }
    }

    fn replace_deadlines(&mut self, hash: u64, old: [Deadline; 2], new: [Deadline; 2]) {
        self.len_expiring += u64::from(new[KEYS] != Deadline::NEVER);
        self.len_expiring -= u64::from(old[KEYS] != Deadline::NEVER);
        for of in [KEYS, FIELDS] {
            let old = (old[of], hash);
            let new = (new[of], hash);
            if old == new {
                continue;
            }
            if old.0 != Deadline::NEVER && self.sharing(of, old).next().is_none() {
                self.deadlines[of].remove(&old);
            }
            if new.0 != Deadline::NEVER {
                self.deadlines[of].insert(new);
            }
        }
    }
}

/// Bytes that a deadline takes in the `BTreeSet`, at the usual fill of its nodes.
const DEADLINE_COST: usize = 26;
