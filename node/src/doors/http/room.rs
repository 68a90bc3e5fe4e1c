//! The memory and the disk of this node, for `GET /stats` and `GET /status`.

use driftless_core::room::{Occupancy, Resource};
use serde_json::{Value, json};

use crate::status::EngineFacts;

/// The limits of this node, and what it has run out of. All its engines report the same.
pub(super) fn own(engines: &[EngineFacts]) -> Option<(Occupancy, Option<Resource>)> {
    engines.iter().find_map(|engine| Some((engine.room?, engine.full)))
}

pub(super) fn own_stats(engines: &[EngineFacts]) -> Value {
    own(engines).map_or(Value::Null, |(room, full)| {
        json!({
            "memory_bytes": room.used.memory,
            "memory_limit": room.memory,
            "data_bytes": room.used.data,
            "data_limit": room.data_limit(),
            "disk_bytes": room.used.files(),
            "disk_limit": room.disk,
            "full": full.map(Resource::name),
        })
    })
}

/// The problem of a node, by the statistics that it has told.
pub(super) fn problem(node: u32, stats: &Value) -> Option<String> {
    let resource = stats["room"]["full"].as_str()?;
    Some(format!("the {resource} of node {node} is full: its partitions refuse growing writes"))
}
