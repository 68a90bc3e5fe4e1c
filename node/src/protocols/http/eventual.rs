//! The state of eventual partitions, as JSON. Each node reports its replicas, and the node that
//! shows the cluster compares the reports.

use std::collections::{BTreeMap, BTreeSet};

use driftless_core::engine::EventualState;
use driftless_core::ring::Ring;
use driftless_core::{NodeId, PartitionId};
use serde_json::{Value, json};

use super::cluster::{name, names};
use crate::status::overview::{EventualNodeFacts, EventualOverview};
use crate::status::{self, EngineFacts};

/// The part of `GET /stats` on eventual replicas.
pub(super) fn own_stats(engines: &[EngineFacts]) -> Value {
    let replicas = status::eventual_partitions(engines).into_iter().filter_map(|it| it.replica);
    let replicas = replicas.map(|replica| {
        json!({
            "partition": replica.facts.partition.0,
            "state": replica.facts.state.name(),
            // JavaScript cannot represent all digests as numbers.
            "digest": format!("{:016x}", replica.facts.digest),
            "records": replica.facts.records,
            "tombstones": replica.facts.tombstones,
        })
    });
    let mut stats = Value::from_iter(status::eventual_counts(engines));
    stats["serves"] = engines.iter().all(|engine| engine.serves_eventual).into();
    stats["damaged"] = status::eventual_replicas(engines).filter(|it| it.damaged).count().into();
    stats["replicas"] = replicas.collect();
    stats
}

/// The eventual keyspaces and the nodes of their partitions, if there are any.
pub(super) fn layout(ring: &Ring) -> Option<Value> {
    let partitions = ring.eventual_partitioning()?.each_partition().map(|id| {
        let row = ring.row(id);
        json!({
            "partition": id.0,
            "replicas": names(row.voters()),
            "moving_to": row.is_moving().then(|| names(row.target)),
        })
    });
    Some(json!({"keyspaces": keyspaces(ring), "partitions": partitions.collect::<Value>()}))
}

fn keyspaces(ring: &Ring) -> Vec<u8> {
    ring.eventual_keyspaces().iter().map(|keyspace| keyspace.0).collect()
}

/// Compares the replicas that `nodes` report, each with its name and its `stats`. A live node
/// without an HTTP listener cannot report, and is taken to serve its partitions.
pub(super) fn overview(ring: &Ring, nodes: &[Value]) -> Option<EventualOverview> {
    let partitioning = ring.eventual_partitioning()?;
    let mut digests: BTreeMap<u64, Vec<&Value>> = BTreeMap::new();
    let mut filling = BTreeSet::new();
    for replica in nodes.iter().flat_map(|node| replicas(&node["stats"]["eventual"])) {
        match replica["partition"].as_u64().zip(replica["state"].as_str()) {
            Some((id, "filled")) => digests.entry(id).or_default().push(&replica["digest"]),
            Some((id, "filling")) => _ = filling.insert(id),
            _ => {}
        }
    }
    let whole = digests.iter().filter(|(id, _)| !filling.contains(*id));
    let may_serve = |node: &NodeId| {
        let is_mute = |it: &Value| it["status"] == "alive" && it["ports"]["http"] == 0;
        nodes.iter().any(|it| is_mute(it) && it["node_id"] == name(*node))
    };
    let is_served = |id: &PartitionId| {
        digests.contains_key(&id.0.into()) || ring.row(*id).voters().iter().any(may_serve)
    };
    Some(EventualOverview {
        keyspaces: keyspaces(ring),
        partitions: partitioning.partitions().into(),
        served: partitioning.each_partition().filter(is_served).count() as u64,
        equal: whole.filter(|(_, all)| all.iter().all(|it| *it == all[0])).count() as u64,
    })
}

/// The sums over the replicas in the result of [`own_stats`].
pub(super) fn node_facts(stats: &Value) -> Option<EventualNodeFacts> {
    let count = |state: EventualState| {
        replicas(stats).filter(|replica| replica["state"] == state.name()).count() as u64
    };
    let sum = |name: &str| replicas(stats).filter_map(|replica| replica[name].as_u64()).sum();
    Some(EventualNodeFacts {
        serves: stats["serves"].as_bool()?,
        filled: count(EventualState::Filled),
        filling: count(EventualState::Filling),
        leaving: count(EventualState::Leaving),
        damaged: stats["damaged"].as_u64()?,
        records: sum("records"),
        tombstones: sum("tombstones"),
        mismatches: stats["mismatches"].as_u64()?,
    })
}

fn replicas(stats: &Value) -> impl Iterator<Item = &Value> {
    stats["replicas"].as_array().into_iter().flatten()
}
