//! Draws whether a seed has transactions across partitions.

use driftless_core::rng::Chance;

use super::{clears_all, let_reshard, pick};
use crate::options::Options;

/// A third of the seeds gets them, but none in which a client flushes.
pub(super) fn draw(chance: &mut Chance, options: &mut Options) {
    if clears_all(&options.workload) || !chance.chance(6, 15) {
        return;
    }
    if options.elastic.has_operator() && chance.chance(1, 6) {
        let_reshard(options);
    }
    if options.partitions == 1 {
        options.partitions = pick(chance, &[2, 3, 3, 4]);
        options.engines = options.engines.max(pick(chance, &[1, 1, 2]));
    }
    let workload = &mut options.workload;
    workload.backups = workload.backups.max(chance.chance(1, 6).into());
    workload.crossing = chance.between(3, 5);
    workload.atomic_multi_key = chance.chance(1, 3);
}
