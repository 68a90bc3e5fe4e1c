//! What an operator needs to go back in time: how far the history reaches, and the latest flushes.

use driftless_core::ring::Ring;
use driftless_core::{NodeId, WallTime};
use serde_json::Value;

use crate::calendar::show;
use crate::disk::Ledger;
use crate::overview::{FlushFacts, NodeDetails};

/// A flush that is applied within this time of a listed one counts as that one.
const SAME_FLUSH_MS: u64 = 5_000;

/// The Unix time in milliseconds from which a majority of each partition's replicas can rebuild it.
pub(super) fn of_cluster(ring: &Ring, details: &[NodeDetails]) -> Option<u64> {
    let of_node = |node: &NodeId| details.iter().find(|it| it.node == node.0)?.history_from_ms;
    ring.partitioning().each_partition().try_fold(0, |latest, id| {
        let mut times: Vec<u64> = ring.row(id).voters().iter().filter_map(of_node).collect();
        times.sort_unstable();
        Some(latest.max(*times.get(times.len() / 2)?))
    })
}

/// The latest flushes in the statistics of some nodes, oldest first.
pub(super) fn flushes<'a>(stats: impl Iterator<Item = &'a Value>) -> Vec<FlushFacts> {
    let of_node = |stats: &Value| -> Vec<FlushFacts> {
        serde_json::from_value(stats["flushes"].clone()).unwrap_or_default()
    };
    let mut all: Vec<_> = stats.flat_map(of_node).collect();
    all.sort_by_key(|flush| flush.at_ms);
    all.split_off(all.len().saturating_sub(Ledger::MOST_FLUSHES))
}

/// A note on the last flush that some nodes have applied, if none of them has received it.
pub(super) fn unlisted_flush<'a>(
    stats: impl Iterator<Item = &'a Value>,
    listed: &[FlushFacts],
) -> Option<String> {
    let at = show(WallTime(unlisted_flush_ms(stats, listed)?));
    Some(format!("keys were flushed at {at}, by a script or through a node that is down"))
}

/// The Unix time of that flush.
pub(super) fn unlisted_flush_ms<'a>(
    stats: impl Iterator<Item = &'a Value>,
    listed: &[FlushFacts],
) -> Option<u64> {
    let applied = stats.filter_map(|it| it["flushed_ms"].as_u64()).max()?;
    let is_listed = listed.last().is_some_and(|it| applied <= it.at_ms + SAME_FLUSH_MS);
    (!is_listed).then_some(applied)
}
