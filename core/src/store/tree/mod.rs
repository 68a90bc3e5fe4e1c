//! A counted B+ tree of byte strings. Large collections consist of such trees.
//!
//! A tree of pages: the leaves hold the items, the branches hold pages and count their items. So an
//! item has a rank, and a search by rank takes as long as a search by key. There are three kinds:
//!
//! * A [`Sequence`] knows only positions. It needs 2 bytes for each item, or none in a leaf whose
//!   items have one length. If its items are sorted, a search compares them.
//! * An [`Ordered`] tree has a key of 48 bits for each item, and is sorted by it. A search compares
//!   numbers. Only items with equal keys are compared themselves, by a function of the caller. It
//!   needs 8 bytes for each item.
//! * A [`ByHash`] tree is the same with keys of 32 bits. It needs 6 bytes for each item.
//!
//! ```text
//! branch   | key, items, page | key, items, page | ...
//! leaf     | slot | slot | slot | ...     a slot: the key, and where the item starts
//!          | item | item | item | ...
//! ```
//!
//! Pages are shared. A clone of a tree costs nothing. A write copies only the shared pages on its
//! path. An item longer than half a page has a leaf of its own, so a change of its neighbour never
//! copies it.
//!
//! A vector in a page grows by little. So a page that is half full needs half the memory.

mod bin;
mod branch;
mod check;
mod leaf;
mod page;
mod place;
mod search;
mod shared;
#[cfg(test)]
mod tests;
mod walk;

use alloc::sync::Arc;
use core::mem;
use core::ops::Range;

pub(super) use bin::Bin;
pub(super) use leaf::{Hashed, Keyed, Slot, Sorted, Unkeyed};
pub(super) use search::{Found, expected};
pub(super) use walk::Walk;

use crate::store::Pass;
use crate::store::tree::branch::Branch;
use crate::store::tree::leaf::Leaf;
use crate::store::tree::page::Page;
use crate::store::tree::place::Place;

/// Items in the order of their positions.
pub(super) type Sequence = Tree<Unkeyed>;

/// Items sorted by key, then by themselves.
pub(super) type Ordered = Tree<Keyed>;

/// Items sorted by a hash, then by themselves.
pub(super) type ByHash = Tree<Hashed>;

/// A counted B+ tree.
#[derive(Clone, Debug)]
pub(super) struct Tree<S> {
    root: Arc<Page<S>>,
    /// Bytes in a page.
    headroom: usize,
}

impl<S: Slot> Tree<S> {
    /// An empty tree with pages of `headroom` bytes. No result depends on `headroom`; tests and
    /// simulations choose small pages to get many splits.
    pub(super) fn new(headroom: usize) -> Self {
        assert!(headroom >= 16, "a page has room for a few slots");
        assert!(headroom <= 1 << 15, "a slot has 16 bits for the start of an item");
        Self { root: Arc::new(Page::Leaf(Leaf::empty())), headroom }
    }

    /// The number of items.
    pub(super) fn len(&self) -> usize {
        self.root.len()
    }

    /// Whether there are no items.
    pub(super) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub(super) fn defragment(&mut self, pass: &mut Pass) {
        Page::defragment(&mut self.root, pass);
    }

    /// The sum of the lengths of all items.
    pub(super) fn bytes(&self) -> usize {
        self.root.sums().bytes
    }

    /// Bytes of memory. Shared pages count in full.
    pub(super) fn memory(&self) -> usize {
        self.root.sums().memory
    }

    /// The number of pages. Takes time in proportion to it.
    pub(super) fn pages(&self) -> usize {
        self.root.pages()
    }

    /// The item at a rank.
    #[inline]
    pub(super) fn get(&self, rank: usize) -> Option<&[u8]> {
        (rank < self.len()).then(|| {
            let (leaf, first) = self.leaf_at(rank);
            leaf.item(rank - first)
        })
    }

    /// Removes the item at a place.
    pub(super) fn remove(&mut self, place: &Place) {
        if self.len() == 1 {
            *self = Self::new(self.headroom);
            return;
        }
        Arc::make_mut(&mut self.root).remove(place.steps(), self.headroom);
        self.settle();
    }

    /// Replaces the item at a place. It keeps its key.
    pub(super) fn replace(&mut self, place: &Place, item: &[u8]) {
        if self.overwrite(place, item) {
            return;
        }
        let leaf = self.leaf(place);
        if leaf.shares(item.len(), self.headroom) {
            Arc::make_mut(&mut self.root).replace(place.steps(), item, self.headroom);
            self.settle();
        } else {
            let key = leaf.key(place.within());
            let rank = self.rank(place);
            self.remove(place);
            self.put(self.gap(rank), key, item);
        }
    }

    /// Replaces an item by one of the same length, with no change to other pages than its leaf.
    /// Returns false if that is impossible.
    fn overwrite(&mut self, place: &Place, item: &[u8]) -> bool {
        let mut page = &mut self.root;
        for &step in place.steps() {
            match Arc::get_mut(page) {
                // The page is shared.
                None => return false,
                Some(Page::Branch(branch)) => page = &mut branch.children[usize::from(step)].page,
                Some(Page::Leaf(leaf)) => {
                    let old = leaf.item_mut(step.into());
                    let fits = old.len() == item.len();
                    if fits {
                        old.copy_from_slice(item);
                    }
                    return fits;
                }
            }
        }
        unreachable!("the last step is within a leaf")
    }

    /// Removes a range of items, and returns them as a tree. Takes time in proportion to the height
    /// of the tree, not to the length of the range.
    pub(super) fn cut(&mut self, items: Range<usize>) -> Self {
        assert!(items.start <= items.end && items.end <= self.len(), "there are no such items");
        let mut part = Self::new(self.headroom);
        if items.len() == self.len() {
            mem::swap(self, &mut part);
        } else if !items.is_empty() {
            part.root = Arc::new(Arc::make_mut(&mut self.root).cut(items, self.headroom));
            part.settle();
            self.settle();
        }
        part
    }

    /// Inserts an item at a place.
    fn put(&mut self, mut place: Place, key: u64, item: &[u8]) {
        if self.is_empty() {
            self.root = Arc::new(Page::Leaf(Leaf::one(key, item)));
            return;
        }
        if let Page::Leaf(leaf) = &*self.root
            && !leaf.takes(item.len(), self.headroom)
        {
            let rank = place.within();
            self.raise();
            place = self.gap(rank);
        }
        Arc::make_mut(&mut self.root).insert(place.steps(), key, item, self.headroom);
        self.settle();
    }

    /// Puts a branch above the root, and splits the old root if it is too full.
    fn raise(&mut self) {
        let mut branch = Branch::new(Arc::clone(&self.root));
        branch.split_if_full(0, self.headroom);
        self.root = Arc::new(Page::Branch(branch));
    }

    /// Gives the tree the height that it needs after a change.
    fn settle(&mut self) {
        if self.root.is_too_full(self.headroom) {
            self.raise();
        }
        while let Page::Branch(branch) = &*self.root
            && let [only] = &branch.children[..]
        {
            self.root = Arc::clone(&only.page);
        }
    }

    /// The leaf with the item at `rank`, and the rank of its first item.
    fn leaf_at(&self, rank: usize) -> (&Leaf<S>, usize) {
        let mut page = &self.root;
        let mut within = rank;
        loop {
            match &**page {
                Page::Leaf(leaf) => return (leaf, rank - within),
                Page::Branch(branch) => {
                    let at;
                    (at, within) = branch.child_at(within);
                    page = &branch.children[at].page;
                }
            }
        }
    }
}

impl Sequence {
    /// Inserts an item. Those from `rank` on move up.
    pub(super) fn insert_at(&mut self, rank: usize, item: &[u8]) {
        assert!(rank <= self.len(), "an insertion may not leave a gap");
        self.put(self.gap(rank), 0, item);
    }
}

impl<S: Sorted> Tree<S> {
    /// Inserts an item at the place that [`Tree::find`] gave. Items that arrive in order fill
    /// their pages.
    pub(super) fn insert(&mut self, place: Place, key: u64, item: &[u8]) {
        assert!(key >> S::KEY_BITS == 0, "a key has a limited length");
        self.put(place, key, item);
    }
}
