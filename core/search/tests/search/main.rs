//! Tables of definitions and queries, and comparisons with simpler implementations.

mod aggregates;
mod alterations;
mod damage;
mod distances;
mod limits;
mod model;
mod neighbours;
mod orders;
mod statistics;
mod stems;
mod store;
mod tables;

use std::panic::{AssertUnwindSafe, catch_unwind};

/// A linear congruential generator.
struct Dice(u64);

impl Dice {
    fn below(&mut self, end: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.0 >> 33) as usize % end
    }

    fn one_in(&mut self, count: usize) -> bool {
        self.below(count) == 0
    }

    fn pick<T: Copy>(&mut self, items: &[T]) -> T {
        items[self.below(items.len())]
    }

    /// From `min` to `max` items.
    fn some<T>(&mut self, min: usize, max: usize, item: impl Fn(&mut Self) -> T) -> Vec<T> {
        (0..min + self.below(max - min + 1)).map(|_| item(self)).collect()
    }
}

/// Runs a test with each seed. A failure names its seed, which is the same in each run.
fn each_seed(seeds: u64, test: impl Fn(&mut Dice)) {
    for seed in 0..seeds {
        let dice = &mut Dice(seed.wrapping_mul(0x9E37_79B9_7F4A_7C15));
        let outcome = catch_unwind(AssertUnwindSafe(|| test(dice)));
        assert!(outcome.is_ok(), "seed {seed} fails: cargo test -p driftless-search");
    }
}
