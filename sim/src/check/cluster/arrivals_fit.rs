//! **`ArrivalsFit`**: the large items on their way into a node have a bound that grows neither with
//! its engines nor with its partitions.
//!
//! It counts incomplete long messages, and the writes whose last part a log still lacks.
//!
//! Finds: `LargeCommandsGoTogether`, `LargeWritesCatchUpTogether`, `LargeBatchAsksAllNodes`.

use driftless_core::Engine;
use driftless_core::budget::Holder;

use crate::options::Options;

/// The name in reports.
pub(crate) const NAME: &str = "ArrivalsFit";
/// A command, a reply that passes it, and a write that a follower catches up on.
const LARGEST_AT_ONCE: usize = 3;

/// What is wrong with the engines of one node, if they have the budget of a process.
pub(crate) fn judge<'e>(
    node: usize,
    engines: impl Iterator<Item = &'e Engine>,
    options: &Options,
) -> Option<String> {
    let Options { limits, workload, .. } = options;
    let generated = Some(workload.large_bytes as usize).filter(|bytes| *bytes > 0);
    let mut max = LARGEST_AT_ONCE * generated.unwrap_or(limits.command_bytes);
    let mut arriving = 0;
    for engine in engines {
        let share = engine.accounts().budget().share(Holder::Links);
        max += share;
        arriving += engine.arriving_bytes();
        for view in engine.partitions().filter_map(|partition| engine.view(partition)) {
            // A write shows that it is large only once its first parts are there.
            let first_parts = share + limits.append_bytes + limits.entry_bytes;
            arriving += view.partial_write_bytes().saturating_sub(first_parts);
        }
    }
    (arriving > max).then(|| {
        format!(
            "`{arriving}` bytes of large items arrive at `n{}`, which has room for {max}",
            node + 1
        )
    })
}
