//! Draws whether the clients of each engine share little memory, and some of them are greedy.

use driftless_core::rng::Rng;

use crate::check::within_budget::{SHARE, WITH_PROCESS};
use crate::options::Options;

/// About a seed of twelve gets them. They need a key of their own and a share that no other client
/// fills, and they cause errors that a calm cluster must not give.
pub(super) fn draw(rng: &mut Rng, options: &mut Options) {
    let Options { workload, limits, pressure, .. } = &*options;
    let has_headroom = workload.large_bytes == 0 && !workload.mixed_commands && pressure.is_none();
    // Large replies would take hundreds of messages each.
    let is_cheap = limits.chunk_bytes > 64;
    let is_greedy = rng.chance(1, 5) && has_headroom && is_cheap && !options.is_calm();
    // Real nodes that fill up have a budget. Without one, no value counts as large.
    let has_budget = pressure.is_some() || (workload.large_bytes > 0 && rng.chance(2, 3));
    if is_greedy {
        options.limits.waiting_bytes = SHARE;
    } else if has_budget && limits.waiting_bytes > WITH_PROCESS {
        options.limits.waiting_bytes = WITH_PROCESS;
    }
}
