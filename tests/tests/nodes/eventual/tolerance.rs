//! With R copies, eventual keys stay readable and writable while any R - 1 nodes are down.

use std::ops::Range;

use driftless_tests::cluster::{Cluster, until};

use crate::eventual::{await_equal_digests, await_healthy, open, reply, start, urls};

/// Enough keys to have some in each partition.
const KEYS: Range<u32> = 0..100;

struct Row {
    nodes: usize,
    factor: usize,
    failures: u32,
}

#[test]
fn one_node_with_one_copy_serves_all_keys() {
    check(&Row { nodes: 1, factor: 1, failures: 0 });
}

#[test]
fn two_nodes_with_two_copies_tolerate_one_failure() {
    check(&Row { nodes: 2, factor: 2, failures: 1 });
}

#[test]
fn three_nodes_with_two_copies_tolerate_one_failure() {
    check(&Row { nodes: 3, factor: 2, failures: 1 });
}

#[test]
fn three_nodes_with_three_copies_tolerate_two_failures() {
    check(&Row { nodes: 3, factor: 3, failures: 2 });
}

#[test]
fn four_nodes_with_four_copies_tolerate_three_failures() {
    check(&Row { nodes: 4, factor: 4, failures: 3 });
}

#[test]
fn five_nodes_with_three_copies_tolerate_two_failures() {
    check(&Row { nodes: 5, factor: 3, failures: 2 });
}

#[test]
fn a_factor_needs_as_many_nodes() {
    let mut cluster = Cluster::empty(None);
    let at = cluster.reserve();
    for factor in 2..=4 {
        let flags =
            format!("--eventual 0 --total-nodes {} --replication-factor {factor}", factor - 1);
        cluster.set_arguments(at, &flags.split(' ').collect::<Vec<_>>());
        let refusal = cluster.refusal(at);
        assert!(refusal.contains(&format!("replication-factor: {factor} copies")), "{refusal}");
    }
}

/// Kills each possible set of nodes in turn. The others must have all keys, and take new values.
fn check(&Row { nodes, factor, failures }: &Row) {
    let mut cluster = start(nodes, &["--replication-factor", &factor.to_string()]);
    let mut version = 0;
    write(&cluster, 0, version);
    for set in (0..1_u32 << nodes).filter(|set| set.count_ones() == failures) {
        await_equal_digests(&urls(&cluster), factor);
        let victims = (0..nodes).filter(|at| set & (1 << at) != 0);
        victims.clone().for_each(|at| cluster.kill(at));
        for survivor in cluster.running() {
            await_version(&cluster, survivor, version);
            version += 1;
            write(&cluster, survivor, version);
        }
        victims.for_each(|at| cluster.restart(at));
        await_healthy(&cluster);
    }
    (0..nodes).for_each(|at| await_version(&cluster, at, version));
}

fn write(cluster: &Cluster, at: usize, version: u32) {
    let pairs: Vec<_> = KEYS.map(|key| format!("key:{key} {version}")).collect();
    reply::<()>(&mut open(&cluster.url(at)), &format!("MSET {}", pairs.join(" ")));
}

fn await_version(cluster: &Cluster, at: usize, version: u32) {
    let keys: Vec<_> = KEYS.map(|key| format!("key:{key}")).collect();
    let mut client = open(&cluster.url(at));
    until(&format!("node {} has version {version} of all keys", at + 1), || {
        let values: Vec<u32> = reply(&mut client, &format!("MGET {}", keys.join(" ")));
        (values == vec![version; keys.len()]).then_some(())
    });
}
