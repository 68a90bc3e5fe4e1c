//! Replies of the JSON protocol, as the prompt prints them.

use std::fmt::Write as _;
use std::io::{IsTerminal as _, stdout};

use serde_json::Value;

use crate::app::process::output::{Output, without_controls};

/// A reply as text for people: a heading, and indented lines.
pub(super) fn for_people(reply: &Value) -> String {
    let (colour, status) =
        if reply["status"] == "success" { ("32", "✓ SUCCESS") } else { ("31", "✗ ERROR") };
    let heading = format!("{status} (Server {})", reply["server_id"]);
    let mut text = Output::new().paint(colour, &heading);
    let is_terminal = stdout().is_terminal();
    for line in lines_of(reply) {
        let _ = write!(text, "\n  {}", if is_terminal { without_controls(&line) } else { line });
    }
    text
}

fn lines_of(reply: &Value) -> Vec<String> {
    let mut lines = Vec::from_iter(reply.get("message").map(plain));
    if let Some(value) = reply.get("value") {
        lines.push(format!("Key: {}", plain(&reply["key"])));
        lines.push(format!("Value: {}", plain(value)));
    }
    lines.extend(reply.get("ttl").map(|ttl| match ttl {
        Value::Null => "TTL: No expiration".to_owned(),
        seconds => format!("TTL: {seconds} seconds"),
    }));
    if let Some(keys) = reply["keys"].as_array() {
        let names: Vec<_> = keys.iter().map(plain).collect();
        lines.push(format!("Keys ({}): {}", names.len(), names.join(", ")));
    }
    for (name, value) in reply["stats"].as_object().into_iter().flatten() {
        let title = match name.as_str() {
            "total_requests" => "Total Requests",
            "total_keys" => "Total Keys",
            "keys_with_ttl" => "Keys with TTL",
            other => other,
        };
        lines.push(format!("{title}: {value}"));
    }
    lines.extend(reply.get("result").into_iter().flat_map(lines_of_result));
    lines
}

fn lines_of_result(result: &Value) -> Vec<String> {
    match result {
        Value::Array(items) if !items.is_empty() => {
            items.iter().zip(1..).map(|(item, place)| format!("{place}) {}", plain(item))).collect()
        }
        Value::Object(fields) if !fields.is_empty() => {
            fields.iter().map(|(name, value)| format!("{name}: {}", plain(value))).collect()
        }
        Value::Array(_) | Value::Object(_) => vec!["(empty)".to_owned()],
        single => vec![format!("Result: {}", plain(single))],
    }
}

/// A string without quotes, and most other values as JSON.
fn plain(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Null => "(nil)".to_owned(),
        other => other.to_string(),
    }
}
