//! Tests of three nodes, connected directly.

mod blocking;
mod caught_up;
mod channels;
mod cluster_mode;
mod events;
mod eventual;
mod hard_limit;
mod histories;
mod json;
mod large;
mod largest_items;
mod leaders;
mod long;
mod malformed;
mod order;
mod pace;
mod pipelines;
mod rewrites;
mod rights;
mod scripts;
mod scrub;
mod sentinel;
mod snapshots;
mod three;
mod topology;
mod tracking;
mod traffic;
mod transactions;
mod ttl;
mod wait;
mod zones;

use driftless_core::config::Limits;
use driftless_core::engine::describe_frames;
use driftless_core::{NodeId, PartitionId};

use three::{MS, Node, Three};

#[test]
fn every_node_serves_every_key() {
    let mut three = Three::new(8);
    three.run(3_000 * MS);
    for id in 1..=8 {
        let leaders: Vec<bool> = three
            .nodes
            .iter()
            .map(|node| {
                let view =
                    node.engine.view(PartitionId(id)).expect("all nodes have all partitions");
                view.role == driftless_core::Role::Leader
            })
            .collect();
        assert_eq!(
            leaders.iter().filter(|leads| **leads).count(),
            1,
            "partition {id}: {leaders:?}"
        );
    }
    for number in 0..20 {
        let key = format!("key{number}");
        assert_eq!(three.ask(number % 3, &["SET", &key, &format!("v{number}")]), "+OK\r\n");
    }
    for number in 0..20 {
        let key = format!("key{number}");
        let value = format!("v{number}");
        let expected = format!("${}\r\n{value}\r\n", value.len());
        assert_eq!(three.ask((number + 1) % 3, &["GET", &key]), expected);
    }
    assert_eq!(three.ask(0, &["DBSIZE"]), ":20\r\n");
    assert_eq!(three.ask(1, &["MSET", "a", "1", "b", "2", "c", "3"]), "+OK\r\n");
    assert_eq!(three.ask(2, &["MGET", "c", "x", "a"]), "*3\r\n$1\r\n3\r\n$-1\r\n$1\r\n1\r\n");
    assert_eq!(three.ask(2, &["DEL", "c", "x", "a"]), ":2\r\n");
    assert_eq!(three.ask(2, &["INCR", "n"]), ":1\r\n");
    assert_eq!(three.ask(0, &["INCR", "n"]), ":2\r\n");
    assert_eq!(three.ask(0, &["PING"]), "+PONG\r\n");
    let info = three.ask(0, &["INFO"]);
    assert!(info.contains("redis_version:7.4"), "{info}");
}

#[test]
fn another_leader_takes_over_without_loss() {
    let mut three = Three::new(2);
    three.run(3_000 * MS);
    for number in 0..10 {
        assert_eq!(three.ask(0, &["INCR", "counter"]), format!(":{}\r\n", number + 1));
    }
    let partition = (1..=2)
        .map(PartitionId)
        .find(|id| {
            three.nodes[0].engine.view(*id).is_some_and(|view| {
                view.store()
                    .get(driftless_core::Key {
                        keyspace: driftless_core::Keyspace(0),
                        name: b"counter",
                    })
                    .is_some()
            })
        })
        .expect("a partition has the key");
    let leader = three.nodes[0]
        .engine
        .view(partition)
        .and_then(|view| view.leader)
        .expect("there is a leader");
    let down = leader.0 as usize - 1;
    three.stop(down);
    let other = (down + 1) % 3;
    assert_eq!(three.ask(other, &["INCR", "counter"]), ":11\r\n");
    assert_eq!(three.ask((other + 1) % 3, &["GET", "counter"]), "$2\r\n11\r\n");
}

#[test]
fn an_expired_key_is_counted_once_in_the_cluster() {
    let mut three = Three::new(4);
    three.run(3_000 * MS);
    for number in 0..10 {
        let key = format!("key{number}");
        assert_eq!(three.ask(number % 3, &["SET", &key, "v", "PX", "50"]), "+OK\r\n");
    }
    three.run(3_000 * MS);
    let expired: u64 = three.nodes.iter().map(|node| node.engine.counts().expired).sum();
    assert_eq!(expired, 10);
}

/// The first bytes with a frame of this kind that a node sent to another one.
fn sent(three: &Three, at: usize, to: u32, kind: &str) -> Option<Vec<u8>> {
    let is = |bytes: &[u8]| describe_frames(bytes).iter().any(|frame| frame.starts_with(kind));
    let mut sent = three.nodes[at].sent.iter();
    let found = sent.find(|(node, bytes)| *node == NodeId(to) && is(bytes));
    found.map(|(_, bytes)| bytes.clone())
}

#[test]
fn a_leader_that_sends_a_snapshot_in_an_old_term_learns_the_new_term() {
    let limits = Limits { log_bytes: 4 << 10, ..Limits::default() };
    let mut three = Three::with(1, limits);
    let old = settled_leader(&mut three);
    let away = (old + 1) % 3;
    three.stop(away);
    three.outgrow_log(old, 100, 100);
    three.start(away);
    three.run(3_000 * MS);
    let chunk = sent(&three, old, away as u32 + 1, "InstallSnapshot(")
        .expect("the follower needs a snapshot");
    three.stop(old);
    three.run(3_000 * MS);
    three.nodes[away].sent.clear();
    three.deliver(NodeId(old as u32 + 1), away, chunk);
    three.run(MS);
    assert!(
        sent(&three, away, old as u32 + 1, "AppendRefused(").is_some(),
        "the old leader learns the new term"
    );
}

#[test]
fn a_leader_keeps_no_log_for_a_follower_that_takes_no_snapshot() {
    let limits = Limits { log_bytes: 4 << 10, ..Limits::default() };
    let mut three = Three::with(1, limits);
    let leader = settled_leader(&mut three);
    let away = (leader + 1) % 3;
    three.stop(away);
    three.outgrow_log(leader, 50, 100);
    three.start(away);
    three.nodes[away].misses = Some("InstallSnapshot(");
    let to = away as u32 + 1;
    three.run_while(5_000 * MS, |three| sent(three, leader, to, "InstallSnapshot(").is_none());
    for _ in 0..100 {
        let command = ["SET", "key", &"x".repeat(100)].map(String::from).to_vec();
        three.nodes[leader].pipeline.push_back(command);
        three.turn(leader, |_| ());
        three.run(MS);
    }
    assert!(sent(&three, leader, to, "InstallSnapshot(").is_some(), "it needs a snapshot");
    let view = three.nodes[leader].engine.view(PartitionId(1)).expect("it has a replica");
    assert!(view.log_bytes <= 4 << 10, "it keeps {} bytes of log", view.log_bytes);
}

#[test]
fn a_new_leader_probes_a_follower_before_it_sends_a_snapshot() {
    let limits = Limits { log_bytes: 4 << 10, ..Limits::default() };
    let mut three = Three::with(1, limits);
    three.run(3_000 * MS);
    let leads = |node: &Node| !node.down && node.leads();
    for number in 0..100 {
        three.ask(0, &["SET", &format!("key{number}"), &"x".repeat(100)]);
    }
    let old = three.nodes.iter().position(leads).expect("there is a leader");
    three.stop(old);
    three.run_while(3_000 * MS, |three| !three.nodes.iter().any(leads));
    let new = three.nodes.iter().position(leads).expect("there is a new leader");
    let other = 3 - old - new;
    three.reset(new, NodeId(other as u32 + 1));
    assert_eq!(three.ask(new, &["SET", "key", "value"]), "+OK\r\n");
    let snapshot = sent(&three, new, other as u32 + 1, "InstallSnapshot(");
    assert!(snapshot.is_none(), "the follower only lacked the last entries");
}

#[test]
fn sort_uses_keys_of_all_partitions() {
    for partitions in [1, 8] {
        let mut three = Three::new(partitions);
        three.run(3_000 * MS);
        assert_eq!(three.ask(0, &["RPUSH", "{a}list", "1", "2"]), ":2\r\n");
        assert_eq!(three.ask(1, &["MSET", "{a}w1", "5", "{a}w2", "4"]), "+OK\r\n");
        assert_eq!(three.ask(1, &["MSET", "w1", "5", "w2", "4"]), "+OK\r\n");
        for command in ["SORT", "SORT_RO"] {
            let mut sort = |pattern| three.ask(2, &[command, "{a}list", "BY", pattern]);
            assert_eq!(sort("{a}w*"), "*2\r\n$1\r\n2\r\n$1\r\n1\r\n");
            assert_eq!(sort("w*"), "*2\r\n$1\r\n2\r\n$1\r\n1\r\n");
        }
    }
}

/// Waits until the first partition has its preferred leader, which then stays.
fn settled_leader(three: &mut Three) -> usize {
    three.run(20_000 * MS);
    let leads = |node: &Node| {
        node.engine.view(PartitionId(1)).is_some_and(|it| it.role == driftless_core::Role::Leader)
    };
    three.nodes.iter().position(leads).expect("there is a leader")
}
