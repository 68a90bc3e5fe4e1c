//! The samples of 0.2.0, which also have streams, scripts, functions and eventual keyspaces.

use driftless_tests::cluster::{Cluster, until};
use driftless_tests::info::connect;
use driftless_tests::ring;
use redis::cmd;

use crate::releases::contents::{check, contents};
use crate::releases::{Unpacked, export, keys, load, sample};

const ONE_NODE: &str = include_str!("../../../releases/0.2.0/one-node.txt");
const THREE_NODES: &str = include_str!("../../../releases/0.2.0/three-nodes.txt");

#[test]
fn one_node_opens_and_finishes_its_upgrade() {
    check(&Unpacked::new("0.2.0/one-node", &["one"]), 1, ONE_NODE);
}

#[test]
fn three_nodes_open_and_finish_their_upgrade() {
    let nodes = ["data/cluster/node1", "data/cluster/node2", "data/cluster/node3"];
    check(&Unpacked::new("0.2.0/three-nodes", &nodes), 3, THREE_NODES);
}

#[test]
fn revised_commands_replay_by_their_earlier_rules() {
    const ERRORS: [&str; 5] = [
        "ERR Invalid stream ID specified as stream command argument",
        "ERR Unknown Redis command called from script",
        "ERR syntax error",
        "ERR This Redis command is not allowed from script",
        "ERR This Redis command is not allowed from script",
    ];
    let unpacked = Unpacked::new("0.2.0/revised", &["one"]);
    let cluster = Cluster::start_on(Some(&unpacked.0), 1, &[]);
    let ask = |name: &str, args: &[&str]| -> Vec<String> {
        until("the node replies", || {
            cmd(name).arg(args).query(&mut connect(&cluster.url(0)).ok()?).ok()
        })
    };
    let mut names = ask("KEYS", &["*"]);
    names.sort();
    assert_eq!(names, ["errors", "hash", "loaded", "places", "set", "sorted", "z"]);
    assert_eq!(ask("ZRANGE", &["z", "0", "-1"]), ["a", "b", "c"]);
    assert_eq!(ask("LRANGE", &["sorted", "0", "-1"]), ["a", "b"]);
    assert_eq!(ask("LRANGE", &["errors", "0", "-1"]), ERRORS);
    assert_eq!(ask("MGET", &["loaded"]), ["50064953 4.45e-06"]);
    assert_eq!(ask("ACL", &["USERS"]), ["default"]);
    assert_eq!(ask("FUNCTION", &["LIST", "LIBRARYNAME", "quoted"]), [] as [String; 0]);
}

#[test]
fn the_backups_load() {
    for name in ["backup.resp", "backup.resp.gz", "backup.rdb", "backup.rdb.gz", "export.resp.gz"] {
        let cluster = Cluster::start(1, &[]);
        assert_eq!(keys(&cluster, 0), "");
        load(&cluster, &sample(&format!("0.2.0/{name}")));
        assert_eq!(contents(&cluster, 0), ONE_NODE, "{name}");
    }
}

#[test]
fn the_directories_are_exported() {
    let (_, cluster) = export(&Unpacked::new("0.2.0/three-nodes", &[]).0, &["data/cluster"], 0);
    assert_eq!(contents(&cluster, 0), THREE_NODES);
}

#[test]
fn the_log_names_each_rise() {
    let unpacked = Unpacked::new("0.2.0/one-node", &["one"]);
    let cluster = Cluster::start_on(Some(&unpacked.0), 1, &[]);
    let await_line = |line: &str| until(line, || cluster.log(0).find(line));
    await_line("has risen, and never falls from=10 to=16");
    ring::change(&cluster, &["upgrade"]);
    await_line("raise the feature level to=17 cause=\"RING UPGRADE from user default at 127.");
    await_line("has risen, and never falls from=16 to=17");
}
