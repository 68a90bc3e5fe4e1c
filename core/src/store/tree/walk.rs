//! A walk over the items of a tree, from either end.

use core::iter::{from_fn, successors};
use core::ops::Range;

use crate::effort;
use crate::store::tree::Tree;
use crate::store::tree::leaf::{Leaf, Slot};

/// The items of a range of ranks, each with its key.
#[derive(Clone, Debug)]
pub(in crate::store) struct Walk<'a, S> {
    tree: &'a Tree<S>,
    ranks: Range<usize>,
    front: Option<Place<'a, S>>,
    back: Option<Place<'a, S>>,
}

/// A leaf and the rank of its first item.
type Place<'a, S> = (&'a Leaf<S>, usize);

impl<S: Slot> Tree<S> {
    /// The items of a range of ranks, each with its key. A walk may begin at either end.
    pub(in crate::store) fn walk(&self, ranks: Range<usize>) -> Walk<'_, S> {
        assert!(ranks.start <= ranks.end && ranks.end <= self.len(), "there are no such items");
        Walk { tree: self, ranks, front: None, back: None }
    }

    /// The items of a range of ranks, leaf by leaf. It goes only forwards, and so is quicker than a
    /// [`Walk`].
    pub(in crate::store) fn pass(&self, mut ranks: Range<usize>) -> impl Iterator<Item = &[u8]> {
        assert!(ranks.start <= ranks.end && ranks.end <= self.len(), "there are no such items");
        let leaves = from_fn(move || {
            let (leaf, first) = (!ranks.is_empty()).then(|| self.leaf_at(ranks.start))?;
            let own = ranks.start - first..leaf.len().min(ranks.end - first);
            ranks.start += own.len();
            Some(own.map(|at| leaf.item(at)))
        });
        leaves.flatten().inspect(|_| effort::visit())
    }

    /// All items.
    pub(in crate::store) fn items(&self) -> impl DoubleEndedIterator<Item = &[u8]> {
        self.walk(0..self.len()).map(|(_, item)| item)
    }

    /// All items of a tree of bounded size. Like packed items, they count as no [`effort`].
    pub(in crate::store) fn few(&self) -> impl Iterator<Item = &[u8]> {
        let leaves = successors(Some(self.leaf_at(0)), |&(leaf, first)| {
            let next = first + leaf.len();
            (next < self.len()).then(|| self.leaf_at(next))
        });
        leaves.flat_map(|(leaf, _)| (0..leaf.len()).map(|at| leaf.item(at)))
    }
}

impl<'a, S: Slot> Iterator for Walk<'a, S> {
    type Item = (u64, &'a [u8]);

    fn next(&mut self) -> Option<Self::Item> {
        let rank = self.ranks.next()?;
        Some(item(self.tree, &mut self.front, rank))
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        self.ranks.size_hint()
    }
}

impl<S: Slot> DoubleEndedIterator for Walk<'_, S> {
    fn next_back(&mut self) -> Option<Self::Item> {
        let rank = self.ranks.next_back()?;
        Some(item(self.tree, &mut self.back, rank))
    }
}

impl<S: Slot> ExactSizeIterator for Walk<'_, S> {}

/// The item at `rank`. Searches the tree only if the item is not in the leaf at `place`.
fn item<'a, S: Slot>(
    tree: &'a Tree<S>,
    place: &mut Option<Place<'a, S>>,
    rank: usize,
) -> (u64, &'a [u8]) {
    effort::visit();
    let known = place.filter(|&(leaf, first)| first <= rank && rank < first + leaf.len());
    let (leaf, first) = known.unwrap_or_else(|| tree.leaf_at(rank));
    *place = Some((leaf, first));
    (leaf.key(rank - first), leaf.item(rank - first))
}
