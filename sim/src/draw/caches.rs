//! Draws whether a seed has clients that track the keys of the model, and hear their notifications.

use driftless_core::rng::Chance;

use crate::options::Options;

/// Two of five seeds with modelled clients have them.
pub(super) fn draw(chance: &mut Chance, options: &mut Options) {
    if options.workload.modelled > 0 && chance.chance(2, 5) {
        options.workload.caches = chance.between(1, 3) as usize;
    }
}
