//! Nodes that are killed, stopped, or alone.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use driftless_tests::cluster::{Cluster, SEVERAL, until};
use driftless_tests::http::{get, request};
use driftless_tests::info::Info;

use crate::eventual::{ask, await_equal_digests, await_healthy, open, refusal, reply, start, urls};

#[test]
fn a_node_that_starts_alone_knows_its_users() {
    let mut cluster = start(3, &[]);
    let mut admin = open(&cluster.url(0));
    reply::<()>(&mut admin, "ACL SETUSER alice on >secret ~* +@all");
    let mut alice = open(&cluster.url(1));
    until("the node knows the user", || ask::<()>(&mut alice, "AUTH alice secret").ok());
    // Each reply waits for a sync of this node. Its copy of the users needs two of them.
    for count in 1..=5 {
        assert_eq!(reply::<u32>(&mut alice, "INCR before"), count);
    }
    (0..3).for_each(|at| cluster.kill(at));

    cluster.restart(1);
    let mut alice = open(&cluster.url(1));
    assert!(refusal(&mut alice, "AUTH alice wrong").starts_with("WRONGPASS "));
    reply::<()>(&mut alice, "AUTH alice secret");
    assert_eq!(reply::<u32>(&mut alice, "INCR before"), 6);
    reply::<()>(&mut alice, "SET alone yes");
    assert_eq!(reply::<String>(&mut alice, "GET alone"), "yes");

    let protocol = cluster.http_address(1);
    let status_for =
        |login| request(protocol, "GET", "/get/alone", &[("authorization", login)], b"").status;
    assert_eq!(["Bearer alice:secret", "Bearer alice:wrong"].map(status_for), [200, 401]);
    assert_eq!(get(protocol, "/health").status, 200);
}

/// The nodes run in turn, so each is one side of a split.
#[test]
fn the_writes_of_two_sides_are_merged() {
    let mut cluster = start(2, &[]);
    let play = |cluster: &Cluster, at, lines: &[&str]| {
        let mut client = open(&cluster.url(at));
        for line in lines {
            reply::<redis::Value>(&mut client, line);
        }
    };
    play(&cluster, 0, &["MSET name old gone 1", "SADD set a b"]);
    await_equal_digests(&urls(&cluster), 2);
    // A reply waits for the disk, which then has the writes of the other node too.
    play(&cluster, 1, &["SET synced 1"]);
    cluster.kill(1);
    play(&cluster, 0, &["MSET name first gone 2", "INCRBY sum 3", "SADD set a c", "HSET hash x 1"]);
    cluster.kill(0);
    cluster.restart(1);
    let later = ["SET name last", "DEL gone", "INCRBY sum 4", "SREM set a b", "HSET hash y 2"];
    play(&cluster, 1, &later);
    cluster.restart(0);
    await_healthy(&cluster);
    await_equal_digests(&urls(&cluster), 2);
    for at in 0..2 {
        let client = &mut open(&cluster.url(at));
        let strings: (String, Option<String>, u32) = reply(client, "MGET name gone sum");
        assert_eq!(strings, ("last".to_owned(), None, 7));
        assert_eq!(reply::<Vec<u32>>(client, "SMISMEMBER set a b c"), [1, 0, 1]);
        assert_eq!(reply::<Vec<u32>>(client, "HMGET hash x y"), [1, 2]);
    }
}

#[test]
fn wait_counts_the_replicas_that_have_a_write() {
    let mut cluster = start(3, &[]);
    let mut client = open(&cluster.url(0));
    for others in [2, 1, 0] {
        reply::<()>(&mut client, &format!("SET key {others}"));
        // A busy machine may need more than a second for the copies.
        reply::<u32>(&mut client, &format!("WAIT {others} 0"));
        assert_eq!(reply::<usize>(&mut client, "WAIT 2 1000"), others);
        if others > 0 {
            cluster.kill(others);
        }
    }
}

#[test]
fn a_node_without_a_replica_stands_in_and_calls_no_key_missing() {
    let mut cluster = start(3, &[SEVERAL, &["--replication-factor", "1"]].concat());
    let holder = holder_of(&cluster, "known");
    let other = (holder + 1) % 3;
    let mut client = open(&cluster.url(other));
    reply::<()>(&mut client, "SET known 1");
    cluster.kill(holder);

    let nothing = "CLUSTERDOWN No replica of the partition is reachable; nothing was done";
    assert_eq!(refusal(&mut client, "GET known"), nothing);
    let response = get(cluster.http_address(other), "/get/known");
    assert_eq!((response.status, response.json()["detail"].as_str()), (503, Some(nothing)));
    reply::<()>(&mut client, "SET {known}new 5");
    assert_eq!(reply::<u32>(&mut client, "INCR {known}new"), 6);
    let problems = get(cluster.http_address(other), "/status").json()["problems"].to_string();
    assert!(problems.contains(" of 16 eventual partitions have no replica up"), "{problems}");

    cluster.restart(holder);
    until("the stand-in hands its keys over", || {
        let info = Info::ask(&cluster.url(other)).ok()?;
        (info.number("eventual_handovers") == 1).then_some(())
    });
    let values: Vec<u32> = reply(&mut open(&cluster.url(holder)), "MGET known {known}new");
    assert_eq!(values, [1, 6]);
    for line in ["this node reaches no eventual replica", "has handed eventual replicas over"] {
        until(line, || cluster.log(other).contains(line).then_some(()));
    }
}

/// A forwarded increment is never sent twice, so a replica must answer all that it has taken.
#[test]
fn a_replica_that_is_stopped_costs_no_forwarded_write() {
    let mut cluster = start(3, &["--replication-factor", "2", "--partitions", "1"]);
    let holds = |at: &usize| {
        Info::ask(&cluster.url(*at)).expect("the node answers").number("eventual_replicas") == 1
    };
    let (holders, others): (Vec<usize>, Vec<usize>) = (0..3).partition(holds);
    let mut client = open(&cluster.url(others[0]));
    let count = AtomicU64::new(0);
    let ends = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            while !ends.load(Ordering::Relaxed) {
                reply::<u64>(&mut client, "INCR count");
                count.fetch_add(1, Ordering::Relaxed);
            }
        });
        let await_writes = || {
            let before = count.load(Ordering::Relaxed);
            let goes_on = || count.load(Ordering::Relaxed) > before + 20 || writer.is_finished();
            until("the client writes", || goes_on().then_some(()));
        };
        // Whichever replica gets the writes at first, each is stopped once while it gets them.
        for at in [holders[0], holders[1], holders[0]] {
            await_writes();
            assert_eq!(cluster.stop(at), Some(0));
            await_writes();
            cluster.restart(at);
            await_healthy(&cluster);
        }
        ends.store(true, Ordering::Relaxed);
    });
    await_equal_digests(&urls(&cluster), 2);
    assert_eq!(reply::<u64>(&mut client, "GET count"), count.into_inner());
}

/// The node that HTTP names for a key.
fn holder_of(cluster: &Cluster, key: &str) -> usize {
    let place = get(cluster.http_address(0), &format!("/nodes/{key}")).json();
    assert_eq!(
        (&place["kind"], &place["replicas"][0]),
        (&"eventual".into(), &place["node"]["node_id"])
    );
    (0..cluster.len())
        .find(|at| place["replicas"][0] == format!("node-{}", at + 1))
        .expect("a node")
}
