//! Draws the clients whose commands a model follows.

use driftless_core::rng::Rng;

use super::pick;
use crate::options::Options;

/// About two seeds of five get such clients, beside all that they have. In a seed of ten, they own
/// all keys, which leaves no room for clients that count on theirs.
pub(super) fn draw(rng: &mut Rng, options: &mut Options) {
    let workload = &mut options.workload;
    if rng.chance(1, 10) {
        workload.mixed_commands = true;
        workload.watchers = 0;
        workload.permanent_keys = 0;
        workload.transactions = 0;
    }
    if workload.mixed_commands || rng.chance(1, 3) {
        workload.modelled = pick(rng, &[1, 2, 2, 3]);
        if rng.chance(1, 4) {
            // With a limit that is so near, some scripts loop until they reach it.
            options.limits.script_steps = 30_000;
        }
    }
}
