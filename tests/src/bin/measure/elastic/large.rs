//! Many keys, many partitions and many nodes.

use std::collections::BTreeSet;
use std::process::Command;
use std::time::Instant;

use driftless_tests::cluster::{Cluster, binary};
use driftless_tests::counting::Counting;
use driftless_tests::info::connect;
use driftless_tests::ring;
use redis::cluster::ClusterClient;
use redis::{Connection, RedisResult, cmd};

use super::{KEYS, Report, SEVERAL, filled};
use crate::Failure;
use crate::harness::{Launch, Program};

/// The names of the clients that count begin with this.
const COUNTER: &str = "counter";

pub(super) fn partitions(program: &Program, report: &mut Report) -> Result<(), Failure> {
    const MANY: u64 = 1_000_000;
    let mut run = filled(Launch::new(program, 3, SEVERAL), MANY)?;
    let cluster = &run.nodes;
    let before = backup(cluster)?;
    let client = ClusterClient::new([format!("redis://{}/", cluster.cluster_address(0))])?;
    let smart = Counting::start("counter-smart", move || client.get_connection());
    let scanner = &mut connect(&cluster.url(2))?;
    for count in [256, 16] {
        run.during("resharding", |cluster| {
            let mut cursor = 0;
            let mut met = BTreeSet::new();
            while met.len() < MANY as usize / 3 {
                cursor = scan(scanner, cursor, &mut met)?;
            }
            let begun = Instant::now();
            ring::change(cluster, &["set", "partitions", &count.to_string()]);
            let took = begun.elapsed();
            let now = ring::number(cluster, "partitions");
            report.check(now == count, format!("{now} partitions after {took:.1?}"));
            while cursor != 0 {
                cursor = scan(scanner, cursor, &mut met)?;
            }
            let result = format!("a SCAN across the change meets {} of {MANY} keys", met.len());
            report.check(met.len() as u64 == MANY, result);
            let equal = before.len() as u64 == MANY && backup(cluster)? == before;
            report
                .check(equal, format!("`cli --save` has the same {} keys as before", before.len()));
            Ok(())
        })?;
    }
    report.undisturbed("redis crate in cluster mode", &smart.stop());
    Ok(())
}

/// More nodes than all exchange heartbeats.
pub(super) fn nodes(program: &Program, report: &mut Report) -> Result<(), Failure> {
    const NODES: usize = 20;
    let mut run = filled(Launch::new(program, 3, ""), KEYS)?;
    run.during("joins", |cluster| {
        while cluster.len() < NODES {
            cluster.join("")?;
        }
        ring::settled(cluster, 0);
        Ok(())
    })?;
    run.during("resharding and a kill", |cluster| {
        let layout = ring::change(cluster, &["set", "partitions", "auto"]);
        let min = (0..NODES).map(|at| layout.held(at).len()).min().unwrap_or(0);
        let count = ring::number(cluster, "partitions");
        let result = format!("{NODES} nodes: {count} partitions, at least {min} on each node");
        report.check(min == 3 * count as usize / NODES, result);
        cluster.kill(&[0]);
        report.complete(cluster, KEYS);
        Ok(())
    })
}

/// One step of a scan. Returns the next cursor.
fn scan(connection: &mut Connection, cursor: u64, met: &mut BTreeSet<u64>) -> RedisResult<u64> {
    let (next, keys): (_, Vec<String>) =
        cmd("SCAN").arg(cursor).arg("COUNT").arg(1_000).query(connection)?;
    met.extend(keys.iter().filter_map(|key| key.parse::<u64>().ok()));
    Ok(next)
}

/// The sorted commands of `cli --save`, without those on counters.
fn backup(cluster: &Cluster) -> Result<Vec<String>, Failure> {
    let file = cluster.log_path(0).with_file_name("backup");
    let port = cluster.address(0).port().to_string();
    Command::new(binary()).args(["cli", "-p", &port, "--save"]).arg(&file).output()?;
    let text = std::fs::read_to_string(&file)?;
    std::fs::remove_file(file)?;
    // No key or value here has a `*`, with which each command begins.
    let commands = text.split('*').filter(|it| it.contains("SET") && !it.contains(COUNTER));
    let mut commands: Vec<_> = commands.map(String::from).collect();
    commands.sort_unstable();
    Ok(commands)
}
