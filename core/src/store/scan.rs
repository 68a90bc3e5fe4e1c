//! SCAN: iteration in the order of hashes.

use alloc::vec::Vec;

use crate::effort;
use crate::ids::{Key, Keyspace};
use crate::store::segment::Segment;
use crate::store::slots::{Slot, from_prefix_number, prefix_number};
use crate::store::{Store, Value};
use crate::time::WallTime;

/// The places at which a step of a scan may end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Grain {
    /// Any place.
    Fine,
    /// Only those that a short cursor can name.
    Coarse,
}

impl Grain {
    /// The top bits of a hash that tell its places apart.
    pub(crate) const fn bits(self) -> u32 {
        match self {
            Self::Fine => 40,
            Self::Coarse => 30,
        }
    }

    /// The last such place at or before a hash.
    fn place_of(self, hash: u64) -> u64 {
        prefix_number(hash & !(u64::MAX >> self.bits()))
    }
}

impl Store {
    /// Visits at least `count` keys of a keyspace in the order of their hashes, from `cursor` on.
    /// Returns the next cursor, or `None` at the end.
    ///
    /// A cursor is the top 40 bits of a hash, so it fits 48 bits, and 0 is the beginning. It stays
    /// valid however the table changes, and on every replica. Keys with the same 40 bits are
    /// visited together, in the order of their names.
    pub fn scan(
        &self,
        keyspace: Keyspace,
        cursor: u64,
        count: usize,
        visit: &mut dyn FnMut(&[u8], Value<'_>),
    ) -> Option<u64> {
        self.walk(keyspace, cursor, count, visit)
    }

    /// The same, for a visitor that keeps names without copying them.
    pub(crate) fn walk<'s>(
        &'s self,
        keyspace: Keyspace,
        cursor: u64,
        count: usize,
        visit: impl FnMut(&'s [u8], Value<'s>),
    ) -> Option<u64> {
        self.walk_by(Grain::Fine, keyspace, cursor, count, visit)
    }

    /// The same, up to a place of this grain. All keys that share a place are visited together.
    pub(crate) fn walk_by<'s>(
        &'s self,
        grain: Grain,
        keyspace: Keyspace,
        cursor: u64,
        count: usize,
        mut visit: impl FnMut(&'s [u8], Value<'s>),
    ) -> Option<u64> {
        if prefix_number(from_prefix_number(cursor)) != cursor {
            return None;
        }
        let table = self.table(keyspace)?;
        let mut next = Some(from_prefix_number(cursor));
        let mut visited = 0;
        let mut last = None;
        while let Some(from) = next {
            let segment = table.directory.segment(from)?;
            for slot in in_order(segment, from) {
                let place = grain.place_of(slot.hash);
                if visited >= count && last.is_some_and(|last| last != place) {
                    return Some(place);
                }
                let entry = segment.entry(slot.offset);
                effort::visit();
                visit(entry.key, entry.to_value());
                visited += 1;
                last = Some(place);
            }
            next = segment.last().checked_add(1);
        }
        None
    }

    /// Whether a scan visits a key before it reaches a cursor.
    pub(crate) fn precedes(&self, key: Key<'_>, cursor: u64) -> bool {
        let hash = self.table(key.keyspace).map(|table| table.hasher.hash_key(key.name));
        hash.is_some_and(|hash| hash < from_prefix_number(cursor))
    }

    /// A random key of a keyspace that is not expired at `now`: the first whose hash is at or after
    /// `rng`, any random number. It is the same at every replica. A key behind a wide gap
    /// between hashes comes more often than others.
    pub fn random(&self, keyspace: Keyspace, rng: u64, now: WallTime) -> Option<Vec<u8>> {
        let table = self.table(keyspace)?;
        if table.len == 0 {
            return None;
        }
        // If no live key follows in its segment, the search continues through the whole table once.
        let chosen = table.directory.segment(rng)?;
        let is_live = |value: Value<'_>| value.ends_at().is_none_or(|at| at > now);
        for slot in in_order(chosen, rng) {
            let entry = chosen.entry(slot.offset);
            if is_live(entry.to_value()) {
                return Some(entry.key.to_vec());
            }
        }
        let mut first = chosen.last().wrapping_add(1);
        for _ in 0..table.directory.segments.len() {
            let segment = table.directory.segment(first)?;
            for slot in in_order(segment, first) {
                let entry = segment.entry(slot.offset);
                if is_live(entry.to_value()) {
                    return Some(entry.key.to_vec());
                }
            }
            first = segment.last().wrapping_add(1);
        }
        None
    }
}

/// The slots of a segment from a hash on. Equal hashes lie in the order of their arrival, which
/// differs between replicas. A script could store that order, so they come by their names.
pub(super) fn in_order(segment: &Segment, from: u64) -> impl Iterator<Item = Slot> {
    let mut slots = segment.slots().starting_at(from).peekable();
    let mut equals = Vec::new();
    core::iter::from_fn(move || {
        if equals.is_empty() {
            let slot = slots.next()?;
            if slots.peek().is_none_or(|next| next.hash != slot.hash) {
                return Some(slot);
            }
            equals.push(slot);
            equals.extend(core::iter::from_fn(|| slots.next_if(|next| next.hash == slot.hash)));
            equals.sort_by_key(|slot| core::cmp::Reverse(segment.entry(slot.offset).key));
        }
        equals.pop()
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::Key;
    use crate::store::Version;

    #[test]
    fn keys_with_equal_hashes_come_in_the_order_of_their_names() {
        let keyspace = Keyspace(0);
        let mut store = Store::new(42);
        store.tables.iter_mut().for_each(|table| table.hasher.mask = 0);
        for name in [b"b", b"c", b"a"] {
            store.set(Key { keyspace, name }, b"v", None, Version(1));
        }
        let mut names = Vec::new();
        store.scan(keyspace, 0, 1, &mut |name, _| names.extend_from_slice(name));
        assert_eq!(names, b"abc");
        assert_eq!(store.random(keyspace, 7, WallTime(0)).as_deref(), Some(&b"a"[..]));
    }

    #[test]
    fn a_coarse_step_has_all_keys_of_its_last_place() {
        let keyspace = Keyspace(0);
        let mut store = Store::new(42);
        // Four coarse places, each with up to 1,024 fine ones.
        store.tables.iter_mut().for_each(|table| table.hasher.mask = 3 << 62 | 1_023 << 24);
        for number in 0..100_u8 {
            store.set(Key { keyspace, name: &[number] }, b"v", None, Version(1));
        }
        let mut names = Vec::new();
        let mut step =
            |from| store.walk_by(Grain::Coarse, keyspace, from, 1, |name, _| names.push(name[0]));
        let places = [0, 1 << 38, 2 << 38, 3 << 38].map(&mut step);
        assert_eq!(places, [Some(1 << 38), Some(2 << 38), Some(3 << 38), None]);
        names.sort_unstable();
        assert!(names.into_iter().eq(0..100), "each key comes once");
    }
}
