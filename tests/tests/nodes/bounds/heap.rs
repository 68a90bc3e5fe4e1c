//! The last line of defence: a node watches what its allocator really holds.

use std::io::{Read as _, Write as _};
use std::os::unix::net::UnixStream;
use std::path::Path;

use driftless::reply::Reply;
use driftless_tests::cluster::{Cluster, binary, until};

use crate::bounds::{CAP, Client, capped, encoded, limited, serves};

/// Stores 1 MB by a short command.
const FILL: &str = "return redis.call('SET', KEYS[1], string.rep(string.rep('x', 1000), 1000))";

/// The number behind some words in a text.
fn number_after(words: &str, text: &str) -> usize {
    let (_, rest) = text.split_once(words).unwrap_or_else(|| panic!("no {words:?} in:\n{text}"));
    rest.split_whitespace().next().and_then(|it| it.parse().ok()).expect("a number follows")
}

/// Busy clients would need more than the memory of a node, and its accounts miss that.
fn survives_wrong_accounts(flag: &str) {
    let forgetful = Path::new(env!("CARGO_BIN_EXE_forgetful"));
    let program = limited(forgetful, flag, &format!("forgetful{flag}"));
    let cluster = Cluster::start_program(&program, 1, &["--fsync", "never"]);
    serves(&cluster, 0);
    let mut modest = Client::to(cluster.address(0));
    let commands = encoded(&["EXISTS", &"x".repeat(10_000)]).repeat(200);
    let mut hoarders = Vec::new();
    for count in 1..=(CAP + CAP / 2) / commands.len() {
        let mut hoarder = Client::to(cluster.address(0));
        // The node may close it at any time.
        _ = hoarder.stream.write_all(&commands);
        _ = hoarder.stream.read_exact(&mut [0; 200 * ":0\r\n".len()]);
        hoarders.push(hoarder);
        let ballast = UnixStream::connect(cluster.data_dir(0).with_extension("ballast"));
        assert_eq!(ballast.unwrap().read(&mut [0]).unwrap(), 0);
        assert_eq!(modest.call(&["INCR", "n"]), Reply::Integer(count.try_into().unwrap()));
    }
    assert!(cluster.max_memory(0) <= CAP as u64, "{} bytes", cluster.max_memory(0));
    let unaccounted = number_after("unaccounted=", &cluster.log(0));
    assert!((CAP / 2..CAP).contains(&unaccounted), "the books are off by {unaccounted}");
    drop(hoarders);
    modest.run(&["SET", "large", &"x".repeat(4 << 20)]);
}

#[test]
fn a_node_with_wrong_accounts_survives_with_the_allocator_of_the_system() {
    survives_wrong_accounts("-d");
}

#[test]
fn a_node_with_wrong_accounts_survives_with_the_shipped_allocator() {
    survives_wrong_accounts("-m");
}

#[test]
fn a_smaller_node_names_the_memory_that_its_log_demands() {
    let mut cluster = Cluster::start(3, &["--fsync", "never"]);
    // The founding needs all nodes, and scripts wait for it.
    (0..3).for_each(|at| Client::to(cluster.address(at)).run(&["EVAL", FILL, "1", "0"]));
    cluster.stop(2);
    let mut client = Client::to(cluster.address(0));
    (0..300).for_each(|key| client.run(&["EVAL", FILL, "1", &key.to_string()]));
    for program in [capped(), &limited(binary(), "-m", "resident")] {
        cluster.set_program(2, program);
        let line = cluster.refusal(2);
        assert!(line.contains("too much for a process with 256 MB"), "{line}");
        assert!((600..750).contains(&number_after("at least ", &line)), "{line}");
    }
    cluster.set_program(2, binary());
    cluster.restart(2);
    let mut client = Client::to(cluster.address(2));
    until("it serves", || (client.call(&["DBSIZE"]) == Reply::Integer(300)).then_some(()));
}

#[test]
fn a_node_whose_keys_fill_its_process_refuses_large_writes_and_deletes_many_keys() {
    let cluster =
        Cluster::start_program(capped(), 1, &["--maxmemory", "230mb", "--fsync", "never"]);
    serves(&cluster, 0);
    let mut client = Client::to(cluster.address(0));
    let value = "x".repeat(1 << 20);
    let mut replies = (0..300).map(|key| client.call(&["SET", &key.to_string(), &value]));
    let refusal = replies.find(|reply| *reply != Reply::Simple("OK".into()));
    assert!(matches!(&refusal, Some(Reply::Error(text)) if text.starts_with("OOM")), "{refusal:?}");
    let keys = (0..100).map(|key| key.to_string());
    let deletion: Vec<_> = ["DEL".to_owned()].into_iter().chain(keys).collect();
    assert_eq!(client.call(&deletion), Reply::Integer(100));
}

#[test]
fn a_failed_allocation_names_the_memory_that_is_missing() {
    // These settings promise more than the process has.
    let settings = ["--max-result-bytes", "536870912", "--maxmemory", "8gb"];
    let mut cluster = Cluster::start_program(capped(), 1, &settings);
    serves(&cluster, 0);
    let mut client = Client::to(cluster.address(0));
    client.run(&["SETBIT", "sparse", "4000000000", "1"]);
    client.send(&encoded(&["GET", "sparse"]));
    until("the node ends", || cluster.has_ended(0).then_some(()));
    let log = cluster.log(0);
    assert!(log.contains("driftless: out of memory: cannot allocate"), "{log}");
    assert!(number_after("start it with at least ", &log) > 256, "{log}");
}
