//! The settings that should be the same at all nodes, and the words for those that are not.

use std::collections::BTreeMap;
use std::fmt;

use driftless_core::NodeId;

use crate::link::Fingerprints;
use crate::protocols::http::memory_settings::{MemorySettings, limits_differ, size};
use crate::status::{TlsUse, named};

/// What is known of the settings of one node. An unknown value differs from no other.
#[derive(Debug, Default)]
pub(super) struct Known {
    /// `None` for a gateway, which holds no keys.
    pub(super) memory: Option<MemorySettings>,
    pub(super) tls: Option<TlsUse>,
    /// See [`Tls::trusted`](crate::tls::Tls::trusted).
    pub(super) trusted: BTreeMap<String, String>,
    pub(super) fingerprints: Fingerprints,
}

/// Where the value of a setting comes from.
#[derive(Clone, Copy)]
enum Source {
    Memory(fn(&MemorySettings) -> String),
    Tls(fn(TlsUse) -> &'static str),
    Trusted,
    Secret,
}

const COMPARED: [(&str, Source); 12] = [
    ("password", Source::Secret),
    ("cluster-secret", Source::Secret),
    ("metrics-token", Source::Secret),
    ("tls-doors", Source::Tls(|it| if it.listeners { "on" } else { "off" })),
    ("tls-clients", Source::Tls(|it| if it.clients { "require" } else { "off" })),
    ("tls-nodes", Source::Tls(|it| if it.nodes { "on" } else { "off" })),
    ("tls-ca", Source::Trusted),
    ("tls-node-names", Source::Trusted),
    ("maxmemory", Source::Memory(MemorySettings::shown_limit)),
    ("maxmemory-policy", Source::Memory(|it| it.maxmemory_policy.clone())),
    ("maxmemory-clients", Source::Memory(|it| size(it.maxmemory_clients))),
    ("max-result-bytes", Source::Memory(|it| size(it.max_result_bytes))),
];

/// The names of the compared settings.
pub(in crate::protocols::http) fn compared() -> impl Iterator<Item = &'static str> {
    COMPARED.into_iter().map(|(setting, _)| setting)
}

/// The value of a setting at a node.
#[derive(Debug, PartialEq, Eq)]
enum Value {
    Shown(String),
    /// The fingerprint of a secret, which only takes part in comparisons.
    Hidden(String),
}

impl Known {
    fn value(&self, setting: &str, source: Source) -> Option<Value> {
        Some(match source {
            Source::Memory(show) => Value::Shown(show(self.memory.as_ref()?)),
            Source::Tls(show) => Value::Shown(show(self.tls?).to_owned()),
            Source::Trusted => Value::Shown(self.trusted.get(setting)?.clone()),
            Source::Secret => match self.fingerprints.get(setting)? {
                Some(fingerprint) => Value::Hidden(fingerprint.clone()),
                None => Value::Shown("none".to_owned()),
            },
        })
    }
}

/// A setting with several values.
#[derive(Debug)]
pub(super) struct Difference {
    pub(super) setting: &'static str,
    /// In the order of their first nodes, which tells nothing about hidden values.
    values: Vec<(Value, Vec<NodeId>)>,
}

/// The settings in which these nodes differ.
pub(super) fn among(nodes: &BTreeMap<NodeId, Known>) -> Vec<Difference> {
    let compare = |(setting, source)| {
        let mut values: Vec<(Value, Vec<NodeId>)> = Vec::new();
        for (node, known) in nodes {
            let Some(value) = known.value(setting, source) else { continue };
            match values.iter_mut().find(|(other, _)| *other == value) {
                Some((_, nodes)) => nodes.push(*node),
                None => values.push((value, vec![*node])),
            }
        }
        Difference { setting, values }
    };
    let memory: Vec<_> = nodes.values().filter_map(|it| it.memory.as_ref()).collect();
    let is_trifle = |it: &Difference| it.setting == "maxmemory" && !limits_differ(&memory);
    COMPARED.into_iter().map(compare).filter(|it| it.values.len() > 1 && !is_trifle(it)).collect()
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut hidden = "one value";
        let mut parts = Vec::new();
        for (value, nodes) in &self.values {
            let value = match value {
                Value::Shown(text) => text,
                Value::Hidden(_) => std::mem::replace(&mut hidden, "another"),
            };
            parts.push(format!("{value} at {}", named(nodes)));
        }
        write!(f, "nodes differ in {}: {}", self.setting, parts.join("; "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(nodes: impl IntoIterator<Item = Known>, expected: &[&str]) {
        let differences = among(&(1..).map(NodeId).zip(nodes).collect());
        assert_eq!(differences.iter().map(ToString::to_string).collect::<Vec<_>>(), expected);
    }

    /// A node with a set and a derived limit, in megabytes.
    fn limited([set, derived]: [u64; 2]) -> Known {
        let memory = MemorySettings {
            maxmemory: set << 20,
            derived_maxmemory: derived << 20,
            ..MemorySettings::default()
        };
        Known { memory: Some(memory), ..Known::default() }
    }

    fn with_password(fingerprint: Option<&str>) -> Known {
        let password = ("password".to_owned(), fingerprint.map(str::to_owned));
        Known { fingerprints: [password].into(), ..Known::default() }
    }

    #[test]
    fn set_limits_must_be_equal_and_derived_ones_close() {
        check([], &[]);
        check([[0, 4_000], [0, 3_990], [4_096, 8_000]].map(limited), &[]);
        check([[100, 4_000], [100, 8_000]].map(limited), &[]);
        check(
            [[100, 0], [101, 0], [100, 0]].map(limited),
            &["nodes differ in maxmemory: 100mb at nodes 1, 3; 101mb at node 2"],
        );
        check(
            [[0, 4_000], [1_024, 4_000]].map(limited),
            &["nodes differ in maxmemory: 4000mb (derived) at node 1; 1gb at node 2"],
        );
    }

    #[test]
    fn words_on_secrets_do_not_depend_on_their_fingerprints() {
        let note = "nodes differ in password: one value at nodes 1, 4; none at node 2; another at \
                    node 3";
        check([Some("a"), None, Some("b"), Some("a")].map(with_password), &[note]);
        check([Some("b"), None, Some("a"), Some("b")].map(with_password), &[note]);
    }

    #[test]
    fn a_node_that_tells_nothing_differs_from_no_other() {
        let tls = Some(TlsUse { listeners: true, clients: true, nodes: true });
        check([Known::default(), Known { tls, ..with_password(Some("a")) }, limited([1, 1])], &[]);
    }
}
