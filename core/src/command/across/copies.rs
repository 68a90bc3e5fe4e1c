//! Copies of keys, with which a partition runs a command whose other keys lie elsewhere.
//!
//! A copy has only what its command can notice: the type of a destination, one end of a list for
//! LMOVE, one member for SMOVE, or else the whole value. It is empty for a missing key, and
//! otherwise `time of its log u64 | skew i64 | records`, by [`Store::export`].

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use crate::bytes::{Malformed, Reader, put_bytes, put_short, put_u8, put_u64};
use crate::command::across::call::{Action, take_keyspace};
use crate::command::run::Applying;
use crate::ids::Key;
use crate::store::{Content, Field, Kind, Store, Version};
use crate::time::WallTime;

/// Two logs whose locks are at most this far apart agree on the time. Then a copy keeps its Unix
/// expiry times, and otherwise its TTLs.
const SAME_TIME_MS: u64 = 100;

/// Appends the copy of a key to `out`. Returns false if it would have more than `most` bytes.
pub(super) fn make(
    (action, key, member): (Action, Key<'_>, &[u8]),
    (store, now): (&Store, WallTime),
    most: usize,
    out: &mut Vec<u8>,
) -> bool {
    let value = store.get(key).filter(|value| value.ends_at().is_none_or(|at| at > now));
    let Some(value) = value else { return true };
    put_u64(out, now.0);
    put_u64(out, store.skew().cast_unsigned());
    if action == Action::CopyValue {
        let fits = value.content.bytes() <= most;
        if fits {
            store.export_whole(key, out);
        }
        return fits;
    }
    let (mut stub, version) = (store.scratch(), Version(1));
    match value.content {
        Content::Items(list) if list.kind() == Kind::List => {
            let element = match action {
                Action::CopyLeft => list.at(0),
                Action::CopyRight => list.at(list.len() - 1),
                _ => None,
            };
            let list = stub.collect(Kind::List, |new| new.push(element.unwrap_or_default()));
            stub.set_items(key, &list, version);
        }
        Content::Items(set) if set.kind() == Kind::Set => {
            let other: &[u8] = if member.is_empty() { b"-" } else { b"" };
            let set = stub.collect(Kind::Set, |new| new.put(set.get(member).unwrap_or(other)));
            stub.set_items(key, &set, version);
        }
        // No command tells the remaining types apart without reading the value.
        _ => stub.set(key, b"", None, version),
    }
    stub.export_whole(key, out);
    true
}

/// Adds a copy to those of a call: `keyspace u8 | name | copy`, the last two with their lengths.
pub(super) fn put(key: Key<'_>, copy: &[u8], copies: &mut Vec<u8>) {
    put_u8(copies, key.keyspace.0);
    put_short(copies, key.name);
    put_bytes(copies, copy);
}

/// Stores the copies of a call. Returns their keys.
pub(super) fn load<'a>(
    copies: &'a [u8],
    store: &mut Store,
    applying: Applying<'_>,
) -> Result<BTreeSet<Key<'a>>, Malformed> {
    let (mut reader, mut keys) = (Reader::new(copies), BTreeSet::new());
    while !reader.is_empty() {
        let key = Key { keyspace: take_keyspace(&mut reader)?, name: reader.short()? };
        let mut copy = Reader::new(reader.bytes()?);
        if !copy.is_empty() {
            let clock = (WallTime(copy.u64()?), copy.u64()?.cast_signed());
            store.import(copy.rest(), applying.version)?;
            translate_deadlines(key, clock, store, applying);
        }
        keys.insert(key);
    }
    Ok(keys)
}

/// Moves the deadlines of a copy from the time of its log to that of this one. Whatever is alive
/// there is alive here, so both partitions run the command alike.
fn translate_deadlines(
    key: Key<'_>,
    (then, skew): (WallTime, i64),
    store: &mut Store,
    Applying { now, version, .. }: Applying<'_>,
) {
    let (by_ttl, by_unix_time) = (now.ahead_of(then), store.skew().saturating_sub(skew));
    let shift = if by_ttl.abs_diff(by_unix_time) <= SAME_TIME_MS { by_unix_time } else { by_ttl };
    let translate =
        |at: WallTime| if at <= then { now } else { at.shifted(shift).max(now.shifted(1)) };

    let Some(value) = store.get(key) else { return };
    let (deadline, mut items) = (value.expires_at.map(translate), Vec::new());
    let fields = value.items(Kind::Hash).into_iter().flat_map(|hash| hash.iter().map(Field::of));
    for field in fields.filter(|field| field.expires_at.is_some()) {
        let mut item = Vec::new();
        Field { expires_at: field.expires_at.map(translate), ..field }.put(&mut item);
        items.push(item);
    }
    for item in &items {
        store.edit(key, Kind::Hash, None, version, &mut |hash| hash.put(item));
    }
    store.set_expiry(key, deadline, version);
}
