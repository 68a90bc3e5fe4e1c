//! From elements to registers, and from registers to a count.
//!
//! The hash of an element chooses a register. Its *rank* is the place of the first set bit in the
//! rest of the hash. Each register keeps the highest rank. The estimate is the improved raw
//! estimator of Otmar Ertl (arXiv:1702.01284), as in Redis.

/// The bits of a hash that choose the register.
const PRECISION: u32 = 14;
pub(super) const REGISTERS: usize = 1 << PRECISION;
/// The rank of a hash whose other bits are all zero.
const MAX_RANK: usize = 64 - PRECISION as usize + 1;

/// The register of an element, and its rank.
pub(super) fn register_of(element: &[u8]) -> (usize, u8) {
    let hash = murmur_hash_64a(element, 0xADC8_3B19);
    let rest = hash >> PRECISION | 1 << (MAX_RANK - 1);
    (hash as usize % REGISTERS, rest.trailing_zeros() as u8 + 1)
}

/// The estimated number of elements, from the ranks of all registers.
#[expect(clippy::cast_precision_loss, reason = "the number of registers is small")]
pub(super) fn estimate(ranks: &[u8]) -> i64 {
    // Most ranks are equal. With one table, each increment would wait for the one before it.
    let mut tables = [[0_u32; 64]; 8];
    for ranks in ranks.as_chunks::<8>().0 {
        for (counts, rank) in tables.iter_mut().zip(ranks) {
            counts[usize::from(rank % 64)] += 1;
        }
    }
    let all = REGISTERS as f64;
    let count = |rank: usize| f64::from(tables.iter().map(|counts| counts[rank]).sum::<u32>());
    let highest = all * tau((all - count(MAX_RANK)) / all);
    let middle = (1..MAX_RANK).rev().fold(highest, |sum, rank| f64::midpoint(sum, count(rank)));
    let alpha = 0.5 / core::f64::consts::LN_2;
    libm::round(alpha * all * all / (middle + all * sigma(count(0) / all))) as i64
}

/// The correction for registers that are still 0. `share` is their part of all.
#[expect(clippy::float_cmp, reason = "the series ends when it changes no more")]
fn sigma(share: f64) -> f64 {
    if share == 1.0 {
        return f64::INFINITY;
    }
    let mut power = share;
    let mut weight = 1.0;
    let mut sum = share;
    loop {
        power *= power;
        let next = sum + power * weight;
        if next == sum {
            return sum;
        }
        sum = next;
        weight *= 2.0;
    }
}

/// The correction for registers with the highest rank. `share` is the part of the others.
#[expect(clippy::float_cmp, reason = "the series ends when it changes no more")]
fn tau(share: f64) -> f64 {
    if share == 0.0 || share == 1.0 {
        return 0.0;
    }
    let mut root = share;
    let mut weight = 1.0;
    let mut sum = 1.0 - share;
    loop {
        root = libm::sqrt(root);
        weight *= 0.5;
        let next = sum - (1.0 - root) * (1.0 - root) * weight;
        if next == sum {
            return sum / 3.0;
        }
        sum = next;
    }
}

/// The 64-bit hash of Austin Appleby. The format of the value fixes it.
fn murmur_hash_64a(bytes: &[u8], seed: u64) -> u64 {
    const FACTOR: u64 = 0xC6A4_A793_5BD1_E995;
    let fold = |number: u64| number ^ number >> 47;
    let (words, rest) = bytes.as_chunks();
    let mut hash = seed ^ (bytes.len() as u64).wrapping_mul(FACTOR);
    for word in words {
        let mixed = fold(u64::from_le_bytes(*word).wrapping_mul(FACTOR)).wrapping_mul(FACTOR);
        hash = (hash ^ mixed).wrapping_mul(FACTOR);
    }
    if !rest.is_empty() {
        let last = rest.iter().rev().fold(0, |last, byte| last << 8 | u64::from(*byte));
        hash = (hash ^ last).wrapping_mul(FACTOR);
    }
    fold(fold(hash).wrapping_mul(FACTOR))
}
