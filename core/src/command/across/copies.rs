//! Copies of keys, with which a partition runs a command whose other keys lie elsewhere.
//!
//! A copy has only what its command can notice: the type of a destination, one end of a list for
//! LMOVE, one member for SMOVE, or else the whole value. It is empty for a missing key, and
//! otherwise `time of its log u64 | skew i64 | records`, by [`Store::export`]. A `size u64` alone
//! stands for a large value that was not to be copied.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use crate::bytes::{Malformed, Reader, put_short, put_u8, put_u32, put_u64};
use crate::command::across::TOO_LARGE;
use crate::command::across::call::{Action, Unrun, take_keyspace};
use crate::command::run::Applying;
use crate::ids::Key;
use crate::rope::{Bytes, Rope};
use crate::store::{Content, Store, Type, Version, retime};
use crate::time::WallTime;

/// Two logs agree on the time if their locks are at most this much further apart than the *gap*,
/// the time that it took to lock all partitions. Then a copy keeps its Unix expiry times, and
/// otherwise its TTLs.
pub(super) const SAME_TIME_MS: u64 = 100;
/// Begins the copies of a call, before the gap. Entries from before release 0.4 have neither, and
/// leave the times in streams as they are.
const GAP: u8 = u8::MAX;

/// The bytes up to which a value is small.
const SMALL: usize = 8 << 10;

/// The items that take as long as it takes to make or load copies of this many bytes.
pub(super) fn items_for(bytes: usize) -> usize {
    bytes / 64
}

/// The size of a large value, if a result has that instead of a copy.
pub(super) fn size_in(result: &[u8]) -> Option<u64> {
    result.try_into().ok().map(u64::from_le_bytes)
}

/// Appends the copy of a key to `out`. It may have `max` bytes.
pub(super) fn make(
    (action, key, member): (Action, Key<'_>, &[u8]),
    (store, applying): (&Store, Applying<'_>),
    max: usize,
    out: &mut Vec<u8>,
) -> Result<(), Unrun> {
    let now = applying.now;
    let value = store.get(key).filter(|value| value.ends_at().is_none_or(|at| at > now));
    let Some(value) = value else { return Ok(()) };
    let is_whole = matches!(action, Action::CopyValue | Action::CopySmall);
    let used = || match value.content {
        // The zeros of a sparse bitmap use no memory, and do not travel.
        Content::Text(text) => text.len().min(store.memory_of(key).unwrap_or(usize::MAX)),
        // Integers travel as text, and their memory differs between replicas.
        Content::Items(items) => items.bytes(),
    };
    let bytes = if is_whole { used() } else { 0 };
    if action == Action::CopySmall && bytes > SMALL.min(max / 8) {
        put_u64(out, bytes as u64);
        return Ok(());
    } else if bytes > max {
        return Err(Unrun::Failed(TOO_LARGE));
    }
    applying.afford(items_for(bytes))?;
    // Otherwise a large value would be copied while the buffer grows.
    out.reserve(bytes + bytes / 8);
    put_u64(out, now.0);
    put_u64(out, store.skew().cast_unsigned());
    if is_whole {
        store.export_whole(key, out);
        return Ok(());
    }
    let mut stub = store.scratch();
    let version = Version(1);
    match value.content {
        Content::Items(list) if list.value_type() == Type::List => {
            let element = match action {
                Action::CopyLeft => list.at(0),
                Action::CopyRight => list.at(list.len() - 1),
                _ => None,
            };
            let list = stub.collect(Type::List, |new| new.push(element.unwrap_or_default()));
            stub.set_items(key, &list, version);
        }
        Content::Items(set) if set.value_type() == Type::Set => {
            let other: &[u8] = if member.is_empty() { b"-" } else { b"" };
            let set = stub.collect(Type::Set, |new| new.put(set.find(member).unwrap_or(other)));
            stub.set_items(key, &set, version);
        }
        // No command tells the remaining types apart without reading the value.
        _ => stub.set(key, b"", None, version),
    }
    stub.export_whole(key, out);
    Ok(())
}

/// Adds the gap, before the first copy of a call.
pub(super) fn put_gap(millis: u64, copies: &mut Vec<u8>) {
    assert!(copies.is_empty(), "the gap comes first");
    put_u8(copies, GAP);
    put_u64(copies, millis);
}

/// Adds a copy to those of a call: `keyspace u8 | name | copy`, the last two with their lengths.
pub(super) fn put(key: Key<'_>, copy: &Bytes, copies: &mut Rope) {
    put_u8(copies.tail(), key.keyspace.0);
    put_short(copies.tail(), key.name);
    put_u32(copies.tail(), copy.len() as u32);
    copies.push(copy.clone());
}

/// Stores the copies of a call. Returns their keys.
pub(super) fn load<'a>(
    copies: &'a [u8],
    store: &mut Store,
    applying: Applying<'_>,
) -> Result<BTreeSet<Key<'a>>, Malformed> {
    let (gap, copies) = match copies.split_first_chunk::<9>() {
        Some(([GAP, gap @ ..], copies)) => (Some(u64::from_le_bytes(*gap)), copies),
        _ => (None, copies),
    };
    let mut reader = Reader::new(copies);
    let mut keys = BTreeSet::new();
    while !reader.is_empty() {
        let key = Key { keyspace: take_keyspace(&mut reader)?, name: reader.short()? };
        let mut copy = Reader::new(reader.bytes()?);
        if !copy.is_empty() {
            let clock = (WallTime(copy.u64()?), copy.u64()?.cast_signed());
            let records = translate(copy.rest(), [clock, (applying.now, store.skew())], gap)?;
            store.import(&records, applying.version)?;
        }
        keys.insert(key);
    }
    Ok(keys)
}

/// Moves the times of a copy from the clock of its log to that of this one. Whatever is alive
/// there is alive here, so both partitions run the command alike.
fn translate(
    records: &[u8],
    [(then, skew), (now, own_skew)]: [(WallTime, i64); 2],
    gap: Option<u64>,
) -> Result<Vec<u8>, Malformed> {
    let by_ttl = now.ahead_of(then);
    let by_unix_time = own_skew.saturating_sub(skew);
    let agree = by_ttl.abs_diff(by_unix_time) <= SAME_TIME_MS.saturating_add(gap.unwrap_or(0));
    let shift = if agree { by_unix_time } else { by_ttl };
    let deadline =
        |at: WallTime| if at <= then { now } else { at.shifted(shift).max(now.shifted(1)) };
    retime(records, gap.map_or(0, |_| shift), deadline)
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString as _;
    use core::cell::Cell;

    use super::*;
    use crate::ids::Keyspace;

    #[test]
    fn the_copy_of_a_set_does_not_depend_on_its_memory() {
        let key = Key { keyspace: Keyspace(0), name: b"s" };
        let version = Version(1);
        let now = WallTime(1);
        let visited = &Cell::new(0);
        let applying = Applying { now, version, steps: usize::MAX, visited };
        for page in [16, 4096] {
            let mut store = Store::with_layout(1, 0, page);
            let mut out = Vec::new();
            store.edit(key, Type::Set, None, version, &mut |set| {
                (100_000_000..100_000_500).for_each(|id: u32| set.put(id.to_string().as_bytes()));
            });
            let made = make((Action::CopySmall, key, b""), (&store, applying), 32_000, &mut out);
            assert_eq!((made, size_in(&out)), (Ok(()), Some(4500)));
        }
    }
}
