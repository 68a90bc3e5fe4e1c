//! A segment of the hash table: the entries whose hashes begin with the same bits.

mod arena;

use alloc::vec::Vec;

use prefetch_index::prefetch_index;

use crate::store::collection::{Collection, Edit, Layout};
use crate::store::content::{Body, Content};
use crate::store::deadline::Deadline;
use crate::store::hash::Hasher;
use crate::store::large::{Large, LargeEntry};
use crate::store::record::{HASHED_FROM, HEADER, Header, LARGE_INDEX, MAX_INLINE};
use crate::store::segment::arena::{KEPT_WHEN_EMPTY, arena_size};
use crate::store::slots::{OFFSET_LIMIT, Slot, Slots};
use crate::store::waste::Waste;
use crate::store::{Type, Value, Version};

/// A key with its value, deadline and version.
#[derive(Clone, Copy, Debug)]
pub(super) struct Entry<'a> {
    pub(super) key: &'a [u8],
    pub(super) content: Content<'a>,
    pub(super) deadline: Deadline,
    pub(super) version: Version,
}

impl<'a> Entry<'a> {
    /// Its deadline, and the earliest deadline of its fields.
    pub(super) fn deadlines(self) -> [Deadline; 2] {
        [self.deadline, self.content.first_deadline()]
    }

    pub(super) fn to_value(self) -> Value<'a> {
        Value { content: self.content, expires_at: self.deadline.time(), version: self.version }
    }
}

/// Bytes of memory of segments.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Footprint {
    pub(super) held: usize,
    /// Without the waste and the spare capacity of arenas.
    pub(super) live: usize,
}

impl Footprint {
    /// One of the segments has changed.
    #[inline]
    pub(super) fn replace(&mut self, before: Self, after: Self) {
        self.held = self.held - before.held + after.held;
        self.live = self.live - before.live + after.live;
    }
}

/// The entries whose hashes share the top `depth` bits of `first`. Records are contiguous in an
/// arena. A value that outgrows its record is appended again, and the old record becomes waste.
/// Compaction removes waste when the arena is full.
#[derive(Clone, Debug)]
pub(super) struct Segment {
    /// The smallest hash of this segment.
    pub(super) first: u64,
    /// The number of top bits of the hash that all entries share.
    pub(super) depth: u8,
    slots: Slots,
    arena: Vec<u8>,
    wasted: usize,
    pub(super) large: Large,
}

impl Segment {
    pub(super) fn new(first: u64, depth: u8) -> Self {
        Self::with_slots(first, depth, Slots::new(depth))
    }

    pub(super) fn len(&self) -> usize {
        self.slots.len()
    }

    /// Bytes of the records that are in use.
    pub(super) fn live_bytes(&self) -> usize {
        self.arena.len() - self.wasted
    }

    #[inline]
    pub(super) fn memory(&self) -> Footprint {
        let beside = self.slots.memory() + self.large.memory();
        Footprint { held: beside + self.arena.capacity(), live: beside + self.live_bytes() }
    }

    /// The largest hash of this segment.
    pub(super) fn last(&self) -> u64 {
        self.first | u64::MAX.checked_shr(self.depth.into()).unwrap_or(0)
    }

    #[inline(always)]
    pub(super) fn find(&self, hash: u64, key: &[u8]) -> Option<Slot> {
        self.slots.find(
            hash,
            #[inline(always)]
            |offset| self.key_at(offset) == key,
        )
    }

    /// Begins to load the first cache lines of the record that has this hash.
    #[inline]
    pub(super) fn prefetch_record(&self, hash: u64) {
        if let Some(Slot { offset, .. }) = self.slots.find(hash, |_| true) {
            for at in [0, 64, 112] {
                prefetch_index(&self.arena, offset + at);
            }
        }
    }

    pub(super) fn slots(&self) -> &Slots {
        &self.slots
    }

    #[inline(always)]
    pub(super) fn entry(&self, offset: usize) -> Entry<'_> {
        let header = self.header(offset);
        let deadline = header.deadline;
        let version = header.version;
        if header.large {
            let body = self.large.get(self.large_index(offset));
            return Entry { key: &body.key, content: body.value.content(), deadline, version };
        }
        let end = header.key_len as usize + header.value_len as usize;
        let (key, value) = self.arena[offset + HEADER..][..end].split_at(header.key_len as usize);
        Entry { key, content: Content::from_bytes(header.kind, value), deadline, version }
    }

    /// The value of an entry that is not stored in the arena.
    #[inline(always)]
    pub(super) fn large_body(&self, offset: usize) -> Option<&Body> {
        self.is_large(offset).then(|| &self.large.get(self.large_index(offset)).value)
    }

    #[inline(always)]
    pub(super) fn kind(&self, offset: usize) -> Type {
        self.large_body(offset).map_or(self.header(offset).kind, |body| body.content().value_type())
    }

    pub(super) fn version(&self, offset: usize) -> Version {
        self.header(offset).version
    }

    /// The deadline of a key, and the earliest deadline of its fields.
    #[inline]
    pub(super) fn deadlines(&self, offset: usize) -> [Deadline; 2] {
        let header = self.header(offset);
        let has_fields = header.large || header.kind == Type::Hash;
        let field = if has_fields { self.field_deadline(offset) } else { Deadline::NEVER };
        [header.deadline, field]
    }

    /// Not inline, because short strings never need it.
    #[inline(never)]
    fn field_deadline(&self, offset: usize) -> Deadline {
        let large = self.large_body(offset).map(Body::content);
        large.unwrap_or_else(|| self.entry(offset).content).first_deadline()
    }

    /// Whether an entry is not stored in the arena.
    #[inline]
    pub(super) fn is_large(&self, offset: usize) -> bool {
        self.header(offset).large
    }

    /// The hash of an entry, for the digest.
    #[inline(always)]
    pub(super) fn entry_hash(&self, offset: usize, hasher: &Hasher) -> u128 {
        self.hash_entry(offset, hasher, false)
    }

    /// The same hash, without trust in the stored hashes of blocks: memory may have changed since.
    pub(super) fn recompute_entry_hash(&self, offset: usize, hasher: &Hasher) -> u128 {
        self.hash_entry(offset, hasher, true)
    }

    #[inline(always)]
    fn hash_entry(&self, offset: usize, hasher: &Hasher, recompute: bool) -> u128 {
        let header = self.header(offset);
        if header.large {
            return self.hash_large_entry(offset, hasher, recompute);
        }
        let end = offset + HEADER + header.key_len as usize + header.value_len as usize;
        let hashed = &self.arena[offset + HASHED_FROM..end];
        hasher.hash_entry(header.kind, header.key_len.into(), hashed)
    }

    #[inline(never)]
    fn hash_large_entry(&self, offset: usize, hasher: &Hasher, recompute: bool) -> u128 {
        let LargeEntry { key, value } = self.large.get(self.large_index(offset));
        let fixed = &self.arena[offset + HASHED_FROM..offset + HEADER];
        let content = value.content();
        let kind = content.value_type();
        // A short entry may be stored here too; its hash must be the same as in an arena.
        let short = content.contiguous().filter(|value| key.len() + value.len() <= MAX_INLINE);
        match (short, value) {
            (Some(value), _) => hasher.hash_parts(kind, fixed, key, value),
            (None, Body::Text(blocks)) => {
                hasher.hash_large(kind, fixed, key, blocks.hashes(recompute))
            }
            (None, Body::Items(collection)) => {
                hasher.hash_items(kind, fixed, key, collection.items().sum(recompute))
            }
        }
    }

    /// Bytes of memory of an entry: record, large value and cell.
    pub(super) fn memory_of(&self, offset: usize) -> usize {
        let header = self.header(offset);
        let share = self.slots.memory() / self.slots.len().max(1);
        let body = if header.large { self.large.memory_of(self.large_index(offset)) } else { 0 };
        header.size() + body + share
    }

    /// Adds an entry whose key does not exist yet. Returns the offset of its record.
    pub(super) fn insert(&mut self, hash: u64, entry: Entry<'_>) -> usize {
        let offset = self.append(entry, 0);
        self.slots.insert(hash, offset);
        offset
    }

    /// Replaces value, deadline and version of an entry. Returns the new offset of its record.
    #[inline(always)]
    pub(super) fn overwrite(&mut self, slot: Slot, entry: Entry<'_>, waste: &mut Waste) -> usize {
        let header = self.header(slot.offset);
        let inline = self.inline(entry);
        if let Some(value) = inline
            && !header.large
            && value.len() <= header.headroom as usize
        {
            self.overwrite_in_place(slot.offset, header, entry, value);
            return slot.offset;
        }
        if header.large && inline.is_none() {
            let replace = |old: &mut Body| match (old, entry.content) {
                (Body::Text(old), Content::Text(new)) => old.replace(new),
                (old, new) => waste.add(core::mem::replace(old, new.to_body())),
            };
            self.large.edit(self.large_index(slot.offset), replace);
            self.set_deadline(slot.offset, entry.deadline, entry.version);
            return slot.offset;
        }
        // A value that has grown may grow again, so it gets a quarter more capacity than it needs.
        let len = inline.map_or(0, <[u8]>::len);
        let slack = if len > header.headroom as usize { len / 4 } else { 0 };
        let offset = self.append(entry, slack);
        // A compaction may have moved the old record.
        let old = self.slots.offset_at(slot.index);
        self.discard(old, waste);
        self.slots.set_offset(slot.index, offset);
        offset
    }

    /// Changes a collection. Returns the new offset of the record, whether anything changed, and
    /// whether no item is left.
    pub(super) fn edit_items(
        &mut self,
        slot: Slot,
        version: Version,
        layout: Layout,
        waste: &mut Waste,
        edit: &mut dyn FnMut(&mut Edit<'_>),
    ) -> (usize, bool, bool) {
        let header = self.header(slot.offset);
        let mut run = |items: &mut Collection, waste: &mut Waste| {
            let mut editing = Edit::new(items, layout, waste);
            edit(&mut editing);
            (editing.changed(), editing.items().is_empty())
        };
        if header.large {
            let mut changed = false;
            let mut empty = false;
            self.large.edit(self.large_index(slot.offset), |body| match body {
                Body::Items(items) => (changed, empty) = run(items, waste),
                Body::Text(_) => unreachable!("a string is no collection"),
            });
            if changed {
                self.set_deadline(slot.offset, header.deadline, version);
            }
            return (slot.offset, changed, empty);
        }
        let Entry { key, content, deadline, .. } = self.entry(slot.offset);
        let packed = content.contiguous().expect("an arena holds contiguous values");
        let mut items = Collection::draft(header.kind, packed);
        let (changed, empty) = run(&mut items, waste);
        if !changed {
            return (slot.offset, changed, empty);
        }
        let key = key.to_vec();
        let entry = Entry { key: &key, content: Content::Items(items.items()), deadline, version };
        (self.overwrite(slot, entry, waste), changed, empty)
    }

    /// Overwrites part of a value, padded with zeros up to `at`. Returns the new offset of the
    /// record.
    pub(super) fn splice(
        &mut self,
        slot: Slot,
        at: usize,
        bytes: &[u8],
        deadline: Deadline,
        version: Version,
        waste: &mut Waste,
    ) -> usize {
        let header = self.header(slot.offset);
        let end = at + bytes.len();
        if header.large {
            self.large.edit(self.large_index(slot.offset), |body| match body {
                Body::Text(blocks) => blocks.splice(at, bytes),
                Body::Items(_) => unreachable!("only a string can be overwritten in part"),
            });
            self.set_deadline(slot.offset, deadline, version);
            return slot.offset;
        }
        let whole = header.key_len as usize + end;
        if end <= header.headroom as usize && self.has_headroom_for(whole) {
            let value = slot.offset + HEADER + header.key_len as usize;
            let value_len = (header.value_len as usize).max(end);
            if at > header.value_len as usize {
                self.arena[value + header.value_len as usize..value + at].fill(0);
            }
            self.arena[value + at..value + end].copy_from_slice(bytes);
            let header = Header { value_len: value_len as u16, version, deadline, ..header };
            self.put_header(slot.offset, header);
            return slot.offset;
        }
        let Entry { key, content: Content::Text(text), .. } = self.entry(slot.offset) else {
            unreachable!("only a string can be overwritten in part")
        };
        let key = key.to_vec();
        let mut value = text.to_blocks();
        value.splice(at, bytes);
        let content = Content::Text(value.text());
        self.overwrite(slot, Entry { key: &key, content, deadline, version }, waste)
    }

    /// Replaces deadline and version of an entry.
    pub(super) fn set_deadline(&mut self, offset: usize, deadline: Deadline, version: Version) {
        Header::restamp(&mut self.arena[offset..offset + HEADER], version, deadline);
    }

    /// Removes an entry.
    pub(super) fn remove(&mut self, slot: Slot, waste: &mut Waste) {
        self.discard(slot.offset, waste);
        self.slots.remove(slot.index);
        if self.slots.len() == 0 {
            self.wasted = 0;
            self.arena.clear();
            if self.arena.capacity() > KEPT_WHEN_EMPTY {
                self.arena = Vec::new();
            }
        } else if self.wasted * 2 > self.arena.len() && self.wasted > KEPT_WHEN_EMPTY {
            self.compact(0);
        }
    }

    /// Hands over all large values. Returns their number.
    pub(super) fn discard_all(self, waste: &mut Waste) -> usize {
        let count = self.large.len();
        self.large.into_entries().for_each(|entry| waste.add(entry.value));
        count
    }

    /// Splits the segment by the next bit of the hash. Keeps the lower half and returns the upper
    /// one.
    pub(super) fn split(&mut self) -> Self {
        let depth = self.depth + 1;
        let middle = self.first | 1 << (64 - u32::from(depth));
        let left = self.split_off(self.first, depth, |hash| hash < middle);
        let right = self.split_off(middle, depth, |hash| hash >= middle);
        assert_eq!(left.len() + right.len(), self.len(), "a split keeps all entries");
        *self = left;
        right
    }

    /// Corrupts a byte of a value, as failing memory does. Returns whether the value has one.
    pub(super) fn spoil(&mut self, slot: Slot, rehash: bool) -> bool {
        let header = self.header(slot.offset);
        let mut body = self.entry(slot.offset).content.to_body();
        let has_byte = match &mut body {
            Body::Text(blocks) => blocks.spoil(rehash),
            Body::Items(items) => items.spoil(rehash),
        };
        if header.large {
            self.large.edit(self.large_index(slot.offset), |old| *old = body);
        } else if let Some(bytes) = body.content().contiguous() {
            let start = slot.offset + HEADER + header.key_len as usize;
            self.arena[start..start + bytes.len()].copy_from_slice(bytes);
        }
        has_byte
    }

    /// Panics if an invariant is violated.
    pub(super) fn check(&self) {
        self.slots.check();
        self.large.check();
        let mut live = 0;
        let mut large = 0;
        for slot in self.slots.iter() {
            let header = self.header(slot.offset);
            live += header.size();
            large += usize::from(header.large);
            assert!(header.value_len <= header.headroom, "a value exceeds its capacity");
        }
        assert_eq!(live + self.wasted, self.arena.len(), "the waste count of the arena is wrong");
        assert_eq!(large, self.large.len(), "a large entry has no record");
    }

    fn with_slots(first: u64, depth: u8, slots: Slots) -> Self {
        let large = Large::default();
        Self { first, depth, slots, arena: Vec::new(), wasted: 0, large }
    }

    #[inline(always)]
    fn header(&self, offset: usize) -> Header {
        Header::read(&self.arena[offset..])
    }

    fn put_header(&mut self, offset: usize, header: Header) {
        self.arena[offset..offset + HEADER].copy_from_slice(&header.to_bytes());
    }

    #[inline(always)]
    pub(super) fn key_at(&self, offset: usize) -> &[u8] {
        let record = &self.arena[offset..];
        let header = Header::read(record);
        if header.large {
            return &self.large.get(self.large_index(offset)).key;
        }
        &record[HEADER..HEADER + header.key_len as usize]
    }

    /// The index of a large entry.
    pub(super) fn large_index(&self, offset: usize) -> u32 {
        let body = &self.arena[offset + HEADER..][..LARGE_INDEX];
        u32::from_le_bytes([body[0], body[1], body[2], body[3]])
    }

    /// The bytes of the value if the arena may hold them.
    fn inline<'a>(&self, entry: Entry<'a>) -> Option<&'a [u8]> {
        let value = entry.content.contiguous()?;
        self.has_headroom_for(entry.key.len() + value.len()).then_some(value)
    }

    /// Whether an entry of `whole` bytes may be stored in the arena. Cells can only address a
    /// limited arena, so a nearly full one takes only the short records of large entries.
    fn has_headroom_for(&self, whole: usize) -> bool {
        whole <= MAX_INLINE && self.live_bytes() < OFFSET_LIMIT / 2
    }

    #[inline(always)]
    fn overwrite_in_place(
        &mut self,
        offset: usize,
        header: Header,
        entry: Entry<'_>,
        value: &[u8],
    ) {
        let mut headroom = header.headroom;
        // Capacity that is mostly unused is given up; the next compaction reclaims it.
        if value.len() * 2 + SLACK_KEPT < headroom as usize {
            self.wasted += headroom as usize - value.len();
            headroom = value.len() as u16;
        }
        let start = offset + HEADER + header.key_len as usize;
        self.arena[start..start + value.len()].copy_from_slice(value);
        let kind = entry.content.value_type();
        let value_len = value.len() as u16;
        let deadline = entry.deadline;
        let version = entry.version;
        self.put_header(offset, Header { kind, headroom, value_len, version, deadline, ..header });
    }

    /// Appends a record to the arena, with capacity for `slack` more bytes than its value has.
    /// Returns its offset.
    fn append(&mut self, entry: Entry<'_>, slack: usize) -> usize {
        let Entry { key, content, deadline, version } = entry;
        let key_len = u16::try_from(key.len()).unwrap_or(u16::MAX);
        let kind = content.value_type();
        let header =
            Header { large: true, kind, headroom: 0, value_len: 0, version, deadline, key_len };
        if let Some(value) = self.inline(entry) {
            self.reserve(HEADER + key.len() + value.len() + slack);
            let headroom = (value.len() + slack) as u16;
            let value_len = value.len() as u16;
            let header = Header { large: false, headroom, value_len, ..header };
            let offset = self.arena.len();
            self.arena.extend_from_slice(&header.to_bytes());
            self.arena.extend_from_slice(key);
            self.arena.extend_from_slice(value);
            self.arena.resize(offset + header.size(), 0);
            return offset;
        }
        self.reserve(HEADER + LARGE_INDEX);
        let index = self.large.put(LargeEntry { key: key.into(), value: content.to_body() });
        let offset = self.arena.len();
        self.arena.extend_from_slice(&header.to_bytes());
        self.arena.extend_from_slice(&index.to_le_bytes());
        offset
    }

    /// Marks a record as waste.
    fn discard(&mut self, offset: usize, waste: &mut Waste) {
        let header = self.header(offset);
        self.wasted += header.size();
        if header.large {
            waste.add(self.large.take(self.large_index(offset)).value);
        }
    }

    /// Builds a segment of the entries whose hash `belongs` to it. Large entries are moved, not
    /// copied.
    fn split_off(&mut self, first: u64, depth: u8, belongs: impl Fn(u64) -> bool) -> Self {
        let mut count = 0;
        let mut bytes = 0;
        for slot in self.slots.iter().filter(|slot| belongs(slot.hash)) {
            count += 1;
            bytes += self.header(slot.offset).size();
        }
        let mut part = Self::with_slots(first, depth, Slots::with_capacity(depth, count));
        part.arena.reserve_exact(arena_size(bytes));
        let mut last = None;
        for slot in self.slots.iter().filter(|slot| belongs(slot.hash)) {
            let header = self.header(slot.offset);
            let offset = part.arena.len();
            if header.large {
                let body = self.large.take(self.large_index(slot.offset));
                let index = part.large.put(body);
                part.arena.extend_from_slice(&self.arena[slot.offset..slot.offset + HEADER]);
                part.arena.extend_from_slice(&index.to_le_bytes());
            } else {
                let record = &self.arena[slot.offset..slot.offset + header.size()];
                part.arena.extend_from_slice(record);
            }
            part.slots.push(slot.hash, offset, &mut last);
        }
        part
    }
}

/// This much unused capacity is not worth reclaiming.
const SLACK_KEPT: usize = 32;
