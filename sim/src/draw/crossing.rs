//! Draws the clients whose commands have to fit one order.

use driftless_core::rng::Rng;

use super::{clears_all, let_reshard, pick};
use crate::options::Options;

/// Each seed gets them, unless a client flushes. Two in five get more, and several partitions.
pub(super) fn draw(rng: &mut Rng, options: &mut Options) {
    if clears_all(&options.workload) {
        return;
    }
    if !rng.chance(6, 15) {
        options.workload.crossing = 2;
        return;
    }
    if options.elastic.has_operator() && rng.chance(1, 6) {
        let_reshard(options);
    }
    if options.partitions == 1 {
        options.partitions = pick(rng, &[2, 3, 3, 4]);
        options.engines = options.engines.max(pick(rng, &[1, 1, 2]));
    }
    let workload = &mut options.workload;
    workload.backups = workload.backups.max(rng.chance(1, 6).into());
    workload.crossing = rng.between(3, 5);
    workload.splits_multi_key = rng.chance(1, 6);
}
