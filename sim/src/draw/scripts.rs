//! Draws whether the clients of a seed use scripts.

use driftless_core::rng::Chance;

use super::pick;
use crate::options::Options;

/// About a seed of five gets scripts. The model of mixed commands cannot follow them.
pub(super) fn draw(chance: &mut Chance, options: &mut Options) {
    if !options.workload.mixed_commands && chance.chance(1, 5) {
        add(chance, options);
    }
}

/// Lets the clients use scripts.
pub(super) fn add(chance: &mut Chance, options: &mut Options) {
    options.workload.scripts = pick(chance, &[5, 30]);
    options.limits.script_steps = 30_000;
}
