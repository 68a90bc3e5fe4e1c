//! `measure recording`: processor time of a command at a node that records, compared with a node
//! that does not.

use std::path::Path;

use driftless_tests::cluster::Cluster;

use crate::Failure;
use crate::costs::{Costs, Server};
use crate::redis_server::version_of;
use crate::table::{Table, goal};

/// The goal for the ratio.
const MAX: f64 = 1.1;
/// The commands, and how many are in flight.
const LOADS: [(&str, u64); 4] = [("set", 16), ("get", 16), ("set", 1), ("get", 1)];

#[derive(clap::Args, Debug)]
pub(crate) struct Recording {
    /// Number of measurements of each node; the median counts
    #[arg(long, default_value_t = 5)]
    rounds: u32,
    /// Number of commands in a measurement with 16 in flight; a fifth of that with one in flight
    #[arg(long, default_value_t = 500_000)]
    requests: u64,
}

pub(crate) fn run(arguments: &Recording) -> Result<(), Failure> {
    version_of("redis-benchmark")?;
    let plain = Cluster::start(1, &["--fsync", "never"]);
    // The folder goes with that cluster.
    measure(arguments, &plain, &plain.log_path(0).with_file_name("recordings"))
}

fn measure(arguments: &Recording, plain: &Cluster, folder: &Path) -> Result<(), Failure> {
    let folder = folder.to_string_lossy();
    let recorded =
        Cluster::start(1, &["--fsync", "never", "--record", &folder, "--record-bytes", "100gb"]);
    println!("two nodes with --fsync never, one of them with --record");
    println!("redis-benchmark -c 50 -d 64 -r 100000; microseconds of the node's processor time");
    let headings = ["command  ", "plain", "recording", "ratio", "goal"];
    let table = Table::new(&headings, u64::from(arguments.rounds) * LOADS.len() as u64);
    let servers = [Server::node(plain, 0), Server::node(&recorded, 0)];
    for (command, pipeline) in LOADS {
        let requests = arguments.requests / if pipeline == 1 { 5 } else { 1 };
        let pipeline = pipeline.to_string();
        let mut costs = Costs::default();
        let options = ["-d", "64", "-r", "100000", "-t", command, "-P", &pipeline];
        for _ in 0..arguments.rounds.max(1) {
            costs.measure(servers, requests, &options)?;
            table.step();
        }
        let [plain, recording] = costs.median();
        table.row(&[
            format!("{command} -P {pipeline}"),
            format!("{plain:.2}"),
            format!("{recording:.2}"),
            format!("{:.2}", recording / plain),
            goal(MAX, recording / plain <= MAX),
        ]);
    }
    let log = recorded.log(0);
    log.lines().find(|line| line.contains("stops recording")).map_or(Ok(()), |it| Err(it.into()))
}
