//! The samples of 0.7.0. They also have JSON documents, search indexes, transactions that a crash
//! has cut off, and the folders of `redis-server`.

use std::process::Command;

use driftless_core::WallTime;
use driftless_tests::cluster::{Cluster, until};

use crate::guards::only_copy::check_damage_with_ring;
use crate::redis_server::Dir;
use crate::releases::contents::{check, check_undo, contents, contents_at, exported, loaded};
use crate::releases::{Unpacked, sample};

const ONE_NODE: &str = include_str!("../../../releases/0.7.0/one-node.txt");
const THREE_NODES: &str = include_str!("../../../releases/0.7.0/three-nodes.txt");
const REDIS_SERVER: &str = include_str!("../../../releases/0.7.0/redis-server.txt");
/// The logs of all samples end before this time.
const WRITTEN_BY: WallTime = WallTime(1_799_103_100_000);

#[test]
fn one_node_finishes_its_upgrade_and_keeps_its_flush() {
    let unpacked = Unpacked::new("0.7.0/one-node", &["one"]);
    check_undo(&check(&unpacked, 1, ONE_NODE), WRITTEN_BY, ONE_NODE);
}

#[test]
fn a_flush_is_undone_with_its_index_before_the_upgrade_is_finished() {
    let unpacked = Unpacked::new("0.7.0/one-node", &["one"]);
    let cluster = Cluster::start_on(Some(&unpacked.0), 1, &[]);
    check_undo(&cluster, WRITTEN_BY, ONE_NODE);
    assert!(contents(&cluster, 0).contains("\nindex [\"flushed\""));
}

#[test]
fn three_nodes_are_exported_and_finish_their_upgrade() {
    let nodes = ["data/cluster/node1", "data/cluster/node2", "data/cluster/node3"];
    let unpacked = Unpacked::new("0.7.0/three-nodes", &nodes);
    assert_eq!(exported(&unpacked, &["node1", "node2", "node3"]), THREE_NODES);
    check(&unpacked, 3, THREE_NODES);
}

#[test]
fn the_first_start_records_an_only_copy() {
    let unpacked = Unpacked::new("0.7.0/one-copy", &[]);
    let cluster = Cluster::start_on(Some(&unpacked.0), 3, &[]);
    let old_ring = cluster.data_dir(0).join(format!("engine-0/snapshot-{}-7.snap", u32::MAX));
    until("the ring is stored again", || (!old_ring.exists()).then_some(()));
    check_damage_with_ring(cluster, 0);
}

#[test]
fn the_backups_load() {
    for name in ["0.7.0/backup.resp.gz", "0.7.0/backup.rdb.gz"] {
        assert_eq!(loaded(&sample(name)), ONE_NODE, "{name}");
    }
}

#[test]
fn redis_server_neither_loads_nor_refuses_the_files_of_redis_beside_its_folder() {
    for folder in ["rdb", "aof"] {
        let dir = Dir::new();
        let mut tar = Command::new("tar");
        tar.arg("-xzf").arg(sample("0.7.0/redis-server.tar.gz"));
        tar.args(["--strip-components=1", folder]).current_dir(dir.path(""));
        assert!(tar.status().expect("`tar` runs").success());
        for start in ["first", "second"] {
            let server = dir.start("redis.conf");
            let found = contents_at(&format!("redis://127.0.0.1:{}/", server.port));
            assert_eq!(found, REDIS_SERVER, "{folder}, at the {start} start");
        }
    }
}
