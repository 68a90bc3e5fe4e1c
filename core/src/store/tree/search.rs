//! Searching an item by its key.

use core::cmp::Ordering;
use core::ops::Range;

use crate::store::tree::leaf::{Leaf, Sorted};
use crate::store::tree::page::Page;
use crate::store::tree::place::Place;
use crate::store::tree::{Branch, Tree};

/// The result of a search.
#[derive(Clone, Copy, Debug)]
pub(in crate::store) struct Found<'a> {
    /// Where the item is, or where it may be inserted.
    pub(in crate::store) place: Place,
    /// The item, if it exists.
    pub(in crate::store) item: Option<&'a [u8]>,
}

impl<S: Sorted> Tree<S> {
    /// Searches an item. `compare` compares an item of the same key with the wanted one.
    pub(in crate::store) fn find(
        &self,
        key: u64,
        mut compare: impl FnMut(&[u8]) -> Ordering,
    ) -> Found<'_> {
        let mut page = &self.root;
        let mut place = Place::root();
        let mut keys = 0..1 << S::KEY_BITS;
        loop {
            match &**page {
                Page::Leaf(leaf) => {
                    let (at, exists) = leaf.find(key, &keys, &mut compare);
                    place.push(at);
                    return Found { place, item: exists.then(|| leaf.item(at)) };
                }
                Page::Branch(branch) => {
                    let at = branch.child_with(key, &mut keys, &mut compare);
                    place.push(at);
                    page = &branch.children[at].page;
                }
            }
        }
    }

    /// The rank of the first item whose key is at least `key`: the number of items before it.
    pub(in crate::store) fn rank_of(&self, key: u64) -> usize {
        self.rank(&self.find(key, |_| Ordering::Greater).place)
    }
}

impl<S: Sorted> Branch<S> {
    /// The last child whose first item is not greater than an item, else the first child. `keys`
    /// are those that may be in this branch, then those that may be in the child.
    fn child_with(
        &self,
        key: u64,
        keys: &mut Range<u64>,
        compare: &mut impl FnMut(&[u8]) -> Ordering,
    ) -> usize {
        let children = &self.children;
        let after = partition_keys::<S, _>(
            children,
            key,
            keys,
            |child| child.key,
            |at| compare(children[at].page.first_item()) != Ordering::Greater,
        );
        keys.end = children.get(after).map_or(keys.end, |child| child.key);
        let at = after.saturating_sub(1);
        keys.start = children[at].key;
        at
    }
}

impl<S: Sorted> Leaf<S> {
    /// The place of an item, and whether it exists. `keys` are those that may be in this leaf.
    fn find(
        &self,
        key: u64,
        keys: &Range<u64>,
        compare: &mut impl FnMut(&[u8]) -> Ordering,
    ) -> (usize, bool) {
        if S::EVEN {
            self.prefetch(expected(key, keys, self.len()), expected(key, keys, self.bytes()));
        }
        let mut exists = false;
        let before = |at| {
            let order = compare(self.item(at));
            exists |= order == Ordering::Equal;
            order == Ordering::Less
        };
        let at = if S::HAS_KEY {
            partition_keys::<S, _>(self.slots(), key, keys, |slot| slot.key(), before)
        } else {
            partition(0..self.len(), before)
        };
        (at, exists)
    }
}

/// The first place that does not come before an item with this key. Places are sorted by
/// their keys. `before` decides for those with the same key. If keys are spread evenly, the search
/// begins where the key is expected.
fn partition_keys<S: Sorted, P>(
    places: &[P],
    key: u64,
    keys: &Range<u64>,
    key_of: impl Fn(&P) -> u64,
    mut before: impl FnMut(usize) -> bool,
) -> usize {
    let len = places.len();
    let key_at = |at: usize| key_of(&places[at]);
    if !S::EVEN {
        return partition(0..len, |at| match key_at(at).cmp(&key) {
            Ordering::Less => true,
            Ordering::Equal => before(at),
            Ordering::Greater => false,
        });
    }
    let mut at = partition_near(expected(key, keys, len), places, |place| key_of(place) < key);
    while at < len && key_at(at) == key && before(at) {
        at += 1;
    }
    at
}

/// Where a key is expected among `len` places, if `keys` are spread evenly over them.
pub(in crate::store) fn expected(key: u64, keys: &Range<u64>, len: usize) -> usize {
    let below = key.saturating_sub(keys.start);
    let all = keys.end.saturating_sub(keys.start);
    (below.min(all) * len as u64 / all.max(1)) as usize
}

/// The first place that is not `before`. Those that are come first. The places near the
/// guess are counted, which needs no branch that a processor could mispredict.
fn partition_near<P>(guess: usize, places: &[P], before: impl Fn(&P) -> bool) -> usize {
    const NEAR: usize = 12;
    let count = |places: &[P]| places.iter().map(|place| usize::from(before(place))).sum();
    let Some(last) = places.len().checked_sub(NEAR) else { return count(places) };
    let start = guess.saturating_sub(NEAR / 2).min(last);
    let end = start + NEAR;
    match start + count(&places[start..][..NEAR]) {
        at if at == start => places[..start].iter().rposition(before).map_or(0, |at| at + 1),
        // Keys that arrive in order, as those of a snapshot do, lie far beyond the guess.
        at if at == end && places.get(end + NEAR).is_some_and(&before) => {
            end + places[end..].partition_point(before)
        }
        at if at == end => end + places[end..].iter().take_while(|place| before(place)).count(),
        at => at,
    }
}

/// The first number in a range that is not `before`. Those that are come first.
pub(super) fn partition(mut range: Range<usize>, mut before: impl FnMut(usize) -> bool) -> usize {
    while !range.is_empty() {
        let middle = range.start + range.len() / 2;
        if before(middle) {
            range.start = middle + 1;
        } else {
            range.end = middle;
        }
    }
    range.start
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_search_gives_the_same_place_for_any_guess() {
        let all: [usize; 60] = core::array::from_fn(|at| at);
        for len in 0..all.len() {
            for wanted in 0..=len {
                for guess in 0..=len + 1 {
                    assert_eq!(partition_near(guess, &all[..len], |&at| at < wanted), wanted);
                }
            }
        }
    }
}
