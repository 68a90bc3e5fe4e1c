//! Numbers that reads have derived from the bytes of values, kept for the next such read.
//!
//! **Invariant: no reply depends on the memo.** It is in no snapshot or digest.

use alloc::vec::Vec;
use core::cell::RefCell;

use xxhash_rust::xxh3::xxh3_128_with_seed;

use crate::store::Store;

/// The values whose numbers a store keeps.
const KEPT: usize = 32;

/// The latest numbers, each after the hash of its bytes.
#[derive(Debug, Default)]
pub(super) struct Memo(RefCell<Vec<(u128, i64)>>);

impl Store {
    /// The result of `derive` for some bytes. All callers must derive the same from equal bytes.
    pub(crate) fn memoized<E>(
        &self,
        bytes: &[u8],
        derive: impl FnOnce() -> Result<i64, E>,
    ) -> Result<i64, E> {
        // With the secret seed, no client can choose values that collide.
        let hash = xxh3_128_with_seed(bytes, self.tables[0].layout.seed);
        let mut kept = self.memo.0.borrow_mut();
        if let Some((_, number)) = kept.iter().find(|(other, _)| *other == hash) {
            return Ok(*number);
        }
        let number = derive()?;
        kept.truncate(KEPT - 1);
        kept.insert(0, (hash, number));
        Ok(number)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_latest_values_are_not_derived_again() {
        let store = Store::new(7);
        let number_of = |value: usize, derived| store.memoized(&value.to_le_bytes(), || derived);
        assert_eq!(number_of(0, Err("wrong")), Err("wrong"));
        for value in 0..=KEPT {
            assert_eq!(number_of(value, Ok(1)), Ok(1));
        }
        assert_eq!(number_of(KEPT, Ok(2)), Ok(1));
        assert_eq!(number_of(0, Ok(2)), Ok(2));
    }
}
