//! The samples of 0.3.0, which also have transactions across partitions, two engines, past
//! reshardings and a retained history.

use crate::releases::contents::{check, loaded};
use crate::releases::{Unpacked, run, sample};

const ONE_NODE: &str = include_str!("../../../releases/0.3.0/one-node.txt");
const THREE_NODES: &str = include_str!("../../../releases/0.3.0/three-nodes.txt");
const HISTORY: &str = include_str!("../../../releases/0.3.0/history.txt");

#[test]
fn one_node_opens_and_finishes_its_upgrade() {
    check(&Unpacked::new("0.3.0/one-node", &["one"]), 1, ONE_NODE);
}

/// This is one test, because the archive unpacks to 400 MB. The start deletes the history.
#[test]
fn three_nodes_export_their_history_and_then_open_and_finish_their_upgrade() {
    let nodes = ["data/cluster/node1", "data/cluster/node2", "data/cluster/node3"];
    let unpacked = Unpacked::new("0.3.0/three-nodes", &nodes);
    for (moment, expected) in [(&["--until", "1798605840"][..], HISTORY), (&[], THREE_NODES)] {
        let export = ["export", "node1", "node2", "node3", "--output", "backup"];
        let (said, code) = run(&unpacked.0, &[&export, moment].concat());
        assert_eq!(code, 0, "{said}");
        assert_eq!(loaded(&unpacked.0.join("backup")), expected, "{said}");
    }
    check(&unpacked, 3, THREE_NODES);
}

#[test]
fn the_backups_load() {
    for name in ["0.3.0/backup.resp.gz", "0.3.0/backup.rdb"] {
        assert_eq!(loaded(&sample(name)), ONE_NODE, "{name}");
    }
}
