//! The names that operators give to nodes, in answers. Among themselves, nodes use numbers.

use std::collections::BTreeMap;

use axum::Json;
use serde_json::Value;

use super::cluster;
use crate::protocols::context::Context;

/// The fields whose text comes from users.
const VERBATIM: [&str; 3] = ["key", "zone", "indexes"];

/// A reply in which each node that has a name appears by that name.
pub(super) fn show(context: &Context, mut reply: Value) -> Json<Value> {
    let names = context.status.names();
    if !names.is_empty() {
        let names = names.into_iter().map(|(node, name)| (cluster::name(node), name));
        rename(&mut reply, &names.collect());
    }
    Json(reply)
}

fn rename(value: &mut Value, names: &BTreeMap<String, String>) {
    let renamed = |text: String| names.get(&text).cloned().unwrap_or(text);
    match value {
        Value::String(text) => *text = renamed(std::mem::take(text)),
        Value::Array(items) => items.iter_mut().for_each(|item| rename(item, names)),
        Value::Object(fields) => {
            for (field, mut value) in std::mem::take(fields) {
                if !VERBATIM.contains(&field.as_str()) {
                    rename(&mut value, names);
                }
                fields.insert(renamed(field), value);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => (),
    }
}
