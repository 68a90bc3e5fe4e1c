//! Finds the pages that two trees share. A tree and its earlier clone differ only outside of them.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use core::iter::successors;

use crate::store::tree::Tree;
use crate::store::tree::leaf::Slot;
use crate::store::tree::page::Page;

impl<S: Slot> Tree<S> {
    /// Whether two trees share all their pages.
    pub(in crate::store) fn is_clone_of(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.root, &other.root)
    }

    /// The number of items from a rank of each tree on that lie in one page of both.
    pub(in crate::store) fn shared_from(&self, other: &Self, ranks: [usize; 2]) -> usize {
        let theirs = other.path(ranks[1]);
        let mut shared = self.path(ranks[0]).filter(|&(page, within)| {
            theirs.clone().any(|(their, at)| Arc::ptr_eq(page, their) && at == within)
        });
        shared.next().map_or(0, |(page, within)| page.len() - within)
    }

    /// The ranks at which the next leaf of both trees begins, or else their lengths. The search
    /// begins at a leaf of each, and goes about as far as the longer of the two distances.
    pub(in crate::store) fn next_shared(&self, other: &Self, mut ranks: [usize; 2]) -> [usize; 2] {
        let trees = [self, other];
        let ends = [self.len(), other.len()];
        // The ranks of the leaves so far. Addresses are only looked up, so they decide no result.
        let mut passed = BTreeMap::new();
        while ranks != ends {
            for side in [0, 1] {
                if ranks[side] == ends[side] {
                    continue;
                }
                let (leaf, first) = trees[side].leaf_at(ranks[side]);
                debug_assert_eq!(first, ranks[side], "the search goes from leaf to leaf");
                if let Some(earlier) = passed.insert(core::ptr::from_ref(leaf), first) {
                    ranks[1 - side] = earlier;
                    return ranks;
                }
                ranks[side] += leaf.len();
            }
        }
        ends
    }

    /// The pages that hold the item at a rank, from the root down, and its rank within each.
    fn path(&self, rank: usize) -> impl Iterator<Item = (&Arc<Page<S>>, usize)> + Clone {
        let root = (rank < self.len()).then_some((&self.root, rank));
        successors(root, |&(page, rank)| match &**page {
            Page::Leaf(_) => None,
            Page::Branch(branch) => {
                let (at, within) = branch.child_at(rank);
                Some((&branch.children[at].page, within))
            }
        })
    }
}
