//! The state of the cluster and of this node, as JSON.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use axum::Json;
use axum::extract::State;
use axum::http::{HeaderMap, Uri};
use driftless_core::command::CommandId;
use driftless_core::engine::Kind;
use driftless_core::latency::Histogram;
use driftless_core::placement::SLOTS;
use driftless_core::ring::{self, NodeRole};
use driftless_core::{Liveness, NodeId, PartitionId, Role, store};
use serde_json::{Map, Value, json};

use super::peers::{self, MemberOrClient};
use super::{Authenticated, drift, eventual, key, names};
use crate::protocols::context::Context;
use crate::status::{
    self, EngineFacts, KEYSPACE_OF_LISTENERS, MemberFacts, NodeStatus, PartitionFacts, ReplicaFacts,
};

/// The name of a node in this API.
pub(super) fn name(node: NodeId) -> String {
    format!("node-{}", node.0)
}

pub(super) fn names(nodes: &[NodeId]) -> Vec<String> {
    nodes.iter().copied().map(name).collect()
}

/// Whether a node may answer requests.
pub(super) fn is_up(liveness: Liveness) -> bool {
    matches!(liveness, Liveness::Alive | Liveness::Suspect)
}

pub(super) fn word(liveness: Liveness) -> &'static str {
    match liveness {
        Liveness::Alive => "alive",
        Liveness::Suspect => "suspect",
        Liveness::Dead => "dead",
        Liveness::Left => "left",
    }
}

/// `GET /membership`: all nodes, as gossip sees them.
pub(super) async fn membership(
    State(context): State<Arc<Context>>,
    _: Authenticated,
) -> Json<Value> {
    Json(members(&context))
}

/// The address of a member in `GET /membership`.
pub(super) fn address(member: &MemberFacts) -> SocketAddr {
    let port = if member.ports.grpc > 0 { member.ports.grpc } else { member.ports.clients };
    SocketAddr::new(member.address.ip(), port)
}

pub(super) fn members(context: &Context) -> Value {
    let member = |(node, member): (&NodeId, &MemberFacts)| {
        let facts = json!({
            "addr": address(member),
            "timestamp": member.seen,
            "status": word(member.liveness),
        });
        (name(*node), facts)
    };
    let members: Map<_, _> = context.status.members().iter().map(member).collect();
    names::show(context, Value::Object(members)).0
}

/// `GET /nodes`: the nodes in the ring. A dead one is in it until others take its place.
pub(super) async fn nodes(State(context): State<Arc<Context>>, _: Authenticated) -> Json<Value> {
    let members = context.status.members();
    let leaders = leaders(&context);
    let ring = context.status.ring();
    let nodes: Vec<_> = members
        .iter()
        .filter(|(node, _)| !matches!(ring.member(**node), Some((_, ring::State::Away))))
        .map(|(node, member)| {
            let mut facts = node_facts(&context, *node, member);
            facts["partitions_led"] = leaders.get(node).copied().unwrap_or(0).into();
            facts["number"] = node.0.into();
            facts["role"] = ring.member(*node).map_or(NodeRole::Both, |it| it.0.role).name().into();
            facts
        })
        .collect();
    names::show(&context, json!({"nodes": nodes, "count": nodes.len()}))
}

pub(super) fn node_facts(context: &Context, node: NodeId, member: &MemberFacts) -> Value {
    let ports = member.ports;
    json!({
        "node_id": name(node),
        "host": context.status.host(node),
        "status": word(member.liveness),
        "last_seen": member.seen,
        "ports": {
            "redis": ports.clients,
            "nodes": member.address.port(),
            "lines": ports.lines,
            "http": ports.http,
            "grpc": ports.grpc,
        },
    })
}

/// The number of partitions that each node leads, as far as this node knows.
pub(super) fn leaders(context: &Context) -> BTreeMap<NodeId, u64> {
    let mut leaders = BTreeMap::new();
    for facts in partition_facts(&context.status.engines()) {
        if let Some(leader) = facts.leader {
            *leaders.entry(leader).or_default() += 1;
        }
    }
    leaders
}

fn partition_facts(engines: &[EngineFacts]) -> Vec<PartitionFacts> {
    let mut partitions: Vec<_> =
        engines.iter().flat_map(|engine| engine.partitions.clone()).collect();
    partitions.sort_unstable_by_key(|facts| facts.partition);
    partitions
}

/// `GET /nodes/<key>`: the leader of a key, and its replicas.
pub(super) async fn node_of_key(
    State(context): State<Arc<Context>>,
    _: Authenticated,
    uri: Uri,
) -> Json<Value> {
    let key = key::from_path(&uri, "/nodes/");
    let status = &context.status;
    let ring = status.ring();
    let partition = ring.partitioning_for(KEYSPACE_OF_LISTENERS).partition_of(&key);
    let server = status.server_of(&key);
    let members = status.members();
    let facts = |node: NodeId| match members.get(&node) {
        Some(member) => node_facts(&context, node, member),
        None => json!({"node_id": name(node)}),
    };
    let mut place = json!({
        "key": key::to_json(&key),
        "slot": driftless_core::placement::slot_of(&key),
        "partition": partition.0,
        "node": facts(server),
        "replicas": names(ring.row(partition).voters()),
    });
    if ring.is_eventual(partition) {
        place["kind"] = "eventual".into();
    }
    names::show(&context, place)
}

/// `GET /ring/status`
pub(super) async fn ring_status(
    State(context): State<Arc<Context>>,
    _: Authenticated,
) -> Json<Value> {
    let status = &context.status;
    let ring = status.ring();
    let alive =
        status.members().values().filter(|member| member.liveness == Liveness::Alive).count();
    let members = ring.members().iter().map(|(member, state)| {
        json!({
            "node_id": name(member.node),
            "zone": member.zone,
            "weight": member.weight,
            "role": member.role.name(),
            "state": state.name(),
        })
    });
    let moves = ring.rows().filter(|(_, row)| row.is_moving()).map(
        |(id, row)| json!({"partition": id.0, "from": names(row.source), "to": names(row.target)}),
    );
    let mut shown = json!({
        "epoch": ring.epoch().0,
        "state": if ring.is_settled() { "settled" } else { "changing" },
        "members": members.collect::<Value>(),
        "moves": moves.collect::<Value>(),
        "total_nodes": ring.nodes().count(),
        "nodes_alive": alive,
        "slots": SLOTS,
        "replication_factor": ring.factor(),
        "virtual_nodes": ring.virtual_nodes(),
        "partition_count": status.partitioning().partitions(),
        "partitions": partitions(&context),
    });
    if let Some(layout) = eventual::layout(&ring) {
        shown["eventual"] = layout;
    }
    names::show(&context, shown)
}

/// Each partition with its leader and its replicas.
pub(super) fn partitions(context: &Context) -> Vec<Value> {
    let status = &context.status;
    let ring = status.ring();
    let shown = |facts: &PartitionFacts| {
        let row = ring.row(facts.partition);
        json!({
            "partition": facts.partition.0,
            "leader": facts.leader.map(name),
            "replicas": names(row.voters()),
            "moving_to": row.is_moving().then(|| names(row.target)),
            "term": facts.replica.map(|replica| replica.term),
        })
    };
    partition_facts(&status.engines()).iter().map(shown).collect()
}

/// `GET /stats`: counters of this node since its start, and the size of its data.
pub(super) async fn stats(
    State(context): State<Arc<Context>>,
    _: MemberOrClient,
    uri: Uri,
    headers: HeaderMap,
) -> Json<Value> {
    context.local_clients.refresh_status().await;
    let mut stats = own_stats(&context);
    // A member that passes all statistics on to its client signs no time.
    if peers::is_signed_lately(&context, &uri, &headers) {
        drift::add_fingerprints(&context, &mut stats);
    }
    Json(stats)
}

/// The statistics of this node, from its status.
pub(super) fn own_stats(context: &Context) -> Value {
    let ledger = &context.runtime_settings.retention().ledger;
    let engines = context.status.engines();
    let sum = |count: fn(&EngineFacts) -> u64| engines.iter().map(count).sum::<u64>();
    let calls = |command| status::calls(&engines, command);
    let replicas = || status::replicas(&engines).map(|(_, replica)| replica);
    let eventual = || status::eventual_replicas(&engines);
    let keys = status::counted_keys(&engines);
    let held = replicas().map(|it| it.keys).chain(eventual().map(|it| it.keys.all));
    let memory = replicas().map(|it| it.memory).chain(eventual().map(|it| it.memory));
    let mut leads: Vec<_> = status::led(&engines).collect();
    leads.sort_unstable_by_key(|(partition, _)| *partition);
    let commands = context.status.commands_by_partition();
    let claim = |(id, ReplicaFacts { term, keys, .. }): &(PartitionId, ReplicaFacts)| {
        let commands = commands.get(id).unwrap_or(&0);
        json!({"partition": id.0, "term": term, "keys": keys, "commands": commands})
    };
    let leads: Vec<_> = leads.iter().map(claim).collect();
    let by_type = store::Type::ALL.map(store::Type::name).into_iter().zip(keys.by_type);
    let mut stats = json!({
        "node_id": name(context.node),
        "version": driftless_core::VERSION,
        "run_id": context.status.run_id.get(),
        "total_requests": sum(|engine| engine.counts.commands),
        "get": status::gets(&engines),
        "set": calls(CommandId::named("set")),
        "delete": calls(CommandId::named("del")),
        "errors": sum(EngineFacts::all_errors),
        "hits": sum(|engine| engine.counts.hits),
        "misses": sum(|engine| engine.counts.misses),
        "expired": sum(|engine| engine.counts.expired),
        "evicted": sum(|engine| engine.counts.evicted),
        "clients": engines.iter().map(|engine| engine.clients).sum::<usize>(),
        "keys": keys.all,
        "keys_by_type": by_type.collect::<Value>(),
        "keys_with_ttl": keys.expiring,
        "keys_held": held.sum::<u64>(),
        "memory_bytes": memory.sum::<u64>(),
        "log_bytes": sum(|engine| engine.log_bytes),
        "partitions_led": leads.len(),
        "backup": context.status.backups.facts(),
        "history_from_ms": ledger.history_from_ms(),
        "flushes": ledger.flushes(),
        "flushed_ms": ledger.flushed_ms(),
        "flushes_kept_from_ms": context.runtime_settings.retention().flushes_kept_from_ms(),
        "room": super::headroom::own_stats(context, &engines),
        "partitions_held": replicas().count(),
        "partitions_damaged": replicas().filter(|replica| replica.damaged).count(),
        "damaged_partitions": engines.iter().flat_map(|it| &it.damaged).map(|id| id.0).collect::<Value>(),
        "histories": engines.iter().flat_map(|it| &it.histories).map(super::histories::stats).collect::<Value>(),
        "followers_behind": followers_behind(&engines),
        "catch_up": super::catch_up::Stats::of(&context.status),
        "leads": leads,
        "follows": followed(&context.status, &engines),
        "cross_partition_transactions": context.status.across(|it| it.transactions),
        "cross_partition_prefixes": context.status.crossings.per_minute(),
        "stuck_locks": context.status.crossings.stuck_locks(),
        "lock_waits": context.status.across(|it| it.lock_waits),
        "lag_entries": replicas().map(|replica| replica.lag()).sum::<u64>(),
        "latency": latency(&engines),
    });
    add_cpu(context, &mut stats);
    stats["indexes"] = json!(context.status.indexes.facts());
    stats["has_files_aside"] = ledger.has_files_aside.load(Ordering::Relaxed).into();
    stats["undos"] = json!(ledger.undos());
    stats["page_clients"] = context.status.page_clients.addresses().len().into();
    stats["now_ms"] = crate::system::clock::wall().0.into();
    stats["client_limit_reached"] = json!(context.runtime_settings.reached_limit());
    drift::add_settings(context, &mut stats);
    stats["certificates"] = super::certificates::own_stats(context);
    if let Some(name) = &context.settings.own.node_id {
        stats["name"] = name.as_str().into();
    }
    if !context.status.ring().eventual_keyspaces().is_empty() {
        stats["eventual"] = eventual::own_stats(&engines);
    }
    stats
}

fn add_cpu(context: &Context, stats: &mut Value) {
    if let Some(process) = crate::system::usage::usage() {
        stats["cpu_ms"] = (process.user.as_millis() + process.system.as_millis()).into();
    }
    let spare_cores = context.status.spare_cores.iter().map(|it| it.load(Ordering::Relaxed));
    if let Some(cores @ 1..) = spare_cores.max() {
        stats["spare_cores"] = cores.into();
    }
}

/// The entries that each follower lacks in the partitions that this node leads.
fn followers_behind(engines: &[EngineFacts]) -> BTreeMap<String, u64> {
    let mut behind = BTreeMap::new();
    for (node, entries) in engines.iter().flat_map(|engine| &engine.behind) {
        *behind.entry(name(*node)).or_default() += entries;
    }
    behind
}

/// The partitions in which this node follows a leader that serves, or is handing over.
fn followed(status: &NodeStatus, engines: &[EngineFacts]) -> Value {
    let served = status::replicas(engines).filter(|(_, it)| it.commits && it.role != Role::Leader);
    served.filter(|(id, _)| status.keeps(*id)).map(|(id, _)| id.0).collect()
}

/// The duration of commands and syncs, by kind. Each histogram counts durations between powers of
/// two of microseconds.
fn latency(engines: &[EngineFacts]) -> Value {
    let counts = |times: Histogram| -> Value { times.counts().map(|(_, count)| count).collect() };
    let kinds = Kind::ALL.map(|kind| {
        let times = status::times(engines, |engine| &engine.latency[kind as usize]);
        (format!("{kind:?}").to_ascii_lowercase(), counts(times))
    });
    let fsync = ("fsync".to_owned(), counts(status::times(engines, |engine| &engine.syncs)));
    Value::Object(kinds.into_iter().chain([fsync]).collect())
}
