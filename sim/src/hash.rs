//! One hash of all inputs and outputs of every turn.

use xxhash_rust::xxh3::xxh3_64;

use crate::check::hash::mix;

/// A running hash. Two runs with equal hashes saw the same bytes in the same order.
#[derive(Debug, Default)]
pub struct TraceHash {
    state: u64,
}

/// Hash of some bytes, so that they can be added again without being read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ByteHash(u64);

impl TraceHash {
    /// Adds a number, with a tag that tells what it is.
    #[inline]
    pub fn number(&mut self, tag: u8, value: u64) {
        self.state = mix((self.state ^ u64::from(tag)).rotate_left(23) ^ value);
    }

    /// Adds bytes, with a tag and two small numbers that tell whose they are.
    #[inline]
    pub fn bytes(&mut self, tag: u8, whose: (u32, u32), bytes: &[u8]) -> ByteHash {
        let sum = ByteHash(xxh3_64(bytes));
        self.again(tag, whose, sum);
        sum
    }

    /// Adds bytes that were added before, by their hash.
    #[inline]
    pub(crate) fn again(&mut self, tag: u8, whose: (u32, u32), sum: ByteHash) {
        self.number(tag, u64::from(whose.0) << 32 | u64::from(whose.1));
        self.number(tag, sum.0);
    }

    /// The hash of everything so far.
    pub fn value(&self) -> u64 {
        self.state
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_bit_changes_the_hash() {
        let run = |at: u64, tag: u8, number: u64, byte: u8| {
            let mut hash = TraceHash::default();
            for turn in 0..5_000 {
                let odd = turn == at;
                hash.number(2 + u8::from(odd) * tag, turn ^ (u64::from(odd) * number));
                hash.bytes(2, (1, 2), &[turn as u8, u8::from(odd) * byte]);
            }
            hash.value()
        };
        let usual = run(17, 0, 0, 0);
        assert_eq!(run(4_999, 0, 0, 0), usual);
        for at in [0, 17, 4_999] {
            assert_ne!(run(at, 1, 0, 0), usual, "another tag");
            assert_ne!(run(at, 0, 0, 1), usual, "another byte");
            for bit in 0..64 {
                assert_ne!(run(at, 0, 1 << bit, 0), usual, "bit {bit} of a number");
            }
        }
    }
}
