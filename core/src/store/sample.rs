//! A stratified sample of the keys, which shows what takes the memory.
//!
//! A plain sample misses a rare large key. But each segment keeps its large entries apart, and they
//! know their sizes. So a sample ranks all of those and draws from the others, without an index
//! that writes would have to update.

use alloc::vec::Vec;
use core::cmp::Reverse;

use crate::ids::Keyspace;
use crate::store::Store;
use crate::store::large::LargeEntry;
use crate::store::segment::Segment;
use crate::store::slots::{from_prefix_number, prefix_number};
use crate::store::table::Table;
use crate::time::WallTime;

/// A step reports this many of its largest keys, and draws at least as many other large ones.
const TOP: usize = 20;
/// A step takes no further segment once it has to visit this many entries.
const STEP_ENTRIES: usize = 1_024;
/// A draw takes fewer keys rather than many more bytes of names.
const NAME_BYTES: usize = 256 << 10;

/// The keys that a sample is about.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sampling<'a> {
    pub(crate) keyspace: Keyspace,
    pub(crate) prefix: &'a [u8],
    /// About how many keys all steps draw together, with any prefix. At least 1.
    pub(crate) count: u64,
    /// Keys that have expired by then take no place among the largest.
    pub(crate) now: WallTime,
}

/// One step of a sample.
#[derive(Debug, Default)]
pub(crate) struct Sample<'s> {
    pub(crate) keys: Vec<Drawn<'s>>,
    /// Whether it may have left out a key with the prefix.
    pub(crate) has_gaps: bool,
    /// The cursor of the next step, as for [`Store::scan`].
    pub(crate) next: Option<u64>,
}

/// A key of a sample.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Drawn<'s> {
    pub(crate) name: &'s [u8],
    /// The number of keys that it stands for.
    pub(crate) weight: usize,
}

impl Store {
    /// Samples a few segments, from that of `cursor` on.
    pub(crate) fn sample(&self, sampling: Sampling<'_>, cursor: u64) -> Sample<'_> {
        let mut sample = Sample::default();
        let Some(table) = self.table(sampling.keyspace).filter(|table| table.len > 0) else {
            return sample;
        };
        let mut segments = Vec::new();
        let mut entries = 0;
        let mut next = Some(from_prefix_number(cursor));
        while let Some(hash) = next.filter(|_| entries < STEP_ENTRIES) {
            let segment = table.directory.segment(hash).expect("the table has keys");
            entries += 1 + segment.large.places() + sampling.share(segment.len(), table);
            segments.push(segment);
            next = segment.last().checked_add(1);
        }
        sample.next = next.map(prefix_number);
        sample.draw_large(&segments, sampling, table);
        sample.draw_small(&segments, sampling, table);
        sample
    }
}

impl Sampling<'_> {
    /// How many to draw among this number of a table's keys.
    fn share(self, keys: usize, table: &Table) -> usize {
        (keys as u64).saturating_mul(self.count.min(table.len)).div_ceil(table.len) as usize
    }
}

impl<'s> Sample<'s> {
    /// Takes the largest entries, and the other large ones at even distances by size.
    fn draw_large(&mut self, segments: &[&'s Segment], sampling: Sampling<'_>, table: &Table) {
        let all = segments.iter().flat_map(|segment| segment.large.iter());
        let mut ranked: Vec<_> = all.filter(|it| it.key.starts_with(sampling.prefix)).collect();
        ranked.sort_by_cached_key(|entry| Reverse(entry.memory()));
        let is_live = |entry: &&LargeEntry| {
            let ends_at = table.get(&entry.key).and_then(|it| it.to_value().ends_at());
            ends_at.is_none_or(|at| at > sampling.now)
        };
        let mut ranked = ranked.into_iter();
        let top = ranked.by_ref().filter(is_live).take(TOP);
        self.keys.extend(top.map(|entry| Drawn { name: &entry.key, weight: 1 }));

        let rest = ranked.as_slice();
        let name_bytes: usize = rest.iter().map(|entry| entry.key.len()).sum();
        let max = rest.len().div_ceil(1 + name_bytes / NAME_BYTES);
        let count = sampling.share(rest.len(), table).max(TOP).min(max);
        let middles = (0..count).map(|at| rest[(2 * at + 1) * rest.len() / (2 * count)]);
        let names: Vec<_> = middles.map(|entry| &*entry.key).collect();
        self.add(&names, rest.len(), sampling.prefix);
    }

    /// Takes the first entries of arenas. The order of their hashes makes that a random choice.
    fn draw_small(&mut self, segments: &[&'s Segment], sampling: Sampling<'_>, table: &Table) {
        let total = segments.iter().map(|segment| segment.len() - segment.large.len()).sum();
        let all = segments.iter().flat_map(|&segment| {
            let slots = segment.slots().iter().filter(|slot| !segment.is_large(slot.offset));
            slots.map(|slot| segment.key_at(slot.offset))
        });
        let mut bytes = 0;
        let fitting = all.take(sampling.share(total, table)).take_while(|name| {
            bytes += name.len();
            bytes <= NAME_BYTES
        });
        self.add(&fitting.collect::<Vec<_>>(), total, sampling.prefix);
    }

    /// Divides the weight of `total` keys among the drawn ones, and keeps those with the prefix.
    fn add(&mut self, names: &[&'s [u8]], total: usize, prefix: &[u8]) {
        self.has_gaps |= names.len() < total;
        let drawn = names.iter().enumerate().map(|(at, &name)| Drawn {
            name,
            weight: total / names.len() + usize::from(at < total % names.len()),
        });
        self.keys.extend(drawn.filter(|key| key.name.starts_with(prefix)));
    }
}

#[cfg(test)]
mod tests {
    use alloc::{format, vec};

    use super::*;
    use crate::ids::Key;
    use crate::store::Version;

    const ALL: Sampling<'_> =
        Sampling { keyspace: Keyspace(0), prefix: b"", count: 100, now: WallTime(10) };

    /// 30,000 small keys, 3,000 large ones that grow with their number, and 200 expired ones that
    /// are larger still.
    fn store() -> Store {
        let mut store = Store::new(42);
        let mut set = |prefix: &str, number: usize, length: usize, deadline| {
            let name = format!("{prefix}:{number}");
            let key = Key { keyspace: ALL.keyspace, name: name.as_bytes() };
            store.set(key, &vec![1; length], deadline, Version(1));
        };
        (0..30_000).for_each(|number| set("small", number, 1, None));
        (0..3_000).for_each(|number| set("large", number, 5_000 + number, None));
        (0..200).for_each(|number| set("expired", number, 20_000, Some(WallTime(5))));
        store
    }

    fn steps<'s>(store: &'s Store, sampling: Sampling<'_>) -> Vec<Sample<'s>> {
        let next = |last: &Sample<'_>| Some(store.sample(sampling, last.next?));
        core::iter::successors(Some(store.sample(sampling, 0)), next).collect()
    }

    #[test]
    fn a_few_keys_stand_for_all_and_include_the_largest() {
        let store = store();
        let steps = steps(&store, ALL);
        let keys: Vec<_> = steps.iter().flat_map(|step| &step.keys).collect();
        assert!(steps.len() > 1 && keys.len() < 300 && steps[0].has_gaps, "{}", keys.len());
        assert_eq!(keys.iter().map(|key| key.weight).sum::<usize>(), 33_000);
        for name in (3_000 - TOP..3_000).map(|number| format!("large:{number}")) {
            assert!(keys.iter().any(|it| it.name == name.as_bytes() && it.weight == 1), "{name}");
        }
    }

    #[test]
    fn a_count_above_the_number_of_keys_draws_each_once() {
        let store = store();
        for (prefix, keys) in [("", 33_000), ("large:1", 1_111), ("small:999", 11), ("none", 0)] {
            let steps =
                steps(&store, Sampling { prefix: prefix.as_bytes(), count: u64::MAX, ..ALL });
            assert!(steps.iter().all(|step| !step.has_gaps));
            assert_eq!(steps.iter().map(|step| step.keys.len()).sum::<usize>(), keys, "{prefix}");
        }
    }
}
