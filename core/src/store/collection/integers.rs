//! A medium set of integers without sign. Each takes as many bytes as the largest one needs.
//!
//! **Invariant: every result is that of [`Medium`] with the same members.** So the numbers are in
//! the order of the hashes of their texts, and replicas need not agree on the form.

use alloc::boxed::Box;
use core::cmp::Ordering;

use once_cell::race::OnceBox;
use xxhash_rust::xxh3::xxh3_128;

use crate::store::Type;
use crate::store::collection::large::key_of;
use crate::store::collection::medium::Medium;
use crate::store::collection::{Item, Layout};
use crate::store::tree::{Hashed, Sequence, Sorted as _, expected};

/// A search guesses this often before it bisects, because the hashes may be spread unevenly.
const GUESSES: usize = 6;

/// In tests, only sets with this seed make a [copy](Integers::lent). So all other tests show that
/// this crate needs none.
pub(super) const LENDING_SEED: u64 = 0x1E4D;

/// Members that are the shortest decimal text of a `u64`.
#[derive(Clone, Debug)]
pub(super) struct Integers {
    /// Big-endian numbers. All have one length, so their page needs no slots.
    pub(super) numbers: Sequence,
    /// The sum of the lengths of their texts.
    pub(super) bytes: usize,
    /// The sum of the hashes of their texts.
    pub(super) sum: u128,
    // A whole `Layout` would make every large collection larger.
    seed: u64,
    page: usize,
    lent: OnceBox<Medium>,
}

impl Integers {
    pub(super) fn new(Layout { seed, page, .. }: Layout) -> Self {
        let numbers = Sequence::new(2 * page);
        Self { numbers, bytes: 0, sum: 0, seed, page, lent: OnceBox::new() }
    }

    /// Whether a member may be put. The limit is that of [`Medium::takes`].
    pub(super) fn takes(&self, member: &[u8]) -> bool {
        self.numbers.len() <= self.page / 8 && parse(member).is_some()
    }

    pub(super) fn contains(&self, member: &[u8]) -> bool {
        self.search(key_of(member, self.seed), member).is_ok()
    }

    /// The members from a rank on.
    pub(super) fn members(&self, from: usize) -> impl Iterator<Item = Item<'_>> {
        let len = self.numbers.len();
        self.numbers.walk(from.min(len)..len).map(|(_, stored)| text_of(stored))
    }

    /// The members with their hashes, from a hash on.
    pub(super) fn by_hash(&self, from: u64) -> impl Iterator<Item = (u64, Item<'_>)> {
        let (Ok(rank) | Err(rank)) = self.search(from, b"");
        self.members(rank).map(|member| (key_of(&member, self.seed), member))
    }

    /// Adds a member that the set [takes](Self::takes), if `wanted` returns true for the old one.
    #[inline(never)]
    pub(super) fn put_if(
        &mut self,
        member: &[u8],
        wanted: impl FnOnce(Option<&[u8]>) -> bool,
    ) -> bool {
        let found = self.search(key_of(member, self.seed), member);
        let is_wanted = wanted(found.is_ok().then_some(member));
        if is_wanted && let Err(rank) = found {
            self.insert(rank, member);
        }
        is_wanted
    }

    /// Removes a member. Returns whether it was there.
    pub(super) fn remove(&mut self, member: &[u8]) -> bool {
        let Ok(rank) = self.search(key_of(member, self.seed), member) else { return false };
        self.numbers.remove(&self.numbers.place(rank));
        self.bytes -= member.len();
        self.sum = self.sum.wrapping_sub(xxh3_128(member));
        self.lent = OnceBox::new();
        true
    }

    /// The same set as text.
    pub(super) fn to_medium(&self) -> Medium {
        let layout = Layout { seed: self.seed, page: self.page, packed: 0 };
        // A new sum would hide corrupt members from the next scrub.
        let mut medium = Medium { sum: self.sum, ..Medium::new(Type::Set, layout) };
        for (rank, stored) in self.numbers.few().enumerate() {
            medium.items.insert_at(rank, &text_of(stored));
        }
        medium
    }

    /// A copy as text, for other crates that borrow items. It lasts until the next change.
    #[cold]
    pub(super) fn lent(&self) -> &Medium {
        assert!(!cfg!(test) || self.seed == LENDING_SEED, "a set is read without a copy");
        self.lent.get_or_init(|| Box::new(self.to_medium()))
    }

    /// Panics if an invariant is violated.
    pub(super) fn check(&self) {
        self.numbers.check();
        let medium = self.to_medium();
        medium.check();
        assert_eq!(self.bytes, medium.items.bytes(), "the texts have another length");
    }

    /// The rank of a member with this hash, or else the rank that it would get.
    fn search(&self, hash: u64, member: &[u8]) -> Result<usize, usize> {
        let mut ranks = 0..self.numbers.len();
        let mut hashes = 0..1 << Hashed::KEY_BITS;
        let mut step = 0;
        while !ranks.is_empty() {
            // Each step writes digits, so there should be few. Snapshots add members in order.
            let rank = match step {
                0 => ranks.end - 1,
                1..=GUESSES => ranks.start + expected(hash, &hashes, ranks.len()),
                _ => ranks.start + ranks.len() / 2,
            };
            let other = text_of(self.numbers.get(rank).expect("the rank is in the set"));
            let its_hash = key_of(&other, self.seed);
            match (its_hash, &*other).cmp(&(hash, member)) {
                Ordering::Less => (ranks.start, hashes.start) = (rank + 1, its_hash),
                Ordering::Equal => return Ok(rank),
                Ordering::Greater => (ranks.end, hashes.end) = (rank, its_hash + 1),
            }
            step += 1;
        }
        Err(ranks.start)
    }

    fn insert(&mut self, rank: usize, member: &[u8]) {
        let number = parse(member).expect("the set takes the member");
        let old = self.numbers.get(0).map_or(1, <[u8]>::len);
        let width = old.max(8 - number.leading_zeros() as usize / 8);
        if width > old {
            let narrow = core::mem::replace(&mut self.numbers, Sequence::new(2 * self.page));
            for (rank, stored) in narrow.few().enumerate() {
                self.numbers.insert_at(rank, &number_of(stored).to_be_bytes()[8 - width..]);
            }
        }
        self.numbers.insert_at(rank, &number.to_be_bytes()[8 - width..]);
        self.bytes += member.len();
        self.sum = self.sum.wrapping_add(xxh3_128(member));
        self.lent = OnceBox::new();
    }
}

/// The member for a stored number.
#[inline]
pub(super) fn text_of(stored: &[u8]) -> Item<'_> {
    Item::of_number(number_of(stored))
}

fn number_of(stored: &[u8]) -> u64 {
    stored.iter().fold(0, |number, &byte| number << 8 | u64::from(byte))
}

/// The number that has exactly this text.
fn parse(member: &[u8]) -> Option<u64> {
    let ([b'0'] | [b'1'..=b'9', ..]) = member else { return None };
    member.iter().try_fold(0_u64, |number, &digit| {
        number.checked_mul(10)?.checked_add(char::from(digit).to_digit(10)?.into())
    })
}
