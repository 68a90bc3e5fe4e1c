//! Copies keys to another store, in records. A large value takes several records.
//!
//! A record is `keyspace u8 | name | first u8 | kind u8 | deadline, 6 bytes | body`. Name and body
//! have their length in front. The body is a part of a string, or some items with their lengths.
//! The first record of a key replaces its old value, so one without items removes the key. Only the
//! last one has the deadline, so that no key ends halfway.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use crate::bytes::{Malformed, Reader, patch_u32, put_short, put_u8, put_u32};
use crate::ids::{Epoch, Key, Keyspace};
use crate::store::collection::is_item;
use crate::store::deadline::Deadline;
use crate::store::{CLOSED, Content, Kind, Store, Version};

/// The work for one item or key, in bytes that take as long to copy.
pub const ITEM_COST: usize = 128;

const SEAL: Key<'_> = Key { keyspace: Keyspace::SEAL, name: b"" };

/// Some keys.
pub type KeySet = BTreeSet<(Keyspace, Vec<u8>)>;

/// The result of [`Store::export`].
#[derive(Clone, Copy, Debug)]
pub struct Exported {
    /// The bytes of the record, and [`ITEM_COST`] for the key and each item.
    pub cost: usize,
    /// Where the next record of this value begins, if it needs one.
    pub rest: Option<usize>,
}

impl Store {
    /// Appends a record of about the cost `most`, with the bytes or items of a key from `from` on.
    pub fn export(&self, key: Key<'_>, from: usize, most: usize, out: &mut Vec<u8>) -> Exported {
        let (value, start) = (self.get(key), out.len());
        put_u8(out, key.keyspace.0);
        put_short(out, key.name);
        put_u8(out, u8::from(from == 0));
        put_u8(out, value.map_or(Kind::Set, |value| value.content.kind()) as u8);
        let deadline_at = out.len();
        out.extend(Deadline::NEVER.to_bytes());
        put_u32(out, 0);
        let (body_at, mut count) = (out.len(), 0);
        let (end, len) = match value.map(|value| value.content) {
            None => (0, 0),
            Some(Content::Text(text)) => {
                let end = text.len().min(from.saturating_add(most));
                text.range(from, end).for_each(|piece| out.extend_from_slice(piece));
                (end, text.len())
            }
            Some(Content::Items(items)) => {
                for item in items.range(from..usize::MAX) {
                    put_short(out, item);
                    count += 1;
                    if out.len() - body_at + count * ITEM_COST >= most {
                        break;
                    }
                }
                (from + count, items.len())
            }
        };
        let body = out.len() - body_at;
        patch_u32(out, body_at - 4, body as u32);
        let deadline = Deadline::new(value.and_then(|it| it.expires_at).filter(|_| end == len));
        out[deadline_at..body_at - 4].copy_from_slice(&deadline.to_bytes());
        Exported {
            cost: out.len() - start + (1 + count) * ITEM_COST,
            rest: (end < len).then_some(end),
        }
    }

    /// Applies records, up to the first malformed one. Returns the number of keys and items.
    pub fn import(&mut self, records: &[u8], version: Version) -> Result<usize, Malformed> {
        let (mut reader, mut count) = (Reader::new(records), 0);
        while !reader.is_empty() {
            let key = Key { keyspace: Keyspace(reader.u8()?), name: reader.short()? };
            let (first, kind) = (reader.u8()? != 0, Kind::numbered(reader.u8()?).ok_or(Malformed)?);
            let deadline = reader.take(6)?.try_into().map_err(|_| Malformed)?;
            let (deadline, body) = (Deadline::from_bytes(deadline).time(), reader.bytes()?);
            match kind {
                _ if key.keyspace > Keyspace::SETTINGS && key != CLOSED => return Err(Malformed),
                Kind::String if first => self.set(key, body, deadline, version),
                Kind::String => {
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
        kind: Kind,
        body: &[u8],
        version: Version,
    ) -> Result<usize, Malformed> {
        let (mut reader, mut items) = (Reader::new(body), Vec::new());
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
                if kind == Kind::List { edit.push(item) } else { edit.put(item) }
            }
        });
        Ok(items.len())
    }

    /// Begins or ends to note which keys change.
    pub fn track_keys(&mut self, on: bool) {
        self.changes.dirty = on.then(KeySet::new);
    }

    /// The keys that have changed since. `None` if all may have: after FLUSHDB, or a snapshot.
    pub fn dirty_keys(&mut self) -> Option<&mut KeySet> {
        self.changes.dirty.as_mut()
    }

    /// Whether other partitions may have taken over these keys. Then no command may use them.
    #[inline]
    pub fn is_sealed(&self) -> bool {
        self.table(Keyspace::SEAL).is_some() && self.seal().1
    }

    /// The arguments of the last [`Store::set_seal`].
    #[cold]
    pub fn seal(&self) -> (Epoch, bool) {
        let read = || {
            let mut reader = Reader::new(self.get(SEAL)?.text().ok()?.whole()?);
            Some((Epoch(reader.u64().ok()?), reader.u8().ok()? != 0))
        };
        read().unwrap_or_default()
    }

    /// Seals the store or ends the seal, unless the ring of a later epoch has decided that.
    pub fn set_seal(&mut self, epoch: Epoch, sealed: bool, version: Version) {
        if epoch > self.seal().0 {
            self.set(SEAL, &[&epoch.0.to_le_bytes()[..], &[sealed.into()]].concat(), None, version);
        }
    }
}
