//! Draws whether the nodes of a seed run short of memory and disk.

use driftless_core::headroom::Policy;
use driftless_core::rng::Rng;

use super::pick;
use crate::fault::Fault;
use crate::hardware::queue::MS;
use crate::options::{Options, Pressure};

/// The policies that evict only keys with a deadline.
pub(super) const VOLATILE: [Policy; 4] =
    [Policy::VolatileLru, Policy::VolatileLfu, Policy::VolatileRandom, Policy::VolatileTtl];

/// Gives the nodes limits, and one of some policies.
pub(super) fn add(rng: &mut Rng, policies: &[Policy], options: &mut Options) {
    let policy = pick(rng, policies);
    let period = pick(rng, &[100, 500, 2_000]) * MS;
    options.pressure = Some(Pressure { policy, period });
}

/// About a seed of six gets full nodes. Half of the seeds with mixed commands evict by any policy.
/// In other seeds, checkers need keys that stay, so only keys with a deadline may be evicted.
pub(super) fn draw(rng: &mut Rng, options: &mut Options) {
    let evicts = options.workload.mixed_commands && rng.chance(1, 2);
    if !options.is_calm() && (evicts || rng.chance(1, 8)) {
        let policies = match (evicts, rng.chance(1, 2)) {
            (true, _) => &Policy::ALL[..7],
            (false, true) => &VOLATILE,
            (false, false) => &[Policy::NoEviction][..],
        };
        add(rng, policies, options);
        if evicts {
            // These clients bring hot and cold keys, and hear of evictions.
            options.workload.caches = options.workload.caches.max(1);
            // The checkers need a corrupted key to stay. Its removal would change the digest.
            options.faults.weights[Fault::MemoryCorruption as usize] = 0;
        }
    }
}
