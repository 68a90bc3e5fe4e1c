//! Copy-on-write snapshots of one keyspace, while writes continue.
//!
//! The snapshot reads entries in hash order. Entries with a later version than the snapshot are not
//! part of it. Before a write changes an entry that was not read yet, the entry is saved. A small
//! one is copied; a large one shares its blocks or pages. If the keyspace is cleared, the snapshot
//! takes over the old segments. A rollback brings a saved entry back with its old version, so the
//! snapshot remembers to skip it.

use alloc::boxed::Box;
use alloc::collections::{BTreeSet, VecDeque};
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::bytes::{Malformed, Reader, put_bytes, put_u8, put_u32, put_u64};
use crate::ids::{Key, Keyspace, NodeId};
use crate::store::Type;
use crate::store::Version;
use crate::store::chunks::{Partial, Place};
use crate::store::collection::{Hashing, Layout, verify};
use crate::store::content::{Body, Content};
use crate::store::deadline::Deadline;
use crate::store::passing::Head;
use crate::store::record::MAX_INLINE;
use crate::store::segment::{Entry, Segment};
use crate::store::slots::prefix;
use crate::store::table::Directory;
use crate::store::waste::Waste;

/// A chunk of a snapshot that is being written.
pub(super) struct Chunk<'a> {
    pub(super) out: &'a mut Vec<u8>,
    /// The offset of the first entry, and the offset at which the chunk should end.
    start: usize,
    end: usize,
    /// The number of entries visited for this chunk.
    visited: usize,
}

impl<'a> Chunk<'a> {
    /// A chunk of `budget` bytes that is appended to `out`.
    pub(super) fn new(out: &'a mut Vec<u8>, budget: usize) -> Self {
        let start = out.len();
        Self { out, start, end: start + budget.max(1), visited: 0 }
    }

    /// Whether `bytes` more fit. The first entry always fits.
    fn fits(&self, bytes: usize) -> bool {
        self.out.len() == self.start || self.out.len() + bytes <= self.end
    }

    fn is_full(&self) -> bool {
        self.out.len() >= self.end || self.visited >= MAX_VISITED
    }
}

/// Limit for the entries visited for one chunk. Most of them may be newer than the snapshot and not
/// part of it.
const MAX_VISITED: usize = 16 << 10;

/// The reader of a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Owner {
    /// The replica, for its disk.
    Replica,
    /// The replica, for the follower at this node.
    Follower(NodeId),
    /// A backup, which reads the shadow with this name.
    Shadow(u64),
}

/// A snapshot of one keyspace that is in progress.
#[derive(Debug)]
pub(super) struct KeyspaceSnapshot {
    pub(super) owner: Owner,
    /// The first hash that was not read yet; `None` once all are.
    next: Option<u64>,
    saved: Saved,
    /// The segments of the keyspace if it was cleared since. Other snapshots may share them.
    frozen: Option<Arc<Directory>>,
    mark: Mark,
}

/// Entries that were copied and not written to a chunk yet.
#[derive(Debug)]
struct Saved {
    keyspace: Keyspace,
    /// The last write that the snapshot contains.
    moment: Version,
    /// Encoded small entries. The first `written` bytes are already in chunks.
    small: Vec<u8>,
    written: usize,
    large: VecDeque<LargeEntry>,
    /// The keys that were saved and then rolled back, and their bytes.
    restored: BTreeSet<Box<[u8]>>,
    restored_bytes: usize,
}

/// A large entry, written in chunks.
#[derive(Debug)]
struct LargeEntry {
    deadline: Deadline,
    version: Version,
    key: Box<[u8]>,
    value: Body,
    /// Bytes of key and value.
    len: usize,
    /// How many of them are written; `None` before the header is.
    written: Option<usize>,
    /// How far the value is written.
    place: Place,
}

/// The saved entries at one time.
#[derive(Clone, Copy, Debug, Default)]
struct Mark {
    small: usize,
    large: usize,
}

impl KeyspaceSnapshot {
    /// Begins a snapshot of a keyspace as it is after the write `moment`.
    pub(super) fn new(owner: Owner, keyspace: Keyspace, moment: Version) -> Self {
        let (small, large, restored) = <_>::default();
        let saved =
            Saved { keyspace, moment, small, written: 0, large, restored, restored_bytes: 0 };
        Self { owner, next: Some(0), saved, frozen: None, mark: Mark::default() }
    }

    /// Bytes of memory of the snapshot, without the blocks that it shares with the keyspace.
    pub(super) fn memory(&self) -> usize {
        let frozen = self.frozen.iter().flat_map(|directory| directory.segments.iter());
        self.saved.small.capacity()
            + self.saved.restored_bytes
            + frozen.map(|segment| segment.memory().held).sum::<usize>()
    }

    /// Bytes of the large entries that wait behind the one that is being written.
    pub(super) fn large_bytes(&self) -> usize {
        self.saved.large.iter().skip(1).map(|large| large.len).sum()
    }

    /// Saves an entry that is about to change, if the snapshot contains it and has not read it yet.
    pub(super) fn capture(&mut self, hash: u64, segment: &Segment, offset: usize) {
        if self.will_read(hash) && self.saved.needs(segment, offset) {
            self.saved.save(segment, offset);
        }
    }

    /// A rollback has brought back an entry that has passed [`Self::capture`].
    pub(super) fn note_restored(&mut self, hash: u64, entry: &Entry<'_>) {
        if self.will_read(hash)
            && entry.version <= self.saved.moment
            && self.saved.restored.insert(entry.key.into())
        {
            self.saved.restored_bytes += size_of::<Box<[u8]>>() + entry.key.len();
        }
    }

    /// Whether it has yet to read this hash from the live keyspace.
    fn will_read(&self, hash: u64) -> bool {
        self.frozen.is_none() && self.next.is_some_and(|next| next <= prefix(hash))
    }

    /// The remaining bytes of a large entry that is partly written; else 0.
    pub(super) fn remaining(&self) -> usize {
        let unfinished =
            self.saved.large.front().and_then(|large| Some(large.len - large.written?));
        unfinished.unwrap_or(0)
    }

    /// Notes the entries that are saved now.
    pub(super) fn mark(&mut self) {
        self.mark = Mark { small: self.saved.small.len(), large: self.saved.large.len() };
    }

    /// Drops the entries saved since the mark, because they have not changed after all.
    pub(super) fn take_back(&mut self) {
        self.saved.small.truncate(self.mark.small);
        self.saved.large.truncate(self.mark.large);
    }

    /// Keeps the segments of a keyspace that is cleared, if the snapshot needs them.
    pub(super) fn freeze(&mut self, directory: &Arc<Directory>) {
        // Entries written after an earlier clear are not part of the snapshot.
        self.frozen.get_or_insert_with(|| directory.clone());
    }

    /// Hands over what the snapshot alone still holds.
    pub(super) fn discard(self, waste: &mut Waste) {
        self.frozen.and_then(Arc::into_inner).into_iter().for_each(|it| waste.add_table(it));
        self.saved.large.into_iter().for_each(|large| waste.add(large.value));
    }

    /// Fills a chunk. Returns whether all entries are written.
    pub(super) fn write_chunk(
        &mut self,
        live: &Directory,
        chunk: &mut Chunk<'_>,
        waste: &mut Waste,
    ) -> bool {
        // A reader of an earlier release holds all chunks until one ends between two entries.
        if matches!(self.owner, Owner::Shadow(_)) && self.remaining() > 0 {
            self.saved.write_large(chunk, waste);
            return false;
        }
        loop {
            if !self.saved.write_chunk(chunk, waste) || chunk.is_full() {
                return false;
            }
            let Some(next) = self.next else { return true };
            let directory = self.frozen.as_deref().unwrap_or(live);
            self.next = match directory.segment(next) {
                Some(segment) => self.saved.read_segment(segment, next, chunk),
                None => None,
            };
        }
    }
}

impl Saved {
    /// Reads entries of a segment from a hash on, until the chunk is full. Returns the next hash.
    fn read_segment(&mut self, segment: &Segment, from: u64, chunk: &mut Chunk<'_>) -> Option<u64> {
        let mut last = None;
        for slot in segment.slots().starting_at(from) {
            // Entries with the same hash are read together, because the next hash cannot separate
            // them.
            if last.is_some_and(|last| last != slot.hash) && (chunk.is_full() || !self.is_empty()) {
                return Some(slot.hash);
            }
            last = Some(slot.hash);
            chunk.visited += 1;
            if !self.needs(segment, slot.offset) {
                continue;
            }
            let entry = segment.entry(slot.offset);
            if self.is_empty() && !is_large(&entry) && chunk.fits(size_of_entry(&entry)) {
                put_entry(chunk.out, self.keyspace, &entry);
            } else {
                self.save(segment, slot.offset);
            }
        }
        segment.last().checked_add(1)
    }

    /// Whether an unread entry belongs to the snapshot, and is not saved yet.
    fn needs(&self, segment: &Segment, offset: usize) -> bool {
        segment.version(offset) <= self.moment
            && (self.restored.is_empty() || !self.restored.contains(segment.entry(offset).key))
    }

    fn is_empty(&self) -> bool {
        self.written == self.small.len() && self.large.is_empty()
    }

    fn save(&mut self, segment: &Segment, offset: usize) {
        let entry = segment.entry(offset);
        if !is_large(&entry) {
            return put_entry(&mut self.small, self.keyspace, &entry);
        }
        let Entry { key, content, deadline, version } = entry;
        // The content of a single block is only its bytes, which would be copied.
        let is_plain_block = |body: &&Body| body.only_block().is_some() && !body.has_trees();
        let block = segment.large_body(offset).filter(is_plain_block);
        let value = block.map_or_else(|| content.to_body(), Body::clone);
        let len = key.len() + value.stream_len();
        let place = Place::default();
        let key = key.into();
        let large = LargeEntry { deadline, version, key, value, len, written: None, place };
        self.large.push_back(large);
    }

    /// Goes on with the first large entry. Returns whether it is complete.
    fn write_large(&mut self, chunk: &mut Chunk<'_>, waste: &mut Waste) -> bool {
        let written = self.large.pop_front_if(|large| large.write(self.keyspace, chunk));
        written.map(|large| waste.add(large.value)).is_some()
    }

    /// Writes the saved entries. Returns whether all are written.
    fn write_chunk(&mut self, chunk: &mut Chunk<'_>, waste: &mut Waste) -> bool {
        while !self.large.is_empty() {
            if !self.write_large(chunk, waste) {
                return false;
            }
        }
        while self.written < self.small.len() {
            let rest = &self.small[self.written..];
            let mut reader = Reader::new(rest);
            take_entry(&mut reader).expect("saved entries are well formed");
            let size = rest.len() - reader.len();
            if !chunk.fits(size) {
                return false;
            }
            chunk.out.extend_from_slice(&rest[..size]);
            self.written += size;
        }
        self.written = 0;
        self.small.clear();
        self.small.shrink_to(SMALL_KEPT);
        true
    }
}

/// Bytes of the buffer for small entries that are kept for reuse.
const SMALL_KEPT: usize = 1 << 20;

/// Flag of an entry: a deadline follows the version.
const HAS_DEADLINE: u8 = 1;
/// Flag of an entry: key and value follow in chunks.
const IS_LARGE: u8 = 2;
/// Flag of a large entry: the value is a collection in trees, or a sparse string.
const HAS_TREES: u8 = 4;
/// The kind of the value has the three bits above these flags.
const KIND_SHIFT: u32 = 3;
/// Flag of a document in trees, from level 17 on: it has [`Hashing::Chunks`].
const IS_HASHED_BY_CHUNKS: u8 = 64;

/// Bytes of an encoded entry without key, value and deadline.
const FIXED: usize = 18;
const DEADLINE: usize = 6;
/// The smallest chunk that is worth its length field.
const MIN_CHUNK: usize = 64;

fn is_large(entry: &Entry<'_>) -> bool {
    let short = |value: &[u8]| entry.key.len() + value.len() <= MAX_INLINE;
    !entry.content.contiguous().is_some_and(short)
}

fn size_of_entry(entry: &Entry<'_>) -> usize {
    FIXED + DEADLINE + entry.key.len() + entry.content.contiguous().map_or(0, <[u8]>::len)
}

impl LargeEntry {
    /// Writes more chunks. Returns whether the entry is complete.
    fn write(&mut self, keyspace: Keyspace, chunk: &mut Chunk<'_>) -> bool {
        let mut written = match self.written {
            Some(written) => written,
            None if !chunk.fits(FIXED + DEADLINE + MIN_CHUNK) => return false,
            None => {
                let flags = IS_LARGE | if self.value.has_trees() { HAS_TREES } else { 0 };
                let flags = flags | (self.value.content().value_type() as u8) << KIND_SHIFT;
                let flags =
                    flags | if self.value.is_hashed_by_chunks() { IS_HASHED_BY_CHUNKS } else { 0 };
                put_header(chunk.out, keyspace, flags, self.deadline, self.version);
                put_u32(chunk.out, self.key.len() as u32);
                put_u64(chunk.out, self.len as u64);
                0
            }
        };
        while written < self.len && chunk.fits(MIN_CHUNK) {
            let headroom = chunk.end.saturating_sub(chunk.out.len() + 4).max(MIN_CHUNK - 4);
            let start = chunk.out.len();
            put_u32(chunk.out, 0);
            match self.key.get(written..).filter(|rest| !rest.is_empty()) {
                Some(rest) => chunk.out.extend_from_slice(&rest[..rest.len().min(headroom)]),
                None => self.value.read(&mut self.place, headroom, chunk.out),
            }
            let part = chunk.out.len() - start - 4;
            chunk.out[start..start + 4].copy_from_slice(&(part as u32).to_le_bytes());
            written += part;
        }
        self.written = Some(written);
        written == self.len
    }
}

fn put_header(
    out: &mut Vec<u8>,
    keyspace: Keyspace,
    flags: u8,
    deadline: Deadline,
    version: Version,
) {
    put_u8(out, keyspace.0);
    let expiring = deadline != Deadline::NEVER;
    put_u8(out, flags | if expiring { HAS_DEADLINE } else { 0 });
    put_u64(out, version.0);
    if expiring {
        out.extend_from_slice(&deadline.to_bytes());
    }
}

/// Writes a small entry: header, key and value, the last two with their lengths.
fn put_entry(out: &mut Vec<u8>, keyspace: Keyspace, entry: &Entry<'_>) {
    let kind = (entry.content.value_type() as u8) << KIND_SHIFT;
    put_header(out, keyspace, kind, entry.deadline, entry.version);
    put_bytes(out, entry.key);
    put_bytes(out, entry.content.contiguous().expect("short values are contiguous"));
}

/// The next item of a snapshot chunk.
pub(super) enum SnapshotItem<'a> {
    /// A small entry.
    Entry(Keyspace, Entry<'a>),
    /// The header of a large entry, whose key and value follow in chunks.
    LargeEntry(PartialEntry),
}

/// A large entry of which chunks are missing.
#[derive(Debug)]
pub(super) struct PartialEntry {
    pub(super) keyspace: Keyspace,
    deadline: Deadline,
    version: Version,
    key_len: usize,
    /// Bytes of key and value that are missing.
    remaining: usize,
    key: Vec<u8>,
    value: Partial,
}

impl PartialEntry {
    /// Bytes of key and value that are missing.
    pub(super) fn remaining(&self) -> usize {
        self.remaining
    }

    /// Reads the next chunk.
    pub(super) fn take(
        &mut self,
        reader: &mut Reader<'_>,
        layout: Layout,
    ) -> Result<(), Malformed> {
        let chunk = self.next_chunk(reader)?;
        self.value.take(chunk, layout)
    }

    /// Reads the next chunk, and leaves its bytes of the value to the caller.
    pub(super) fn next_chunk<'a>(
        &mut self,
        reader: &mut Reader<'a>,
    ) -> Result<&'a [u8], Malformed> {
        let chunk = reader.bytes()?;
        if chunk.is_empty() || chunk.len() > self.remaining {
            return Err(Malformed);
        }
        self.remaining -= chunk.len();
        let (key, value) = chunk.split_at(chunk.len().min(self.key_len - self.key.len()));
        self.key.extend_from_slice(key);
        Ok(value)
    }

    /// See [`Partial::form`].
    pub(super) fn form(&self) -> (Type, bool) {
        self.value.form()
    }

    /// All but its value, once the key is complete.
    pub(super) fn head(&self) -> Option<Head<'_>> {
        let key = Key { keyspace: self.keyspace, name: &self.key };
        let head = Head { key, value_type: self.form().0, expires_at: self.deadline.time() };
        (self.key.len() == self.key_len).then_some(head)
    }

    /// Passes the complete entry on.
    pub(super) fn finish<E: From<Malformed>>(
        self,
        pass: impl FnOnce(Entry<'_>) -> Result<(), E>,
    ) -> Result<(), E> {
        let Self { key, deadline, version, value, .. } = self;
        let body = value.finish()?;
        pass(Entry { key: &key, content: body.content(), deadline, version })
    }
}

/// Reads a small entry, or the header of a large one.
pub(super) fn take_entry<'a>(reader: &mut Reader<'a>) -> Result<SnapshotItem<'a>, Malformed> {
    let keyspace = Keyspace(reader.u8()?);
    let flags = reader.u8()?;
    let kind = Type::numbered((flags & !IS_HASHED_BY_CHUNKS) >> KIND_SHIFT).ok_or(Malformed)?;
    let has_trees = flags & HAS_TREES != 0;
    let hashing = match flags & IS_HASHED_BY_CHUNKS {
        0 => Hashing::Whole,
        _ if has_trees && kind == Type::Json => Hashing::Chunks,
        _ => return Err(Malformed),
    };
    if keyspace > Keyspace::SCRIPTS || (has_trees && flags & IS_LARGE == 0) {
        return Err(Malformed);
    }
    let version = Version(reader.u64()?);
    let mut deadline = Deadline::NEVER;
    if flags & HAS_DEADLINE != 0 {
        deadline = Deadline::from_bytes(*reader.take(DEADLINE)?.first_chunk().ok_or(Malformed)?);
        // "Never" is encoded by the flag alone.
        if deadline == Deadline::NEVER {
            return Err(Malformed);
        }
    }
    if flags & IS_LARGE != 0 {
        let key_len = reader.u32()? as usize;
        let remaining = usize::try_from(reader.u64()?).map_err(|_| Malformed)?;
        let key = Vec::new();
        let value = Partial::new(kind, has_trees, hashing);
        if key_len > remaining {
            return Err(Malformed);
        }
        let partial = PartialEntry { keyspace, deadline, version, key_len, remaining, key, value };
        return Ok(SnapshotItem::LargeEntry(partial));
    }
    let key = reader.bytes()?;
    let value = reader.bytes()?;
    if kind != Type::String {
        verify(kind, value)?;
    }
    let content = Content::from_bytes(kind, value);
    Ok(SnapshotItem::Entry(keyspace, Entry { key, content, deadline, version }))
}
