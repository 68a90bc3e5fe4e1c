//! Checks of a tree's invariants.

use crate::store::tree::Tree;
use crate::store::tree::leaf::{Leaf, SPARE, Slot};
use crate::store::tree::page::{Page, Sums};

impl<S: Slot> Tree<S> {
    /// Panics if an invariant is violated. The order of items with equal keys is known only to the
    /// caller.
    pub(in crate::store) fn check(&self) {
        check_page(&self.root, self.headroom);
        if let Page::Branch(branch) = &*self.root {
            assert!(branch.children.len() > 1, "the root has too few children");
        }
        let keys = self.walk(0..self.len()).map(|(key, _)| key);
        assert!(keys.is_sorted(), "keys are out of order");
    }
}

/// Returns the height of a page.
fn check_page<S: Slot>(page: &Page<S>, headroom: usize) -> usize {
    assert!(!page.is_too_full(headroom), "a page is too full");
    let branch = match page {
        Page::Leaf(leaf) => {
            check_leaf(leaf, headroom);
            return 0;
        }
        Page::Branch(branch) => branch,
    };
    let mut below = Sums::default();
    let mut height = None;
    for child in &branch.children {
        assert!(child.len > 0, "a page is empty");
        assert_eq!(child.len, child.page.len(), "a branch has a wrong number of items");
        assert_eq!(child.key, child.page.first_key(), "a branch has a wrong key");
        below.replace(Sums::default(), child.page.sums());
        let of_child = check_page(&child.page, headroom);
        assert_eq!(*height.get_or_insert(of_child), of_child, "the heights of pages differ");
    }
    assert_eq!(below, branch.below, "the sums of a branch are wrong");
    for pair in branch.children.windows(2) {
        let weight = pair[0].page.weight(headroom) + pair[1].page.weight(headroom);
        assert!(weight > headroom / 2, "two neighbours are nearly empty");
    }
    height.expect("a branch has children") + 1
}

fn check_leaf<S: Slot>(leaf: &Leaf<S>, headroom: usize) {
    let lens = (0..leaf.len()).map(|at| leaf.item(at).len());
    assert_eq!(lens.clone().sum::<usize>(), leaf.bytes(), "items do not fill their leaf");
    assert!([0, leaf.len()].contains(&leaf.slots().len()), "only some items have slots");
    let long = lens.clone().any(|len| !Leaf::<S>::empty().shares(len, headroom));
    assert!(!long || leaf.len() == 1, "a long item shares its leaf");
    assert!(leaf.memory() <= leaf.weight() + 4 * SPARE, "a leaf wastes memory");
}
