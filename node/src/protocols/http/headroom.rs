//! The headroom of this node in memory, on disk and for clients, for `GET /stats` and `GET
//! /status`.

use driftless_core::budget::{Holder, Report};
use driftless_core::headroom::{Occupancy, Resource};
use serde::Deserialize as _;
use serde_json::{Value, json};

use crate::admission::Limit;
use crate::protocols::context::Context;
use crate::status::EngineFacts;

/// The limits of this node, and what it has run out of. All its engines report the same.
pub(super) fn own(engines: &[EngineFacts]) -> Option<(Occupancy, Option<Resource>)> {
    engines.iter().find_map(|engine| Some((engine.headroom?, engine.full)))
}

/// What this node holds, by holder.
pub(super) fn memory(context: &Context, engines: &[EngineFacts]) -> Report {
    context
        .runtime_settings
        .memory
        .report(own(engines).map_or(u64::MAX, |(headroom, _)| headroom.memory))
}

pub(super) fn own_stats(context: &Context, engines: &[EngineFacts]) -> Value {
    let report = memory(context, engines);
    let disk = context.runtime_settings.retention().disk_use();
    let holder = |holder: Holder| {
        let bytes = report.held.by(holder);
        let share = report.budget.share(holder);
        (holder.name(), json!({"bytes": bytes, "share": share}))
    };
    own(engines).map_or(Value::Null, |(headroom, full)| {
        json!({
            "memory_bytes": headroom.used.memory,
            "memory_limit": headroom.memory,
            "memory_hard_limit": headroom.hard_limit(),
            "holders": Holder::all().map(holder).collect::<Value>(),
            "evicted_clients": report.evicted_clients,
            "data_bytes": headroom.used.data,
            "data_limit": headroom.data_limit(),
            "disk_bytes": headroom.used.files(),
            "disk_limit": headroom.disk,
            // The files are measured less often than the engines report.
            "disk_total_bytes": disk.total.max(headroom.used.files()),
            "disk_retained_bytes": disk.retained,
            "full": full.map(Resource::name),
            "spared": context.status.catch_up.is_spared(),
        })
    })
}

/// The problem of a node that takes no new clients.
pub(super) fn client_problem(node: u32, stats: &Value) -> Option<String> {
    let remedy = Limit::deserialize(&stats["client_limit_reached"]).ok()?.remedy();
    Some(format!(
        "node {node} is at its limit of clients, so new ones are refused or wait: close idle \
         connections, or {remedy}"
    ))
}

/// The problem of a node, by the statistics that it has told.
pub(super) fn problem(node: u32, stats: &Value) -> Option<String> {
    if stats["room"]["spared"] == true {
        return Some(format!(
            "the disk of node {node} is full: it falls behind while the other replicas take the \
             writes, so add space or delete keys"
        ));
    }
    let resource = stats["room"]["full"].as_str()?;
    let bytes = |name: &str| stats["room"][name].as_u64();
    let is_overfull =
        bytes("memory_hard_limit").is_some_and(|limit| bytes("memory_bytes") >= Some(limit));
    let paused = if is_overfull { ", and anti-entropy brings it only deletes" } else { "" };
    Some(format!(
        "the {resource} of node {node} is full: its partitions refuse growing writes{paused}"
    ))
}
