//! When empty nodes found a cluster, and what makes them wait.

use std::fs;
use std::process::{Command, Output};

use driftless_tests::cluster::{AT_ONCE, Cluster, binary, until};
use driftless_tests::http::get;
use driftless_tests::info::connect;
use driftless_tests::ring;
use redis::Commands as _;

use crate::guards::await_log;

const EXPLICIT: &[&str] = &["--founding", "explicit"];
const NO_ORDER: &str = "begin a new cluster with `driftless found`";

/// Starts founders, and waits until each waits for its order.
fn waiting(founders: usize, flags: &[&str]) -> Cluster {
    let mut cluster = Cluster::reserved(founders);
    cluster.set_founders(&[EXPLICIT, flags].concat());
    (0..founders).for_each(|at| cluster.spawn(at));
    (0..founders).for_each(|at| await_log(&cluster, at, NO_ORDER));
    cluster
}

fn found(cluster: &Cluster, nodes: &[usize], flags: &[&str]) -> Result<String, String> {
    let addresses = nodes.iter().map(|at| cluster.nodes_address(*at).to_string());
    let mut command = Command::new(binary());
    let Output { status, stdout, stderr } =
        command.arg("found").args(addresses).args(flags).output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    if status.success() { Ok(text(stdout)) } else { Err(text(stderr)) }
}

fn assert_fails(outcome: Result<String, String>, words: &str) {
    let error = outcome.unwrap_err();
    assert!(error.contains(words), "{error}");
}

fn write(cluster: &Cluster, at: usize) {
    until("it is written", || connect(&cluster.url(at)).ok()?.set::<_, _, ()>("key", "kept").ok());
}

fn assert_kept(cluster: &Cluster, at: usize) {
    let read = || connect(&cluster.url(at)).ok()?.get::<_, Option<String>>("key").ok();
    assert_eq!(until("it is read", read).as_deref(), Some("kept"));
}

/// Kills a node, and empties its directory and its log.
fn lose_disk(cluster: &mut Cluster, at: usize) {
    cluster.kill(at);
    cluster.wipe(at);
    fs::remove_file(cluster.log_path(at)).unwrap();
}

#[test]
fn explicit_founders_wait_for_an_order_with_the_password() {
    let login = ["--password", "swordfish"];
    let cluster = waiting(3, &login);
    assert_eq!(get(cluster.http_address(0), "/health/live").status, 200);
    assert_eq!(get(cluster.http_address(0), "/health/ready").status, 503);
    assert_fails(found(&cluster, &[0, 1, 2], &[]), "has another secret");
    assert_fails(found(&cluster, &[0, 1, 2], &["--password", "guess"]), "has another secret");
    assert!((0..3).all(|at| !cluster.data_dir(at).exists()), "a waiting node creates no files");

    assert_eq!(found(&cluster, &[0, 1, 2], &login).unwrap(), "founded a cluster of 3 nodes\n");
    let url = format!("redis://:swordfish@{}/", cluster.address(2));
    until("it takes a write", || connect(&url).ok()?.set::<_, _, ()>("key", 1).ok());
    assert!(found(&cluster, &[0, 1, 2], &login).unwrap().contains("founded already"));
}

#[test]
fn an_order_changes_nothing_while_a_founder_is_silent_or_differs() {
    let mut cluster = waiting(2, &[]);
    cluster.kill(1);
    let silent = format!("waits for an answer from {}", cluster.nodes_address(1));
    // Each order waits for ten seconds.
    std::thread::scope(|scope| {
        scope.spawn(|| assert_fails(found(&cluster, &[0], &[]), "give the address of node 2 too"));
        assert_fails(found(&cluster, &[0, 1], &[]), &silent);
    });

    fs::remove_file(cluster.log_path(1)).unwrap();
    cluster.set_founders(&[EXPLICIT, &["--partitions", "7"]].concat());
    cluster.spawn(1);
    await_log(&cluster, 1, NO_ORDER);
    assert_fails(found(&cluster, &[0, 1], &[]), "setting partitions");
    assert!((0..2).all(|at| !cluster.data_dir(at).exists()));
}

#[test]
fn an_order_completes_a_founding_that_has_begun() {
    let mut cluster = Cluster::reserved(3);
    cluster.set_founders(&[AT_ONCE]);
    cluster.restart(0);
    cluster.set_founders(EXPLICIT);
    (1..3).for_each(|at| cluster.spawn(at));
    (1..3).for_each(|at| await_log(&cluster, at, NO_ORDER));
    let refused = until("a write is refused", || {
        let error = connect(&cluster.url(0)).ok()?.set::<_, _, ()>("key", 1).unwrap_err();
        error.detail().map(str::to_owned)
    });
    assert_eq!(refused, "the cluster is still being founded: it waits for nodes 2, 3");
    found(&cluster, &[0, 1, 2], &[]).unwrap();
    write(&cluster, 1);
}

#[test]
fn an_order_may_name_the_ports_for_redis_clients() {
    let cluster = waiting(2, &[]);
    let ports = [0, 1].map(|at| cluster.address(at).to_string());
    assert_eq!(
        found(&cluster, &[], &[&ports[0], &ports[1]]).unwrap(),
        "founded a cluster of 2 nodes\n"
    );
}

#[test]
fn a_lone_explicit_node_waits_for_its_volume() {
    let mut cluster = waiting(1, &[]);
    found(&cluster, &[0], &[]).unwrap();
    write(&cluster, 0);
    cluster.kill(0);
    let volume = cluster.data_dir(0).with_extension("unmounted");
    fs::rename(cluster.data_dir(0), &volume).unwrap();
    fs::remove_file(cluster.log_path(0)).unwrap();
    cluster.spawn(0);
    await_log(&cluster, 0, NO_ORDER);
    let refused = connect(&cluster.url(0)).and_then(|mut it| it.set::<_, _, ()>("key", 0));
    assert!(refused.unwrap_err().to_string().contains(NO_ORDER));
    fs::rename(&volume, cluster.data_dir(0)).unwrap();
    assert_kept(&cluster, 0);
}

#[test]
fn no_order_founds_beside_logs_that_have_lost_their_identity() {
    let mut cluster = Cluster::start(1, &[]);
    write(&cluster, 0);
    let second = cluster.join(&[]);
    ring::settled(&cluster, 2);
    lose_disk(&mut cluster, 0);
    cluster.kill(second);
    fs::remove_file(cluster.data_dir(second).join("node.toml")).unwrap();
    let peers = format!("{},{}", cluster.nodes_address(0), cluster.nodes_address(second));
    for (at, number) in [(second, "2"), (0, "1")] {
        let flags = ["--node-num", number, "--total-nodes", "1", "--peers", &peers];
        cluster.set_arguments(at, &[EXPLICIT, &flags].concat());
        cluster.spawn(at);
    }
    await_log(&cluster, 0, "waits for the cluster that the node at");
    assert_fails(found(&cluster, &[0, second], &[]), "has belonged to");
    assert!(!cluster.data_dir(0).exists());
}

#[test]
fn a_wiped_explicit_founder_joins_without_an_order() {
    let mut cluster = waiting(3, &[]);
    found(&cluster, &[0, 1, 2], &[]).unwrap();
    write(&cluster, 0);
    (0..3).for_each(|at| cluster.await_caught_up(at));
    (1..3).for_each(|at| cluster.kill(at));
    lose_disk(&mut cluster, 0);
    cluster.spawn(0);
    await_log(&cluster, 0, NO_ORDER);
    (1..3).for_each(|at| cluster.restart(at));
    assert_kept(&cluster, 0);
}

#[test]
fn a_majority_of_founders_without_their_volumes_hides_no_cluster() {
    let mut cluster = Cluster::start(5, &["--patience-ms=200"]);
    write(&cluster, 0);
    (0..5).for_each(|at| cluster.await_caught_up(at));
    (0..5).for_each(|at| cluster.kill(at));
    let volumes: Vec<_> = (0..3).map(|at| cluster.data_dir(at).with_extension("volume")).collect();
    for (at, volume) in volumes.iter().enumerate() {
        fs::rename(cluster.data_dir(at), volume).unwrap();
        cluster.restart(at);
    }
    let silent = format!("from {} and {},", cluster.nodes_address(3), cluster.nodes_address(4));
    for at in 0..3 {
        until("it waits for the other two alone", || {
            let read = connect(&cluster.url(at)).ok()?.get::<_, Option<String>>("key");
            read.unwrap_err().to_string().find(&silent)
        });
        assert!(!cluster.data_dir(at).exists());
    }
    for (at, volume) in volumes.iter().enumerate() {
        fs::rename(volume, cluster.data_dir(at)).unwrap();
    }
    (3..5).for_each(|at| cluster.restart(at));
    assert_kept(&cluster, 0);
}

#[test]
fn a_founder_without_a_number_becomes_the_first_node() {
    let mut cluster = Cluster::reserved(3);
    cluster.set_founders(&[]);
    let peers = format!("{},{}", cluster.nodes_address(1), cluster.nodes_address(2));
    cluster.set_arguments(0, &["--peers", &peers]);
    (0..3).for_each(|at| cluster.spawn(at));
    write(&cluster, 0);
    await_log(&cluster, 0, "node 1 of 3 is ready: ");
}

/// These are the settings that the chart gives its pods.
#[test]
fn a_unanimous_founder_founds_by_itself_but_not_while_a_peer_is_silent() {
    let mut cluster = Cluster::reserved(3);
    let peers: Vec<_> = (0..3).map(|at| cluster.nodes_address(at).to_string()).collect();
    for at in 0..3 {
        let number = (at + 1).to_string();
        let flags = ["--node-num", &number, "--total-nodes", "1", "--peers", &peers.join(",")];
        cluster.set_arguments(at, &flags);
        cluster.spawn(at);
    }
    write(&cluster, 0);
    (1..3).for_each(|at| assert_kept(&cluster, at));
    until("each node has a replica", || {
        let layout = ring::settled(&cluster, 1);
        (0..3).all(|at| !layout.held(at).is_empty()).then_some(())
    });
    (0..3).for_each(|at| cluster.await_caught_up(at));

    (1..3).for_each(|at| cluster.kill(at));
    lose_disk(&mut cluster, 0);
    cluster.spawn(0);
    await_log(&cluster, 0, &format!("waits for an answer from {} and {}", peers[1], peers[2]));
    assert_eq!(get(cluster.http_address(0), "/health/ready").status, 503);
    (1..3).for_each(|at| cluster.restart(at));
    assert_kept(&cluster, 0);
}

#[test]
fn a_wiped_founder_returns_although_its_only_peer_was_retired() {
    let mut cluster = Cluster::reserved(4);
    let seed = cluster.nodes_address(0).to_string();
    for at in 0..4 {
        let number = (at + 1).to_string();
        cluster.set_arguments(at, &["--node-num", &number, "--total-nodes", "3", "--peers", &seed]);
        cluster.restart(at);
        if at == 2 {
            write(&cluster, 0);
        }
    }
    ring::settled(&cluster, 2);
    ring::change(&cluster, &["drain", "1"]);
    cluster.stop(0);
    until("it is removed", || ring::command(&cluster, &["remove", "1"]).ok());
    // The members remember the address beyond their restarts.
    for at in [1, 3] {
        cluster.await_caught_up(2);
        cluster.stop(at);
        cluster.restart(at);
        cluster.await_caught_up(at);
    }
    for founding in ["auto", "unanimous", "explicit"] {
        lose_disk(&mut cluster, 2);
        cluster.set_variable(2, "DRIFTLESS_FOUNDING", founding);
        cluster.spawn(2);
        assert_kept(&cluster, 2);
    }
}
