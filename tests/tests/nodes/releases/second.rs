//! The samples of 0.2.0, which also have streams, scripts, functions and eventual keyspaces.

use driftless_tests::cluster::{Cluster, until};
use driftless_tests::info::connect;
use driftless_tests::ring;
use redis::cmd;

use crate::releases::contents::{check, contents};
use crate::releases::{Unpacked, export, keys, load, sample};

const ONE_NODE: &str = include_str!("../../../releases/0.2.0/one-node.txt");
const THREE_NODES: &str = include_str!("../../../releases/0.2.0/three-nodes.txt");
const FORMAT: u32 = 14;

#[test]
fn one_node_opens_and_finishes_its_upgrade() {
    check(&Unpacked::new("0.2.0/one-node", &["one"]), 1, FORMAT, ONE_NODE);
}

#[test]
fn three_nodes_open_and_finish_their_upgrade() {
    let nodes = ["data/cluster/node1", "data/cluster/node2", "data/cluster/node3"];
    check(&Unpacked::new("0.2.0/three-nodes", &nodes), 3, FORMAT, THREE_NODES);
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
    assert!(ask("FUNCTION", &["LIST", "LIBRARYNAME", "quoted"]).is_empty());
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
fn a_command_raises_the_level_only_to_its_own_and_the_log_names_it() {
    let unpacked = Unpacked::new("0.2.0/one-node", &["one"]);
    let cluster = Cluster::start_on(Some(&unpacked.0), 1, &[]);
    let check_rise = |words: &[&str], cause: &str, (from, to): (u64, u64)| {
        until("the command runs", || {
            cmd(words[0]).arg(&words[1..]).exec(&mut connect(&cluster.url(0)).ok()?).ok()
        });
        assert_eq!(ring::number(&cluster, "level"), to);
        for line in [
            format!("raise the feature level to={to} cause=\"{cause} from user default at 127."),
            format!("has risen, and never falls from={from} to={to}"),
        ] {
            until(&line, || cluster.log(0).find(&line));
        }
    };
    check_rise(&["DELIFEQ", "lock", "mine"], "DELIFEQ", (10, 12));
    check_rise(&["RING", "UPGRADE"], "RING UPGRADE", (12, 17));
}
