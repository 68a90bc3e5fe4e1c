//! The memory of a restart.

use driftless::reply::Reply;
use driftless_tests::cluster::{Cluster, binary};

use crate::bounds::{Client, capped, serves};

const KEYS: usize = 200;
const VALUE: usize = 500_000;

/// Writes each key twice, so that snapshot and log are both about as large as the keys.
fn check(arguments: &[&str]) {
    let mut cluster = Cluster::start(1, &[arguments, &["--fsync", "never"]].concat());
    serves(&cluster, 0);
    let mut client = Client::to(cluster.address(0));
    let empty = cluster.max_memory(0);
    for value in ["a", "b"].map(|letter| letter.repeat(VALUE)) {
        (0..KEYS).for_each(|key| client.run(&["SET", &key.to_string(), &value]));
    }
    cluster.kill(0);
    cluster.restart(0);
    serves(&cluster, 0);
    let grown = (cluster.max_memory(0) - empty) as usize;
    assert!(grown < KEYS * VALUE * 8 / 5, "the restart has taken {grown} bytes");
    let mut client = Client::to(cluster.address(0));
    for key in 0..KEYS {
        let end = client.call(&["GETRANGE", &key.to_string(), "-1", "-1"]);
        assert_eq!(end, Reply::Bulk(b"b".into()), "key {key}");
    }
}

#[test]
fn a_restart_needs_little_more_memory_than_the_keys() {
    check(&[]);
}

#[test]
fn a_restart_needs_little_more_memory_than_the_eventual_keys() {
    check(&["--eventual", "0"]);
}

#[test]
fn a_directory_that_is_too_large_names_the_memory_that_it_needs() {
    let mut cluster = Cluster::start(1, &["--fsync", "never"]);
    serves(&cluster, 0);
    let mut client = Client::to(cluster.address(0));
    let value = "x".repeat(VALUE);
    (0..3 * KEYS).for_each(|key| client.run(&["SET", &key.to_string(), &value]));
    cluster.kill(0);
    cluster.set_program(0, capped());
    let line = cluster.refusal(0);
    assert!(line.contains("with 256 MB of memory: start it with at least 6"), "{line}");
    cluster.set_program(0, binary());
    cluster.restart(0);
    serves(&cluster, 0);
    assert_eq!(Client::to(cluster.address(0)).call(&["DBSIZE"]), Reply::Integer(600));
}
