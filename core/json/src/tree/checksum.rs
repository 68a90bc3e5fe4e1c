//! A hash of a text that follows from the hashes of its chunks, wherever it is cut.
//!
//! The bytes are the digits of a number, modulo 2^64. It finds faults, and resists no attacker.
//! Replicas compare it and snapshots hold it, so it is stored format.

/// Odd, so that the change of one byte always shows.
const BASE: u64 = 0x9E37_79B9_7F4A_7C15;

/// The weights of eight bytes. Their products do not wait for each other.
const WEIGHTS: [u64; 8] = {
    let mut weights = [0; 8];
    let mut at = 0;
    while at < 8 {
        weights[at] = BASE.wrapping_pow(7 - at as u32);
        at += 1;
    }
    weights
};

/// The checksum of a text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Checksum {
    number: u64,
    /// The base to the power of the text's length.
    shift: u64,
}

impl Checksum {
    /// That of some bytes.
    pub fn of(bytes: &[u8]) -> Self {
        Self { number: Self::extend(0, bytes), shift: BASE.wrapping_pow(bytes.len() as u32) }
    }

    /// Its value. That of the empty text is 0.
    pub fn number(self) -> u64 {
        self.number
    }

    /// The value for a text with more bytes, from its value without them.
    pub fn extend(mut number: u64, bytes: &[u8]) -> u64 {
        let (words, tail) = bytes.as_chunks::<8>();
        for word in words {
            let digits = word.iter().zip(WEIGHTS);
            let digits = digits.map(|(byte, weight)| u64::from(*byte).wrapping_mul(weight));
            let word = digits.fold(0, u64::wrapping_add);
            number = number.wrapping_mul(BASE.wrapping_pow(8)).wrapping_add(word);
        }
        tail.iter().fold(number, |sum, byte| sum.wrapping_mul(BASE).wrapping_add((*byte).into()))
    }

    /// That of this text with another one behind it.
    pub(super) fn then(self, next: Self) -> Self {
        let number = self.number.wrapping_mul(next.shift).wrapping_add(next.number);
        Self { number, shift: self.shift.wrapping_mul(next.shift) }
    }

    pub(super) fn then_byte(self, byte: u8) -> Self {
        self.then(Self { number: byte.into(), shift: BASE })
    }
}
