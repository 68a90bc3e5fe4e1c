//! Draws whether a seed has clients that cache keys with CLIENT TRACKING.

use driftless_core::rng::Chance;

use crate::options::Options;

/// Their counters must never fall, so no other client clears keyspaces, and no write is lost.
pub(super) fn draw(chance: &mut Chance, options: &mut Options) {
    let workload = &options.workload;
    let counters_last =
        !workload.mixed_commands && workload.watchers == 0 && !options.may_lose_writes();
    if counters_last && workload.users == 0 && chance.chance(1, 4) {
        options.workload.caches = chance.between(2, 5) as usize;
    }
}
