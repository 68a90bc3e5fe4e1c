//! Events of keys: the setting holds for all nodes, and subscribers at any node get the events.

use crate::three_nodes::channels::{leader, push, speaking};
use crate::three_nodes::three::MS;

const SETTING: &str = "notify-keyspace-events";

#[test]
fn subscribers_at_any_node_get_the_events_of_all_partitions() {
    let mut three = speaking(8);
    assert_eq!(three.ask(0, &["SET", "a", "1"]), "+OK\r\n");
    assert_eq!(three.ask(0, &["CONFIG", "SET", SETTING, "KEA"]), "+OK\r\n");
    for at in 0..3 {
        let shown = format!("%1\r\n$22\r\n{SETTING}\r\n$3\r\nAKE\r\n");
        assert_eq!(three.ask(at, &["CONFIG", "GET", "notify*"]), shown);
    }
    let channel = "__keyevent@0__:set";
    assert_eq!(three.ask(1, &["SUBSCRIBE", channel]), push(&["subscribe", channel, "1"]));
    let pattern = "__keyspace@3__:*";
    assert_eq!(three.ask(2, &["PSUBSCRIBE", pattern]), push(&["psubscribe", pattern, "1"]));
    for key in ["a", "b", "c", "d", "e"] {
        assert_eq!(three.ask(0, &["SET", key, "1"]), "+OK\r\n");
        assert_eq!(three.replies(1), push(&["message", channel, key]));
    }
    three.ask(0, &["SELECT", "3"]);
    three.ask(0, &["RPUSH", "list", "x"]);
    let event = push(&["pmessage", pattern, "__keyspace@3__:list", "rpush"]);
    assert_eq!(three.replies(2), event);
    assert_eq!(three.ask(0, &["PUBSUB", "CHANNELS"]), format!("*1\r\n$18\r\n{channel}\r\n"));
    let counts = format!("*2\r\n$18\r\n{channel}\r\n:1\r\n");
    assert_eq!(three.ask(0, &["PUBSUB", "NUMSUB", channel]), counts);
    assert!(three.ask(0, &["CONFIG", "SET", SETTING, "y"]).contains("Invalid event class"));
    assert!(three.ask(0, &["CONFIG", "SET", SETTING, "", "timeout", "0"]).contains("by itself"));
    assert_eq!(three.ask(2, &["CONFIG", "SET", SETTING, ""]), "+OK\r\n");
    three.ask(0, &["SELECT", "0"]);
    three.ask(0, &["SET", "a", "1"]);
    assert_eq!(three.replies(1) + &three.replies(2), "");
}

#[test]
fn the_setting_survives_restarts_and_a_new_leader() {
    let mut three = speaking(1);
    three.ask(0, &["CONFIG", "SET", SETTING, "Eg"]);
    let old = leader(&three);
    let others = [(old + 1) % 3, (old + 2) % 3];
    let channel = "__keyevent@0__:del";
    three.ask(others[0], &["SUBSCRIBE", channel]);
    three.ask(others[1], &["SET", "a", "1"]);
    three.stop(old);
    assert_eq!(three.ask(others[1], &["DEL", "a"]), ":1\r\n");
    three.run(1_000 * MS);
    assert_eq!(three.replies(others[0]), push(&["message", channel, "a"]));
    for at in others {
        three.stop(at);
    }
    for at in 0..3 {
        three.start(at);
    }
    three.run(5_000 * MS);
    three.ask(0, &["HELLO", "3"]);
    assert_eq!(three.ask(0, &["SUBSCRIBE", channel]), push(&["subscribe", channel, "1"]));
    three.ask(1, &["SET", "a", "1"]);
    three.ask(1, &["DEL", "a"]);
    assert_eq!(three.replies(0), push(&["message", channel, "a"]));
}
