//! MOVE and SWAPDB in real clusters: with waiting and watching clients, and where they are refused.

use driftless_tests::cluster::{Cluster, until};
use driftless_tests::info::{Info, connect};
use redis::{Connection, Value};

fn open(cluster: &Cluster, at: usize, keyspace: u8) -> Connection {
    until("the node serves", || connect(&format!("{}{keyspace}", cluster.url(at))).ok())
}

/// Sends a command. Returns its reply or its error, as text.
fn send(connection: &mut Connection, line: &str) -> String {
    let words: Vec<&str> = line.split(' ').collect();
    match redis::cmd(words[0]).arg(&words[1..]).query::<Value>(connection) {
        Ok(reply) => format!("{reply:?}"),
        Err(error) => error.to_string(),
    }
}

fn check(connection: &mut Connection, story: &[(&str, &str)]) {
    for (line, part) in story {
        let reply = send(connection, line);
        assert!(reply.contains(part), "{line}: {reply}");
    }
}

#[test]
fn they_wake_waiting_clients_and_fail_transactions_that_watch() {
    let cluster = Cluster::start(3, &[]);
    let mut writer = open(&cluster, 0, 0);
    let mut watcher = open(&cluster, 1, 1);
    for line in ["MOVE jobs 1", "SWAPDB 1 0"] {
        let mut worker = open(&cluster, 2, 1);
        let waiting = std::thread::spawn(move || send(&mut worker, "BLPOP jobs 0"));
        until("the worker waits", || {
            Info::ask(&cluster.url(2)).ok().filter(|info| info.number("blocked_clients") == 1)
        });
        check(&mut watcher, &[("WATCH jobs", "ok")]);
        check(&mut writer, &[("RPUSH jobs first second", "2")]);
        send(&mut writer, line);
        assert!(waiting.join().unwrap().contains("first"), "{line}");
        check(&mut watcher, &[("MULTI", "ok"), ("EXEC", "nil"), ("LPOP jobs", "second")]);
        check(&mut writer, &[("DBSIZE", "int(0)")]);
    }
}

#[test]
fn they_are_refused_where_they_could_not_be_atomic() {
    // Keyspaces 1 and 5 share a partition, and the first keyspace is spread over all four.
    let cluster = Cluster::start(1, &["--partitions", "4", "--eventual", "9"]);
    let unmergeable = "is not available in an eventual keyspace";
    check(
        &mut open(&cluster, 0, 1),
        &[
            ("SET a 1", "ok"),
            ("SWAPDB 1 2", "both keyspaces in the same partition"),
            ("SWAPDB 0 1", "both keyspaces in the same partition"),
            ("MOVE a 9", unmergeable),
            ("SWAPDB 9 1", unmergeable),
            ("MULTI", "ok"),
            ("SWAPDB 1 2", "same slot"),
            ("DISCARD", "ok"),
            ("MOVE a 5", "int(1)"),
            ("EXISTS a", "int(0)"),
            ("SWAPDB 1 5", "ok"),
            ("EXISTS a", "int(1)"),
            ("SELECT 9", "ok"),
            ("MOVE a 1", unmergeable),
            ("RESTORE a 0 payload", unmergeable),
        ],
    );
}

#[test]
fn a_transaction_swaps_keyspaces_of_one_partition() {
    // Keyspaces 1 and 5 share a partition, and keyspace 2 lies in another.
    let cluster = Cluster::start(1, &["--partitions", "4"]);
    let mut client = open(&cluster, 0, 1);
    let swap = [("MULTI", "ok"), ("SWAPDB 1 5", "QUEUED")];
    check(&mut client, &[("SET a 1", "ok")]);
    check(&mut client, &swap);
    check(&mut client, &[("EXISTS a", "QUEUED"), ("EXEC", "int(0)"), ("SELECT 2", "ok")]);
    check(&mut client, &swap);
    check(&mut client, &[("SET b 1", "QUEUED"), ("EXEC", "nothing was done")]);
    check(&mut client, &swap);
    check(&mut client, &[("EXEC", "ok"), ("SELECT 1", "ok"), ("EXISTS a", "int(1)")]);
}
