//! "It serves" and "another node may stop" are two questions.

use std::process::Command;

use driftless_tests::cluster::{Cluster, binary, until};
use driftless_tests::counting::{fill, missing};
use driftless_tests::http::get;
use driftless_tests::ring;

const AFTER_CATCH_UP: &str = "/health/ready?after-catch-up=true";
const PROBES: [&str; 3] = ["/health/ready", AFTER_CATCH_UP, "/health/caught-up"];

fn passes(cluster: &Cluster, at: usize, probe: &str) -> bool {
    get(cluster.http_address(at), probe).status == 200
}

/// The error of `driftless health`.
fn health(cluster: &Cluster, at: usize, flags: &[&str]) -> Option<String> {
    let port = cluster.address(at).port().to_string();
    let output = Command::new(binary()).args(["health", "--port", &port]).args(flags).output();
    let output = output.unwrap();
    (!output.status.success()).then(|| String::from_utf8_lossy(&output.stderr).into_owned())
}

#[test]
fn nodes_that_are_wiped_one_after_the_other_lose_no_key() {
    let mut cluster = Cluster::start(3, &["--partitions", "4", "--engines", "2"]);
    ring::settled(&cluster, 1);
    fill(&cluster.url(0), 2_000);
    for at in 0..3 {
        cluster.kill(at);
        cluster.wipe(at);
        cluster.restart(at);
        until("the pod would be ready", || passes(&cluster, at, AFTER_CATCH_UP).then_some(()));
    }
    (0..3).for_each(|at| cluster.await_caught_up(at));
    assert_eq!(missing(&cluster.url(0), 2_000), 0);
    until("the command agrees", || health(&cluster, 0, &["--caught-up"]).is_none().then_some(()));
}

#[test]
fn a_wiped_node_that_no_majority_can_repair_neither_serves_nor_counts() {
    let mut cluster = Cluster::start(3, &["--partitions", "1"]);
    (0..3).for_each(|at| cluster.await_caught_up(at));
    (0..2).for_each(|at| cluster.kill(at));
    (0..2).for_each(|at| cluster.wipe(at));
    (0..2).for_each(|at| cluster.restart(at));
    let report = until("the status names both", || {
        let report = get(cluster.http_address(2), "/status").json();
        let names = |node| report["problems"].to_string().contains(&format!("{node} is being"));
        (names("node 1") && names("node 2")).then_some(report)
    });
    assert_eq!(report["details"][0]["catch_up"]["caught_up"], false);
    assert_eq!(PROBES.map(|probe| passes(&cluster, 0, probe)), [false; 3]);
    for flags in [&[][..], &["--after-catch-up"], &["--caught-up"]] {
        assert!(health(&cluster, 0, flags).is_some(), "{flags:?}");
    }
    let metrics = get(cluster.http_address(0), "/metrics").body;
    assert!(String::from_utf8_lossy(&metrics).contains("\ndriftless_caught_up 0\n"));
}

#[test]
fn a_replica_that_moves_to_a_node_does_not_take_it_out_of_service() {
    let mut cluster = Cluster::start(1, &["--partitions", "8"]);
    fill(&cluster.url(0), 2_000);
    let gateway = cluster.join(&["--role", "gateway"]);
    let other = cluster.join(&[]);
    ring::settled(&cluster, 0);
    for at in [0, gateway, other] {
        cluster.await_caught_up(at);
    }
    ring::change(&cluster, &["set", "factor", "1"]);
    let epoch = ring::begin(&cluster, &["drain", "1"]);
    until("the partitions have moved", || {
        let stats = get(cluster.http_address(other), "/stats").json();
        assert_eq!(stats["catch_up"]["has_caught_up"], true, "{}", stats["catch_up"]);
        (stats["partitions_led"] == 8).then_some(())
    });
    ring::settled(&cluster, epoch);
}
