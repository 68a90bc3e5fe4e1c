//! What an operator needs to go back in time: how far the history reaches, and the latest flushes.

use driftless_core::ring::Ring;
use driftless_core::{NodeId, WallTime};
use serde_json::Value;

use super::undo_records::Undos;
use crate::calendar::show;
use crate::disk::Ledger;
use crate::status::overview::{FlushFacts, NodeDetails};

/// A flush that is applied within this time of a listed one counts as that one.
const SAME_FLUSH_MS: u64 = 5_000;
/// Clocks within this time count as equal, because statistics may be that old when they are read.
const SAME_CLOCK_MS: u64 = 2_000;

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
pub(super) fn flushes<'a>(
    stats: impl Iterator<Item = &'a Value>,
    now: WallTime,
) -> Vec<FlushFacts> {
    let mut all: Vec<_> = stats.flat_map(|stats| received(stats, now)).collect();
    all.sort_by_key(|flush| flush.at);
    let surplus = all.len().saturating_sub(Ledger::MAX_FLUSHES);
    all.into_iter().skip(surplus).map(|flush| flush.facts).collect()
}

/// A note on the last flush that some nodes have applied, if none of them has received it.
pub(super) fn unlisted_flush<'a>(
    stats: impl Iterator<Item = &'a Value> + Clone,
    undos: &Undos<'_>,
    now: WallTime,
) -> Option<String> {
    let at_ms = unlisted_flush_ms(stats, now)?;
    let at = show(WallTime(at_ms));
    let undone = undos.of_unlisted(at_ms).map(WallTime);
    let undone = undone.map_or_default(|it| format!("; undone at {}", show(it)));
    Some(format!(
        "keys were flushed at {at}, by a script, or through a node that is down or was \
         replaced{undone}"
    ))
}

/// The Unix time of that flush, by the clock of this node.
pub(super) fn unlisted_flush_ms<'a>(
    stats: impl Iterator<Item = &'a Value> + Clone,
    now: WallTime,
) -> Option<u64> {
    let applied = |stats: &Value| Some(by_own_clock(stats["flushed_ms"].as_u64()?, stats, now));
    let applied = stats.clone().filter_map(applied).max()?;
    let listed = stats.flat_map(|stats| received(stats, now)).map(|flush| flush.at).max();
    let is_listed = listed.is_some_and(|listed| applied.0 <= listed.0 + SAME_FLUSH_MS);
    (!is_listed).then_some(applied.0)
}

/// A flush that a client has sent to a node.
struct Received {
    /// By the clock of this node.
    at: WallTime,
    facts: FlushFacts,
}

fn received(stats: &Value, now: WallTime) -> Vec<Received> {
    let all: Vec<FlushFacts> = serde_json::from_value(stats["flushes"].clone()).unwrap_or_default();
    let place = |facts: FlushFacts| Received { at: by_own_clock(facts.at_ms, stats, now), facts };
    all.into_iter().map(place).collect()
}

/// Translates a time in the statistics of a node, whose clock may differ from that of this one.
fn by_own_clock(at_ms: u64, stats: &Value, now: WallTime) -> WallTime {
    let theirs = stats["now_ms"].as_u64().filter(|it| it.abs_diff(now.0) > SAME_CLOCK_MS);
    WallTime((at_ms + now.0).saturating_sub(theirs.unwrap_or(now.0)))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const NOW: WallTime = WallTime(1_000_000);

    /// A node whose clock is ahead, which has received and applied flushes at these true times.
    fn stats(node: u32, ahead: i64, received: &[u64], applied: u64) -> Value {
        let own = |at: u64| WallTime(at).shifted(ahead).0;
        let flush = |at: &u64| {
            json!({
                "at_ms": own(*at), "node": node, "command": "FLUSHALL", "keyspace": 0,
                "user": "default", "address": "",
            })
        };
        let flushes: Vec<_> = received.iter().map(flush).collect();
        json!({"now_ms": own(NOW.0), "flushes": flushes, "flushed_ms": own(applied)})
    }

    #[test]
    fn clocks_that_differ_neither_invent_nor_hide_a_flush() {
        let listed = [stats(1, 0, &[500_000], 500_000), stats(2, 60_000, &[], 500_000)];
        assert_eq!(unlisted_flush(listed.iter(), &Undos::default(), NOW), None);
        let by_script = [stats(1, 60_000, &[500_000], 500_000), stats(2, 0, &[], 530_000)];
        let note = unlisted_flush(by_script.iter(), &Undos::default(), NOW).unwrap();
        assert!(note.contains(&show(WallTime(530_000))), "{note}");
        let both = [stats(1, 60_000, &[500_000], 510_000), stats(2, 0, &[510_000], 510_000)];
        let nodes: Vec<_> = flushes(both.iter(), NOW).iter().map(|it| it.node).collect();
        assert_eq!(nodes, [1, 2]);
    }
}
