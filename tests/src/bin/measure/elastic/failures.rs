//! Nodes and zones that die.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use driftless_tests::cluster::{Cluster, until};
use driftless_tests::counting::{fill, missing};
use driftless_tests::http::get;
use driftless_tests::info::{Info, connect};
use driftless_tests::ring::{self, Layout};
use redis::cluster::ClusterClient;
use redis::cmd;

use super::{KEYS, LONGEST, Report, filled};
use crate::Failure;
use crate::harness::{Launch, Program};

const GRACE: Duration = Duration::from_secs(10);

pub(super) fn death(program: &Program, report: &mut Report) -> Result<(), Failure> {
    let mut run = filled(Launch::new(program, 5, &format!("--grace-s {}", GRACE.as_secs())), KEYS)?;
    run.during("two kills", |cluster| {
        let layout = ring::settled(cluster, 0);
        let before = ring::number(cluster, "moved");
        let begun = Instant::now();
        cluster.kill(&[0]);
        ring::settled(cluster, layout.epoch() + 1);
        let took = begun.elapsed();
        let copies = ring::number(cluster, "live-copies");
        report
            .check(copies == 3, format!("node 1 is killed: {copies} live copies after {took:.1?}"));
        report.moved(cluster, "it is replaced", before, layout.held(0).len());
        cluster.kill(&[1]);
        report.complete(cluster, KEYS);
        cluster.start(&[1]);
        let before = ring::number(cluster, "moved");
        cluster.start(&[0]);
        ring::settled(cluster, 0);
        report.moved(cluster, "node 1 returns", before, 48 / 5);
        Ok(())
    })?;

    // Two voters of the ring stay, so the planner could act.
    let cluster = &mut run.nodes;
    let nodes = ring::command(cluster, &["nodes"]).expect("the node answers");
    let mut victims: Vec<_> =
        nodes.lines().skip(1).map(|it| it.ends_with("yes")).zip(0..).collect();
    victims.sort_unstable();
    let before = ring::number(cluster, "moved");
    for (_, at) in &victims[..3] {
        cluster.kill(&[*at]);
    }
    let begun = Instant::now();
    until("the grace period is over", || (begun.elapsed() > GRACE * 3 / 2).then_some(()));
    report.moved(cluster, "three of five are killed", before, 0);
    let status = ring::command(cluster, &["status"]).unwrap_or_else(|error| error);
    let note = status.lines().find_map(|line| line.strip_prefix("notes")).unwrap_or(&status);
    report.check(note.contains("more than a third"), format!("ring status: {}", note.trim()));
    Ok(())
}

pub(super) fn zones(program: &Program, report: &mut Report) -> Result<(), Failure> {
    const ZONES: [&str; 3] = ["east", "west", "north"];
    let flags = format!("--partitions 16 --zones {}", ZONES.join(","));
    let mut run = filled(Launch::new(program, 3, &flags), KEYS)?;
    run.during("joins, and the loss of a zone", |cluster| {
        for at in 3..9 {
            cluster.join(&format!("--zone {}", ZONES[at % 3]))?;
        }
        let layout = ring::settled(cluster, 0);
        for (first, zone) in ZONES.iter().enumerate() {
            let mut held: Vec<_> = (first..9).step_by(3).flat_map(|at| layout.held(at)).collect();
            held.sort_unstable();
            report.check(held.into_iter().eq(1..=16), format!("{zone} has each partition once"));
        }
        let east = [0, 3, 6];
        let begun = Instant::now();
        ring::command(cluster, &["set", "leaders-zone", "east", "--wait"])?;
        let led = |at| cluster.led_by(at);
        until("east leads", || (east.map(led).iter().sum::<u64>() == 16).then_some(()));
        println!("  east leads all 16 partitions after {:.1?}", begun.elapsed());
        let begun = Instant::now();
        cluster.kill(&east);
        // These keys reach all partitions.
        let lost = missing(&cluster.url(1), 200);
        fill(&cluster.url(1), 200);
        Report::took(
            "east is killed: all partitions are read and written after",
            begun.elapsed(),
            LONGEST,
        );
        report.check(lost == 0, format!("{lost} of the keys that were read are lost"));
        report.complete(cluster, KEYS);
        Ok(())
    })
}

pub(super) fn gateways(program: &Program, report: &mut Report) -> Result<(), Failure> {
    let mut run = filled(Launch::new(program, 3, "--partitions 16 --role store"), KEYS)?;
    let cluster = &mut run.nodes;
    for _ in 0..3 {
        cluster.join("--role gateway")?;
    }
    ring::settled(cluster, 0);
    for at in 3..6 {
        let held = Info::ask(&cluster.url(at))?.number("driftless_partitions");
        let result = format!("gateway {} holds {held} partitions and serves keys", at + 1);
        report.check(held == 0 && serves(cluster, at)?, result);
    }
    cluster.kill(&[0, 1, 3]);
    let epoch = ring::begin(cluster, &["set", "move-mb", "100"]);
    until("the store learns it", || (Layout::at(cluster, 2).epoch() >= epoch).then_some(()));
    println!("  two gateways and one store change the ring");
    let mut connection = connect(&cluster.url(5))?;
    // A leader answers reads until its lease ends.
    let error = until("the key is down", || cmd("GET").arg(77).exec(&mut connection).err());
    report.check(error.code() == Some("CLUSTERDOWN"), format!("a lost partition: {error}"));
    Ok(())
}

/// Whether a node returns a key to plain clients, in cluster mode, by HTTP and in lines.
fn serves(cluster: &Cluster, at: usize) -> Result<bool, Failure> {
    let smart = ClusterClient::new([format!("redis://{}/", cluster.cluster_address(at))])?;
    let mut lines = TcpStream::connect(cluster.lines_address(at))?;
    lines.write_all(b"GET 77\n")?;
    let line = BufReader::new(lines).lines().next().ok_or("no line")??;
    Ok(missing(&cluster.url(at), KEYS) == 0
        && cmd("GET").arg(77).query::<u64>(&mut smart.get_connection()?)? == 77
        && get(cluster.http_address(at), "/get/77").status == 200
        && line.contains("\"OK\""))
}
