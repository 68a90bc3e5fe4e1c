//! Draws the ways in which nodes and links are less than ideal, although nothing fails.

use driftless_core::config::{EngineConfig, Reads};
use driftless_core::rng::Rng;

use super::pick;
use crate::options::Options;

/// The largest `command_bytes` of a seed without large values.
const USUAL_COMMAND_BYTES: usize = 1 << 20;

/// Draws echoes, peers and the versions of nodes.
pub(super) fn draw(rng: &mut Rng, options: &mut Options) {
    let may_fail = options.nodes > 1 && !options.is_calm();
    // The fragments of large values need connections that keep their order.
    let echoes = rng.chance(1, 3) && may_fail && options.workload.large_bytes == 0;
    options.few_peers = rng.chance(2, 3);
    options.older_node = rng.chance(1, 7) && may_fail;
    options.first_level = (rng.chance(1, 8) && may_fail).then(|| rng.between(1, 15));
    options.echoes = echoes;
}

/// Lowers some limits of one run of a node, and changes how it stores values and confirms reads.
/// Checkers go by the limits of the seed, so none is raised.
pub(super) fn vary_limits(config: &mut EngineConfig, rng: &mut Rng) {
    let limits = &mut config.limits;
    let mut lower = |limit: &mut usize, to: usize| {
        if rng.chance(1, 3) {
            *limit = to.min(*limit);
        }
    };
    lower(&mut limits.client_pending, 2);
    lower(&mut limits.client_bytes, 64);
    lower(&mut limits.outbox, 4);
    lower(&mut limits.forwarded_bytes, 64);
    lower(&mut limits.waiting_reads, 2);
    lower(&mut limits.waiting_bytes, 256);
    lower(&mut limits.freed_pages, 1);
    lower(&mut limits.steps, 6);
    lower(&mut limits.write_steps, 4);
    if limits.command_bytes <= USUAL_COMMAND_BYTES {
        lower(&mut limits.in_flight_bytes, 1 << 10);
        lower(&mut limits.uncommitted_bytes, 4 << 10);
        lower(&mut limits.chunk_bytes, 64);
    }
    limits.client_reads = limits.client_reads.min(limits.client_pending);
    limits.segment_bytes = limits.segment_bytes.min(pick(rng, &[2 << 10, 1 << 20]));
    limits.expire_batch = pick(rng, &[1, 16, 256]);
    limits.page_bytes = pick(rng, &[16, 96, 4096]);
    if rng.chance(1, 4) {
        config.reads = Reads::Quorum;
    }
}
