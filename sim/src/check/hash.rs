//! A fast hash with a fixed definition. With it, checkers remember 8 bytes of each entry.

use xxhash_rust::xxh3::xxh3_64;

const LEFT: u64 = 0x9e37_79b9_7f4a_7c15;
const RIGHT: u64 = 0xd6e8_feb8_6659_fd93;

/// A 64-bit hash. It is never 0, which callers use for "unknown".
pub(crate) fn of_bytes(bytes: &[u8]) -> u64 {
    xxh3_64(bytes).max(1)
}

/// A 64-bit hash of a digest. It is never 0.
pub(crate) fn of_digest(digest: u128) -> u64 {
    fold((digest >> 64) as u64 ^ LEFT, digest as u64 ^ RIGHT).max(1)
}

/// A number that looks random, for each number and stream.
pub(crate) fn scatter(number: u64, stream: u64) -> u64 {
    fold(fold(number ^ LEFT, RIGHT ^ stream), LEFT)
}

/// Scrambles a number: every bit of the result depends on every bit of the input.
#[inline]
pub(crate) fn mix(number: u64) -> u64 {
    fold(number ^ LEFT, RIGHT)
}

/// Folds both halves of a 128-bit product into one. Every input bit affects every output bit,
/// except the lowest bit of `right`.
#[inline]
fn fold(left: u64, right: u64) -> u64 {
    let product = u128::from(left ^ (left >> 32)) * u128::from(right | 1);
    (product as u64) ^ ((product >> 64) as u64) ^ left.rotate_left(23)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    #[test]
    fn different_bytes_hash_differently() {
        let mut seen = BTreeSet::new();
        let mut bytes = Vec::new();
        for length in 0..40 {
            for flipped in 0..length * 8 {
                bytes.clear();
                bytes.resize(length, 0);
                bytes[flipped / 8] ^= 1 << (flipped % 8);
                assert!(seen.insert(super::of_bytes(&bytes)), "length {length} bit {flipped}");
            }
        }
        assert!(seen.insert(super::of_bytes(&[])));
    }
}
