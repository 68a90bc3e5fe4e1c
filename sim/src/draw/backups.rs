//! Draws whether a seed has backups.

use driftless_core::rng::Rng;

use crate::options::Options;

/// The accounts must keep all transfers, so no other client clears keyspaces.
pub(super) fn draw(rng: &mut Rng, options: &mut Options) {
    if !super::clears_all(&options.workload) && rng.chance(1, 5) {
        options.workload.backups = rng.between(1, 2) as usize;
    }
}
