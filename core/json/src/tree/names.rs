//! The index of a large object: which runs may have a member of some name.
//!
//! An entry has 32 bits of the hash of a name, and then the [label](super::Node::label) of its run.
//! The entries lie in a binary trie, whose copies share all that has not changed.

use alloc::sync::Arc;
use alloc::vec::Vec;

use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The entries of a leaf. A change copies one.
const MAX_LEAF: usize = 64;
const LABEL_BITS: u64 = u32::MAX as u64;
const FIRST_BIT: u64 = 1 << 63;

/// Bytes of memory for each member, with its share of the trie.
pub(super) const ENTRY_BYTES: u32 = 10;

#[derive(Clone, Debug)]
pub(super) struct Names {
    seed: u64,
    trie: Trie,
}

#[derive(Clone, Debug)]
enum Trie {
    /// In rising order. An entry repeats if two names of a run have the same hash.
    Leaf(Arc<[u64]>),
    /// The entries without the next bit, and those with it.
    Fork(Arc<[Self; 2]>),
}

/// The entry of a member with this canonical name.
pub(super) fn entry(name: &[u8], label: u32, seed: u64) -> u64 {
    xxh3_64_with_seed(name, seed) & !LABEL_BITS | u64::from(label)
}

impl Names {
    pub(super) fn new(mut entries: Vec<u64>, seed: u64) -> Self {
        entries.sort_unstable();
        Self { seed, trie: Trie::of(&entries, FIRST_BIT) }
    }

    /// The labels of the runs that may have this name, in rising order.
    pub(super) fn labels(&self, name: &[u8]) -> impl Iterator<Item = u32> + use<'_> {
        let min = entry(name, 0, self.seed);
        let mut trie = &self.trie;
        let mut bit = FIRST_BIT;
        let entries = loop {
            match trie {
                Trie::Leaf(entries) => break entries,
                Trie::Fork(halves) => trie = &halves[usize::from(min & bit != 0)],
            }
            bit >>= 1;
        };
        let later = entries[entries.partition_point(|entry| *entry < min)..].iter();
        later.map_while(move |entry| u32::try_from(entry - min).ok())
    }

    /// A copy with some more entries, and then without some.
    pub(super) fn changed(&self, mut added: &mut [u64], mut removed: &mut [u64]) -> Self {
        // Both lists have all members of a run, in their order, and most of those stay.
        while !added.is_empty() && added.first() == removed.first() {
            added.split_off_first_mut();
            removed.split_off_first_mut();
        }
        while !added.is_empty() && added.last() == removed.last() {
            added.split_off_last_mut();
            removed.split_off_last_mut();
        }
        added.sort_unstable();
        removed.sort_unstable();
        Self { seed: self.seed, trie: self.trie.changed(added, removed, FIRST_BIT) }
    }
}

impl Trie {
    /// The trie of sorted entries that agree in all bits above `bit`.
    fn of(entries: &[u64], bit: u64) -> Self {
        if entries.len() <= MAX_LEAF || bit <= LABEL_BITS {
            return Self::Leaf(entries.into());
        }
        Self::Fork(Arc::new(split(entries, bit).map(|half| Self::of(half, bit >> 1))))
    }

    fn changed(&self, added: &[u64], removed: &[u64], bit: u64) -> Self {
        match self {
            _ if added.is_empty() && removed.is_empty() => self.clone(),
            Self::Leaf(entries) => {
                let mut entries = [entries, added].concat();
                #[expect(clippy::stable_sort_primitive, reason = "it merges the two sorted runs")]
                entries.sort();
                let mut removed = removed.iter().peekable();
                entries.retain(|entry| removed.next_if_eq(&entry).is_none());
                assert!(removed.peek().is_none(), "the index has each member");
                Self::of(&entries, bit)
            }
            Self::Fork(halves) => {
                let [added, removed] = [added, removed].map(|entries| split(entries, bit));
                match [0, 1].map(|at| halves[at].changed(added[at], removed[at], bit >> 1)) {
                    [Self::Leaf(low), Self::Leaf(high)]
                        if low.len() + high.len() <= MAX_LEAF / 2 =>
                    {
                        Self::Leaf([low, high].concat().into())
                    }
                    halves => Self::Fork(Arc::new(halves)),
                }
            }
        }
    }
}

fn split(entries: &[u64], bit: u64) -> [&[u64]; 2] {
    entries.split_at(entries.partition_point(|entry| entry & bit == 0)).into()
}
