//! What must not hold a cluster up, and what `driftless status` says when something does.

use std::process::Command;
use std::time::{Duration, Instant};

use driftless_tests::cluster::{Cluster, binary, until};
use driftless_tests::http::get;
use driftless_tests::info::connect;
use driftless_tests::ring::{self, Layout};
use redis::{Commands as _, Value, cmd};

/// Waits until the status at the first node has a text.
fn await_status(cluster: &Cluster, text: &str) {
    let port = cluster.address(0).port().to_string();
    until(text, || {
        let output = Command::new(binary()).args(["status", "-p", &port]).output().unwrap();
        String::from_utf8_lossy(&output.stdout).find(text)
    });
}

fn write(cluster: &Cluster, at: usize) {
    until("a write succeeds", || connect(&cluster.url(at)).ok()?.set::<_, _, ()>("key", 1).ok());
}

/// Starts a founder that does not run.
fn start(cluster: &mut Cluster, at: usize, peers: &str, flags: &[&str]) {
    let number = (at + 1).to_string();
    let total = cluster.len().to_string();
    let founder = ["--node-num", &number, "--total-nodes", &total, "--peers", peers];
    cluster.set_arguments(at, &[&founder, flags].concat());
    cluster.restart(at);
}

/// Waits until the three voters of the ring follow a founded one.
fn await_founded(cluster: &Cluster) {
    for at in 0..3 {
        until("the ring is founded", || (Layout::at(cluster, at).epoch() > 0).then_some(()));
    }
}

fn signal(cluster: &Cluster, at: usize, name: &str) {
    let sent = Command::new("kill").args([name, &cluster.process(at).to_string()]).status();
    assert!(sent.unwrap().success());
}

fn lose_disks(cluster: &mut Cluster, nodes: &[usize]) {
    for at in nodes {
        cluster.kill(*at);
        cluster.wipe(*at);
    }
}

#[test]
fn the_name_of_a_dead_peer_delays_no_start() {
    let mut cluster = Cluster::start(2, &[]);
    write(&cluster, 0);
    // This label is too long for DNS, so the lookup fails without a query.
    let peers = format!("{}.invalid:1,{}", "x".repeat(64), cluster.nodes_address(0));
    for is_empty in [false, true] {
        // A busy machine may need several attempts. Repeated lookups would take 5 s in each.
        until("the node is back at once", || {
            cluster.kill(1);
            if is_empty {
                cluster.wipe(1);
            }
            let begun = Instant::now();
            start(&mut cluster, 1, &peers, &[]);
            cmd("PING").exec(&mut connect(&cluster.url(1)).ok()?).ok()?;
            (begun.elapsed() < Duration::from_secs(4)).then_some(())
        });
        write(&cluster, 1);
    }
}

#[test]
fn status_names_the_nodes_and_disks_that_a_founding_lacks() {
    let mut cluster = Cluster::start(5, &[]);
    lose_disks(&mut cluster, &[0, 1, 2, 3, 4]);
    cluster.found_at_once();
    (0..3).for_each(|at| cluster.restart(at));
    await_founded(&cluster);
    await_status(&cluster, "to elect a first leader: start nodes 4, 5, on an empty data directory");

    // Without its majority, the ring does not learn that a partition has begun.
    let layout = Layout::at(&cluster, 0);
    let new = layout.held(3).into_iter().find(|id| layout.held(4).contains(id)).unwrap();
    let third = (0..3).find(|at| layout.held(*at).contains(&new)).unwrap();
    (0..3).filter(|at| *at != third).for_each(|at| cluster.kill(at));
    (3..5).for_each(|at| cluster.restart(at));
    until("the partition has a leader", || {
        let ring = get(cluster.http_address(third), "/ring/status").json();
        let mut all = ring["partitions"].as_array()?.iter();
        all.any(|it| it["partition"] == new && it["leader"].is_string()).then_some(())
    });
    lose_disks(&mut cluster, &[3, 4]);
    assert_eq!(cluster.stop(third), Some(0));
    (0..5).for_each(|at| cluster.restart(at));
    await_status(&cluster, "most of its disks are empty: if this lasts, restart all nodes with");
    let peers = cluster.nodes_address(0).to_string();
    (0..5).for_each(|at| cluster.kill(at));
    (0..5).for_each(|at| start(&mut cluster, at, &peers, &["--accept-loss"]));
    await_status(&cluster, "no problems");
}

#[test]
fn only_one_side_of_a_split_founding_stores_keys_and_the_other_follows_it() {
    let flags = ["--replication-factor", "1", "--patience-ms", "200"];
    let mut cluster = Cluster::start(4, &flags);
    lose_disks(&mut cluster, &[0, 1, 2, 3]);
    let [first, last] = [0, 3].map(|at| cluster.nodes_address(at).to_string());
    (0..3).for_each(|at| start(&mut cluster, at, &first, &flags));
    start(&mut cluster, 3, &last, &flags);
    let stored_at = |at| {
        let mut node = connect(&cluster.url(at)).unwrap();
        (0..8).find(|key| node.set::<_, _, ()>(key, 1).is_ok())
    };
    let key = until("the side with the ring stores a key", || stored_at(0));
    assert_eq!(stored_at(3), None);
    cluster.kill(3);
    start(&mut cluster, 3, &first, &flags);
    until("the other side has it", || connect(&cluster.url(3)).ok()?.get::<_, u32>(key).ok());
}

#[test]
fn status_names_a_member_of_an_earlier_founding() {
    let mut cluster = Cluster::start(4, &[]);
    ring::settled(&cluster, 1);
    signal(&cluster, 3, "-STOP");
    lose_disks(&mut cluster, &[0, 1, 2]);
    let peers = cluster.nodes_address(0).to_string();
    (0..3).for_each(|at| start(&mut cluster, at, &peers, &[]));
    await_founded(&cluster);
    signal(&cluster, 3, "-CONT");
    await_status(&cluster, "this node and node 4 were founded apart, and form two clusters. If");
    lose_disks(&mut cluster, &[3]);
    cluster.restart(3);
    await_status(&cluster, "no problems");
}

#[test]
fn status_names_a_cutover_without_the_majority_of_the_ring() {
    let flags = ["--partitions=1", "--probe-ms=200", "--election-timeout-ms=10s", "--lease-ms=400"];
    let mut cluster = Cluster::start(4, &flags);
    write(&cluster, 0);
    await_founded(&cluster);
    ring::change(&cluster, &["drain", "4"]);
    let mut node = connect(&cluster.url(0)).unwrap();
    let mut partitions = 1;
    // The pause waits for the fourth member, which runs just often enough not to be missed.
    until("the cutover begins", || {
        signal(&cluster, 3, "-STOP");
        let stopped = Instant::now();
        let status = until("the member has been silent for one probe", || {
            let status = cmd("RING").arg("STATUS").query::<Value>(&mut node).ok()?;
            (stopped.elapsed() >= Duration::from_millis(200)).then(|| format!("{status:?}"))
        });
        if status.contains("pausing") {
            return Some(());
        }
        // A cutover that slips through is followed by another.
        if !status.contains("copying") && !status.contains("sealing") {
            let set = cmd("RING").arg(("SET", "partitions", partitions + 1)).exec(&mut node);
            partitions += u32::from(set.is_ok());
        }
        signal(&cluster, 3, "-CONT");
        None
    });
    (1..4).for_each(|at| cluster.kill(at));
    await_status(&cluster, "sealed partitions serve no keys: start nodes 2, 3 again");
    let peers = cluster.nodes_address(0).to_string();
    (1..4).for_each(|at| start(&mut cluster, at, &peers, &[]));
    await_status(&cluster, &format!("{partitions} partitions, "));
    assert_eq!(connect(&cluster.url(0)).unwrap().get::<_, u32>("key").unwrap(), 1);
}
