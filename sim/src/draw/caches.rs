//! Draws whether a seed has clients that cache keys with CLIENT TRACKING.

use driftless_core::rng::Chance;

use crate::options::Options;

/// Their counters must never fall, so no other client clears keyspaces.
pub(super) fn draw(chance: &mut Chance, options: &mut Options) {
    if !super::clears_all(&options.workload) && chance.chance(1, 7) {
        options.workload.caches = chance.between(2, 5) as usize;
    }
}
