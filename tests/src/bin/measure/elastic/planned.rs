//! Planned changes: no client may notice them.

use std::time::{Duration, Instant};

use driftless_tests::cluster::until;
use driftless_tests::counting::{Counting, fill};
use driftless_tests::info::connect;
use driftless_tests::ring;
use redis::cluster::ClusterClient;
use redis::cmd;

use super::clients::Library;
use super::{KEYS, Report, SEVERAL, filled};
use crate::Failure;
use crate::harness::{Launch, Program};

/// Replicas of 16 partitions.
const REPLICAS: usize = 48;

pub(super) fn found(program: &Program) -> Result<(), Failure> {
    let begun = Instant::now();
    let cluster = Launch::new(program, 3, SEVERAL).start()?;
    // These keys reach all partitions.
    fill(&cluster.url(0), 200);
    Report::took("three new nodes serve after", begun.elapsed(), Duration::from_secs(5));
    Ok(())
}

pub(super) fn grow(program: &Program, report: &mut Report) -> Result<(), Failure> {
    const MANY: u64 = 100_000;
    let mut run = filled(Launch::new(program, 1, ""), MANY)?;
    run.during("two joins", |cluster| {
        let begun = Instant::now();
        cluster.join("")?;
        cluster.join("")?;
        ring::settled(cluster, 0);
        let took = begun.elapsed();
        let copies = ring::number(cluster, "live-copies");
        report.check(copies == 3, format!("{copies} copies"));
        Report::took("they are there after", took, Duration::from_secs(30));
        Ok(())
    })?;
    run.during("a kill of each node", |cluster| {
        for at in 0..3 {
            cluster.kill(&[at]);
            report.complete(cluster, MANY);
            cluster.start(&[at]);
        }
        Ok(())
    })
}

pub(super) fn replace(
    program: &Program,
    with_libraries: bool,
    report: &mut Report,
) -> Result<(), Failure> {
    let mut run = filled(Launch::new(program, 3, SEVERAL), KEYS)?;
    let protocol = run.nodes.cluster_address(0);
    let mut libraries = Vec::new();
    if with_libraries {
        libraries.extend(Library::go_redis(protocol)?);
        libraries.extend([Library::redis_py("cluster", protocol)?, Library::ioredis(protocol)?]);
    }
    let client = ClusterClient::new([format!("redis://{protocol}/")])?;
    let smart = Counting::start("smart", move || client.get_connection());
    run.during("four joins", |cluster| {
        for nodes in 4..=7 {
            smart.progress();
            let before = ring::number(cluster, "moved");
            cluster.join("")?;
            ring::settled(cluster, 0);
            report.moved(cluster, &format!("node {nodes} joins"), before, REPLICAS / nodes);
        }
        Ok(())
    })?;
    run.during("four drains", |cluster| {
        for at in 0..4 {
            let node = (at + 1).to_string();
            let before = ring::number(cluster, "moved");
            let held = ring::settled(cluster, 0).held(at).len();
            ring::change(cluster, &["drain", &node]);
            report.moved(cluster, &format!("node {node} is drained"), before, held);
            // Clients in cluster mode learn of a move when they use the partition.
            smart.progress();
            let begun = Instant::now();
            cluster.stop(at)?;
            println!("  node {node} stops after {:.1?}", begun.elapsed());
        }
        Ok(())
    })?;
    report.undisturbed("redis crate in cluster mode", &smart.stop());
    for library in libraries {
        report.undisturbed(&library.name.clone(), &library.stop()?);
    }
    // The peers in their settings are gone for good.
    run.nodes.kill(&[4, 5, 6]);
    run.nodes.start(&[6, 5, 4]);
    report.complete(&run.nodes, KEYS);
    Ok(())
}

pub(super) fn notices(program: &Program, report: &mut Report) -> Result<(), Failure> {
    let flags = format!("{SEVERAL} --withhold-moving false");
    let mut run = filled(Launch::new(program, 1, &flags), KEYS)?;
    let cluster = &mut run.nodes;
    // redis-py takes only the host from `MOVING`, and keeps its port.
    for _ in 0..3 {
        cluster.join_from_another_host();
    }
    ring::settled(cluster, 0);
    let smart = Library::redis_py("cluster", cluster.cluster_address(0))?;
    let plain = Library::redis_py("plain", cluster.address(0))?;
    let go = Library::recent_go_redis(cluster.cluster_address(0))?;
    let keys = ["python:cluster:0", "python:plain:0", "go:0"];
    let keys = &keys[..2 + usize::from(go.is_some())];
    let mut observer = connect(&cluster.url(1))?;
    // Waits until all clients have used all their keys again.
    let mut progress = || {
        for key in keys {
            let mut read = || cmd("GET").arg(key).query::<u64>(&mut observer).ok();
            let before = until("a client counts", &mut read);
            until("a client goes on", || read().filter(|now| *now > before + 1));
        }
    };
    progress();
    ring::change(cluster, &["drain", "1"]);
    // By then, a client that ignores notices has got `MOVED`.
    let late = Instant::now() + Duration::from_secs(4);
    while Instant::now() < late {
        progress();
    }
    for at in cluster.running() {
        let errors: String =
            cmd("INFO").arg("errorstats").query(&mut connect(&cluster.url(at))?)?;
        let moved = errors.lines().find_map(|line| line.strip_prefix("errorstat_MOVED:count="));
        let result = format!("node {} has answered MOVED {} times", at + 1, moved.unwrap_or("0"));
        report.check(moved.is_none(), result);
    }
    cluster.stop(0)?;
    progress();
    for library in [smart].into_iter().chain(go) {
        report.undisturbed(&format!("{} in cluster mode", library.name), &library.stop()?);
    }
    report.undisturbed("plain redis-py at the node that stops", &plain.stop()?);
    Ok(())
}

pub(super) fn factor(program: &Program, report: &mut Report) -> Result<(), Failure> {
    let mut run = filled(Launch::new(program, 5, "--replication-factor 3"), KEYS)?;
    let mut connection = connect(&run.nodes.url(0))?;
    for factor in [5_u64, 1, 3] {
        run.during("a change of the factor", |cluster| {
            ring::change(cluster, &["set", "factor", &factor.to_string()]);
            let copies = ring::number(cluster, "live-copies");
            cmd("SET").arg("waited").arg(factor).exec(&mut connection)?;
            let others: u64 = cmd("WAIT").arg(5).arg(500).query(&mut connection)?;
            let result = format!("factor {factor}: {copies} copies, WAIT counts {others} others");
            report.check(copies == factor && others + 1 == factor, result);
            if factor == 5 {
                cluster.stop(3)?;
                cluster.start(&[3]);
                until("it warns", || cluster.log(3).contains("an outdated setting").then_some(()));
                println!("  node 4 restarts with the old factor, and warns");
            }
            Ok(())
        })?;
    }
    report.complete(&run.nodes, KEYS);
    Ok(())
}

pub(super) fn weights(program: &Program, report: &mut Report) -> Result<(), Failure> {
    const WEIGHTS: [usize; 7] = [100, 100, 100, 50, 200, 50, 200];
    let mut run = filled(Launch::new(program, 3, SEVERAL), KEYS)?;
    run.during("four joins", |cluster| {
        for weight in &WEIGHTS[3..] {
            cluster.join(&format!("--weight {weight}"))?;
        }
        let layout = ring::settled(cluster, 0);
        let held: Vec<_> = (0..WEIGHTS.len()).map(|at| layout.held(at).len()).collect();
        let fair = WEIGHTS.map(|weight| REPLICAS * weight / WEIGHTS.iter().sum::<usize>());
        let holds = held.iter().zip(fair).all(|(held, fair)| held.abs_diff(fair) <= 1);
        report
            .check(holds, format!("weights {WEIGHTS:?}: replicas {held:?}, fair shares {fair:?}"));
        Ok(())
    })
}
