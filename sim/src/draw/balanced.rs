//! Draws whether a seed has clients whose commands concern all nodes.

use driftless_core::rng::Rng;

use crate::options::Options;

/// A third of the seeds without modelled clients has them. The model knows only one node's replies.
pub(super) fn draw(rng: &mut Rng, options: &mut Options) {
    let workload = &mut options.workload;
    let is_wanted = rng.chance(1, 3) && workload.modelled == 0 && !super::clears_all(workload);
    workload.cluster_wide = is_wanted;
    workload.admins = workload.users > 0 && workload.modelled == 0 && !super::clears_all(workload);
}
