//! The log: that of a start, and that of a node whose clients try to flood it.

use std::time::Instant;

use driftless_tests::cluster::{Cluster, until};
use driftless_tests::http::request;
use redis::{Commands as _, Connection};
use serde_json::Value;

use crate::connections::client::Client;

fn connect(cluster: &Cluster) -> Connection {
    let client = redis::Client::open(cluster.url(0)).expect("the address is well formed");
    client.get_connection().expect("the node takes connections")
}

#[test]
fn a_start_is_logged_without_warnings() {
    let mut cluster = Cluster::start(1, &["--partitions", "16"]);
    let mut client = connect(&cluster);
    for number in 0..20 {
        client.set::<_, _, ()>(format!("key{number}"), number).expect("SET works");
    }
    cluster.stop(0);
    let first = cluster.log(0).len();
    cluster.restart(0);
    let led = || {
        cluster.log(0)[first..]
            .lines()
            .find(|line| line.contains("this node leads"))
            .map(str::to_owned)
    };
    let leads = until("the log names the leaderships", led);
    assert!(leads.contains("partitions=\"1-16\""), "one line for all: {leads}");
    let log = cluster.log(0);
    let version = env!("CARGO_PKG_VERSION");
    let begins = log[first..].lines().next().expect("there is a line");
    let entries = begins
        .split("entries=")
        .nth(1)
        .and_then(|rest| rest.split(' ').next()?.parse::<u64>().ok());
    assert!(entries.is_some_and(|entries| entries >= 20), "an entry for each write: {begins}");
    for part in ["driftless starts", &format!("version=\"{version}\""), "keys=", "seconds="] {
        assert!(begins.contains(part), "{part} is not in {begins}");
    }
    let ready = format!("driftless node 1 of 1 is ready: version {version}, clients on 127.0.0.1:");
    assert!(log.contains(&ready) && log.contains(" log entries read in "), "{log}");
    assert_eq!(log.contains("not for measurements"), cfg!(debug_assertions), "{log}");
    // A busy disk of the test machine may cause warnings.
    let warnings = log.lines().filter(|line| line.contains("WARN") && !line.contains("the disk"));
    assert_eq!(warnings.count(), 0, "{log}");
}

/// The events that the lines with a message stand for, and the number of those lines.
fn tally(log: &str, message: &str) -> (u64, u64) {
    let lines = log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let fields = lines.map(|line| line["fields"].clone());
    let fields = fields.filter(|it| it["message"].as_str().is_some_and(|it| it.contains(message)));
    let events: Vec<_> = fields.map(|it| 1 + it["others"].as_u64().unwrap_or(0)).collect();
    (events.iter().sum(), events.len() as u64)
}

#[test]
fn floods_at_all_ports_are_counted_in_a_few_lines() {
    const EACH: u64 = 200;
    let begun = Instant::now();
    let flags = ["--log=json", "--password=right", "--max-clients=3", "--engines=1"];
    let cluster = Cluster::start(1, &flags);
    let mut client = Client::connect(cluster.address(0));
    until("it serves", || (client.ask("AUTH right") == "OK").then_some(()));
    let others = [(); 2].map(|()| {
        let mut other = Client::connect(cluster.address(0));
        assert_eq!(other.ask("AUTH right"), "OK");
        other
    });
    let mut lines = Client::connect(cluster.lines_address(0));
    for round in 0..EACH {
        assert!(client.ask("AUTH wrong").starts_with("WRONGPASS"));
        let wrong = [("authorization", "Bearer wrong")];
        assert_eq!(request(cluster.http_address(0), "GET", "/stats", &wrong, b"").status, 401);
        lines.send_bytes(b"{\"command\": \"AUTH\", \"password\": \"wrong\"}\n");
        assert!(lines.read().contains("error"));
        assert_eq!(client.ask("FLUSHALL"), "OK");
        assert_eq!(client.ask(&format!("CONFIG SET maxmemory {}mb", 50 + round)), "OK");
        assert!(Client::connect(cluster.address(0)).ask("PING").starts_with("ERR max number"));
    }
    drop(others);
    for (message, count) in [
        ("a login failed", 3 * EACH),
        ("a client sent FLUSHALL", EACH),
        ("the limit of memory is set", EACH),
        ("refused a client", EACH),
    ] {
        let whole = || Some(tally(&cluster.log(0), message)).filter(|it| it.0 >= count);
        let (events, lines) = until("the end of the flood is counted too", whole);
        assert_eq!(events, count, "{message}");
        assert!(lines <= 11 + begun.elapsed().as_secs() / 10, "{lines} lines: {message}");
    }
}

#[test]
fn a_node_that_stops_counts_the_lines_that_it_has_left_out() {
    let mut cluster = Cluster::start(1, &["--password=right"]);
    let mut client = Client::connect(cluster.address(0));
    until("it serves", || (client.ask("AUTH right") == "OK").then_some(()));
    for _ in 0..50 {
        assert!(client.ask("AUTH wrong").starts_with("WRONGPASS"));
    }
    cluster.stop(0);
    let log = cluster.log(0);
    let lines: Vec<_> = log.lines().filter(|it| it.contains("a login failed peer=")).collect();
    let others = lines.iter().filter_map(|it| it.split_once(" others=")?.1.parse::<usize>().ok());
    assert!(lines.len() < 20 && lines.len() + others.sum::<usize>() == 50, "{log}");
}
