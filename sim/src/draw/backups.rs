//! Draws whether a seed has backups.

use driftless_core::rng::Chance;

use crate::options::Options;

/// The accounts must keep all transfers, so no other client clears keyspaces, and no write is lost.
pub(super) fn draw(chance: &mut Chance, options: &mut Options) {
    let workload = &options.workload;
    let accounts_last =
        !workload.mixed_commands && workload.watchers == 0 && !options.may_lose_writes();
    if accounts_last && workload.users == 0 && chance.chance(1, 3) {
        options.workload.backups = chance.between(1, 2) as usize;
    }
}
