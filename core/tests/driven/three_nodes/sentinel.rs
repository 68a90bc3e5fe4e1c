//! The replies to Sentinel clients, while nodes fail.

use driftless_core::NodeId;
use driftless_core::command::connection::NodeAddress;

use crate::three_nodes::channels::{leader, push, speaking};
use crate::three_nodes::three::{MS, Three};

const MASTER: [&str; 3] = ["SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster"];

fn with_addresses() -> Three {
    let address = |number| NodeAddress {
        node: NodeId(number),
        host: format!("n{number}"),
        port: 0,
        clients: 6379,
        node_port: 0,
    };
    let mut three = speaking(1);
    (0..3).for_each(|at| three.turn(at, |turn| turn.addresses(&[1, 2, 3].map(address))));
    three
}

fn address_of(at: usize) -> String {
    format!("*2\r\n$2\r\nn{}\r\n$4\r\n6379\r\n", at + 1)
}

#[test]
fn all_nodes_name_the_leader_and_announce_the_next_one() {
    let mut three = with_addresses();
    let old = leader(&three);
    for at in 0..3 {
        assert_eq!(three.ask(at, &MASTER), address_of(old));
    }
    let at = (old + 1) % 3;
    three.ask(at, &["SUBSCRIBE", "+switch-master"]);
    three.stop(old);
    three.run(3_000 * MS);
    let new = leader(&three);
    let text = format!("mymaster n{} 6379 n{} 6379", old + 1, new + 1);
    assert_eq!(three.replies(at), push(&["message", "+switch-master", &text]));
    assert_eq!(three.ask(at, &MASTER), address_of(new));
    for (list, flags) in [("REPLICAS", "slave"), ("SENTINELS", "sentinel")] {
        let nodes = three.ask(at, &["SENTINEL", list, "mymaster"]);
        assert!(nodes.starts_with("*2\r\n"), "{nodes}");
        assert_eq!(nodes.matches(&format!("s_down,{flags},")).count(), 1, "{nodes}");
    }
}

#[test]
fn a_node_without_a_majority_names_no_master() {
    let mut three = with_addresses();
    assert_eq!(three.ask(0, &["SENTINEL", "GET-MASTER-ADDR-BY-NAME", "other"]), "_\r\n");
    three.stop(1);
    three.stop(2);
    three.run(3_000 * MS);
    assert_eq!(three.ask(0, &MASTER), "_\r\n");
    assert!(three.ask(0, &["SENTINEL", "MASTERS"]).contains("s_down,master"));
}

#[test]
fn subscribers_hear_of_a_master_that_fails_and_returns() {
    let mut three = with_addresses();
    let old = leader(&three);
    let at = (old + 1) % 3;
    three.ask(at, &["SUBSCRIBE", "+sdown", "-sdown", "+slave"]);
    three.stop(old);
    three.run(3_000 * MS);
    let host = format!("n{}", old + 1);
    let new = leader(&three) + 1;
    let down = push(&["message", "+sdown", &format!("master mymaster {host} 6379")]);
    let replica = format!("slave {host}:6379 {host} 6379 @ mymaster n{new} 6379");
    assert_eq!(three.replies(at), down + &push(&["message", "+slave", &replica]));
    three.start(old);
    three.run(1_000 * MS);
    assert_eq!(three.replies(at), push(&["message", "-sdown", &replica]));
}

#[test]
fn no_client_publishes_the_events_of_sentinel() {
    let mut three = with_addresses();
    three.ask(0, &["PSUBSCRIBE", "*"]);
    for (channel, heard) in [("+switch-master", 0), ("-sdown", 0), ("+4930123", 3)] {
        let reply = three.ask(1, &["PUBLISH", channel, "m"]);
        assert_eq!(reply.starts_with("-ERR only the cluster"), heard == 0, "{reply}");
        three.command(1, &["MULTI"]);
        three.command(1, &["PUBLISH", channel, "m"]);
        three.command(1, &["EXEC"]);
        three.ask(1, &["EVAL", "redis.call('PUBLISH', ARGV[1], 'm')", "0", channel]);
        assert_eq!(three.replies(0).matches("pmessage").count(), heard, "{channel}");
    }
}
