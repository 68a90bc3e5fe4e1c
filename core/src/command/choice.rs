//! Random choices among the elements of a collection.
//!
//! A choice is one of ranks, and depends on a random number alone. So all replicas choose the same
//! elements.

use alloc::collections::BTreeSet;

use crate::rng::{Rng, Seed};
use crate::store::Items;

/// Bytes of a reply that repeats elements. Without a limit, one small command could fill the
/// memory.
const MAX_BYTES: usize = 256 << 20;

/// Refuses to repeat the elements of a collection `count` times if the reply would be too long.
pub(super) fn check_repeats(items: Items<'_>, count: usize) -> Result<(), &'static str> {
    // Each element also has a line with its length.
    let each = items.bytes() / items.len().max(1) + 8;
    if count > MAX_BYTES / each {
        return Err("ERR the answer would have more than 256 MB");
    }
    Ok(())
}

/// `count` of `len` ranks, which may repeat.
pub(super) fn any(len: usize, count: usize, number: u64) -> impl ExactSizeIterator<Item = usize> {
    let mut rng = rng(number);
    (0..count).map(move |_| rng.up_to(len as u64 - 1) as usize)
}

/// `count` different ones of `len` ranks, in order; all of them if there are no more. (Bentley and
/// Floyd, "A sample of brilliance", 1987.)
pub(super) fn different(len: usize, count: usize, number: u64) -> BTreeSet<usize> {
    let mut rng = rng(number);
    let mut chosen = BTreeSet::new();
    for last in len.saturating_sub(count)..len {
        let rank = rng.up_to(last as u64) as usize;
        if !chosen.insert(rank) {
            chosen.insert(last);
        }
    }
    chosen
}

fn rng(number: u64) -> Rng {
    Rng::new(Seed::from_number(number), 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_rank_is_chosen_about_as_often() {
        let mut found = [0; 10];
        for number in 0..3000 {
            let ranks = different(10, 3, number);
            assert_eq!(ranks.len(), 3);
            for rank in ranks.into_iter().chain(any(10, 3, number)) {
                found[rank] += 1;
            }
        }
        assert!(found.iter().all(|&times| (1600..2000).contains(&times)), "{found:?}");
        assert!(different(4, 9, 1).into_iter().eq(0..4));
    }
}
