//! Draws the seeds in which a replica has to catch up: a calm cluster whose limits, links and disks
//! are those of a cloud, at a thousandth of their size.

use driftless_core::config::Limits;
use driftless_core::rng::Rng;

use super::pick;
use crate::hardware::queue::{MS, SECOND};
use crate::options::Options;

/// One of this number of seeds is of that kind.
const ONE_IN: u64 = 32;

pub(super) fn draw(rng: &mut Rng, seed: u64) -> Option<Options> {
    if !rng.chance(1, ONE_IN) {
        return None;
    }
    let mut options = Options::quiet(seed, pick(rng, &[3, 3, 3, 5]));
    options.partitions = pick(rng, &[1, 1, 2, 4]);
    options.engines = if options.partitions > 1 && rng.chance(1, 3) { 2 } else { 1 };
    options.limits = Limits {
        append_bytes: 4 << 10,
        entry_bytes: 4 << 10,
        chunk_bytes: 2 << 10,
        snapshot_bytes: 4 << 10,
        in_flight_bytes: 16 << 10,
        log_bytes: 16 << 10,
        peer_bytes: 128 << 10,
        segment_bytes: 32 << 10,
        wal_bytes: 128 << 10,
        ..options.limits
    };
    options.network.latency = pick(rng, &[MS / 5, 5 * MS, 35 * MS]);
    options.network.bytes = pick(rng, &[64, 128]);
    options.timing.slow_bytes = 32;
    options.disk.bytes = pick(rng, &[1_000, 200_000]);
    options.disk.snapshot_sync = MS;
    options.phases.faults = SECOND;
    Some(options)
}
