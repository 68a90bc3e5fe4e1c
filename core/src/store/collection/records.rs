//! The records of a large stream: one tree, in the order of their bytes.
//!
//! The tree has no keys, which would take more memory than a short entry. So a search compares the
//! records themselves. No name begins with another one, so it need not know where a name ends.

use core::cmp::Ordering;
use core::ops::Range;

use xxhash_rust::xxh3::xxh3_128;

use crate::store::Type;
use crate::store::collection::name_of;
use crate::store::stream::is_entry;
use crate::store::tree::{Found, Sequence};

/// Sorted items with unique names.
#[derive(Clone, Debug)]
pub(super) struct Records {
    pub(super) items: Sequence,
    /// The sum of the hashes of all items.
    pub(super) sum: u128,
    /// The number of items that are no entries. Most commands need it, so it saves many searches.
    pub(super) before_entries: usize,
}

impl Records {
    pub(super) fn new(page: usize) -> Self {
        Self { items: Sequence::new(page), sum: 0, before_entries: 0 }
    }

    /// Searches the item with this name.
    pub(super) fn find(&self, name: &[u8]) -> Found<'_> {
        // Most writes change the head, which is the first item.
        if let Some(first) = self.items.get(0).filter(|first| first.starts_with(name)) {
            return Found { place: self.items.place(0), item: Some(first) };
        }
        self.items.find(0, |item| item[..item.len().min(name.len())].cmp(name))
    }

    /// The number of items that are less than some bytes.
    pub(super) fn rank_of(&self, bytes: &[u8]) -> usize {
        let compare = |item: &[u8]| item.cmp(bytes).then(Ordering::Greater);
        self.items.rank(&self.items.find(0, compare).place)
    }

    /// Adds an item or replaces the one with its name, if `wanted` returns true for that one.
    pub(super) fn put_if(
        &mut self,
        item: &[u8],
        wanted: impl FnOnce(Option<&[u8]>) -> bool,
    ) -> bool {
        let name = name_of(Type::Stream, item);
        let len = self.items.len();
        // New entries come last, and need no search.
        let is_last = self.items.get(len.saturating_sub(1)).is_none_or(|last| last < name);
        let found = (!is_last).then(|| self.find(name));
        let old = found.and_then(|found| found.item);
        if !wanted(old) {
            return false;
        }
        let sum = self.sum.wrapping_add(xxh3_128(item)).wrapping_sub(old.map_or(0, xxh3_128));
        let before_entries = self.before_entries + usize::from(old.is_none() && !is_entry(item));
        match found.map(|found| (found.place, found.item.is_some())) {
            None => self.items.insert_at(len, item),
            Some((place, false)) => self.items.insert(place, 0, item),
            Some((place, true)) => self.items.replace(&place, item),
        }
        self.sum = sum;
        self.before_entries = before_entries;
        true
    }

    /// Removes the item with this name. Returns whether there was one.
    pub(super) fn remove(&mut self, name: &[u8]) -> bool {
        let Found { place, item: Some(item) } = self.find(name) else { return false };
        self.sum = self.sum.wrapping_sub(xxh3_128(item));
        self.before_entries -= usize::from(!is_entry(name));
        self.items.remove(&place);
        true
    }

    /// Removes the items with these ranks. Returns their pages, if they have any of their own.
    pub(super) fn cut(&mut self, ranks: Range<usize>) -> Option<Sequence> {
        let hashes = self.items.walk(ranks.clone()).map(|(_, item)| xxh3_128(item));
        self.sum = hashes.fold(self.sum, u128::wrapping_sub);
        self.before_entries -= (ranks.start..ranks.end.min(self.before_entries)).len();
        if ranks.len() == 1 {
            self.items.remove(&self.items.place(ranks.start));
            return None;
        }
        Some(self.items.cut(ranks))
    }

    /// Panics if an invariant is violated.
    pub(super) fn check(&self) {
        self.items.check();
        let others = self.items.items().take_while(|item| !is_entry(item));
        assert_eq!(others.count(), self.before_entries, "a count of records is wrong");
        let names = self.items.items().map(|item| name_of(Type::Stream, item));
        assert!(names.is_sorted_by(|one, next| one < next), "records are out of order");
    }
}
