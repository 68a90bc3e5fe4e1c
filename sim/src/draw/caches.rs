//! Draws whether a seed has clients that track the keys of the model, and hear their notifications.

use driftless_core::rng::Rng;

use crate::options::Options;

/// Two of five seeds with modelled clients have them.
pub(super) fn draw(rng: &mut Rng, options: &mut Options) {
    if options.workload.modelled > 0 && rng.chance(2, 5) {
        options.workload.caches = rng.between(1, 3) as usize;
    }
}
