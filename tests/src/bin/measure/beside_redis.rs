//! `measure beside-redis`: processor time of a command, compared with redis-server on the same
//! machine.

use driftless_tests::cluster::Cluster;

use crate::Failure;
use crate::costs::{Costs, Server};
use crate::redis_server::{RedisServer, version_of};
use crate::table::{Table, goal};

#[derive(clap::Args, Debug)]
pub(crate) struct BesideRedis {
    /// Number of measurements of each server; the median counts
    #[arg(long, default_value_t = 5)]
    rounds: u32,
    /// Number of commands in a measurement with 16 in flight; a fifth of that with one in flight
    #[arg(long, default_value_t = 1_000_000)]
    requests: u64,
}

/// The commands, how many are in flight, and the goal for the ratio to Redis.
const LOADS: [(&str, u64, f64); 4] =
    [("set", 16, 1.0), ("get", 16, 1.0), ("set", 1, 1.1), ("get", 1, 1.1)];

pub(crate) fn run(arguments: &BesideRedis) -> Result<(), Failure> {
    let version = version_of("redis-server")?;
    version_of("redis-benchmark")?;
    let redis = RedisServer::start()?;
    let own = Cluster::start(1, &["--fsync", "never"]);
    println!("one node with --fsync never beside {version}");
    println!("redis-benchmark -c 50 -d 64 -r 100000; microseconds of the server's processor time");
    let headings = ["command", "round", "redis", "driftless", "ratio", "goal"];
    let table = Table::new(&headings, u64::from(arguments.rounds) * LOADS.len() as u64);
    let mut costs = LOADS.map(|_| Costs::default());
    let servers = [redis.server(), Server::node(&own, 0)];
    for round in 1..=arguments.rounds {
        for (load, costs) in LOADS.iter().zip(&mut costs) {
            let (command, pipeline, _) = *load;
            table.doing(command);
            let requests = arguments.requests / if pipeline == 1 { 5 } else { 1 };
            let pipeline = pipeline.to_string();
            let options = ["-d", "64", "-r", "100000", "-t", command, "-P", &pipeline];
            let [redis, own] = costs.measure(servers, requests, &options)?;
            show(&table, *load, &round.to_string(), redis, own);
            table.step();
        }
    }
    for (load, costs) in LOADS.iter().zip(&costs) {
        let [redis, own] = costs.median();
        show(&table, *load, "median", redis, own);
    }
    Ok(())
}

fn show(table: &Table, load: (&str, u64, f64), round: &str, redis: f64, own: f64) {
    table.row(&[
        name_of(load),
        round.to_owned(),
        format!("{redis:.2}"),
        format!("{own:.2}"),
        format!("{:.2}", own / redis),
        goal(format!("{:.1}", load.2), own / redis <= load.2),
    ]);
}

fn name_of((command, pipeline, _): (&str, u64, f64)) -> String {
    format!("{command} -P {pipeline}")
}
