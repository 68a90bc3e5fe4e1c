//! Nodes that serve, but on which the cluster cannot rely.

use std::time::{Duration, Instant};

use driftless_tests::cluster::{Cluster, until};
use driftless_tests::http::get;
use driftless_tests::ring;

use super::braked::braked_cluster;
use super::{AFTER_CATCH_UP, CAUGHT_UP, passes};
use crate::connections::client::Client;

/// Stores 3 MB, and lets them move for seconds.
fn fill(cluster: &Cluster) {
    ring::settled(cluster, 1);
    let mut client = Client::connect(cluster.address(0));
    let value = "x".repeat(50_000);
    (0..60).for_each(|key| assert_eq!(client.ask(&format!("SET {key} {value}")), "OK"));
    ring::change(cluster, &["set", "move-mb", "1"]);
}

/// Waits for the first moment at which a node passes a probe. It must have all replicas by then.
fn assert_passes_only_with_replicas(cluster: &Cluster, at: usize, probe: &str, partitions: u64) {
    until(probe, || passes(cluster, at, probe).then_some(()));
    let stats = get(cluster.http_address(at), "/stats").json();
    assert_eq!(stats["partitions_held"], partitions, "{probe}");
    assert!(stats["memory_bytes"].as_u64() > Some(3_000_000), "{}", stats["memory_bytes"]);
}

#[test]
fn the_successor_of_a_lost_node_is_caught_up_only_with_its_keys() {
    let mut cluster = Cluster::start(3, &["--partitions=6", "--engines=2", "--probe-ms=200"]);
    fill(&cluster);
    cluster.kill(2);
    until("the node is removed", || ring::command(&cluster, &["remove", "3"]).ok());
    let new = cluster.join(&[]);
    assert_passes_only_with_replicas(&cluster, new, AFTER_CATCH_UP, 6);
    for at in [0, 1] {
        assert!(passes(&cluster, at, AFTER_CATCH_UP), "the others stay in service");
    }
}

#[test]
fn nodes_that_join_a_lone_one_are_caught_up_once_they_can_do_without_it() {
    let mut cluster = Cluster::start(1, &[]);
    fill(&cluster);
    for at in [cluster.join(&[]), cluster.join(&[])].into_iter().rev() {
        assert_passes_only_with_replicas(&cluster, at, CAUGHT_UP, 1);
    }
    cluster.kill(0);
    let mut client = Client::connect(cluster.address(1));
    until("writes go on", || (client.ask("SET after 1") == "OK").then_some(()));
}

#[test]
fn a_pod_whose_disk_hangs_is_not_ready_unless_all_disks_do() {
    let (nodes, cluster) = braked_cluster(3);
    let mut client = Client::connect(cluster.address(0));
    nodes[2].syncs.apply();
    assert_eq!(client.ask("INCR count"), "1");
    until("the pod is not ready", || (!passes(&cluster, 2, AFTER_CATCH_UP)).then_some(()));
    let reason = &get(cluster.http_address(2), AFTER_CATCH_UP).json()["reason"];
    assert_eq!(reason, "this node has a disk that does not answer");
    assert!(passes(&cluster, 0, AFTER_CATCH_UP) && passes(&cluster, 1, AFTER_CATCH_UP));
    nodes[2].syncs.release();
    (0..3).for_each(|at| cluster.await_caught_up(at));
    assert_eq!([client.ask("INCR count"), client.ask("WAIT 2 0")], ["2", "2"]);

    for node in &nodes {
        node.syncs.apply();
    }
    client.send("INCR count");
    for node in &nodes {
        node.syncs.await_caller();
    }
    let begun = Instant::now();
    until("all have hung for seconds", || {
        for at in 0..3 {
            let stats = get(cluster.http_address(at), "/stats").json();
            assert_eq!(stats["catch_up"]["has_caught_up"], true, "node {}", at + 1);
        }
        (begun.elapsed() > Duration::from_secs(5)).then_some(())
    });
    for node in &nodes {
        node.syncs.release();
    }
    assert_eq!(client.read(), "3");
}
