//! Draws whether a seed has backups.

use driftless_core::rng::Chance;

use crate::options::Options;

/// The accounts must keep all transfers, so no other client clears keyspaces.
pub(super) fn draw(chance: &mut Chance, options: &mut Options) {
    if !super::clears_all(&options.workload) && chance.chance(1, 5) {
        options.workload.backups = chance.between(1, 2) as usize;
    }
}
