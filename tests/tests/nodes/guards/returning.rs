//! Nodes that return with a data directory that is empty, outdated, or that of a removed node.

use std::fs;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};

use driftless_tests::cluster::{Cluster, binary, until};
use driftless_tests::info::connect;
use driftless_tests::launched::Launched;
use driftless_tests::ring;
use redis::Commands as _;

/// With this pause, a lone node listens for long enough even on a busy machine.
const PATIENT: &[&str] = &["--reconnect-ms", "2s"];

fn write(cluster: &Cluster, at: usize, value: &str) {
    until("it is written", || connect(&cluster.url(at)).ok()?.set::<_, _, ()>("key", value).ok());
}

/// The error of the first node. A client tries to write to it from the start, and must fail.
fn refusal_under_writes(cluster: &mut Cluster) -> String {
    let url = cluster.url(0);
    let ended = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            until("the node ends", || {
                let written =
                    connect(&url).is_ok_and(|mut it| it.set::<_, _, ()>("key", 0).is_ok());
                assert!(!written, "the node has acknowledged a write");
                ended.load(Ordering::Relaxed).then_some(())
            });
        });
        let said = cluster.refusal(0);
        ended.store(true, Ordering::Relaxed);
        said
    })
}

#[test]
fn a_lone_founder_serves_neither_an_empty_nor_an_outdated_directory() {
    let mut cluster = Cluster::start(1, &[]);
    write(&cluster, 0, "old");
    ring::settled(&cluster, 1);
    cluster.kill(0);
    let directory = cluster.data_dir(0);
    let copy = cluster.data_dir(0).with_extension("copy");
    assert!(Command::new("cp").arg("-r").args([&directory, &copy]).status().unwrap().success());
    cluster.restart(0);
    cluster.join(&[]);
    cluster.join(&[]);
    ring::settled(&cluster, 1);
    cluster.kill(0);
    write(&cluster, 1, "new");

    cluster.wipe(0);
    cluster.set_arguments(0, PATIENT);
    let said = refusal_under_writes(&mut cluster);
    assert!(said.contains("it is node 1 of an older one"), "{said}");
    assert!(!directory.exists(), "a refused node leaves no files");

    // After a restart, the others no longer remember the later runs of the founder.
    (1..3).for_each(|at| cluster.kill(at));
    (1..3).for_each(|at| cluster.restart(at));
    write(&cluster, 1, "new");
    fs::rename(&copy, &directory).unwrap();
    let said = refusal_under_writes(&mut cluster);
    assert!(said.contains("a copy from before other nodes joined"), "{said}");

    cluster.wipe(0);
    let advice: Vec<_> = said[said.find("--node-num").unwrap()..].split(' ').collect();
    cluster.set_arguments(0, &advice);
    cluster.restart(0);
    let read = || connect(&cluster.url(0)).ok()?.get::<_, String>("key").ok();
    assert_eq!(until("it is read", read), "new");
}

#[test]
fn a_removed_node_stays_out_even_with_other_settings() {
    let mut cluster = Cluster::start(3, &[]);
    let removed = cluster.join(&[]);
    let epoch = ring::settled(&cluster, 1).epoch();
    cluster.kill(removed);
    until("it is removed", || ring::command(&cluster, &["remove", "4"]).ok());
    let epoch = ring::settled(&cluster, epoch + 1).epoch();
    // A node reports a new weight at once, before it has the present ring.
    cluster.set_arguments(removed, &["--node-num", "4", "--weight", "50"]);
    let said = cluster.refusal(removed);
    assert!(said.contains("node 4 was removed from its cluster"), "{said}");
    assert_eq!(ring::settled(&cluster, epoch).member(removed, "state"), "out");

    (0..3).for_each(|at| cluster.kill(at));
    assert_eq!(cluster.refusal(removed), said, "its directory remembers the removal");
}

#[test]
fn a_removed_node_rejoins_on_request_with_the_only_copy_of_its_keys() {
    let mut cluster = Cluster::start(3, &["--replication-factor", "1", "--partitions", "3"]);
    let epoch = ring::settled(&cluster, 1).epoch();
    let mut client = connect(&cluster.url(0)).unwrap();
    (0..30).for_each(|key| until("it is written", || client.set::<_, _, ()>(key, key).ok()));
    cluster.kill(2);
    until("it is removed", || ring::command(&cluster, &["remove", "3"]).ok());
    let said = cluster.refusal(2);
    assert!(said.contains("start it with --rejoin"), "{said}");
    let peer = cluster.nodes_address(0).to_string();
    cluster.set_arguments(2, &["--node-num", "3", "--peers", &peer, "--rejoin"]);
    cluster.restart(2);
    ring::settled(&cluster, epoch + 2);
    let count = || redis::cmd("DBSIZE").query::<usize>(&mut client).ok();
    assert_eq!(until("the keys are counted", count), 30);
}

#[test]
fn a_drain_warns_if_it_leaves_two_copies() {
    let cluster = Cluster::start_steady(3, &[]);
    let port = cluster.address(0).port().to_string();
    let output = Command::new(binary()).args(["ring", "drain", "3", "-p", &port]).output().unwrap();
    let said = String::from_utf8(output.stderr).unwrap();
    assert_eq!(said, "Warning: with two copies, writes need both nodes\n");
}

#[test]
fn status_advises_no_removal_without_a_majority() {
    let mut cluster = Cluster::start(3, &["--patience-ms", "500"]);
    ring::settled(&cluster, 1);
    (0..3).for_each(|at| cluster.kill(at));
    cluster.spawn(2);
    let port = cluster.address(2).port().to_string();
    let said = until("status names the way out", || {
        let output = Command::new(binary()).args(["status", "-p", &port]).output().ok()?;
        String::from_utf8(output.stdout).ok().filter(|it| it.contains("start the missing nodes"))
    });
    assert!(said.contains("node 1 is a member") && !said.contains("ring remove"), "{said}");
}

#[test]
fn a_removal_warns_if_partitions_need_the_node_and_its_advice_brings_their_keys_back() {
    let mut cluster = Cluster::start(5, &[]);
    let epoch = ring::settled(&cluster, 1).epoch();
    let mut client = connect(&cluster.url(0)).unwrap();
    (0..100).for_each(|key| until("it is written", || client.set::<_, _, ()>(key, key).ok()));
    let port = cluster.address(0).port().to_string();
    let warning = |node: &str| {
        let remove = || Command::new(binary()).args(["ring", "remove", node, "-p", &port]).output();
        let output = until("it is removed", || remove().ok().filter(|it| it.status.success()));
        assert!(output.stdout.starts_with(b"accepted at epoch"));
        String::from_utf8(output.stderr).unwrap()
    };
    assert_eq!([3, 4].map(|at| cluster.stop(at)), [Some(0); 2]);
    let is_known = |status: &String| status.contains("more than a third");
    until("both are missed", || ring::command(&cluster, &["status"]).ok().filter(is_known));
    for node in ["4", "5"] {
        let said = warning(node);
        assert!(said.contains(&format!("no majority without the removed node {node}")), "{said}");
        assert!(said.starts_with("Warning: ") && said.contains("--rejoin"), "{said}");
    }

    let peer = cluster.nodes_address(0).to_string();
    cluster.set_arguments(3, &["--node-num", "4", "--peers", &peer, "--rejoin"]);
    cluster.restart(3);
    ring::settled(&cluster, epoch + 3);
    ring::change(&cluster, &["drain", "4"]);
    assert_eq!(cluster.stop(3), Some(0));
    assert_eq!(warning("4"), "", "no partition needs a drained node");
    let count = || redis::cmd("DBSIZE").query::<usize>(&mut client).ok();
    assert_eq!(until("the keys are counted", count), 100);
}

#[test]
fn a_local_cluster_starts_without_its_removed_node() {
    let mut cluster = Launched::start(4);
    cluster.kill(0);
    let mut client = connect(&cluster.url(1)).unwrap();
    until("it is removed", || redis::cmd("RING").arg("REMOVE").arg(1).exec(&mut client).ok());
    until("the status leaves it out", || cluster.status_for(&[]).1.then_some(()));
    cluster.stop();
    let mut start = Command::new(binary());
    start.args(["cluster", "start", "--detach", "--data-dir"]).arg(cluster.directory());
    let said = String::from_utf8(start.output().unwrap().stdout).unwrap();
    let (status, is_whole) = cluster.status_for(&[]);
    cluster.stop();
    assert!(said.contains("node 1 was removed") && said.contains("cluster of 3 nodes"), "{said}");
    assert!(is_whole, "{status}");
}
