//! The samples of 0.4.0. Their nodes were killed, so their logs end in zeros. They also have
//! remembered settings, and the markers of a migration.

use std::collections::BTreeMap;
use std::fs;

use driftless_tests::cargo::root;
use driftless_tests::cluster::{Cluster, until};
use driftless_tests::info::connect;
use driftless_tests::ring;
use redis::cmd;

use crate::releases::contents::{check, exported, loaded};
use crate::releases::{KEYS, Unpacked, keys, run, sample};

const ONE_NODE: &str = include_str!("../../../releases/0.4.0/one-node.txt");
const THREE_NODES: &str = include_str!("../../../releases/0.4.0/three-nodes.txt");
const HISTORY: &str = include_str!("../../../releases/0.4.0/history.txt");

#[test]
fn one_node_finishes_its_upgrade_and_keeps_its_history() {
    let unpacked = Unpacked::new("0.4.0/one-node", &["one"]);
    let check_history = || {
        assert_eq!(exported(&unpacked, &["node1", "--until", "1798738601"]), HISTORY);
    };
    check_history();
    let keeping = || fs::read_to_string(unpacked.0.join("node1/keeping.toml")).unwrap();
    let kept = keeping();
    let cluster = check(&unpacked, 1, ONE_NODE);
    let mut node = connect(&cluster.url(0)).unwrap();
    let settings: BTreeMap<String, String> =
        cmd("CONFIG").arg("GET").arg("*").query(&mut node).unwrap();
    let values = ["retention-s", "backup-keep", "backup-keep-daily"].map(|name| &settings[name]);
    assert_eq!(values, ["2000000000", "99", "7"]);
    drop(cluster);
    assert_eq!(keeping(), kept);
    check_history();
}

#[test]
fn three_nodes_are_exported_and_finish_their_upgrade() {
    let nodes = ["data/cluster/node1", "data/cluster/node2", "data/cluster/node3"];
    let unpacked = Unpacked::new("0.4.0/three-nodes", &nodes);
    assert_eq!(exported(&unpacked, &["node1", "node2", "node3"]), THREE_NODES);
    let cluster = check(&unpacked, 3, THREE_NODES);
    let status = ring::command(&cluster, &["status"]).unwrap();
    let is_marker = |line: &str| line.split_whitespace().eq(["migration", "written"]);
    assert!(status.lines().any(is_marker), "{status}");
}

#[test]
fn the_backups_load() {
    for name in ["0.4.0/backup.resp.gz", "0.4.0/backup.rdb"] {
        assert_eq!(loaded(&sample(name)), ONE_NODE, "{name}");
    }
}

#[test]
fn a_migration_is_finished_with_the_true_deadlines() {
    let unpacked = Unpacked::new("0.4.0/migrating", &["one"]);
    let cluster = Cluster::start_on(Some(&unpacked.0), 1, &[]);
    let expected = KEYS.replace("0 after-snapshot: string \"1\"\n", "");
    let write = || cmd("DEL").arg("missing").exec(&mut connect(&cluster.url(0))?);
    until("writes are refused", || write().err().filter(|it| it.code() == Some("READONLY")));
    let before = keys(&cluster, 0);
    assert!(before.contains("driftless:follow") && !before.contains("4102444800000"), "{before}");

    let port = cluster.address(0).port().to_string();
    let (said, code) = run(&root(), &["follow", "--finish", "-p", &port]);
    assert_eq!(code, 0, "{said}");
    // The record of the migration stays for a while.
    let mut node = connect(&cluster.url(0)).unwrap();
    cmd("DEL").arg("driftless:follow").exec(&mut node).expect("the node takes writes");
    assert_eq!(keys(&cluster, 0), expected);
}
