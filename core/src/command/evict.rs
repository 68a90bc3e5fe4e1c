//! The operation that evicts keys: for each, its keyspace u8, its version u64 and its name.

use alloc::vec::Vec;

use crate::bytes::{Malformed, Reader, put_short, put_u8, put_u64};
use crate::command::operation::EVICT;
use crate::command::run::Applying;
use crate::ids::{KEYSPACES, Key, Keyspace};
use crate::store::{Store, Version};

/// Appends the operation that removes these keys, unless they have other versions by then.
pub(crate) fn encode_evict<'k>(keys: impl Iterator<Item = (Key<'k>, Version)>, op: &mut Vec<u8>) {
    put_u8(op, EVICT);
    for (key, version) in keys {
        put_u8(op, key.keyspace.0);
        put_u64(op, version.0);
        put_short(op, key.name);
    }
}

/// Visits the keys in the bytes behind the kind of the operation.
pub(super) fn each_key(
    bytes: &[u8],
    mut visit: impl FnMut(Key<'_>, Version),
) -> Result<(), Malformed> {
    let mut reader = Reader::new(bytes);
    while !reader.is_empty() {
        let keyspace = Keyspace(reader.u8()?);
        let version = Version(reader.u64()?);
        if keyspace.0 >= KEYSPACES {
            return Err(Malformed);
        }
        visit(Key { keyspace, name: reader.short()? }, version);
    }
    Ok(())
}

/// Evicts the keys that still have their versions, and returns their number. A sealed store keeps
/// all, because its keys have moved on. Locked keys stay too.
#[cold]
pub(super) fn apply(
    bytes: &[u8],
    applying: Applying<'_>,
    store: &mut Store,
) -> Result<u32, Malformed> {
    let mut evicted = 0;
    each_key(bytes, |key, version| {
        let present = store.get(key).map(|value| value.version);
        let named = present == Some(version);
        let is_frozen =
            store.is_sealed() || store.locks().is_some_and(|it| it.keys.covers(key.name));
        if named && !is_frozen {
            store.evict(key, applying.version);
            evicted += 1;
        }
    })?;
    applying.visited.update(|visited| visited + evicted as usize);
    Ok(evicted)
}
