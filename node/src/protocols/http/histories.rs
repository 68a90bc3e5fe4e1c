//! Partitions with two histories, and their ways out, for `GET /status`.

use std::collections::BTreeMap;

use driftless_core::engine::Side;
use driftless_core::{NodeId, WallTime};
use serde_json::{Value, json};

use crate::calendar;
use crate::status::{HistoryFacts, named};

/// The most partitions whose histories are described.
const MAX_DESCRIBED: usize = 3;

/// One history of one partition.
#[derive(Debug, Default)]
struct History {
    nodes: Vec<NodeId>,
    entries: u64,
    last_entry_ms: u64,
}

/// What a node reports about one of its replicas.
pub(super) fn stats(facts: &HistoryFacts) -> Value {
    let side = match facts.side {
        Side::Kept => "kept",
        Side::Other => "other",
        Side::GivenUp => "given-up",
    };
    json!({
        "partition": facts.partition.0,
        "side": side,
        "entries": facts.entries,
        "last_entry_ms": facts.last_entry.0,
    })
}

/// Describes the partitions that two histories have stopped, and what an operator can do.
pub(super) fn way_out(stats: &BTreeMap<NodeId, Option<Value>>) -> Option<String> {
    let kept = histories(stats, "kept");
    let other = histories(stats, "other");
    let both = other.iter().filter_map(|(id, other)| Some((id, kept.get(id)?, other)));
    // Partition 0 stores the ring and no keys, so it comes last.
    let mut both: Vec<_> = both.collect();
    both.sort_by_key(|(id, ..)| **id == 0);
    let describe = |(id, kept, other): &(&u64, &History, &History)| {
        let partition = if **id == 0 { "the ring".into() } else { format!("partition {id}") };
        format!("{partition} has two histories: {kept}, and {other}")
    };
    let mut parts: Vec<_> = both.iter().take(MAX_DESCRIBED).map(describe).collect();
    if both.len() > MAX_DESCRIBED {
        parts.push(format!("so have {} more", both.len() - MAX_DESCRIBED));
    }
    (!parts.is_empty()).then(|| {
        format!(
            "{}. Old copies of disks have served, so these partitions are stopped. Start the nodes \
             on their right disks, if they are on wrong ones. Otherwise restart all nodes with \
             `driftless serve --accept-loss`, which keeps the history that is named first, and \
             sets the files of the other aside",
            parts.join("; ")
        )
    })
}

/// The nodes whose disks an accepted loss has given up. The partitions serve without them.
pub(super) fn given_up(stats: &BTreeMap<NodeId, Option<Value>>) -> Option<String> {
    let mut nodes: Vec<_> =
        histories(stats, "given-up").into_values().flat_map(|history| history.nodes).collect();
    nodes.sort_unstable();
    nodes.dedup();
    (!nodes.is_empty()).then(|| {
        format!(
            "an accepted loss has given up writes that are still on the disk of {}: restart there \
             with `driftless serve --accept-loss`, which sets those files aside and copies the \
             present keys",
            named(&nodes)
        )
    })
}

/// A note on the nodes that have set files aside. They may hold acknowledged writes.
pub(super) fn files_aside(stats: &BTreeMap<NodeId, Option<Value>>) -> Option<String> {
    let has_some =
        |stats: &Option<Value>| stats.as_ref().is_some_and(|it| it["has_files_aside"] == true);
    let nodes: Vec<_> = stats.iter().filter(|it| has_some(it.1)).map(|it| *it.0).collect();
    (!nodes.is_empty()).then(|| {
        format!(
            "the folder `set-aside` of {} may have writes that the cluster has given up: read \
             them with `driftless export`, and then delete it",
            named(&nodes)
        )
    })
}

/// The histories of one side, by partition.
fn histories(stats: &BTreeMap<NodeId, Option<Value>>, side: &str) -> BTreeMap<u64, History> {
    let mut histories = BTreeMap::<u64, History>::new();
    for (node, stats) in stats {
        let reports = stats.iter().filter_map(|it| it["histories"].as_array()).flatten();
        for report in reports.filter(|report| report["side"] == side) {
            let number = |name: &str| report[name].as_u64().unwrap_or_default();
            let history = histories.entry(number("partition")).or_default();
            history.nodes.push(*node);
            history.entries = history.entries.max(number("entries"));
            history.last_entry_ms = history.last_entry_ms.max(number("last_entry_ms"));
        }
    }
    histories
}

impl std::fmt::Display for History {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let until = calendar::show(WallTime(self.last_entry_ms));
        write!(formatter, "{} entries until {until} at {}", self.entries, named(&self.nodes))
    }
}
