//! Channels, with unmodified clients at real nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write as _;
use std::net::TcpStream;

use driftless_tests::cluster::{Cluster, SEVERAL, TIMEOUT, until};
use redis::{Commands, Connection, PubSub, RedisResult, cmd};

fn connect(cluster: &Cluster, at: usize) -> Connection {
    let client = redis::Client::open(cluster.url(at)).expect("the address is well formed");
    let connection = client.get_connection().expect("the node takes connections");
    connection.set_read_timeout(Some(TIMEOUT)).expect("a timeout can be set");
    connection
}

#[test]
fn subscribers_of_all_nodes_hear_all_messages_even_if_a_leader_dies() {
    let mut cluster = Cluster::start(3, SEVERAL);
    let channels: Vec<String> = (0..16).map(|number| format!("news{number}")).collect();
    let mut connections = [connect(&cluster, 0), connect(&cluster, 1)];
    let [one, other] = &mut connections;
    let mut one = one.as_pubsub();
    let mut other = other.as_pubsub();
    one.subscribe(&channels).expect("SUBSCRIBE works");
    other.psubscribe("news*").expect("PSUBSCRIBE works");
    let mut publisher = connect(&cluster, 0);
    let mut number = 0;
    let mut last = [BTreeMap::new(), BTreeMap::new()];
    for killed in [false, true] {
        // A leader may take its latest messages with it, so the first pass reads all of them.
        if killed {
            cluster.kill(2);
        }
        let mut sent = BTreeSet::new();
        for channel in channels.iter().cycle().take(20 * channels.len()) {
            // A message may fail while a leader is replaced. Then some subscribers may still get
            // it.
            loop {
                number += 1;
                let reached: RedisResult<u32> = publisher.publish(channel, number);
                if !killed || reached.is_ok() {
                    assert_eq!(reached.expect("PUBLISH works"), 2, "{number} in {channel}");
                    break;
                }
            }
            sent.insert((channel.clone(), number));
        }
        expect_in_order(&mut one, sent.clone(), &mut last[0]);
        expect_in_order(&mut other, sent, &mut last[1]);
    }
}

/// Reads until these messages have come. Each must have a higher number than the `last` one of its
/// channel.
fn expect_in_order(
    subscriber: &mut PubSub<'_>,
    mut missing: BTreeSet<(String, u32)>,
    last: &mut BTreeMap<String, u32>,
) {
    while !missing.is_empty() {
        let message = subscriber.get_message();
        let message = message.unwrap_or_else(|error| panic!("{missing:?} are missing: {error}"));
        let number: u32 = message.get_payload().expect("it is a number");
        let channel = message.get_channel_name().to_owned();
        let before = last.insert(channel.clone(), number);
        assert!(before < Some(number), "{number} came after {before:?} in {channel}");
        missing.remove(&(channel, number));
    }
}

#[test]
fn a_subscriber_that_does_not_read_is_disconnected() {
    let cluster = Cluster::start(1, &["--partitions", "1"]);
    let mut deaf = TcpStream::connect(cluster.address(0)).expect("the node takes connections");
    deaf.write_all(b"SUBSCRIBE news\r\n").expect("the node reads");
    let mut publisher = connect(&cluster, 0);
    let message = "x".repeat(1 << 20);
    let mut publish = || publisher.publish::<_, _, u32>("news", &message).expect("PUBLISH works");
    while publish() == 0 {}
    let mut sent = 1;
    while publish() == 1 {
        sent += 1;
        assert!(sent < 100, "the node keeps {sent} MB for a client that does not read");
    }
    assert!(sent > 32, "after {sent} MB");
    let address = deaf.local_addr().expect("it has an address").to_string();
    let log = until("it is logged", || Some(cluster.log(0)).filter(|log| log.contains(&address)));
    let line = log.lines().find(|line| line.contains("a subscriber that does not read"));
    assert!(line.is_some_and(|line| line.contains(&address)), "{log}");
    let clients: String = cmd("CLIENT").arg("LIST").query(&mut publisher).expect("an answer");
    assert_eq!(clients.lines().count(), 1);
}
