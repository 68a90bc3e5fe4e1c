//! A sync that hangs on the thread of an engine, where a node with a fast disk makes it.

use std::io::ErrorKind;

use driftless_tests::cluster::{Cluster, until};
use driftless_tests::info::{Info, leader};

use super::braked::{Brake, braked_cluster};
use crate::connections::client::Client;

fn has_reply(client: &Client) -> bool {
    client.socket().set_nonblocking(true).unwrap();
    let peeked = client.socket().peek(&mut [0]);
    client.socket().set_nonblocking(false).unwrap();
    !peeked.is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
}

/// Runs INCR until it is acknowledged: an election may interrupt it. Returns the count.
fn increment(client: &mut Client) -> u64 {
    until("a write succeeds", || client.ask("INCR count").parse().ok())
}

/// Writes at the leader until a sync hangs on the thread of an engine. Returns the count.
fn write_until_hung(cluster: &Cluster, syncs: &Brake) -> u64 {
    syncs.apply_at_engine();
    until("an engine syncs by itself", || {
        let count = increment(&mut Client::connect(cluster.address(leader(cluster))));
        syncs.has_held().then_some(count)
    })
}

#[test]
fn a_node_whose_own_sync_hangs_answers_resigns_forwards_and_recovers() {
    let (nodes, cluster) = braked_cluster(3);
    let at = leader(&cluster);
    let mut client = Client::connect(cluster.address(at));
    // The first time as the leader, and then as a follower.
    for _ in 0..2 {
        let count = write_until_hung(&cluster, &nodes[at].syncs);
        assert_eq!(client.ask("PING"), "PONG");
        until("it leads nothing", || {
            let info = Info::ask(&cluster.url(at)).expect("it takes new clients");
            (info.number("driftless_partitions_led") == 0).then_some(())
        });
        let next = increment(&mut client);
        assert!(next > count, "{next} after {count}");
        assert_eq!(client.ask("GET count"), next.to_string());
        assert_ne!(client.ask("WAIT 2 100"), "2", "it has acknowledged a write without a sync");

        nodes[at].syncs.release();
        (0..3).for_each(|at| cluster.await_caught_up(at));
        assert!(increment(&mut client) > next);
        assert_eq!(client.ask("WAIT 2 0"), "2");
    }
}

#[test]
fn a_write_gets_its_reply_only_after_the_sync_of_the_engine() {
    let (mut nodes, mut cluster) = braked_cluster(1);
    let syncs = nodes[0].syncs.clone();
    let [mut first, mut second, mut other] = [(); 3].map(|()| Client::connect(cluster.address(0)));
    let mut count = increment(&mut other);
    syncs.apply_at_engine();
    first.send("INCR count");
    until("an engine syncs by itself", || {
        if has_reply(&first) {
            count = first.read().parse().unwrap();
            first.send("INCR count");
        }
        syncs.has_held().then_some(())
    });
    second.send("SET later 1");
    for _ in 0..10 {
        assert_eq!(other.ask("PING"), "PONG");
        assert!(!has_reply(&first) && !has_reply(&second));
    }
    syncs.release();
    assert_eq!([first.read(), second.read()], [(count + 1).to_string(), "OK".to_owned()]);

    nodes.clear();
    cluster.restart(0);
    let mut client = Client::connect(cluster.address(0));
    assert_eq!(client.ask("MGET count later"), format!("[{} 1]", count + 1));
}
