//! Draws how long faults go on. It shortens costly seeds, because a few busy clusters would
//! otherwise take the CPU time of many others.

use driftless_core::rng::Rng;

use crate::hardware::queue::{MS, SECOND, Time};
use crate::options::Options;

/// What the time with faults may cost, in the units of [`cost_of_a_second`].
const BUDGET: u64 = 160;
/// Enough for a failover and a move.
const SHORTEST: Time = 3 * SECOND;
/// A shortened seed still plans about this many faults.
const FEWEST_FAULTS: u64 = 6;

/// One seed of twelve keeps its length, for bugs that need a long and busy history.
pub(super) fn draw(rng: &mut Rng, options: &mut Options) {
    let affordable = (BUDGET * 1_000 / cost_of_a_second(options) * MS).max(SHORTEST);
    if affordable < options.phases.faults && !rng.chance(1, 12) {
        options.phases.faults = affordable;
        options.faults.gap = options.faults.gap.min(affordable / MS / FEWEST_FAULTS * MS);
    }
    // Snapshots and copies move one chunk at a time, and a round trip may take 200 ms.
    let reshards = options.elastic.reshards;
    if options.limits.chunk_bytes <= 64 || (reshards && options.workload.large_bytes > 0) {
        options.phases.settle *= 4;
    }
}

/// One seed of eight gets a fault that outlasts the timeouts of commands, gossip and backups.
/// Clients rest for most of it, so it costs little.
pub(super) fn add_outage(rng: &mut Rng, options: &mut Options) {
    if !options.is_calm() && rng.chance(1, 8) {
        let outage = super::pick(rng, &[6, 6, 12, 12, 20, 45]) * SECOND;
        options.faults.outage = outage;
        options.phases.faults += outage;
        if options.elastic.gap > 0 {
            options.elastic.gap = options.elastic.gap.max(outage / 20);
        }
    }
}

/// Roughly the milliseconds of CPU time for a virtual second in a debug build. The weights come
/// from a linear fit.
fn cost_of_a_second(options: &Options) -> u64 {
    let workload = &options.workload;
    let cluster = (options.nodes.pow(2) / 2) as u64 + 2 * u64::from(options.partitions);
    let ring = 50 * options.elastic.calm as u64 + 18 * options.elastic.reshards as u64;
    let usual = workload.clients as u64 * workload.burst * (40 * MS) / workload.think;
    let eventual = workload.eventual.map(|it| it.clients as u64 * (700 * MS) / it.think);
    let others = 10 * (workload.modelled + workload.caches + workload.backups);
    let others = (others + 4 * workload.workers) as u64 + 3 * workload.crossing;
    cluster + ring + usual + eventual.unwrap_or(0) + others
}
