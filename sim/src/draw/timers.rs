//! Draws whether a seed has a client that sets timers.

use driftless_core::rng::Rng;

use crate::options::Options;

/// All seeds with full nodes get one, and a third of the others, unless some client flushes.
pub(super) fn draw(rng: &mut Rng, options: &mut Options) {
    let is_wanted = options.pressure.is_some() || rng.chance(1, 3);
    let timers = is_wanted && !super::clears_all(&options.workload);
    options.workload.timers = timers;
}
