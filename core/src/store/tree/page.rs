//! A page: a leaf with items, or a branch with pages below.

use alloc::sync::Arc;
use core::ops::Range;

use crate::store::Pass;
use crate::store::tree::branch::{Branch, next};
use crate::store::tree::leaf::{Leaf, Slot};

/// One page of a tree.
#[derive(Clone, Debug)]
pub(in crate::store) enum Page<S> {
    Leaf(Leaf<S>),
    Branch(Branch<S>),
}

/// The sums over a page and all pages below it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Sums {
    /// The number of items.
    pub(super) len: usize,
    /// Bytes of the items.
    pub(super) bytes: usize,
    /// Bytes of memory.
    pub(super) memory: usize,
}

impl Sums {
    /// Replaces the part `old` by `new`.
    pub(super) fn replace(&mut self, old: Self, new: Self) {
        self.len = self.len + new.len - old.len;
        self.bytes = self.bytes + new.bytes - old.bytes;
        self.memory = self.memory + new.memory - old.memory;
    }
}

/// Most pages below a branch.
pub(super) fn fanout(headroom: usize) -> usize {
    (headroom / 32).max(4)
}

impl<S: Slot> Page<S> {
    pub(super) fn sums(&self) -> Sums {
        let page = 2 * size_of::<usize>() + size_of::<Self>();
        match self {
            Self::Leaf(leaf) => {
                Sums { len: leaf.len(), bytes: leaf.bytes(), memory: page + leaf.memory() }
            }
            Self::Branch(branch) => {
                Sums { memory: page + branch.memory() + branch.below.memory, ..branch.below }
            }
        }
    }

    /// Moves a page and those below it, as far as they are not shared.
    pub(super) fn defragment(place: &mut Arc<Self>, pass: &mut Pass) {
        let Some(page) = Arc::get_mut(place) else { return };
        match page {
            Self::Leaf(leaf) => leaf.defragment(pass),
            Self::Branch(Branch { children, .. }) => {
                pass.each(children.len(), |at, pass| {
                    Self::defragment(&mut children[at].page, pass);
                });
                pass.move_vec(children);
            }
        }
        *place = Arc::new(core::mem::replace(page, Self::Leaf(Leaf::empty())));
    }

    /// The number of pages: this one and all below it.
    pub(super) fn pages(&self) -> usize {
        match self {
            Self::Leaf(_) => 1,
            Self::Branch(branch) => {
                1 + branch.children.iter().map(|child| child.page.pages()).sum::<usize>()
            }
        }
    }

    pub(super) fn len(&self) -> usize {
        match self {
            Self::Leaf(leaf) => leaf.len(),
            Self::Branch(branch) => branch.below.len,
        }
    }

    /// The key of the first item.
    pub(super) fn first_key(&self) -> u64 {
        match self {
            Self::Leaf(leaf) => leaf.key(0),
            Self::Branch(branch) => branch.children[0].key,
        }
    }

    pub(super) fn first_item(&self) -> &[u8] {
        match self {
            Self::Leaf(leaf) => leaf.item(0),
            Self::Branch(branch) => branch.children[0].page.first_item(),
        }
    }

    /// How full the page is, on a scale that ends at `headroom`.
    pub(super) fn weight(&self, headroom: usize) -> usize {
        match self {
            Self::Leaf(leaf) => leaf.weight(),
            Self::Branch(branch) => branch.children.len() * headroom / fanout(headroom),
        }
    }

    pub(super) fn is_too_full(&self, headroom: usize) -> bool {
        let one = matches!(self, Self::Leaf(leaf) if leaf.len() == 1);
        !one && self.weight(headroom) > headroom
    }

    /// Inserts an item where the steps lead to.
    pub(super) fn insert(&mut self, steps: &[u16], key: u64, item: &[u8], headroom: usize) {
        match self {
            Self::Leaf(leaf) => leaf.insert(next(steps).0, key, item),
            Self::Branch(branch) => branch.insert(steps, key, item, headroom),
        }
    }

    /// Replaces the item that the steps lead to.
    pub(super) fn replace(&mut self, steps: &[u16], item: &[u8], headroom: usize) {
        match self {
            Self::Leaf(leaf) => leaf.replace(next(steps).0, item),
            Self::Branch(branch) => branch.replace(steps, item, headroom),
        }
    }

    /// Removes the item that the steps lead to.
    pub(super) fn remove(&mut self, steps: &[u16], headroom: usize) {
        match self {
            Self::Leaf(leaf) => {
                let at = next(steps).0;
                leaf.remove(at..at + 1);
            }
            Self::Branch(branch) => branch.remove(steps, headroom),
        }
    }

    /// Moves some items to a page of their own, of the same height.
    pub(super) fn cut(&mut self, items: Range<usize>, headroom: usize) -> Self {
        match self {
            Self::Leaf(leaf) => Self::Leaf(leaf.cut(items)),
            Self::Branch(branch) => Self::Branch(branch.cut(items, headroom)),
        }
    }

    /// Moves the second half to a page of its own.
    pub(super) fn split(&mut self) -> Self {
        match self {
            Self::Leaf(leaf) => Self::Leaf(leaf.cut(leaf.middle()..leaf.len())),
            Self::Branch(branch) => Self::Branch(branch.split()),
        }
    }

    /// Adds the contents of the next page, which has the same height.
    pub(super) fn append(&mut self, next: Arc<Self>, headroom: usize) {
        match (self, Arc::unwrap_or_clone(next)) {
            (Self::Leaf(leaf), Self::Leaf(next)) => leaf.append(&next),
            (Self::Branch(branch), Self::Branch(next)) => branch.append(next, headroom),
            _ => panic!("the pages of a branch have the same height"),
        }
    }
}
