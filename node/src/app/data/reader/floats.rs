//! A digest of the numbers in a document, which tolerates errors in their last digit.
//!
//! Redis may read a number of more than 15 digits as one of its neighbours. A hash of rounded
//! numbers would not help, because neighbours can lie on both sides of any boundary.

use xxhash_rust::xxh3::xxh3_64;

/// A float keeps any number of this many digits.
const EXACT_DIGITS: usize = 15;
/// The most floats by which a server misses a longer number.
const MISSED_FLOATS: u128 = 4;

#[derive(Debug, Default)]
pub(super) struct Floats {
    count: u64,
    /// The bits of each number, times a weight that depends on its place.
    sum: u128,
    /// What the long numbers may have added to the sum, or taken from it.
    error: u128,
}

impl Floats {
    pub(super) fn add(&mut self, float: f64) {
        let weight = u128::from(xxh3_64(&self.count.to_le_bytes()) as u32 | 1 << 31);
        self.count += 1;
        self.sum += weight * u128::from(float.to_bits());
        let text = format!("{float:e}");
        let digits = text.bytes().take_while(|byte| *byte != b'e').filter(u8::is_ascii_digit);
        if digits.count() > EXACT_DIGITS {
            self.error += weight * MISSED_FLOATS;
        }
    }

    pub(super) fn is_near(&self, other: &Self) -> bool {
        self.sum.abs_diff(other.sum) <= self.error.max(other.error)
    }
}
