//! Random histories find the planted bugs that harm convergence, sums or the view.

extern crate std;

use super::model::{SEEDS, play};
use super::*;

#[test]
fn random_histories_find_planted_bugs() {
    for bug in [
        Bug::MissingIsNew,
        Bug::RemovalForgotten,
        Bug::BatchClosesGap,
        Bug::TimeFromClockAlone,
        Bug::TypesMix,
        Bug::MissingIsRemoved,
    ] {
        let fails = |seed| std::panic::catch_unwind(|| play(seed, bug)).is_err();
        assert!((0..SEEDS).any(fails), "no history fails with {bug:?}");
    }
}
