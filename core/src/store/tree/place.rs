//! Where an item is in a tree, as the steps from the root to it.

use crate::store::tree::leaf::{Leaf, Slot};
use crate::store::tree::page::Page;
use crate::store::tree::{Branch, Tree};

/// No tree is higher. Only tests have pages so small that 100,000 of them could need more steps.
const MAX_STEPS: usize = 32;

/// The place of an item, or one where an item may be inserted. It is valid until the tree changes.
#[derive(Clone, Copy, Debug)]
pub(in crate::store) struct Place {
    /// The child to follow in each branch from the root on, then the place within the leaf.
    steps: [u16; MAX_STEPS],
    len: usize,
}

impl Place {
    pub(super) fn root() -> Self {
        Self { steps: [0; MAX_STEPS], len: 0 }
    }

    #[inline]
    pub(super) fn push(&mut self, step: usize) {
        self.steps[self.len] = step as u16;
        self.len += 1;
    }

    /// The place within the leaf.
    pub(super) fn within(&self) -> usize {
        self.steps[self.len - 1].into()
    }

    #[inline]
    pub(super) fn steps(&self) -> &[u16] {
        &self.steps[..self.len]
    }
}

impl<S: Slot> Tree<S> {
    /// The number of items before a place.
    pub(in crate::store) fn rank(&self, place: &Place) -> usize {
        let mut page = &self.root;
        let mut rank = 0;
        for &step in place.steps() {
            match &**page {
                Page::Leaf(_) => rank += usize::from(step),
                Page::Branch(branch) => {
                    let (before, rest) = branch.children.split_at(step.into());
                    rank += before.iter().map(|child| child.len).sum::<usize>();
                    page = &rest[0].page;
                }
            }
        }
        rank
    }

    /// The place of the item at `rank`.
    pub(in crate::store) fn place(&self, mut rank: usize) -> Place {
        assert!(rank < self.len().max(1), "there is no such item");
        let mut page = &self.root;
        let mut place = Place::root();
        while let Page::Branch(branch) = &**page {
            let at;
            (at, rank) = branch.child_at(rank);
            place.push(at);
            page = &branch.children[at].page;
        }
        place.push(rank);
        place
    }

    /// The place where an item with this rank may be inserted. Between two leaves, that is the end
    /// of the first one.
    pub(super) fn gap(&self, rank: usize) -> Place {
        let Some(before) = rank.checked_sub(1) else { return self.place(0) };
        let mut place = self.place(before);
        place.steps[place.len - 1] += 1;
        place
    }

    /// The leaf with a place.
    pub(super) fn leaf(&self, place: &Place) -> &Leaf<S> {
        let mut page = &self.root;
        for &step in place.steps() {
            match &**page {
                Page::Leaf(leaf) => return leaf,
                Page::Branch(Branch { children, .. }) => page = &children[usize::from(step)].page,
            }
        }
        unreachable!("the last step is within a leaf")
    }
}
