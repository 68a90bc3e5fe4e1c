//! Nodes whose allocator holds far more than their accounts say, while faults go on.

use driftless_core::budget::{Heap, Held};
use driftless_core::rng::{Rng, Seed};

use crate::check::within_budget;
use crate::draw::stream;
use crate::hardware::queue::{MS, Time};
use crate::machines::Machines;
use crate::options::Options;

/// The memory of such a process. Its last quarter is the reserve.
const LIMIT: usize = 16 * within_budget::SHARE;
/// The unaccounted bytes of a fragmented heap without a limit.
const GAPS: usize = 1 << 30;
/// A heap keeps its size for this long.
const PERIOD: Time = 700 * MS;
/// The same in half of the seeds with a limit. That outlasts the timeout of commands.
const LONG_PERIOD: Time = 7_000 * MS;

/// What a driver measures now, if its engine does not know that yet. In every other seed, the
/// heap is fragmented at times. With greedy clients, it also reaches into its reserve.
pub(crate) fn new_heap(
    (node, thread): (usize, usize),
    options: &Options,
    machines: &Machines,
) -> Option<Heap> {
    let has_limit = within_budget::applies(&options.limits);
    if options.seed % 2 == 1 {
        return None;
    }
    let length = if has_limit && options.seed % 4 == 2 { LONG_PERIOD } else { PERIOD };
    let period = (machines.now / length) << 8 | node as u64;
    let heap = if has_limit {
        let rng = &mut Rng::new(Seed::from_number(options.seed), stream::HEAPS + period);
        let held = rng.between(LIMIT as u64 / 4 * 3, LIMIT as u64) as usize;
        rng.chance(1, 4).then(|| Heap::new(LIMIT, held, Held::default()))
    } else {
        (period % 3 == options.seed % 3).then(|| Heap::new(usize::MAX, GAPS, Held::default()))
    };
    let heap = heap.filter(|_| machines.faulty).unwrap_or_default();
    (machines.nodes[node].threads[thread].engine.as_ref()?.accounts().heap() != heap)
        .then_some(heap)
}
