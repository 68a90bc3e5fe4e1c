//! Reads and changes the ring of a real cluster, as an operator does.

use std::process::Command;

use serde_json::Value;

use crate::cluster::{Cluster, binary, until};
use crate::http::get;

/// Runs `driftless ring` at the last running node. Returns its output or its error.
pub fn command(cluster: &Cluster, words: &[&str]) -> Result<String, String> {
    let at = *cluster.running().last().expect("a node runs");
    let port = cluster.address(at).port().to_string();
    let output = Command::new(binary()).arg("ring").args(words).args(["-p", &port]).output();
    let output = output.expect("the program starts");
    let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
    if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) }
}

/// A number of `driftless ring status`.
pub fn number(cluster: &Cluster, name: &str) -> u64 {
    let status = until("the ring is shown", || command(cluster, &["status"]).ok());
    let value = status.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok());
    value.unwrap_or_else(|| panic!("{name} is not in\n{status}"))
}

/// Begins a change, and returns its epoch.
pub fn begin(cluster: &Cluster, words: &[&str]) -> u64 {
    let said = command(cluster, words).unwrap_or_else(|error| panic!("{words:?}: {error}"));
    said.split_whitespace().last().and_then(|word| word.parse().ok()).expect("it names the epoch")
}

/// Makes a change, and waits until it is done.
pub fn change(cluster: &Cluster, words: &[&str]) -> Layout {
    settled(cluster, begin(cluster, words))
}

/// Waits until all running nodes are members, and have one settled ring of at least this epoch.
pub fn settled(cluster: &Cluster, epoch: u64) -> Layout {
    until("the ring is settled", || {
        let running = cluster.running();
        let ring = Layout::at(cluster, running[0]);
        let agrees = |at: &usize| {
            matches!(ring.member(*at, "state"), "in" | "draining")
                && Layout::at(cluster, *at).epoch() == ring.epoch()
        };
        let done = ring.0["state"] == "settled" && ring.epoch() >= epoch;
        (done && running.iter().all(agrees)).then_some(ring)
    })
}

/// The reply of `GET /ring/status`. Nodes count from 0, as in [`Cluster`].
#[derive(Debug)]
pub struct Layout(Value);

impl Layout {
    /// Asks a node.
    pub fn at(cluster: &Cluster, at: usize) -> Self {
        Self(get(cluster.http_address(at), "/ring/status").json())
    }

    /// The epoch of the ring.
    pub fn epoch(&self) -> u64 {
        self.0["epoch"].as_u64().expect("a ring has an epoch")
    }

    /// The number of consensus partitions with keys.
    pub fn partitions(&self) -> u64 {
        self.0["partition_count"].as_u64().expect("a ring has partitions")
    }

    /// Whether the ring has not settled with this many members yet.
    pub fn is_changing(&self, members: usize) -> bool {
        self.0["state"] != "settled" || self.member(members - 1, "state").is_empty()
    }

    /// A text about a member; empty if the node is none.
    pub fn member(&self, at: usize, field: &str) -> &str {
        self.0["members"][at][field].as_str().unwrap_or_default()
    }

    /// The partitions with a replica on a node.
    pub fn held(&self, at: usize) -> Vec<u64> {
        let name = Value::from(format!("node-{}", at + 1));
        let all = self.0["partitions"].as_array().into_iter().flatten();
        let held = all.filter(|it| it["replicas"].as_array().is_some_and(|it| it.contains(&name)));
        held.filter_map(|partition| partition["partition"].as_u64()).collect()
    }
}
