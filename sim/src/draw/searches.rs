//! Draws whether a seed has clients that search, and nodes that keep their names in order.

use driftless_core::rng::Rng;

use super::{let_reshard, pick};
use crate::options::Options;

/// Of the seeds with modelled clients, a third has ordered names, and over half search. Those in
/// which the model owns all keys search more often, because only they flush keyspace 0 and
/// evict any key.
pub(super) fn draw(rng: &mut Rng, options: &mut Options) {
    let workload = &mut options.workload;
    if workload.modelled == 0 {
        return;
    }
    let is_ordered = rng.chance(1, 3);
    let searches = rng.chance(1 + u64::from(workload.mixed_commands), 3) || rng.chance(1, 3);
    workload.ordered_names = is_ordered;
    workload.search = searches;
    if !searches {
        return;
    }
    if options.elastic.has_operator() && rng.chance(1, 3) {
        let_reshard(options);
    }
    if options.partitions == 1 && rng.chance(1, 2) {
        options.partitions = pick(rng, &[2, 3, 4]);
    }
}
