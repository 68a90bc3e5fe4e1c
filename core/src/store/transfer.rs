//! Copies keys to another store, in records. A large value takes several records.
//!
//! A record is `keyspace u8 | name | part u8 | kind u8 | deadline, 6 bytes | body`. Name and body
//! have their length in front. The body is a part of a string, or some items with their lengths.
//! The first record of a key replaces its old value, so one without items removes the key. Only the
//! last one has the deadline, so that no key ends halfway. The records of a [patch](super::patch)
//! have other bodies, and so have the later records of a sparse string.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use crate::bytes::{Malformed, Reader, patch_u32, put_short, put_u8, put_u32};
use crate::ids::{Epoch, Key, Keyspace};
use crate::placement::KeyspaceSet;
use crate::store::collection::is_item;
use crate::store::deadline::Deadline;
use crate::store::{CLOSED, Content, Store, Text, Type, Version};
use crate::time::WallTime;

/// The work for one item or key, in bytes that take as long to copy.
pub(crate) const ITEM_COST: usize = 128;

const SEAL: Key<'_> = Key { keyspace: Keyspace::SEAL, name: b"" };

/// Some keys.
pub type KeySet = BTreeSet<(Keyspace, Vec<u8>)>;

/// The result of [`Store::export`].
#[derive(Clone, Copy, Debug)]
pub struct Exported {
    /// The bytes of the record, and `ITEM_COST` for the key and each item.
    pub cost: usize,
    /// Where the next record of this value begins, if it needs one.
    pub rest: Option<usize>,
}

/// What a record does to the value of its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Part {
    /// It continues the value.
    Later,
    /// It replaces the value.
    First,
    /// It changes the value.
    Patch,
    /// It replaces or adds blocks of a sparse string.
    Blocks,
}

/// A record whose body is being written.
#[derive(Debug)]
pub(super) struct Record {
    start: usize,
    body_at: usize,
}

impl Record {
    pub(super) fn begin(key: Key<'_>, part: Part, kind: Type, out: &mut Vec<u8>) -> Self {
        let start = out.len();
        put_u8(out, key.keyspace.0);
        put_short(out, key.name);
        out.extend([part as u8, kind as u8]);
        out.extend(Deadline::NEVER.to_bytes());
        put_u32(out, 0);
        Self { start, body_at: out.len() }
    }

    /// Returns the length of the record.
    pub(super) fn end(self, expires_at: Option<WallTime>, out: &mut [u8]) -> usize {
        let length_at = self.body_at - 4;
        let deadline = Deadline::new(expires_at).to_bytes();
        patch_u32(out, length_at, (out.len() - self.body_at) as u32);
        out[length_at - deadline.len()..length_at].copy_from_slice(&deadline);
        out.len() - self.start
    }
}

/// A record that was read.
#[derive(Debug)]
pub(super) struct Parsed<'a> {
    pub(super) key: Key<'a>,
    pub(super) part: Part,
    pub(super) kind: Type,
    pub(super) expires_at: Option<WallTime>,
    pub(super) body: &'a [u8],
}

impl<'a> Parsed<'a> {
    pub(super) fn take(reader: &mut Reader<'a>) -> Result<Self, Malformed> {
        let key = Key { keyspace: Keyspace(reader.u8()?), name: reader.short()? };
        let parts = [Part::Later, Part::First, Part::Patch, Part::Blocks];
        let part = parts.get(usize::from(reader.u8()?)).copied().unwrap_or(Part::First);
        let kind = Type::numbered(reader.u8()?).ok_or(Malformed)?;
        let deadline = Deadline::from_bytes(reader.take(6)?.try_into().map_err(|_| Malformed)?);
        Ok(Self { key, part, kind, expires_at: deadline.time(), body: reader.bytes()? })
    }
}

/// Whether a key describes its own partition, so that no other takes it over.
fn is_local(key: Key<'_>) -> bool {
    key.keyspace > Keyspace::SETTINGS && key.keyspace != Keyspace::SCRIPTS && key != CLOSED
}

impl Store {
    /// Appends a record of about the cost `max`, with the bytes or items of a key from `from` on.
    pub fn export(&self, key: Key<'_>, from: usize, max: usize, out: &mut Vec<u8>) -> Exported {
        let value = self.get(key);
        let part = if from == 0 { Part::First } else { Part::Later };
        let kind = value.map_or(Type::Set, |value| value.content.value_type());
        let mut max = max;
        if let Some(blocks) = value.and_then(|value| value.text().ok()?.sparse()) {
            if from > 0 && from.is_multiple_of(Text::MAX_WHOLE) {
                let expires_at = value.and_then(|value| value.expires_at);
                return blocks.export(None, (key, expires_at), from, max, out);
            }
            // The first block travels as plain bytes, which replace the old value.
            max = max.min(Text::MAX_WHOLE - from % Text::MAX_WHOLE);
        }
        let record = Record::begin(key, part, kind, out);
        let body_at = out.len();
        let mut count = 0;
        let (end, len) = match value.map(|value| value.content) {
            None => (0, 0),
            Some(Content::Text(text)) => {
                let end = text.len().min(from.saturating_add(max));
                text.range(from, end).for_each(|chunk| out.extend_from_slice(chunk));
                (end, text.len())
            }
            Some(Content::Items(items)) if let Some(tree) = items.tree().filter(|_| from == 0) => {
                put_short(out, &tree.root().text());
                count = 1;
                (1, 1)
            }
            Some(Content::Items(items)) => {
                for item in items.read_from(from) {
                    put_short(out, &item);
                    count += 1;
                    if out.len() - body_at + count * ITEM_COST >= max {
                        break;
                    }
                }
                (from + count, items.len())
            }
        };
        let expires_at = value.and_then(|it| it.expires_at).filter(|_| end == len);
        Exported {
            cost: record.end(expires_at, out) + (1 + count) * ITEM_COST,
            rest: (end < len).then_some(end),
        }
    }

    /// Appends all records of a key, if it exists.
    pub(crate) fn export_whole(&self, key: Key<'_>, out: &mut Vec<u8>) {
        let mut rest = self.get(key).map(|_| 0);
        while let Some(from) = rest {
            rest = self.export(key, from, usize::MAX / 2, out).rest;
        }
    }

    /// Applies records, up to the first malformed one. Returns the number of keys and items.
    pub fn import(&mut self, records: &[u8], version: Version) -> Result<usize, Malformed> {
        let mut reader = Reader::new(records);
        let mut count = 0;
        while !reader.is_empty() {
            let Parsed { key, part, kind, expires_at: deadline, body } = Parsed::take(&mut reader)?;
            let first = part != Part::Later;
            match kind {
                _ if is_local(key) => return Err(Malformed),
                _ if part == Part::Patch => {
                    count += self.import_patch((key, kind), body, deadline, version)?;
                }
                _ if part == Part::Blocks => {
                    self.import_blocks(key, body, deadline, version)?;
                }
                Type::String if first => self.set(key, body, deadline, version),
                Type::String => {
                    let text = self.get(key).and_then(|value| value.text().ok());
                    self.splice(key, text.ok_or(Malformed)?.len(), body, deadline, version);
                }
                _ => {
                    count += self.import_items(key, first, kind, body, version)?;
                    if deadline.is_some() {
                        self.set_expiry(key, deadline, version);
                    }
                }
            }
            count += 1;
        }
        Ok(count)
    }

    fn import_items(
        &mut self,
        key: Key<'_>,
        first: bool,
        kind: Type,
        body: &[u8],
        version: Version,
    ) -> Result<usize, Malformed> {
        let mut reader = Reader::new(body);
        let mut items = Vec::new();
        while !reader.is_empty() {
            // Users and settings are strings.
            let fits = |item: &&[u8]| is_item(kind, item) && key.keyspace < Keyspace::USERS;
            items.push(Some(reader.short()?).filter(fits).ok_or(Malformed)?);
        }
        if first {
            self.remove(key, version);
        }
        self.edit(key, kind, None, version, &mut |edit| {
            for item in &items {
                if kind.is_sequence() { edit.push(item) } else { edit.put(item) }
            }
        });
        Ok(items.len())
    }

    /// Begins or ends to note which keys change.
    pub(crate) fn track_keys(&mut self, on: bool) {
        let old = core::mem::replace(&mut self.changes.dirty, on.then(KeySet::new));
        if let Some(keys) = old.filter(|keys| !keys.is_empty()) {
            self.table_mut(Keyspace(0)).waste.add_keys(keys);
        }
        self.take_cleared();
    }

    /// Whether it notes which keys change. A snapshot ends that.
    pub(crate) fn tracks_keys(&self) -> bool {
        self.changes.dirty.is_some()
    }

    /// The same, once. [`Store::dirty_keys`] then has all other changes.
    pub(crate) fn take_cleared(&mut self) -> KeyspaceSet {
        core::mem::take(&mut self.changes.cleared)
    }

    /// The keys that have changed since. `None` if all may have: after FLUSHDB, or a snapshot.
    pub(crate) fn dirty_keys(&mut self) -> Option<&mut KeySet> {
        self.changes.dirty.as_mut().filter(|_| self.changes.cleared.is_empty())
    }

    /// Whether other partitions may have taken over these keys. Then no command may use them.
    #[inline]
    pub fn is_sealed(&self) -> bool {
        self.len(Keyspace::SEAL) > 0 && self.seal().1
    }

    /// The arguments of the last `Store::set_seal`.
    #[cold]
    pub fn seal(&self) -> (Epoch, bool) {
        let read = || {
            let mut reader = Reader::new(self.get(SEAL)?.text().ok()?.whole()?);
            Some((Epoch(reader.u64().ok()?), reader.u8().ok()? != 0))
        };
        read().unwrap_or_default()
    }

    /// Seals the store or ends the seal, unless the ring of a later epoch has decided that.
    pub(crate) fn set_seal(&mut self, epoch: Epoch, sealed: bool, version: Version) {
        if epoch > self.seal().0 {
            self.set(SEAL, &[&epoch.0.to_le_bytes()[..], &[sealed.into()]].concat(), None, version);
        }
    }
}
