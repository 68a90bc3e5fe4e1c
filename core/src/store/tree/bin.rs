//! Trees that are no longer used. They are freed in small steps, because a large one takes long.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::store::tree::Tree;
use crate::store::tree::leaf::{Hashed, Keyed, Slot, Unkeyed};
use crate::store::tree::page::Page;

/// Pages to be freed.
#[derive(Debug, Default)]
pub(in crate::store) struct Bin {
    pub(super) unkeyed: Vec<Arc<Page<Unkeyed>>>,
    pub(super) keyed: Vec<Arc<Page<Keyed>>>,
    pub(super) hashed: Vec<Arc<Page<Hashed>>>,
}

impl Bin {
    /// Takes a tree.
    pub(in crate::store) fn add<S: Slot>(&mut self, tree: Tree<S>) {
        S::pages(self).push(tree.root);
    }

    /// Takes the pages of another bin.
    pub(in crate::store) fn append(&mut self, other: Self) {
        self.unkeyed.extend(other.unkeyed);
        self.keyed.extend(other.keyed);
        self.hashed.extend(other.hashed);
    }

    /// Whether there is nothing left to free.
    pub(in crate::store) fn is_empty(&self) -> bool {
        self.unkeyed.is_empty() && self.keyed.is_empty() && self.hashed.is_empty()
    }

    /// Frees at most `max` pages. Pages that are still shared stay, but they count as well.
    pub(in crate::store) fn free(&mut self, max: usize) {
        for _ in 0..max {
            let freed = free_one(&mut self.unkeyed)
                || free_one(&mut self.keyed)
                || free_one(&mut self.hashed);
            if !freed {
                return;
            }
        }
    }
}

/// Frees a page, but not the pages below it. Returns whether there was one.
fn free_one<S: Slot>(pages: &mut Vec<Arc<Page<S>>>) -> bool {
    let Some(page) = pages.pop() else { return false };
    if let Some(Page::Branch(branch)) = Arc::into_inner(page) {
        pages.extend(branch.children.into_iter().map(|child| child.page));
    }
    true
}
