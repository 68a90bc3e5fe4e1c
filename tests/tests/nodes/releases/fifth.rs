//! The samples of 0.5.0. They also have compact collections, the files that the undo of a flush
//! needs, and a further password of the default user.

use std::fs;

use driftless_core::WallTime;
use driftless_tests::cluster::{Cluster, until};
use driftless_tests::info::connect;
use driftless_tests::ring;
use redis::cmd;

use crate::releases::contents::{check, check_undo, exported, loaded};
use crate::releases::{KEYS, Unpacked, keys_at, sample};

const ONE_NODE: &str = include_str!("../../../releases/0.5.0/one-node.txt");
const THREE_NODES: &str = include_str!("../../../releases/0.5.0/three-nodes.txt");
/// The logs of all samples end before this time.
const WRITTEN_BY: WallTime = WallTime(1_798_858_900_000);

#[test]
fn one_node_finishes_its_upgrade_and_keeps_its_flush() {
    let unpacked = Unpacked::new("0.5.0/one-node", &["one"]);
    let keeping = || fs::read_to_string(unpacked.0.join("node1/keeping.toml")).unwrap();
    let kept = keeping();
    let cluster = check(&unpacked, 1, ONE_NODE);
    assert_eq!(keeping(), kept);
    check_undo(&cluster, WRITTEN_BY, ONE_NODE);
}

#[test]
fn a_flush_is_undone_before_the_upgrade_is_finished() {
    let unpacked = Unpacked::new("0.5.0/one-node", &["one"]);
    check_undo(&Cluster::start_on(Some(&unpacked.0), 1, &[]), WRITTEN_BY, ONE_NODE);
}

/// The flush is older than the present partitions.
#[test]
fn three_nodes_are_exported_finish_their_upgrade_and_keep_their_flush() {
    let nodes = ["data/cluster/node1", "data/cluster/node2", "data/cluster/node3"];
    let unpacked = Unpacked::new("0.5.0/three-nodes", &nodes);
    assert_eq!(exported(&unpacked, &["node1", "node2", "node3"]), THREE_NODES);
    let cluster = check(&unpacked, 3, THREE_NODES);
    assert_eq!(ring::number(&cluster, "virtual-nodes"), 64);
    check_undo(&cluster, WRITTEN_BY, THREE_NODES);
}

#[test]
fn the_backups_load() {
    for name in ["0.5.0/backup.resp.gz", "0.5.0/backup.rdb"] {
        assert_eq!(loaded(&sample(name)), ONE_NODE, "{name}");
    }
}

#[test]
fn both_stored_passwords_count_until_the_flag_names_another() {
    let unpacked = Unpacked::new("0.5.0/password", &["one"]);
    let mut cluster = Cluster::start_on(Some(&unpacked.0), 1, &["--password=first"]);
    check_passwords(&cluster);

    until("the upgrade is finished", || ring::command(&cluster, &["upgrade", "-a", "second"]).ok());
    cluster.kill(0);
    cluster.set_arguments(0, &["--password=second"]);
    cluster.restart(0);
    check_passwords(&cluster);

    cluster.kill(0);
    cluster.set_arguments(0, &["--password=third"]);
    cluster.restart(0);
    let keys = keys_at(&format!("redis://:third@{}/", cluster.address(0)));
    assert_eq!(keys, KEYS.replace("0 after-snapshot: string \"1\"\n", ""));
    for password in ["first", "second"] {
        let login = cmd("AUTH").arg(password).exec(&mut connect(&cluster.url(0)).unwrap());
        assert_eq!(login.unwrap_err().code(), Some("WRONGPASS"));
    }
}

fn check_passwords(cluster: &Cluster) {
    let expected = KEYS.replace("0 after-snapshot: string \"1\"\n", "");
    for password in ["first", "second"] {
        assert_eq!(keys_at(&format!("redis://:{password}@{}/", cluster.address(0))), expected);
    }
    let mut stranger = connect(&cluster.url(0)).unwrap();
    let login = cmd("AUTH").arg("third").exec(&mut stranger);
    assert_eq!(login.unwrap_err().code(), Some("WRONGPASS"));
    let read = cmd("DBSIZE").exec(&mut stranger);
    assert_eq!(read.unwrap_err().code(), Some("NOAUTH"));
}
