//! The tables of `init.toml` that hold settings: those of nodes, their other variables, and those
//! of the ring.

use std::collections::BTreeMap;

use driftless::settings::{Flags, ROWS, Row, find, nearest};
use driftless_core::ring::Setting;
use serde::Deserialize;
use toml::Value;

use crate::app::process::arguments::prefixed;

/// Environment variables by name.
pub(crate) type Variables = BTreeMap<String, String>;

/// The settings that follow from the rest of the file.
const DERIVED: [&str; 23] = [
    "accepted-metrics-token",
    "accepted-secret",
    "cluster",
    "cluster-secret",
    "config",
    "first-port",
    "founding",
    "gossip-port",
    "http-port",
    "metrics-token",
    "node-num",
    "partitions",
    "password",
    "peers",
    "port",
    "replication-factor",
    "tls-ca",
    "tls-cert",
    "tls-doors",
    "tls-key",
    "tls-nodes",
    "total-nodes",
    "zones",
];
/// The settings of the ring whose values only a cluster can check.
const OTHER_RING_SETTINGS: [&str; 4] =
    ["atomic-multi-key", "colocate", "third-replica", "virtual-nodes"];

/// A smaller value of these settings lacks its unit.
const SIZES: [&str; 4] = ["max-disk", "max-result-bytes", "maxmemory", "maxmemory-clients"];
const MIN_SIZE: u64 = 1_000_000;

/// A table, with each value as a flag would give it.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(try_from = "toml::Table")]
pub(crate) struct Choices(pub(crate) BTreeMap<String, String>);

impl Choices {
    /// The variables that stand for a table of settings.
    pub(super) fn as_variables(&self) -> impl Iterator<Item = (String, String)> {
        self.0
            .iter()
            .filter_map(|(name, value)| Some((row_named(name)?.variable.to_owned(), value.clone())))
    }

    pub(super) fn check_settings(&self) -> Result<(), String> {
        for (name, value) in &self.0 {
            let Some(row) = row_named(name) else {
                return Err(match nearest(name) {
                    Some(known) => format!("unknown setting {name}: did you mean {known}?"),
                    None => format!("unknown setting {name:?}: see `driftless config list`"),
                });
            };
            if is_derived(row) {
                return Err(format!("{name} follows from the rest of the file: leave it out"));
            }
            let given = |variable: &str| (variable == row.variable).then(|| value.clone());
            if !value.is_empty() {
                Flags::from_variables(given)?;
            }
        }
        Ok(())
    }

    pub(super) fn check_variables(&self) -> Result<(), String> {
        for name in self.0.keys() {
            let is_plain = name.bytes().all(|it| it.is_ascii_alphanumeric() || it == b'_');
            if !is_plain || !name.starts_with(|it: char| !it.is_ascii_digit()) {
                return Err(format!("{name:?} is no name of a variable"));
            }
            if let Some(row) = row_of_variable(name) {
                return Err(format!("{name} is a setting: write it as {} in [settings]", row.name));
            }
        }
        Ok(())
    }

    pub(super) fn check_ring(&self) -> Result<(), String> {
        for (name, value) in &self.0 {
            if name == "partitions" {
                return Err("partitions belongs at the top of the file".to_owned());
            }
            if !OTHER_RING_SETTINGS.contains(&name.as_str()) {
                Setting::parse(name, value).map_err(|problem| format!("[ring]: {problem}"))?;
            }
        }
        Ok(())
    }
}

impl TryFrom<toml::Table> for Choices {
    type Error = String;

    fn try_from(table: toml::Table) -> Result<Self, String> {
        let mut choices = BTreeMap::new();
        for (name, value) in table {
            // TOML reads `ack.3 = "all"` as a table.
            if let Value::Table(inner) = value {
                let inner = Self::try_from(inner)?.0.into_iter();
                choices.extend(inner.map(|(part, text)| (format!("{name}.{part}"), text)));
                continue;
            }
            let text = text_of(&value).filter(|it| !it.contains(char::is_control));
            let text = text.ok_or_else(|| format!("{name}: no setting has such a value"))?;
            choices.insert(name, text);
        }
        Ok(Self(choices))
    }
}

/// Refuses choices that a node would obey, and that no operator means.
pub(super) fn check_meaning(chosen: &Variables) -> Result<(), String> {
    for name in SIZES {
        let value = setting_in(chosen, name).unwrap_or_default();
        let bytes = find(name).plain(value).ok().and_then(|it| it.parse().ok());
        if let Some(bytes @ 1..MIN_SIZE) = bytes {
            return Err(format!("{name} is only {bytes} bytes: give it a unit, as in \"4gb\""));
        }
    }
    if chosen.contains_key("DRIFTLESS_ACCEPT_LOSS") {
        let advice = "use `driftless apply --accept-loss`, which holds for one start";
        return Err(format!("DRIFTLESS_ACCEPT_LOSS would accept each later loss too: {advice}"));
    }
    Ok(())
}

pub(crate) fn is_derived(row: &Row) -> bool {
    DERIVED.contains(&row.name)
}

/// The setting that a variable gives, by its usual name or with the prefix.
pub(crate) fn row_of_variable(name: &str) -> Option<&'static Row> {
    ROWS.iter().find(|row| row.variable == name || prefixed(row.variable) == name)
}

/// The value of a setting among variables.
pub(crate) fn setting_in<'a>(variables: &'a Variables, setting: &str) -> Option<&'a str> {
    let name = row_named(setting)?.variable;
    variables.get(&prefixed(name)).or(variables.get(name)).map(String::as_str)
}

fn row_named(name: &str) -> Option<&'static Row> {
    ROWS.iter().find(|row| row.name == name)
}

fn text_of(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Integer(number) => Some(number.to_string()),
        Value::Boolean(switch) => Some(switch.to_string()),
        Value::Array(items) => {
            Some(items.iter().map(text_of).collect::<Option<Vec<_>>>()?.join(","))
        }
        Value::Float(_) | Value::Datetime(_) | Value::Table(_) => None,
    }
}
