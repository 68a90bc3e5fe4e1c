//! Draws small values for the fixed sizes of the core, and the settings that no feature draws.

use driftless_core::rng::Rng;
use driftless_core::time::Span;

use super::pick;
use crate::check::within_budget;
use crate::options::Options;

/// With this `command_bytes`, the core takes its small sizes for batches, tables and turns.
const SMALL_COMMAND: usize = 64 << 10;

pub(super) fn draw(rng: &mut Rng, options: &mut Options) {
    let Options { limits, gossip, workload, nodes, .. } = options;
    if rng.chance(1, 4) && workload.large_bytes == 0 {
        limits.command_bytes = SMALL_COMMAND;
        let is_greedy = within_budget::applies(limits);
        limits.result_bytes = if is_greedy { within_budget::SHARE } else { SMALL_COMMAND };
    }
    limits.shares_entries = !rng.chance(1, 12);
    if rng.chance(1, 8) {
        gossip.indirect = pick(rng, &[2, 6]);
        gossip.suspicion_min = pick(rng, &[1, 4]);
        gossip.suspicion_max = pick(rng, &[1, 3]);
        gossip.confirmations = pick(rng, &[1, 5]);
        gossip.retransmit_factor = pick(rng, &[1, 4]);
        gossip.health_max = pick(rng, &[0, 2]);
        gossip.forget_after = Span::millis(pick(rng, &[31_000, 40_000]));
        gossip.members_max = *nodes as u32;
    }
}
