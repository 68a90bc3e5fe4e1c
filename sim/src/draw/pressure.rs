//! Draws whether the nodes of a seed run short of memory and disk.

use driftless_core::rng::Chance;
use driftless_core::room::Policy;

use super::pick;
use crate::fault::Fault;
use crate::options::{Options, Pressure};
use crate::queue::MS;

/// About a seed of six gets full nodes. Only the model of mixed commands can follow an eviction, so
/// half of the seeds with that workload evict, and no others.
pub(super) fn draw(chance: &mut Chance, options: &mut Options) {
    let evicts = options.workload.mixed_commands && chance.chance(1, 2);
    if !options.is_calm() && (evicts || chance.chance(1, 8)) {
        let policy = if evicts { pick(chance, &Policy::ALL[..7]) } else { Policy::NoEviction };
        options.pressure = Some(Pressure { policy, period: pick(chance, &[100, 500, 2_000]) * MS });
        if evicts {
            // The checkers need a corrupted key to stay. Its removal would change the digest.
            options.faults.weights[Fault::MemoryCorruption as usize] = 0;
        }
    }
}
