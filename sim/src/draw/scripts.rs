//! Draws whether the clients of a seed use scripts.

use driftless_core::rng::Rng;

use super::pick;
use crate::options::Options;

/// About a seed of five gets scripts. The model of mixed commands cannot follow them.
pub(super) fn draw(rng: &mut Rng, options: &mut Options) {
    if !options.workload.mixed_commands && rng.chance(1, 5) {
        add(rng, options);
    }
}

/// Lets the clients use scripts.
pub(super) fn add(rng: &mut Rng, options: &mut Options) {
    options.workload.scripts = pick(rng, &[5, 30]);
    options.limits.script_steps = 30_000;
}
