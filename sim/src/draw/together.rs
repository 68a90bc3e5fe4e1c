//! Draws journals, on which features meet. Independent draws would rarely bring the rare features
//! together, so some seeds get all of them.

use driftless_core::rng::Rng;

use super::{clears_all, let_reshard, pick, pressure, scripts};
use crate::hardware::queue::MS;
use crate::options::Options;

/// A third of the seeds gets journals, and about one of twelve gets all features.
pub(super) fn draw(rng: &mut Rng, options: &mut Options) {
    if clears_all(&options.workload) {
        return;
    }
    options.workload.journals = pick(rng, &[0, 0, 0, 0, 20, 50]);
    if !options.elastic.has_operator() || options.is_calm() || !rng.chance(1, 5) {
        return;
    }
    let_reshard(options);
    scripts::add(rng, options);
    pressure::add(rng, &pressure::VOLATILE, options);
    let workload = &mut options.workload;
    let limits = &mut options.limits;
    workload.journals = 60;
    workload.think = workload.think.min(60 * MS);
    limits.packed_bytes = 0;
    limits.page_bytes = 16;
    limits.steps = 6;
    limits.write_steps = 4;
}
