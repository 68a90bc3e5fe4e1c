//! The latest changes of keys, in the order of the log, as many as fit into a fixed size. All
//! replicas remember the same changes, so a watcher can continue at another replica. etcd's watch
//! history works like this; Redis's keyspace notifications are sent once and not kept.
//!
//! Changes are stored as records in chunks. If there is no room left, the oldest chunk is dropped
//! as a whole and its buffer reused. A record is
//!
//! | bytes | content |
//! |---|---|
//! | 8 | version of the write that made the change |
//! | 1 | kind, below 6 |
//! | 1 | keyspace |
//! | 8 | deadline in milliseconds since the Unix epoch; all ones if none |
//! | 4 | length of the key |
//! | 4 | length of the value; all ones if it is not kept |
//!
//! and then the key and the value. Numbers are little-endian. Records stay in memory. A long value
//! shares its blocks with the store, so a change of a few bytes copies only one block. Its length
//! field has the top bit, and its number among the long values of the chunk.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use crate::bytes::{Malformed, Reader};
use crate::ids::{Key, Keyspace};
use crate::placement::KeyspaceSet;
use crate::store::{Blocks, Content, KeySet, Text, Type, Version};
use crate::time::WallTime;

/// The memory is divided into this many chunks.
const CHUNKS: usize = 8;
/// Values larger than a chunk divided by this are not kept.
const VALUE_PART: usize = 4;
/// Values larger than this are never kept, because a turn would have to copy them for a watcher.
const MAX_VALUE: usize = 256 << 10;
/// The length field of a value that is not kept.
const NO_VALUE: u32 = u32::MAX;
/// Marks the length field of a shared value.
const SHARED: u32 = 1 << 31;
/// The deadline field of a key without expiry.
const NEVER: u64 = u64::MAX;
const HEADER: usize = 26;
/// The least bytes between two marks in a chunk.
const MARK_EVERY: usize = 512;

/// The kind of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChangeKind {
    /// Its value was set to a string.
    Set,
    /// Only its expiry changed.
    Expiry,
    /// It was removed.
    Removed,
    /// It expired.
    Expired,
    /// All keys of its keyspace were removed; the key name is empty.
    Cleared,
    /// Its collection was changed. The value is the name of its type.
    Edited,
}

const KINDS: [ChangeKind; 6] = [
    ChangeKind::Set,
    ChangeKind::Expiry,
    ChangeKind::Removed,
    ChangeKind::Expired,
    ChangeKind::Cleared,
    ChangeKind::Edited,
];

/// One change of one key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Change<'a> {
    /// The write that made the change. One write may change several keys.
    pub version: Version,
    /// The kind of change.
    pub kind: ChangeKind,
    /// The changed key.
    pub key: Key<'a>,
    /// The new value, if it was set and is small enough to be kept.
    pub value: Option<Text<'a>>,
    /// When the key expires, if it exists and has an expiry.
    pub expires_at: Option<WallTime>,
}

/// The latest changes of a store.
#[derive(Debug, Default)]
pub struct Changes {
    chunks: VecDeque<Chunk>,
    /// The usual bytes of all chunks. It decides which values are kept, so replicas agree on it.
    max: usize,
    /// The bytes of all chunks here: less than `max` on a node with little memory.
    limit: usize,
    before: Version,
    last: Version,
    /// See [`crate::store::Store::dirty_keys`].
    pub(super) dirty: Option<KeySet>,
    /// See [`crate::store::Store::take_cleared`].
    pub(super) cleared: KeyspaceSet,
    /// The write whose journal is open. Its changes are not shown yet.
    pub(super) hidden: Option<Version>,
}

#[derive(Debug)]
struct Chunk {
    records: Vec<u8>,
    long_values: Vec<Blocks>,
    /// The bytes that it may hold, and those of its long values.
    headroom: usize,
    shared: usize,
    /// The version of the last record.
    last: Version,
    /// Places between records, each with the version of the record before it.
    marks: Vec<(Version, usize)>,
}

impl Chunk {
    /// Its records, without some of those up to a version.
    fn records_after(&self, after: Version) -> Records<'_> {
        let passed = &self.marks[..self.marks.partition_point(|(version, _)| *version <= after)];
        let place = passed.last().map_or(0, |(_, place)| *place);
        Records(Reader::new(&self.records[place..]), &self.long_values)
    }
}

impl Changes {
    /// Starts to remember changes later than `before`, in about `max` bytes. With 0, it remembers
    /// none.
    pub(super) fn begin(max: usize, before: Version) -> Self {
        Self { max, limit: max, before, last: before, ..Self::default() }
    }

    /// All changes later than this version are remembered.
    pub fn before(&self) -> Version {
        self.before
    }

    /// The version of the last change, or the version at which the history begins.
    pub fn last(&self) -> Version {
        self.hidden.map_or(self.last, |hidden| self.last.min(Version(hidden.0 - 1)))
    }

    /// The limit for the bytes of all changes.
    pub(super) fn max(&self) -> usize {
        self.max
    }

    pub(super) fn limit(&mut self, bytes: usize) {
        self.limit = bytes.min(self.max);
        self.shrink_to(self.limit);
    }

    /// Adds the changes of another history, which began where this one ends.
    pub(super) fn append(&mut self, other: &Self) {
        match other.since(self.last()) {
            Some(changes) => changes.for_each(|change| self.note(change)),
            None => self.forget_all(other.last),
        }
    }

    /// Bytes of memory.
    pub fn memory(&self) -> usize {
        self.chunks.iter().map(|chunk| chunk.headroom).sum()
    }

    /// The changes later than `after`, oldest first; `None` if some of them are forgotten.
    pub fn since(&self, after: Version) -> Option<impl Iterator<Item = Change<'_>>> {
        let later = self.chunks.iter().filter(move |chunk| chunk.last > after);
        let records = later.flat_map(move |chunk| chunk.records_after(after));
        let shown = move |change: &Change<'_>| {
            change.version > after && Some(change.version) != self.hidden
        };
        (after >= self.before).then(|| records.filter(shown))
    }

    /// Marks the present end, so that [`Self::since`] finds it without reading its whole chunk.
    pub(super) fn mark(&mut self) {
        if let Some(Chunk { records, last, marks, .. }) = self.chunks.back_mut()
            && records.len() >= marks.last().map_or(0, |(_, place)| *place) + MARK_EVERY
        {
            marks.push((*last, records.len()));
        }
    }

    /// Whether changes are remembered at all.
    pub fn kept(&self) -> bool {
        self.max > 0
    }

    /// Adds a change.
    #[inline(always)]
    pub(super) fn note(&mut self, change: Change<'_>) {
        match change.value {
            None => self.put(change, None),
            Some(Text::Whole(bytes)) => self.put(change, Some(bytes)),
            Some(Text::Blocks(blocks)) => self.note_blocks(change, blocks),
        }
    }

    /// Adds a change of a value.
    #[inline(always)]
    pub(super) fn note_content(
        &mut self,
        key: Key<'_>,
        content: Content<'_>,
        expires_at: Option<WallTime>,
        version: Version,
    ) {
        match content {
            Content::Text(text) => {
                let kind = ChangeKind::Set;
                self.note(Change { version, kind, key, value: Some(text), expires_at });
            }
            Content::Items(items) => self.note_edit(key, items.value_type(), expires_at, version),
        }
    }

    /// Notes a new or changed collection.
    pub(super) fn note_edit(
        &mut self,
        key: Key<'_>,
        collection: Type,
        expires_at: Option<WallTime>,
        version: Version,
    ) {
        let kind = ChangeKind::Edited;
        let value = Some(Text::Whole(collection.name().as_bytes()));
        self.note(Change { version, kind, key, value, expires_at });
    }

    /// Adds a change whose value has these blocks.
    #[inline(never)]
    pub(super) fn note_blocks(&mut self, change: Change<'_>, blocks: &Blocks) {
        let length = blocks.text().len();
        if !self.keeps(length) {
            return self.put(change, None);
        }
        let Some(chunk) = self.chunk_for(&change, length) else { return };
        let number = chunk.long_values.len() as u32;
        chunk.records.extend_from_slice(&header(&change, SHARED | number));
        chunk.records.extend_from_slice(change.key.name);
        chunk.long_values.push(blocks.clone());
        chunk.shared += length;
    }

    #[inline(always)]
    fn put(&mut self, change: Change<'_>, value: Option<&[u8]>) {
        let value = value.filter(|value| self.keeps(value.len()));
        let Some(chunk) = self.chunk_for(&change, value.map_or(0, <[u8]>::len)) else { return };
        let length = value.map_or(NO_VALUE, |value| value.len() as u32);
        chunk.records.extend_from_slice(&header(&change, length));
        chunk.records.extend_from_slice(change.key.name);
        chunk.records.extend_from_slice(value.unwrap_or_default());
    }

    /// Whether a value of this length is kept.
    #[inline(always)]
    fn keeps(&self, length: usize) -> bool {
        length <= (self.max / CHUNKS / VALUE_PART).min(MAX_VALUE)
    }

    /// The chunk for the next change, whose value has this length. `None` if it fits into none.
    #[inline(always)]
    fn chunk_for(&mut self, change: &Change<'_>, length: usize) -> Option<&mut Chunk> {
        debug_assert!(change.version >= self.last, "changes come in the order of the log");
        // The empty name of a flush is no key. Another partition may hold a key of that name.
        if self.dirty.is_some() && change.kind != ChangeKind::Cleared {
            self.note_dirty(change.key);
        }
        let size = HEADER + change.key.name.len() + length;
        if size > self.max / CHUNKS {
            self.forget_all(change.version);
            return None;
        }
        self.last = change.version;
        let headroom = self.limit / CHUNKS;
        if self.chunks.back().is_none_or(|it| it.records.len() + it.shared + size > headroom) {
            self.begin_chunk(headroom.max(size));
        }
        let chunk = self.chunks.back_mut()?;
        chunk.last = change.version;
        Some(chunk)
    }

    #[cold]
    pub(super) fn note_dirty(&mut self, key: Key<'_>) {
        if let Some(dirty) = self.dirty.as_mut().filter(|_| key.keyspace <= Keyspace::USERS) {
            dirty.insert((key.keyspace, key.name.to_vec()));
        }
    }

    /// Drops the history, because a change is too large for it: a gap would make the earlier
    /// changes useless.
    pub(super) fn forget_all(&mut self, version: Version) {
        self.chunks.clear();
        self.before = version;
        self.last = version;
    }

    /// Drops the changes of the latest write.
    pub(super) fn drop_latest(&mut self, version: Version) {
        while let Some(chunk) = self.chunks.back_mut().filter(|it| it.last == version) {
            chunk.marks.retain(|(marked, _)| *marked < version);
            let (mut last, mut end) = chunk.marks.last().copied().unwrap_or_default();
            let mut records = Records(Reader::new(&chunk.records[end..]), &chunk.long_values);
            while let Some(change) = records.next().filter(|it| it.version < version) {
                last = change.version;
                end = chunk.records.len() - records.0.len();
            }
            chunk.records.truncate(end);
            chunk.last = last;
            self.chunks.pop_back_if(|chunk| chunk.records.is_empty());
        }
        self.last = self.chunks.back().map_or(self.before, |chunk| chunk.last.max(self.before));
    }

    fn begin_chunk(&mut self, headroom: usize) {
        if let Some(full) = self.chunks.back_mut().filter(|it| it.shared > it.headroom / CHUNKS) {
            full.records.shrink_to_fit();
        }
        let mut records = self.shrink_to(self.limit.saturating_sub(headroom));
        records.clear();
        records.shrink_to(headroom);
        // Full size at once: growing step by step would allocate and copy repeatedly.
        records.reserve_exact(headroom);
        let (long_values, shared, marks) = Default::default();
        self.chunks.push_back(Chunk {
            records,
            long_values,
            headroom,
            shared,
            last: self.last,
            marks,
        });
    }

    /// Drops the oldest chunks until the others fit. Returns the buffer of the last one dropped.
    fn shrink_to(&mut self, bytes: usize) -> Vec<u8> {
        let mut records = Vec::new();
        while self.memory() > bytes
            && let Some(oldest) = self.chunks.pop_front()
        {
            self.before = oldest.last;
            records = oldest.records;
        }
        records
    }
}

/// The fields before the key and the value.
fn header(change: &Change<'_>, length: u32) -> [u8; HEADER] {
    let mut header = [0; HEADER];
    header[..8].copy_from_slice(&change.version.0.to_le_bytes());
    header[8] = change.kind as u8;
    header[9] = change.key.keyspace.0;
    let deadline = change.expires_at.map_or(NEVER, |at| at.0);
    header[10..18].copy_from_slice(&deadline.to_le_bytes());
    header[18..22].copy_from_slice(&(change.key.name.len() as u32).to_le_bytes());
    header[22..].copy_from_slice(&length.to_le_bytes());
    header
}

/// Reads the records of a chunk.
struct Records<'a>(Reader<'a>, &'a [Blocks]);

impl<'a> Iterator for Records<'a> {
    type Item = Change<'a>;

    fn next(&mut self) -> Option<Change<'a>> {
        (!self.0.is_empty()).then(|| take(&mut self.0, self.1).expect("records are well formed"))
    }
}

fn take<'a>(reader: &mut Reader<'a>, long_values: &'a [Blocks]) -> Result<Change<'a>, Malformed> {
    let version = Version(reader.u64()?);
    let kind = *KINDS.get(usize::from(reader.u8()?)).ok_or(Malformed)?;
    let keyspace = Keyspace(reader.u8()?);
    let deadline = reader.u64()?;
    let key_len = reader.u32()?;
    let value_len = reader.u32()?;
    let key = Key { keyspace, name: reader.take(key_len as usize)? };
    let value = match value_len {
        NO_VALUE => None,
        SHARED.. => Some(long_values[(value_len - SHARED) as usize].text()),
        len => Some(Text::Whole(reader.take(len as usize)?)),
    };
    let expires_at = (deadline != NEVER).then_some(WallTime(deadline));
    Ok(Change { version, kind, key, value, expires_at })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set<'a>(version: u64, name: &'a [u8], value: &'a [u8]) -> Change<'a> {
        let key = Key { keyspace: Keyspace(3), name };
        let kind = ChangeKind::Set;
        let value = Some(Text::Whole(value));
        Change { version: Version(version), kind, key, value, expires_at: Some(WallTime(7)) }
    }

    fn note(changes: &mut Changes, change: Change<'_>) {
        let value = Content::Text(change.value.expect("it was set"));
        changes.note_content(change.key, value, change.expires_at, change.version);
    }

    #[test]
    fn remembered_changes_are_returned_and_forgotten_ones_reported() {
        let mut changes = Changes::begin(8 * 256, Version(10));
        assert_eq!(changes.since(Version(9)).map(Iterator::count), None);
        assert_eq!(changes.since(Version(10)).map(Iterator::count), Some(0));
        for number in 11..200 {
            note(&mut changes, set(number, &number.to_le_bytes(), b"value"));
            assert!(changes.memory() <= 8 * 512, "the memory is limited");
            let from = changes.before();
            let found: Vec<u64> = changes
                .since(from)
                .expect("the history begins there")
                .map(|change| change.version.0)
                .collect();
            let all: Vec<u64> = (from.0 + 1..=number).collect();
            assert_eq!(found, all);
        }
        assert!(changes.before() > Version(100), "the oldest changes are forgotten");
        let last = changes.since(Version(198)).expect("the last change is remembered").next();
        assert_eq!(last, Some(set(199, &199_u64.to_le_bytes(), b"value")));
    }

    #[test]
    fn marks_hide_no_change() {
        let mut changes = Changes::begin(1 << 20, Version(0));
        for number in 1..=200 {
            note(&mut changes, set(number, b"k", b"v"));
            changes.mark();
        }
        assert!(changes.chunks[0].marks.len() > 5, "there are marks");
        for after in 0..=200 {
            assert_eq!(
                changes.since(Version(after)).map(Iterator::count),
                Some(200 - after as usize)
            );
        }
    }

    #[test]
    fn large_values_are_omitted_and_oversized_keys_reset_the_history() {
        let mut changes = Changes::begin(8 * 256, Version(0));
        note(&mut changes, set(1, b"k", &[b'v'; 65]));
        let found = changes.since(Version(0)).and_then(|mut found| found.next());
        assert_eq!(found.map(|change| (change.key.name, change.value)), Some((&b"k"[..], None)));
        note(&mut changes, set(2, &[b'k'; 256], b""));
        assert_eq!(changes.since(Version(1)).map(Iterator::count), None);
        assert_eq!(changes.since(Version(2)).map(Iterator::count), Some(0));
    }

    #[test]
    fn values_that_take_long_to_copy_are_omitted_even_if_there_is_room() {
        let mut changes = Changes::begin(1 << 30, Version(0));
        let value = alloc::vec![b'v'; MAX_VALUE + 1];
        note(&mut changes, set(1, b"k", &value[1..]));
        note(&mut changes, set(2, b"k", &value));
        let found = changes.since(Version(0)).expect("both are remembered");
        let lengths: Vec<_> = found.map(|change| change.value.map(Text::len)).collect();
        assert_eq!(lengths, [Some(MAX_VALUE), None]);
    }

    #[test]
    fn each_change_of_a_long_string_keeps_its_own_value_without_a_copy() {
        let mut changes = Changes::begin(1 << 25, Version(0));
        let mut model = alloc::vec![b'v'; 100_000];
        let mut blocks = Text::Whole(&model).to_blocks();
        let mut values = Vec::new();
        for number in 1..=20 {
            let at = 4_999 * number as usize;
            model[at] = b'w';
            blocks.splice(at, b"w");
            changes.note(Change { value: Some(blocks.text()), ..set(number, b"k", b"") });
            values.push(Some(model.clone()));
        }
        let found = changes.since(Version(0)).expect("all are remembered");
        assert!(found.map(|change| change.value.map(Text::to_vec)).eq(values));
        assert_eq!(changes.chunks[0].records.len(), 20 * (HEADER + 1));
    }

    #[test]
    fn a_node_with_little_memory_has_a_shorter_history_of_the_same_changes() {
        let mut changes = Changes::begin(1 << 20, Version(0));
        let value = [b'v'; 1_000];
        changes.limit(4_096);
        for number in 1..=20 {
            note(&mut changes, set(number, b"k", &value));
            assert!(changes.memory() <= 4_096, "the memory is limited");
        }
        let found: Vec<_> = changes.since(changes.before()).expect("it begins there").collect();
        assert_eq!(found, [18, 19, 20].map(|number| set(number, b"k", &value)));
    }

    #[test]
    fn without_room_nothing_is_remembered() {
        let mut changes = Changes::begin(0, Version(4));
        note(&mut changes, set(5, b"k", b"v"));
        assert_eq!((changes.since(Version(4)).is_none(), changes.last()), (true, Version(5)));
    }
}
