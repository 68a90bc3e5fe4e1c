//! A sorted set of byte strings, in a tree of the store. Clones share their pages.

use core::ops::Range;

use driftless_search::Records;

use crate::store::tree::{Found, Sequence};
use crate::store::waste::Waste;

#[derive(Clone, Debug)]
pub(crate) struct Sorted(Sequence);

impl Sorted {
    pub(super) fn new(page_bytes: usize) -> Self {
        Self(Sequence::new(page_bytes))
    }

    /// The strings that are not less than some bytes.
    pub(crate) fn from(&self, bytes: &[u8]) -> impl Iterator<Item = &[u8]> + use<'_> {
        self.0.walk(self.rank(bytes)..self.0.len()).map(|(_, item)| item)
    }

    /// Returns whether it is new.
    pub(super) fn add(&mut self, bytes: &[u8]) -> bool {
        let Found { place, item } = self.find(bytes);
        let is_new = item.is_none();
        if is_new {
            self.0.insert(place, 0, bytes);
        }
        is_new
    }

    /// Returns whether it was there.
    pub(super) fn take(&mut self, bytes: &[u8]) -> bool {
        let Found { place, item } = self.find(bytes);
        let was_there = item.is_some();
        if was_there {
            self.0.remove(&place);
        }
        was_there
    }

    /// Hands over all strings, to be freed little by little.
    pub(super) fn clear(&mut self, waste: &mut Waste) {
        waste.trees.add(self.0.cut(0..self.0.len()));
    }

    fn find(&self, bytes: &[u8]) -> Found<'_> {
        self.0.find(0, |item| item.cmp(bytes))
    }
}

impl Records for Sorted {
    fn rank(&self, bytes: &[u8]) -> usize {
        self.0.rank(&self.find(bytes).place)
    }

    fn walk(&self, ranks: Range<usize>) -> impl Iterator<Item = &[u8]> {
        self.0.pass(ranks.start..ranks.end.min(self.0.len()))
    }

    fn insert(&mut self, record: &[u8]) {
        assert!(self.add(record), "an index adds each record once");
    }

    fn remove(&mut self, record: &[u8]) {
        assert!(self.take(record), "an index removes only records that it has added");
    }

    fn memory(&self) -> usize {
        self.0.memory()
    }
}
