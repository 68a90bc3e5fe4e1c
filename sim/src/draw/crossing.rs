//! Draws the clients whose commands have to fit one order.

use driftless_core::rng::Chance;

use super::{clears_all, let_reshard, pick};
use crate::options::Options;

/// Each seed gets them, unless a client flushes. Two in five get more, and several partitions.
pub(super) fn draw(chance: &mut Chance, options: &mut Options) {
    if clears_all(&options.workload) {
        return;
    }
    if !chance.chance(6, 15) {
        options.workload.crossing = 2;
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
    workload.splits_multi_key = chance.chance(1, 6);
}
