//! Draws whether the clients of a seed use scripts.

use driftless_core::rng::Chance;

use super::pick;
use crate::options::Options;

/// About a seed of five gets scripts. The model of mixed commands cannot follow them, and a lost
/// write would give a lock to a second holder.
pub(super) fn draw(chance: &mut Chance, options: &mut Options) {
    if !options.workload.mixed_commands && !options.may_lose_writes() && chance.chance(1, 4) {
        options.workload.scripts = pick(chance, &[5, 30]);
        options.limits.script_steps = 30_000;
    }
}
