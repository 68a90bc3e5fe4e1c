//! What `driftless status` can learn from a node that gives no report: one that loads, or one that
//! can check no login because its cluster is down.

use std::error::Error;
use std::{fmt, io};

use serde_json::Value;

use super::http::body_of;

/// Why a node serves nothing.
#[derive(Debug)]
pub(crate) struct Outage {
    /// The error that took the place of the report.
    pub(crate) refusal: Option<String>,
    /// One sentence each.
    pub(crate) problems: Vec<String>,
}

impl Outage {
    /// The outage of a node whose engines do not run.
    pub(crate) fn of_lobby(reason: &str) -> Self {
        Self { refusal: None, problems: vec![reason.to_owned()] }
    }

    /// The same, if that is the cause of an error at the Redis port.
    pub(crate) fn in_error(error: &io::Error) -> Option<Self> {
        let text = error.to_string();
        let reason = text.strip_prefix("LOADING ").or_else(|| text.strip_prefix("CLUSTERDOWN "))?;
        reason.starts_with("this node ").then(|| Self::of_lobby(reason))
    }
}

/// The causes that a node has added to its refusal of `GET /status`.
pub(crate) fn in_refusal(error: &io::Error) -> Option<Vec<String>> {
    serde_json::from_value(body_of(error)?["problems"].clone()).ok()
}

/// The causes in a failure of the readiness probe.
pub(crate) fn in_probe(error: &io::Error) -> Option<Vec<String>> {
    let body = body_of(error)?;
    let said = [&body["reason"], &body["problem"]].into_iter().filter_map(Value::as_str);
    Some(said.map(str::to_owned).collect()).filter(|all: &Vec<_>| !all.is_empty())
}

impl fmt::Display for Outage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let all: Vec<_> = self.refusal.iter().chain(&self.problems).map(String::as_str).collect();
        f.write_str(&all.join("; "))
    }
}

impl Error for Outage {}
