//! A set, hash or sorted set of a few hundred items: one tree without keys or index.
//!
//! The items are in the order that clients see. A search in a set or a hash computes the hashes of
//! the few names that it compares. In a sorted set, it compares all names.
//!
//! **Invariant: every result is that of [`Named`](super::large::Named) with the same items.** So
//! replicas need not agree on which of the two they have.

use alloc::vec::Vec;
use core::cmp::Ordering;
use core::ops::Range;

use xxhash_rust::xxh3::xxh3_128;

use crate::store::Type;
use crate::store::collection::large::key_of;
use crate::store::collection::{Layout, Score, name_of, order_of, score_of};
use crate::store::tree::{Found, Sequence};

/// Items with unique names and no deadlines.
#[derive(Clone, Debug)]
pub(super) struct Medium {
    pub(super) kind: Type,
    pub(super) layout: Layout,
    pub(super) items: Sequence,
    /// The sum of the hashes of all items.
    pub(super) sum: u128,
}

impl Medium {
    pub(super) fn new(kind: Type, layout: Layout) -> Self {
        Self { kind, layout, items: Sequence::new(2 * layout.page), sum: 0 }
    }

    /// Whether an item may be put. With default pages, the limits are those of the compact
    /// encodings of Redis: 128 items in a sorted set, else 512. One more fits, because a capped
    /// collection grows before it is trimmed.
    pub(super) fn takes(&self, item: &[u8]) -> bool {
        let page = self.layout.page;
        let max = if self.kind == Type::SortedSet { page / 32 } else { page / 8 };
        let expires = self.kind == Type::Hash && order_of(self.kind, item).is_some();
        self.items.len() <= max && self.items.bytes() + item.len() <= 4 * page && !expires
    }

    /// Searches the item with this name. In a sorted set, the place is valid only if it exists.
    pub(super) fn find(&self, name: &[u8]) -> Found<'_> {
        if self.kind == Type::SortedSet {
            // Ids mostly differ at their ends, and one byte is compared without a call.
            let is_wanted = |other: &[u8]| other.last() == name.last() && other == name;
            let rank = self.items.few().position(|item| is_wanted(score_of(item).1));
            let item = rank.and_then(|rank| self.items.get(rank));
            return Found { place: self.items.place(rank.unwrap_or(0)), item };
        }
        let wanted = (key_of(name, self.layout.seed), name);
        self.items.find(0, |item| self.hash_and_name(item).cmp(&wanted))
    }

    /// The number of items of a sorted set that come before this score and member.
    pub(super) fn rank_of(&self, order: u64, name: &[u8]) -> usize {
        if self.kind != Type::SortedSet {
            return 0;
        }
        self.items.rank(&self.items.find(0, |item| score_of(item).cmp(&(Score(order), name))).place)
    }

    /// The items in the order of the hashes of their names, from a hash on.
    pub(super) fn by_hash(&self, from: u64) -> impl Iterator<Item = (u64, &[u8])> {
        let hashed = |item| (self.hash_and_name(item), item);
        let mut sorted = Vec::new();
        let mut ranks = 0..0;
        if self.kind == Type::SortedSet {
            sorted.extend(self.items.few().map(hashed).filter(|((hash, _), _)| *hash >= from));
            sorted.sort_unstable();
        } else {
            let compare = |it: &[u8]| self.hash_and_name(it).0.cmp(&from).then(Ordering::Greater);
            ranks = self.items.rank(&self.items.find(0, compare).place)..self.items.len();
        }
        let walk = self.items.walk(ranks).map(move |(_, item)| hashed(item));
        sorted.into_iter().chain(walk).map(|((hash, _), item)| (hash, item))
    }

    /// Adds an item or replaces the one with its name, if `wanted` returns true for that one.
    pub(super) fn put_if(
        &mut self,
        item: &[u8],
        wanted: impl FnOnce(Option<&[u8]>) -> bool,
    ) -> bool {
        let Found { place, item: old } = self.find(name_of(self.kind, item));
        if !wanted(old) {
            return false;
        }
        let exists = old.is_some();
        self.sum = self.sum.wrapping_add(xxh3_128(item)).wrapping_sub(old.map_or(0, xxh3_128));
        if self.kind == Type::SortedSet {
            if exists {
                self.items.remove(&place);
            }
            let (score, name) = score_of(item);
            self.items.insert_at(self.rank_of(score.0, name), item);
        } else if exists {
            self.items.replace(&place, item);
        } else {
            self.items.insert(place, 0, item);
        }
        true
    }

    /// Removes the item with this name. Returns whether there was one.
    pub(super) fn remove(&mut self, name: &[u8]) -> bool {
        let Found { place, item: Some(item) } = self.find(name) else { return false };
        self.sum = self.sum.wrapping_sub(xxh3_128(item));
        self.items.remove(&place);
        true
    }

    /// Removes the items with these ranks.
    pub(super) fn remove_at(&mut self, ranks: Range<usize>) {
        self.sum = self.items.cut(ranks).items().map(xxh3_128).fold(self.sum, u128::wrapping_sub);
    }

    /// Panics if an invariant is violated.
    pub(super) fn check(&self) {
        self.items.check();
        let is_sorted = match self.kind {
            Type::SortedSet => self.items.items().is_sorted(),
            _ => self.items.items().is_sorted_by_key(|item| self.hash_and_name(item)),
        };
        assert!(is_sorted, "items are out of order");
    }

    #[inline]
    fn hash_and_name<'a>(&self, item: &'a [u8]) -> (u64, &'a [u8]) {
        let name = name_of(self.kind, item);
        (key_of(name, self.layout.seed), name)
    }
}
