//! The search indexes of the cluster, from the statistics of its nodes.

use std::collections::BTreeMap;

use driftless_core::NodeId;
use serde::Deserialize as _;
use serde_json::Value;

use crate::status::indexes::{lacks_memory, sum};
use crate::status::overview::IndexFacts;

type Stats = BTreeMap<NodeId, Option<Value>>;

/// Each index, over all nodes that have answered. Those lead `led` of the partitions.
pub(super) fn of_cluster(stats: &Stats, partitions: &[Value], led: u64) -> Vec<IndexFacts> {
    // A query needs all partitions, whatever the replicas have built.
    let is_served = partitions.iter().all(|partition| partition["served"] == true);
    let mut indexes = sum(stats.values().flatten().flat_map(of_node));
    for index in &mut indexes {
        index.partial = led < partitions.len() as u64;
        if !is_served {
            "unavailable".clone_into(&mut index.state);
        }
    }
    indexes
}

/// A sentence for each index that a node has no memory for.
pub(super) fn problems(stats: &Stats) -> Vec<String> {
    let mut problems = Vec::new();
    for (NodeId(node), stats) in stats {
        for IndexFacts { name, .. } in stats.iter().flat_map(of_node).filter(lacks_memory) {
            problems.push(format!("node {node} has no memory for the index \"{name}\""));
        }
    }
    problems
}

fn of_node(stats: &Value) -> Vec<IndexFacts> {
    Vec::deserialize(&stats["indexes"]).unwrap_or_default()
}
