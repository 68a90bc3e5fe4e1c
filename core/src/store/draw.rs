//! RANDOMKEY: a draw in which each key has the same odds.
//!
//! **Invariant: a draw depends only on the keys and one random number**, and not on the segments,
//! which differ between replicas. Scripts replay it, so its rule is part of the format of the log.
//!
//! The hashes are cut into equal ranges of a few keys. Each range has the same number of seats,
//! most of them empty. A draw picks seats until it finds one with a key.

use alloc::vec::Vec;

use crate::ids::Keyspace;
use crate::rng::{Rng, Seed};
use crate::store::Store;
use crate::store::scan::{Grain, in_order};
use crate::store::segment::Segment;
use crate::store::slots::{Slot, from_prefix_number, prefix_number};
use crate::store::table::Table;
use crate::time::WallTime;

/// The mean number of keys in a range.
const KEYS_OF_RANGE: u64 = 4;
/// One range in a million has more keys than this. It gets a seat for each.
const SEATS: usize = 16;
/// With evenly spread keys, one draw in 10,000 finds only empty seats.
const TRIES: usize = 32;

impl Store {
    /// A key of a keyspace that is not expired at `now`. `number` is any random number.
    pub(crate) fn draw(&self, keyspace: Keyspace, number: u64, now: WallTime) -> Option<Vec<u8>> {
        let table = self.table(keyspace).filter(|table| table.len > 0)?;
        let mut rng = Rng::new(Seed::from_number(number), 0);
        for _ in 0..TRIES {
            let Some((segment, slot)) = table.try_seat(&mut rng) else { continue };
            let entry = segment.entry(slot.offset);
            if entry.to_value().ends_at().is_none_or(|at| at > now) {
                return Some(entry.key.to_vec());
            }
        }
        // A client that deletes keys as it scans them leaves most ranges empty.
        self.random(keyspace, table.hash_at(rng.up_to(table.len - 1)), now)
    }
}

impl Table {
    /// The key on a random seat, if there is one.
    fn try_seat(&self, rng: &mut Rng) -> Option<(&Segment, Slot)> {
        let ranges = self.len.div_ceil(KEYS_OF_RANGE);
        let range = rng.up_to(ranges - 1);
        let start_of =
            |range| ((u128::from(range) << Grain::Fine.bits()) / u128::from(ranges)) as u64;
        let end = start_of(range + 1);
        let mut keys = Vec::with_capacity(SEATS);
        let segments = self.segments_from(from_prefix_number(start_of(range)));
        for (from, segment) in segments.take_while(|(from, _)| prefix_number(*from) < end) {
            let slots = in_order(segment, from).take_while(|slot| prefix_number(slot.hash) < end);
            keys.extend(slots.map(|slot| (segment, slot)));
        }
        let seat = rng.up_to(keys.len().max(SEATS) as u64 - 1);
        keys.get(seat as usize).copied()
    }

    /// The hash of the key with this rank. Takes time in proportion to the number of segments.
    fn hash_at(&self, rank: u64) -> u64 {
        let mut rest = rank as usize;
        for (_, segment) in self.segments_from(0) {
            if rest < segment.len() {
                return segment.slots().iter().nth(rest).expect("each key has a slot").hash;
            }
            rest -= segment.len();
        }
        unreachable!("the rank is below the number of keys")
    }

    /// The segments in order, from that of a hash on. Each comes with its first hash from there on.
    fn segments_from(&self, hash: u64) -> impl Iterator<Item = (u64, &Segment)> {
        let at = |from| Some((from, self.directory.segment(from)?));
        core::iter::successors(at(hash), move |(_, last)| at(last.last().checked_add(1)?))
    }
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeMap;
    use alloc::format;

    use super::*;
    use crate::ids::Key;
    use crate::store::Version;

    const KEYSPACE: Keyspace = Keyspace(0);
    const NOW: WallTime = WallTime(10);

    fn fill(store: &mut Store, prefix: &str, count: usize, deadline: Option<WallTime>) {
        for number in 0..count {
            let name = format!("{prefix}:{number}");
            store.set(
                Key { keyspace: KEYSPACE, name: name.as_bytes() },
                b"v",
                deadline,
                Version(1),
            );
        }
    }

    /// Deletes the first keys of a scan.
    fn delete(store: &mut Store, count: usize) {
        let mut names = Vec::new();
        store.scan(KEYSPACE, 0, count, &mut |name, _| names.push(name.to_vec()));
        for name in &names {
            store.remove(Key { keyspace: KEYSPACE, name }, Version(2));
        }
    }

    fn draws(store: &Store, count: u64) -> impl Iterator<Item = Vec<u8>> {
        (0..count).map(|number| store.draw(KEYSPACE, number, NOW).expect("it has a live key"))
    }

    #[test]
    fn each_live_key_is_drawn_about_as_often() {
        for (keys, expired, deleted) in [(1, 0, 0), (20, 0, 0), (20, 20, 0), (10_000, 0, 9_900)] {
            let mut store = Store::with_segments_of(7, 64);
            fill(&mut store, "key", keys, None);
            fill(&mut store, "expired", expired, Some(NOW));
            if deleted > 0 {
                delete(&mut store, deleted);
            }
            let live = keys - deleted;
            let mut times = BTreeMap::new();
            draws(&store, 200 * live as u64).for_each(|name| *times.entry(name).or_insert(0) += 1);
            assert_eq!(times.len(), live);
            assert!(times.values().all(|times| (140..260).contains(times)), "{:?}", times.values());
        }
    }

    #[test]
    fn a_draw_finds_the_last_live_key_and_then_none() {
        let mut store = Store::new(7);
        fill(&mut store, "expired", 1_000, Some(NOW));
        assert_eq!(store.draw(KEYSPACE, 1, NOW), None);
        fill(&mut store, "key", 1, None);
        assert!(draws(&store, 20).all(|name| name == b"key:0"));
    }

    #[test]
    fn a_draw_does_not_depend_on_the_segments() {
        for deleted in [1, 990] {
            let [small, large] = [4, 4_096].map(|entries| {
                let mut store = Store::with_segments_of(7, entries);
                fill(&mut store, "key", 1_000, None);
                delete(&mut store, deleted);
                draws(&store, 200).collect::<Vec<_>>()
            });
            assert_eq!(small, large);
        }
    }
}
