//! Random numbers: one `ChaCha8` stream for each purpose, so that a new draw in one place does not
//! change another.

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng as _, SeedableRng as _};

/// The seed of all randomness of an engine or a membership state machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Seed(pub [u8; 32]);

impl Seed {
    /// Derives a seed from a number, for tests and simulations.
    pub fn from_number(number: u64) -> Self {
        let mut bytes = [0; 32];
        ChaCha8Rng::seed_from_u64(number).fill_bytes(&mut bytes);
        Self(bytes)
    }
}

/// A stream of random numbers for one purpose.
#[derive(Clone, Debug)]
pub struct Rng(ChaCha8Rng);

impl Rng {
    /// Stream number `purpose` of `seed`.
    pub fn new(seed: Seed, purpose: u64) -> Self {
        let mut rng = ChaCha8Rng::from_seed(seed.0);
        rng.set_stream(purpose);
        Self(rng)
    }

    /// Sixty-four random bits.
    pub fn bits(&mut self) -> u64 {
        self.0.next_u64()
    }

    /// A number in `0..=most`. The range includes `max`, so it cannot be empty.
    pub fn up_to(&mut self, max: u64) -> u64 {
        // The bias of a 128-bit product is below 2^-64 for each value, which is negligible.
        ((u128::from(self.bits()) * (u128::from(max) + 1)) >> 64) as u64
    }

    /// A number in `least..=most`.
    pub fn between(&mut self, min: u64, max: u64) -> u64 {
        assert!(min <= max, "the range must not be empty");
        min + self.up_to(max - min)
    }

    /// True with a probability of `parts` / `whole`.
    pub fn chance(&mut self, parts: u64, whole: u64) -> bool {
        assert!(whole > 0, "`whole` must not be 0");
        self.up_to(whole - 1) < parts
    }
}
