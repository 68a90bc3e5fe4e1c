//! The samples of 0.6.0. They also have the result of a script that has run out of memory, the
//! zones of machines, and a directory that its node has written again from memory.

use std::fs;

use driftless_core::WallTime;
use driftless_tests::cluster::{Cluster, until};
use driftless_tests::ring::{self, Layout};

use crate::releases::contents::{check, check_undo, check_with, exported, loaded};
use crate::releases::{KEYS, Unpacked, keys, sample};

const ONE_NODE: &str = include_str!("../../../releases/0.6.0/one-node.txt");
const THREE_NODES: &str = include_str!("../../../releases/0.6.0/three-nodes.txt");
/// The logs of all samples end before this time.
const WRITTEN_BY: WallTime = WallTime(1_798_995_900_000);

#[test]
fn one_node_finishes_its_upgrade_and_keeps_its_flush() {
    let unpacked = Unpacked::new("0.6.0/one-node", &["one"]);
    let keeping = || fs::read_to_string(unpacked.0.join("node1/keeping.toml")).unwrap();
    let kept = keeping();
    let cluster = check(&unpacked, 1, ONE_NODE);
    assert_eq!(keeping(), kept);
    check_undo(&cluster, WRITTEN_BY, ONE_NODE);
}

#[test]
fn a_flush_is_undone_before_the_upgrade_is_finished() {
    let unpacked = Unpacked::new("0.6.0/one-node", &["one"]);
    check_undo(&Cluster::start_on(Some(&unpacked.0), 1, &[]), WRITTEN_BY, ONE_NODE);
}

#[test]
fn three_nodes_are_exported_finish_their_upgrade_and_keep_their_zones() {
    let unpacked = Unpacked::new("0.6.0/three-nodes", &["data/node1", "data/node2", "data/node3"]);
    assert_eq!(exported(&unpacked, &["node1", "node2", "node3"]), THREE_NODES);
    let flags = ["--founding=explicit", "--machine-zone=east,west,north"];
    let cluster = check_with(&unpacked, 3, &flags, THREE_NODES);
    let layout = Layout::at(&cluster, 0);
    assert_eq!([0, 1, 2].map(|at| layout.member(at, "zone")), ["east", "west", "north"]);
}

#[test]
fn the_backups_load() {
    for name in ["0.6.0/backup.resp.gz", "0.6.0/backup.rdb.gz"] {
        assert_eq!(loaded(&sample(name)), ONE_NODE, "{name}");
    }
}

#[test]
fn a_rescued_directory_opens_and_finishes_its_upgrade() {
    let unpacked = Unpacked::new("0.6.0/rescued", &["one"]);
    let expected = KEYS.replace("0 after-snapshot: string \"1\"\n", "");
    let mut cluster = Cluster::start_on(Some(&unpacked.0), 1, &[]);
    assert_eq!(keys(&cluster, 0), expected);
    until("the upgrade is finished", || ring::command(&cluster, &["upgrade"]).ok());
    cluster.kill(0);
    cluster.restart(0);
    assert_eq!(keys(&cluster, 0), expected);
}
