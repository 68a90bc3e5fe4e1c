//! Draws whether the workers of a seed use a stream.

use driftless_core::rng::Rng;

use crate::options::Options;

/// One of eight seeds that could have workers on lists, and have none, gets workers on a stream.
pub(super) fn draw(rng: &mut Rng, options: &mut Options) {
    let is_taken = super::clears_all(&options.workload) || options.workload.workers > 0;
    if !is_taken && rng.chance(1, 8) {
        options.workload.workers = 6;
        options.workload.stream = true;
    }
}
