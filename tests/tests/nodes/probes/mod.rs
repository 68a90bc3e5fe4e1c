//! What probes, ports and `driftless status` say while a node starts, or its cluster is down.

pub(crate) mod braked;
mod catch_up;
mod founding;
mod hung_disks;
mod loading;
mod outages;

use std::process::Command;

use driftless_tests::cluster::{Cluster, binary};
use driftless_tests::http::get;

const AFTER_CATCH_UP: &str = "/health/ready?after-catch-up=true";
const CAUGHT_UP: &str = "/health/caught-up";

fn passes(cluster: &Cluster, at: usize, probe: &str) -> bool {
    get(cluster.http_address(at), probe).status == 200
}

/// Runs a command of the program at a node. Returns all its output, as an error if it fails.
fn run(cluster: &Cluster, at: usize, words: &[&str]) -> Result<String, String> {
    let port = cluster.address(at).port().to_string();
    let output = Command::new(binary()).args(words).args(["--port", &port]).output().unwrap();
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    if output.status.success() { Ok(text) } else { Err(text) }
}
