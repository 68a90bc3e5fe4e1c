//! A branch: pages of the same height, one after the other.
//!
//! Two neighbours below a branch together fill more than half a page.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Range;

use crate::store::tree::leaf::{Leaf, Slot};
use crate::store::tree::page::{Page, Sums};

/// The pages below a branch, and their sums.
#[derive(Clone, Debug)]
pub(in crate::store) struct Branch<S> {
    pub(super) children: Vec<Child<S>>,
    pub(super) below: Sums,
}

/// A page below a branch, with what a search needs to know about it.
#[derive(Clone, Debug)]
pub(in crate::store) struct Child<S> {
    /// The key of its first item.
    pub(super) key: u64,
    /// The number of its items.
    pub(super) len: usize,
    pub(super) page: Arc<Page<S>>,
}

impl<S: Slot> Branch<S> {
    pub(super) fn new(page: Arc<Page<S>>) -> Self {
        let mut branch = Self::empty();
        branch.put(0, page);
        branch
    }

    fn empty() -> Self {
        Self { children: Vec::new(), below: Sums::default() }
    }

    /// Bytes of memory of the branch alone, without the page itself.
    pub(super) fn memory(&self) -> usize {
        self.children.capacity() * size_of::<Child<S>>()
    }

    /// The child that has the item at `rank`, and the rank within it.
    pub(super) fn child_at(&self, mut rank: usize) -> (usize, usize) {
        // Work at the end is common and needs no search.
        let last = self.children.len() - 1;
        let before_last = self.below.len - self.children[last].len;
        if rank >= before_last {
            return (last, rank - before_last);
        }
        let mut at = 0;
        while rank >= self.children[at].len {
            rank -= self.children[at].len;
            at += 1;
        }
        (at, rank)
    }

    /// Inserts an item where the first of `steps` leads to.
    pub(super) fn insert(&mut self, steps: &[u16], key: u64, item: &[u8], headroom: usize) {
        let (at, steps) = next(steps);
        if let Page::Leaf(leaf) = &*self.children[at].page
            && !leaf.takes(item.len(), headroom)
        {
            let within = next(steps).0;
            // Items that arrive in order leave full leaves behind.
            let first = at == 0 && within == 0;
            let last = at + 1 == self.children.len() && within == leaf.len();
            if first || last || !leaf.shares(item.len(), headroom) {
                return self.insert_leaf(at, within, Leaf::one(key, item), headroom);
            }
        }
        self.edit(at, |page| page.insert(steps, key, item, headroom));
        self.split_if_full(at, headroom);
    }

    /// Inserts a leaf at a place within a child, which is a leaf too.
    fn insert_leaf(&mut self, mut at: usize, within: usize, leaf: Leaf<S>, headroom: usize) {
        let len = self.children[at].len;
        if 0 < within && within < len {
            let tail = self.edit(at, |page| page.cut(within..len, headroom));
            self.put(at + 1, Arc::new(tail));
        }
        at += within.min(1);
        self.put(at, Arc::new(Page::Leaf(leaf)));
        self.join_around(at + 1, headroom);
        self.join_around(at, headroom);
        self.join_around(at.saturating_sub(1), headroom);
    }

    pub(super) fn replace(&mut self, steps: &[u16], item: &[u8], headroom: usize) {
        let (at, steps) = next(steps);
        self.edit(at, |page| page.replace(steps, item, headroom));
        self.split_if_full(at, headroom);
        self.join_around(at, headroom);
    }

    pub(super) fn remove(&mut self, steps: &[u16], headroom: usize) {
        let (at, steps) = next(steps);
        if self.children[at].len == 1 {
            self.take(at);
        } else {
            self.edit(at, |page| page.remove(steps, headroom));
        }
        self.join_around(at, headroom);
    }

    /// Moves some items to a branch of their own.
    pub(super) fn cut(&mut self, items: Range<usize>, headroom: usize) -> Self {
        let mut part = Self::empty();
        let (mut at, mut from) = self.child_at(items.start);
        let mut left = items.len();
        let first = at;
        while left > 0 {
            let len = self.children[at].len;
            let cut = from..len.min(from + left);
            left -= cut.len();
            from = 0;
            let page = if cut.len() == len {
                self.take(at)
            } else {
                at += 1;
                Arc::new(self.edit(at - 1, |page| page.cut(cut, headroom)))
            };
            part.put(part.children.len(), page);
        }
        self.join_around(first + 1, headroom);
        self.join_around(first, headroom);
        part.join_around(part.children.len().saturating_sub(1), headroom);
        part.join_around(0, headroom);
        part
    }

    /// Moves the second half of the children to a branch of their own.
    pub(super) fn split(&mut self) -> Self {
        let mut part = Self::empty();
        let half = self.children.len() / 2;
        part.children.reserve_exact(self.children.len() - half);
        while self.children.len() > half {
            let page = self.take(half);
            part.put(part.children.len(), page);
        }
        self.children.shrink_to(half + SPARE);
        part
    }

    /// Adds the children of the next branch.
    pub(super) fn append(&mut self, next: Self, headroom: usize) {
        let at = self.children.len();
        self.children.reserve_exact(next.children.len());
        self.children.extend(next.children);
        self.below.replace(Sums::default(), next.below);
        self.join_around(at, headroom);
    }

    /// Splits a child that is too full.
    pub(super) fn split_if_full(&mut self, at: usize, headroom: usize) {
        if self.children[at].page.is_too_full(headroom) {
            let half = self.edit(at, Page::split);
            self.put(at + 1, Arc::new(half));
            self.join_around(at + 1, headroom);
            self.join_around(at, headroom);
        }
    }

    /// Joins a child with its neighbours while two of them fill at most half a page.
    fn join_around(&mut self, mut at: usize, headroom: usize) {
        // A page that is more than half full joins none. A look at its neighbours would take longer
        // than most changes.
        if self.children.get(at).is_some_and(|child| child.page.weight(headroom) > headroom / 2) {
            return;
        }
        loop {
            if at > 0 && self.should_join(at - 1, headroom) {
                at -= 1;
            } else if !self.should_join(at, headroom) {
                return;
            }
            let next = self.take(at + 1);
            self.edit(at, |page| page.append(next, headroom));
        }
    }

    fn should_join(&self, at: usize, headroom: usize) -> bool {
        let Some([child, next]) = self.children.get(at..at + 2) else { return false };
        child.page.weight(headroom) + next.page.weight(headroom) <= headroom / 2
    }

    /// Changes a child. Copies it first if it is shared.
    fn edit<R>(&mut self, at: usize, change: impl FnOnce(&mut Page<S>) -> R) -> R {
        let child = &mut self.children[at];
        let before = child.page.sums();
        let result = change(Arc::make_mut(&mut child.page));
        let after = child.page.sums();
        child.key = child.page.first_key();
        child.len = after.len;
        self.below.replace(before, after);
        result
    }

    fn put(&mut self, at: usize, page: Arc<Page<S>>) {
        let sums = page.sums();
        if self.children.len() == self.children.capacity() {
            self.children.reserve_exact(SPARE);
        }
        self.children.insert(at, Child { key: page.first_key(), len: sums.len, page });
        self.below.replace(Sums::default(), sums);
    }

    fn take(&mut self, at: usize) -> Arc<Page<S>> {
        let child = self.children.remove(at);
        self.below.replace(child.page.sums(), Sums::default());
        child.page
    }
}

/// Children that a branch may have room for beyond its need.
const SPARE: usize = 4;

/// The first step of the way to an item, and the rest.
pub(super) fn next(steps: &[u16]) -> (usize, &[u16]) {
    let (&first, rest) = steps.split_first().expect("the last step is within a leaf");
    (first.into(), rest)
}
