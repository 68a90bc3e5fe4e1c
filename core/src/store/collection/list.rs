//! A large list.
//!
//! Its hash is `h(0) + h(1) r + h(2) r^2 + ...` modulo 2^128, where `h(n)` is the hash of element
//! `n`. So it depends on the order, and a push or a pop at either end takes a few multiplications.

use core::ops::Range;

use xxhash_rust::xxh3::xxh3_128;

use crate::store::Pass;
use crate::store::tree::Sequence;

/// The base of the hash: odd, so that it has an inverse.
const BASE: u128 = 0x9E37_79B9_7F4A_7C15_F39C_C060_5CED_C835;
const INVERSE: u128 = inverse(BASE);

/// The inverse of an odd number modulo 2^128. Each step doubles the number of right bits.
const fn inverse(number: u128) -> u128 {
    let mut found = number;
    let mut bits = 3;
    while bits < 128 {
        found = found.wrapping_mul(2_u128.wrapping_sub(number.wrapping_mul(found)));
        bits *= 2;
    }
    found
}

/// The elements of a large list.
#[derive(Clone, Debug)]
pub(super) struct List {
    items: Sequence,
    sum: u128,
    /// The base to the power of the number of elements.
    power: u128,
}

impl List {
    pub(super) fn new(page: usize) -> Self {
        Self { items: Sequence::new(page), sum: 0, power: 1 }
    }

    pub(super) fn items(&self) -> &Sequence {
        &self.items
    }

    pub(super) fn defragment(&mut self, pass: &mut Pass) {
        self.items.defragment(pass);
    }

    pub(super) fn into_items(self) -> Sequence {
        self.items
    }

    pub(super) fn sum(&self) -> u128 {
        self.sum
    }

    pub(super) fn recompute_sum(&self) -> u128 {
        self.hash_of(0..self.items.len())
    }

    /// The elements from a rank on, each with the factor of its hash.
    pub(super) fn factors(&self, from: usize) -> impl Iterator<Item = (&[u8], u128)> {
        let mut factor = self.power_of(from);
        self.items.walk(from..self.items.len()).map(move |(_, item)| {
            let own = factor;
            factor = factor.wrapping_mul(BASE);
            (item, own)
        })
    }

    pub(super) fn set_sum(&mut self, sum: u128) {
        self.sum = sum;
    }

    /// Replaces an element, but not its part of the hash.
    pub(super) fn spoil(&mut self, rank: usize, item: &[u8]) {
        self.items.replace(&self.items.place(rank), item);
    }

    /// Inserts an element. Those from `rank` on move up.
    pub(super) fn insert(&mut self, rank: usize, item: &[u8]) {
        let (before, behind) = self.parts(rank..rank, 0);
        self.items.insert_at(rank, item);
        self.power = self.power.wrapping_mul(BASE);
        self.join(before, xxh3_128(item).wrapping_add(behind.wrapping_mul(BASE)), rank);
    }

    /// Inserts several elements, and hashes the rest of the list only once.
    pub(super) fn insert_all(&mut self, rank: usize, items: &[&[u8]]) {
        let (before, behind) = self.parts(rank..rank, 0);
        (rank..).zip(items).for_each(|(at, item)| self.items.insert_at(at, item));
        let shift = power(BASE, items.len());
        self.power = self.power.wrapping_mul(shift);
        let inserted = self.hash_of(rank..rank + items.len());
        self.join(before, inserted.wrapping_add(behind.wrapping_mul(shift)), rank);
    }

    /// Replaces an element.
    pub(super) fn replace(&mut self, rank: usize, item: &[u8]) {
        let old = xxh3_128(self.items.get(rank).expect("the element exists"));
        self.items.replace(&self.items.place(rank), item);
        let change = xxh3_128(item).wrapping_sub(old);
        self.sum = self.sum.wrapping_add(change.wrapping_mul(self.power_of(rank)));
    }

    /// Removes a range of elements, and returns them.
    pub(super) fn cut(&mut self, ranks: Range<usize>) -> Self {
        let sum = self.hash_of(ranks.clone());
        let (before, behind) = self.parts(ranks.clone(), sum);
        let items = self.items.cut(ranks.clone());
        self.power = self.power.wrapping_mul(power(INVERSE, ranks.len()));
        self.join(before, behind, ranks.start);
        Self { items, sum, power: power(BASE, ranks.len()) }
    }

    /// Removes the elements at these ranks, which must rise. Hashes only the elements between the
    /// first and the last rank, and the shorter end of the list.
    pub(super) fn remove_each(&mut self, ranks: &[usize]) {
        let (Some(&first), Some(&last)) = (ranks.first(), ranks.last()) else { return };
        let end = last + 1;
        let kept = last + 1 - first - ranks.len();
        let (before, behind) = self.parts(first..end, self.hash_of(first..end));
        ranks.iter().rev().for_each(|&rank| self.items.remove(&self.items.place(rank)));
        self.power = self.power.wrapping_mul(power(INVERSE, ranks.len()));
        let between = self.hash_of(first..first + kept);
        let rest = between.wrapping_add(behind.wrapping_mul(power(BASE, kept)));
        self.join(before, rest, first);
    }

    /// The hashes of the elements before and after a range, each as if they were a whole list.
    /// `within` is the hash of the range itself. Only the shorter side is hashed.
    fn parts(&self, ranks: Range<usize>, within: u128) -> (u128, u128) {
        let len = self.items.len();
        if ranks.start <= len - ranks.end {
            let before = self.hash_of(0..ranks.start);
            let rest = self.sum.wrapping_sub(before).wrapping_mul(power(INVERSE, ranks.start));
            (before, rest.wrapping_sub(within).wrapping_mul(power(INVERSE, ranks.len())))
        } else {
            let behind = self.hash_of(ranks.end..len);
            let rest = within.wrapping_add(behind.wrapping_mul(power(BASE, ranks.len())));
            (self.sum.wrapping_sub(rest.wrapping_mul(self.power_of(ranks.start))), behind)
        }
    }

    /// Sets the hash of the list from the hashes of two parts. The second part begins at `rank`.
    fn join(&mut self, before: u128, behind: u128, rank: usize) {
        self.sum = before.wrapping_add(behind.wrapping_mul(self.power_of(rank)));
    }

    /// The base to the power of a rank. Quick for ranks near either end.
    fn power_of(&self, rank: usize) -> u128 {
        let behind = self.items.len() - rank;
        if rank < behind {
            power(BASE, rank)
        } else {
            self.power.wrapping_mul(power(INVERSE, behind))
        }
    }

    /// The hash of a range of elements, as if it were a list.
    fn hash_of(&self, ranks: Range<usize>) -> u128 {
        let hashes = self.items.walk(ranks).rev().map(|(_, item)| xxh3_128(item));
        hashes.fold(0, |sum, hash| hash.wrapping_add(sum.wrapping_mul(BASE)))
    }
}

fn power(base: u128, exponent: usize) -> u128 {
    base.wrapping_pow(u32::try_from(exponent).expect("a list has fewer than 2^32 elements"))
}
