//! Notes on nodes whose memory settings differ. Writes stop at the smallest limit among the
//! replicas, and `CONFIG SET` changes only the node that gets it.

use std::collections::BTreeMap;

use driftless_core::NodeId;
use driftless_core::ring::{NodeRole, Ring};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::doors::context::Context;

/// Equal machines report slightly different memory. Derived limits may differ by this part.
const TRIFLE_PART: u64 = 10;

/// The memory settings of a node, as in `GET /stats`. A size of 0 follows from its memory.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct MemorySettings {
    maxmemory: u64,
    /// The limit that a `maxmemory` of 0 stands for.
    derived_maxmemory: u64,
    maxmemory_policy: String,
    maxmemory_clients: u64,
    max_result_bytes: u64,
}

impl MemorySettings {
    pub(super) fn of(context: &Context) -> Self {
        let (capacities, memory) =
            (&context.runtime_settings.capacities, &context.runtime_settings.memory);
        Self {
            maxmemory: capacities.max_memory(),
            derived_maxmemory: capacities.derived(),
            maxmemory_policy: capacities.policy().name().to_owned(),
            maxmemory_clients: memory.client_limit(),
            max_result_bytes: context.settings.own.max_result_bytes,
        }
    }

    fn limit(&self) -> u64 {
        if self.maxmemory > 0 { self.maxmemory } else { self.derived_maxmemory }
    }

    fn shown_limit(&self) -> String {
        match self.maxmemory {
            0 => format!("{}mb (derived)", self.derived_maxmemory >> 20),
            bytes => size(bytes),
        }
    }
}

/// One note for each setting that differs. Gateways hold no keys, and older nodes report nothing.
pub(super) fn notes(ring: &Ring, stats: &BTreeMap<NodeId, Option<Value>>) -> Vec<String> {
    let is_gateway = |node| ring.member(node).is_some_and(|(it, _)| it.role == NodeRole::Gateway);
    let stores = stats.iter().filter(|(node, _)| !is_gateway(**node));
    let read = |(node, stats): (&NodeId, &Option<Value>)| {
        Some((*node, MemorySettings::deserialize(&stats.as_ref()?["memory_settings"]).ok()?))
    };
    differences(&stores.filter_map(read).collect())
}

fn differences(nodes: &BTreeMap<NodeId, MemorySettings>) -> Vec<String> {
    let note = |setting: &str, shown: fn(&MemorySettings) -> String| {
        let mut by_value: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for (node, settings) in nodes {
            by_value.entry(shown(settings)).or_default().push(node.0.to_string());
        }
        let part = |(value, nodes): (&String, &Vec<String>)| {
            format!(
                "{value} at node{} {}",
                if nodes.len() > 1 { "s" } else { "" },
                nodes.join(", ")
            )
        };
        let parts: Vec<_> = by_value.iter().map(part).collect();
        (parts.len() > 1).then(|| format!("nodes differ in {setting}: {}", parts.join("; ")))
    };
    let notes = [
        note("maxmemory", MemorySettings::shown_limit).filter(|_| limits_differ(nodes)),
        note("maxmemory-policy", |it| it.maxmemory_policy.clone()),
        note("maxmemory-clients", |it| size(it.maxmemory_clients)),
        note("max-result-bytes", |it| size(it.max_result_bytes)),
    ];
    notes.into_iter().flatten().collect()
}

/// Limits that an operator has set must be equal. The others must only be close.
fn limits_differ(nodes: &BTreeMap<NodeId, MemorySettings>) -> bool {
    let set = || nodes.values().map(|it| it.maxmemory).filter(|bytes| *bytes > 0);
    let limits = || nodes.values().map(MemorySettings::limit);
    let (least, most) = (limits().min().unwrap_or(0), limits().max().unwrap_or(0));
    set().min() != set().max() || most - least > most / TRIFLE_PART
}

/// A size as `CONFIG SET` takes it.
fn size(bytes: u64) -> String {
    match bytes {
        0 => "the default".to_owned(),
        _ if bytes.is_multiple_of(1 << 30) => format!("{}gb", bytes >> 30),
        _ if bytes.is_multiple_of(1 << 20) => format!("{}mb", bytes >> 20),
        _ => bytes.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The notes on nodes with these set and derived limits, in megabytes.
    fn check(limits: &[[u64; 2]], expected: &[&str]) {
        let settings = |[set, derived]: &[u64; 2]| MemorySettings {
            maxmemory: set << 20,
            derived_maxmemory: derived << 20,
            maxmemory_policy: "noeviction".to_owned(),
            maxmemory_clients: 0,
            max_result_bytes: 0,
        };
        let nodes = (1..).map(NodeId).zip(limits.iter().map(settings)).collect();
        assert_eq!(differences(&nodes), expected);
    }

    #[test]
    fn set_limits_must_be_equal_and_derived_ones_close() {
        check(&[], &[]);
        check(&[[0, 4_000], [0, 3_990], [4_096, 8_000]], &[]);
        check(&[[100, 4_000], [100, 8_000]], &[]);
        check(
            &[[100, 0], [101, 0], [100, 0]],
            &["nodes differ in maxmemory: 100mb at nodes 1, 3; 101mb at node 2"],
        );
        check(
            &[[0, 4_000], [1_024, 4_000]],
            &["nodes differ in maxmemory: 1gb at node 2; 4000mb (derived) at node 1"],
        );
    }
}
