//! Clients in cluster mode, which connect to the leaders of keys, and READONLY clients.

use std::collections::BTreeSet;

use driftless_core::command::connection::NodeAddress;
use driftless_core::config::Limits;
use driftless_core::placement::slot_of;
use driftless_core::resp::{Items, Value, decode};
use driftless_core::{ClientId, NodeId};

use super::three::{MS, Node, Three};

/// Three nodes with clients in cluster mode. All nodes know each other's addresses.
pub(crate) fn in_cluster_mode(partitions: u32) -> Three {
    let mut three = Three::new(partitions);
    let address = |node: u32| {
        let host = format!("10.0.0.{node}");
        NodeAddress { node: NodeId(node), host, port: 7_379, clients: 6_379, node_port: 16_379 }
    };
    let addresses: Vec<_> = (1..=3).map(address).collect();
    for at in 0..3 {
        three.turn(at, |turn| {
            turn.addresses(&addresses);
            turn.client_in_cluster_mode(ClientId(0));
        });
    }
    // Long enough for the preferred replicas to lead.
    three.run(20_000 * MS);
    three
}

/// Follows MOVED errors. Returns the reply and the number of redirects.
fn follow(three: &mut Three, at: usize, words: &[&str]) -> (String, u32) {
    let mut at = at;
    let mut moves = 0;
    loop {
        let reply = three.ask(at, words);
        let Some(moved) = reply.strip_prefix("-MOVED ") else { return (reply, moves) };
        let (slot, address) = moved.trim_end().split_once(' ').expect("a slot and an address");
        assert_eq!(slot.parse(), Ok(slot_of(words[1].as_bytes())));
        let node = address.strip_prefix("10.0.0.").and_then(|rest| rest.strip_suffix(":7379"));
        at = node.and_then(|node| node.parse::<usize>().ok()).expect("an address") - 1;
        moves += 1;
    }
}

fn items<'a>(value: &Value<'a>) -> Items<'a> {
    let (Value::Array(items) | Value::Map(items)) = value else {
        panic!("not an array: {value:?}")
    };
    items.clone()
}

#[test]
fn a_client_finds_the_leader_with_one_redirect() {
    let mut three = in_cluster_mode(8);
    let mut sent_away = 0;
    for number in 0..30 {
        let key = format!("key{number}");
        let (reply, moves) = follow(&mut three, number % 3, &["SET", &key, "v"]);
        assert_eq!(reply, "+OK\r\n");
        assert!(moves <= 1, "the first node knows the leader");
        sent_away += moves;
    }
    let counted: u64 = three.nodes.iter().map(|node| node.engine.counts().moved).sum();
    assert!((5..25).contains(&sent_away) && counted == u64::from(sent_away), "{sent_away}");
}

#[test]
fn info_counts_the_led_keys_and_lists_replicas() {
    let mut three = in_cluster_mode(8);
    for number in 0..30 {
        let key = format!("key{number}");
        assert_eq!(follow(&mut three, 0, &["SET", &key, "v"]).0, "+OK\r\n");
    }
    let mut keys = 0;
    for at in 0..3 {
        let info = three.ask(at, &["INFO"]);
        let figure = |name: &str| info.lines().find_map(|line| line.strip_prefix(name));
        let led = figure("db0:keys=").and_then(|rest| rest.split_once(',')?.0.parse::<u32>().ok());
        keys += led.unwrap_or(0);
        let offset = figure("master_repl_offset:").expect("the offset is always present");
        assert_eq!(figure("connected_slaves:"), Some("2"), "{info}");
        let last = format!("ip=10.0.0.{},port=7379,state=online,offset={offset}", 3 - at / 2);
        assert_eq!(figure("slave1:"), Some(last.as_str()), "{info}");
        let role = three.ask(at, &["ROLE"]);
        assert!(role.contains(&format!("$8\r\n10.0.0.{}\r\n$4\r\n7379\r\n", 3 - at / 2)));
    }
    assert_eq!(keys, 30, "each key is counted by one node");
}

#[test]
fn commands_on_several_partitions_are_forwarded_without_redirects() {
    let mut three = in_cluster_mode(8);
    assert_eq!(three.ask(0, &["MSET", "a", "1", "b", "2", "c", "3", "d", "4"]), "+OK\r\n");
    assert_eq!(three.ask(1, &["MGET", "a", "c"]), "*2\r\n$1\r\n1\r\n$1\r\n3\r\n");
    let (reply, moves) = follow(&mut three, 0, &["MGET", "{a}1", "{a}2"]);
    let (again, none) = follow(&mut three, 0, &["GET", "{a}1"]);
    assert_eq!((reply.as_str(), again.as_str()), ("*2\r\n$-1\r\n$-1\r\n", "$-1\r\n"));
    assert_eq!(moves, none);
}

#[test]
fn keys_and_scan_return_the_part_of_each_node() {
    let mut three = in_cluster_mode(8);
    let names: BTreeSet<String> = (0..60).map(|number| format!("key{number}")).collect();
    for name in &names {
        follow(&mut three, 0, &["SET", name, "v"]);
    }
    let mut sizes = Vec::new();
    let mut found = Vec::new();
    let mut scanned = Vec::new();
    for at in 0..3 {
        sizes.push(three.ask(at, &["DBSIZE"]));
        found.extend(texts(&three.ask(at, &["KEYS", "*"])));
        let mut cursor = "0".to_owned();
        loop {
            let reply = three.ask(at, &["SCAN", &cursor, "COUNT", "3"]);
            let (value, _) = decode(reply.as_bytes()).expect("valid").expect("complete");
            let mut both = items(&value);
            cursor = text(&both.next().expect("a cursor"));
            scanned.extend(items(&both.next().expect("keys")).map(|name| text(&name)));
            if cursor == "0" {
                break;
            }
        }
    }
    assert!(sizes.iter().all(|size| size != ":0\r\n" && size != ":60\r\n"), "{sizes:?}");
    assert_eq!((found.len(), scanned.len()), (60, 60), "no key is returned twice");
    assert_eq!(found.into_iter().collect::<BTreeSet<_>>(), names);
    assert_eq!(scanned.into_iter().collect::<BTreeSet<_>>(), names);
    // FLUSHALL affects all nodes.
    assert_eq!(three.ask(0, &["FLUSHALL"]), "+OK\r\n");
    assert_eq!(three.ask(1, &["DBSIZE"]), ":0\r\n");
    assert!(three.ask(0, &["SCAN", "nonsense"]).starts_with("-ERR invalid cursor"));
}

fn text(value: &Value<'_>) -> String {
    let Value::Bulk(bytes) = value else { panic!("not a string: {value:?}") };
    String::from_utf8_lossy(bytes).into_owned()
}

fn texts(reply: &str) -> Vec<String> {
    let (value, _) = decode(reply.as_bytes()).expect("valid").expect("complete");
    items(&value).map(|name| text(&name)).collect()
}

#[test]
fn all_nodes_report_the_same_leaders_for_all_slots() {
    let mut three = in_cluster_mode(8);
    let replies: Vec<String> = (0..3).map(|at| three.ask(at, &["CLUSTER", "SLOTS"])).collect();
    assert!(replies.iter().all(|reply| *reply == replies[0]), "{replies:?}");
    let (value, _) = decode(replies[0].as_bytes()).expect("valid").expect("complete");
    let mut next = 0;
    for range in items(&value) {
        let parts: Vec<_> = items(&range).collect();
        let [Value::Integer(first), Value::Integer(last), leader] = &parts[..] else {
            panic!("not a range: {parts:?}");
        };
        assert_eq!(*first, next);
        next = last + 1;
        let parts: Vec<_> = items(leader).collect();
        assert!(text(&parts[0]).starts_with("10.0.0.") && parts[1] == Value::Integer(7_379));
        assert_eq!(text(&parts[2]).len(), 40);
    }
    assert_eq!(next, 16_384);
    let shards = three.ask(0, &["CLUSTER", "SHARDS"]);
    assert_eq!(shards.matches("$6\r\nonline\r\n").count(), 3, "{shards}");
    let nodes = three.ask(1, &["CLUSTER", "NODES"]);
    assert_eq!(nodes.matches(" master - 0 0 ").count(), 2, "{nodes}");
    assert_eq!(nodes.matches(" myself,master - 0 0 ").count(), 1, "{nodes}");
    assert!(nodes.contains("10.0.0.3:7379@16379"), "{nodes}");
    let own = three.ask(1, &["CLUSTER", "MYID"]);
    let line = nodes.lines().find(|line| line.contains("myself")).expect("the node lists itself");
    assert!(own.contains(&line[..40]));
    assert_eq!(three.ask(1, &["CLUSTER", "MYSHARDID"]), own);
    assert!(three.ask(1, &["CLUSTER", "REPLICAS", &line[..40]]).starts_with("*0"));
    assert!(three.ask(1, &["CLUSTER", "SLAVES", "other"]).starts_with("-ERR Unknown node other"));
    let info = three.ask(2, &["CLUSTER", "INFO"]);
    assert!(info.contains("cluster_state:ok") && info.contains("cluster_size:3"), "{info}");
    assert!(three.ask(2, &["INFO", "cluster"]).contains("cluster_enabled:1"));
    assert!(three.ask(2, &["HELLO"]).contains("$7\r\ncluster\r\n"));
}

#[test]
fn commands_are_forwarded_if_the_leaders_address_is_unknown() {
    let mut three = Three::new(4);
    for at in 0..3 {
        three.turn(at, |turn| turn.client_in_cluster_mode(ClientId(0)));
    }
    three.run(3_000 * MS);
    for number in 0..12 {
        let key = format!("key{number}");
        assert_eq!(three.ask(number % 3, &["SET", &key, "v"]), "+OK\r\n");
    }
    let slots = three.ask(0, &["CLUSTER", "SLOTS"]);
    assert!(
        slots.starts_with("*1\r\n*3\r\n:0\r\n:16383\r\n"),
        "the node lists all slots as its own: {slots}"
    );
}

#[test]
fn a_replica_answers_readonly_clients_within_the_staleness_limit() {
    let mut three = Three::new(1);
    three.run(20_000 * MS);
    let leads = three.nodes.iter().position(Node::leads).expect("there is a leader");
    let at = (leads + 1) % 3;
    three.ask(leads, &["SET", "k", "1"]);
    assert_eq!(three.ask(at, &["READONLY"]), "+OK\r\n");
    let quickly = |three: &mut Three| {
        three.command(at, &["GET", "k"]);
        three.run(20 * MS);
        (three.replies(at), three.nodes[at].engine.counts().stale_reads)
    };
    assert_eq!(
        quickly(&mut three),
        ("$1\r\n1\r\n".to_owned(), 0),
        "the replica asks the leader first"
    );
    assert_eq!(quickly(&mut three), ("$1\r\n1\r\n".to_owned(), 1));
    // While there are reads, no read waits for the leader again.
    for round in 0..100 {
        assert_eq!(quickly(&mut three).1, 2 + round);
    }
    // Alone, the replica answers as long as its data is fresh enough, and no longer.
    three.stop(leads);
    three.stop(3 - leads - at);
    let alone_since = three.now;
    let before = three.nodes[at].engine.counts().stale_reads;
    let mut last = before;
    let mut last_at = 0;
    for _ in 0..100 {
        let (reply, stale) = quickly(&mut three);
        if stale > last {
            assert_eq!(reply, "$1\r\n1\r\n");
            last = stale;
            last_at = three.now - alone_since;
        }
    }
    assert!(last >= before + 20, "the replica answered for half of the limit");
    assert!(last_at <= 1_020 * MS, "the data is too old after {} ms", last_at / MS);
}

#[test]
fn leaders_answer_readonly_clients_without_a_change_history() {
    let limits = Limits { changes_bytes: 0, ..Limits::default() };
    let mut three = Three::with(1, limits);
    three.run(20_000 * MS);
    assert_eq!(three.ask(0, &["SET", "k", "1"]), "+OK\r\n");
    for at in 0..3 {
        assert_eq!(three.ask(at, &["READONLY"]), "+OK\r\n");
        for value in ["1", "2", "3"] {
            three.command(at, &["SET", "k", value]);
            three.command(at, &["GET", "k"]);
            three.run(100 * MS);
            assert_eq!(three.replies(at), format!("+OK\r\n$1\r\n{value}\r\n"));
        }
        assert!(three.ask(at, &["CHANGES", "1", "$"]).starts_with("-ERR changes are not"));
    }
    let stale = three.nodes.iter().map(|node| node.engine.counts().stale_reads);
    assert_eq!(stale.sum::<u64>(), 0, "no replica answered a stale read");
}

#[test]
fn a_node_without_a_replica_reports_a_lost_majority() {
    let mut three = Three::with_factor(1, Limits::default(), 1);
    let partition = three.placement.each_partition().next().expect("there is one");
    let holder = three.placement.replicas(partition)[0].0 as usize - 1;
    let other = (holder + 1) % 3;
    three.turn(other, |turn| turn.client_in_cluster_mode(ClientId(0)));
    three.run(3_000 * MS);
    assert!(three.ask(other, &["CLUSTER", "INFO"]).contains("cluster_state:ok"));
    three.stop(holder);
    three.run(3_000 * MS);
    let info = three.ask(other, &["CLUSTER", "INFO"]);
    for line in ["cluster_state:fail", "cluster_slots_ok:0", "cluster_slots_fail:16384"] {
        assert!(info.contains(line), "{info}");
    }
}
