//! **`HardLimit`**: once all nodes know the memory limit of a node, no writes take its keys and
//! indexes beyond the hard limit, however many are in flight.
//!
//! The keys are measured in the stores. Only scenarios have enough of them to come near that limit.
//!
//! Finds: `DraftWithoutQuota`, `OpenWritesHideTheirIndexes`.

/// The name in violations.
pub(crate) const NAME: &str = "HardLimit";

/// Quotas count neither the arguments of writes nor the tables of stores.
const UNCOUNTED: u64 = 1 << 20;

/// The most bytes of keys under a `maxmemory`, for a node that had `before` when that was set.
pub(crate) fn max_bytes(maxmemory: u64, before: u64) -> u64 {
    let hard = maxmemory.saturating_add((maxmemory / 8).max(8 << 20));
    hard.max(before).saturating_add(UNCOUNTED)
}
