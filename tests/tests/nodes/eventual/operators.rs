//! What INFO, `/health`, the metrics and `driftless status` say of eventual keyspaces.

use std::process::Command;

use driftless_tests::cluster::{Cluster, SEVERAL, binary, until};
use driftless_tests::http::get;
use driftless_tests::info::Info;
use driftless_tests::ring;

use crate::eventual::{await_equal_digests, await_healthy, open, reply, start, urls};

#[test]
fn a_founder_is_not_healthy_before_the_others_were_up() {
    lone_founder_says(&[], "waits for an answer from");
    lone_founder_says(&["--founding", "auto"], "node 1 serves no eventual keys");
}

fn lone_founder_says(arguments: &[&str], reason: &str) {
    let mut cluster = start(2, arguments);
    (0..2).for_each(|at| cluster.kill(at));
    cluster.wipe(0);
    cluster.restart(0);
    assert_eq!(get(cluster.http_address(0), "/health").status, 503);
    let (said, is_well) = status(&cluster, 0);
    assert!(!is_well && said.contains(reason), "{said}");
}

#[test]
fn operators_see_the_keys_the_outage_and_the_repair() {
    let mut cluster = start(3, &[SEVERAL, &["--engines", "2"]].concat());
    let client = &mut open(&cluster.url(0));
    for number in 0..100 {
        reply::<()>(client, &format!("SET key{number} value EX 1000"));
    }
    reply::<()>(client, "DEL key0 key1");
    await_equal_digests(&urls(&cluster), 3);
    each_key_counts_once(&cluster, 98);
    let (said, is_well) = status(&cluster, 1);
    let line = "eventual keyspaces 0: 16 of 16 partitions are served, 16 have equal digests";
    assert!(is_well && said.contains(line), "{said}");
    assert_eq!(Info::ask(&cluster.url(2)).expect("INFO").number("eventual_replicas"), 16);
    assert_eq!(metric(&cluster, 2, "eventual_replicas{state=\"filled\"}"), 16);
    assert_eq!(metric(&cluster, 2, "eventual_tombstones"), 2);
    let ring = get(cluster.http_address(0), "/ring/status").json();
    assert_eq!(ring["eventual"]["partitions"].as_array().map(Vec::len), Some(16), "{ring}");

    (1..3).for_each(|at| cluster.kill(at));
    reply::<()>(client, "MSET key0 again key1 again");
    each_key_counts_once(&cluster, 100);
    let said = until("the status shows the outage", || {
        let (said, is_well) = status(&cluster, 0);
        (!is_well && said.contains("16 of 16 partitions have no leader")).then_some(said)
    });
    assert!(said.contains("16 of 16 partitions are served"), "{said}");
    assert_eq!(get(cluster.http_address(0), "/health").status, 200);

    (1..3).for_each(|at| cluster.restart(at));
    await_healthy(&cluster);
    await_equal_digests(&urls(&cluster), 3);
    until("the repairs are counted", || {
        let count = |name| metric(&cluster, 1, &format!("eventual_{name}_total"));
        let all = ["rounds", "comparisons", "mismatches", "records_added", "compared_bytes"];
        all.into_iter().all(|name| count(name) >= 2).then_some(())
    });
}

/// Waits until the figures of the running nodes add up to `keys`.
fn each_key_counts_once(cluster: &Cluster, keys: u64) {
    let in_info = |at| {
        let url = format!("redis://{}", cluster.cluster_address(at));
        let info: String = reply(&mut open(&url), "INFO keyspace");
        let figure = info.split_once("db0:keys=").and_then(|(_, rest)| rest.split(',').next());
        figure.map_or(0, |figure| figure.parse().expect("it is a number"))
    };
    let in_stats = |at| get(cluster.http_address(at), "/stats").json()["keys"].as_u64().unwrap();
    let in_metrics = |at| metric(cluster, at, "keys{role=\"leader\"}");
    let figures: [&dyn Fn(usize) -> u64; 3] = [&in_info, &in_stats, &in_metrics];
    until("each key counts once", || {
        let sums = figures.map(|figure| cluster.running().into_iter().map(figure).sum::<u64>());
        (sums == [keys; 3]).then_some(())
    });
}

fn metric(cluster: &Cluster, at: usize, name: &str) -> u64 {
    let page = String::from_utf8(get(cluster.http_address(at), "/metrics").body).expect("text");
    let start = format!("driftless_{name} ");
    let value = page.lines().find_map(|line| line.strip_prefix(&start)?.parse().ok());
    value.unwrap_or_else(|| panic!("{name} is not in\n{page}"))
}

/// The output of `driftless status`, and whether it has succeeded.
fn status(cluster: &Cluster, at: usize) -> (String, bool) {
    let port = cluster.address(at).port().to_string();
    let output = Command::new(binary()).args(["status", "-p", &port]).output();
    let output = output.expect("the program starts");
    (String::from_utf8_lossy(&output.stdout).into_owned(), output.status.success())
}

/// Adds a node to a cluster of two, and returns how many nodes hold eventual records then.
fn grow(cluster: &mut Cluster) -> usize {
    ring::change(cluster, &["set", "factor", "2"]);
    cluster.join(&[]);
    ring::settled(cluster, 1);
    await_equal_digests(&urls(cluster), 2);
    let status = get(cluster.http_address(0), "/status").json();
    let nodes = status["nodes"].as_array().unwrap().iter();
    let holders = nodes.filter(|node| node["eventual"]["records"] != 0).count();
    assert_eq!(status["notes"].to_string().contains("fit on only 2 of 3 nodes"), holders == 2);
    holders
}

#[test]
fn a_backup_takes_eventual_keys_to_a_cluster_that_gains_from_new_nodes() {
    let mut old = start(2, &["--partitions", "1"]);
    let mut new = start(2, &[]);
    let pairs: Vec<_> = (0..200).map(|number| format!("key{number} {number}")).collect();
    reply::<()>(&mut open(&old.url(0)), &format!("MSET {}", pairs.join(" ")));
    assert_eq!(grow(&mut old), 2);
    let file = old.data_dir(0).with_file_name("all.resp");
    for (cluster, flag) in [(&old, "--save"), (&new, "--load")] {
        let words = ["cli", "-p", &cluster.address(0).port().to_string(), flag];
        let output = Command::new(binary()).args(words).arg(&file).output().unwrap();
        assert!(output.status.success(), "{output:?}");
    }
    assert_eq!(grow(&mut new), 3);
    let mut client = open(&new.url(2));
    for number in 0..200 {
        assert_eq!(reply::<u32>(&mut client, &format!("GET key{number}")), number);
    }
}
