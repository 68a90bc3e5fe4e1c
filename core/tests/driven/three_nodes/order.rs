//! The order of a connection's commands across partitions.

use driftless_core::Role;

use crate::three_nodes::channels::{push, speaking};
use crate::three_nodes::three::{MS, Three};

/// A name that begins like this, and whose partition a node leads.
pub(crate) fn led_by(three: &Three, at: usize, start: &str) -> String {
    let engine = &three.nodes[at].engine;
    let is_led = |name: &String| {
        let view = engine.view(engine.ring().partitioning().partition_of(name.as_bytes()));
        view.is_some_and(|view| view.role == Role::Leader)
    };
    (0..1_000).map(|number| format!("{start}{number}")).find(is_led).expect("the node leads")
}

#[test]
fn a_push_or_a_message_overtakes_an_earlier_write_unless_pipelines_are_ordered() {
    let mut three = speaking(8);
    let job = &led_by(&three, 1, "job");
    let queue = &led_by(&three, 2, "queue");
    three.ask(2, &["SUBSCRIBE", queue]);
    for (setting, overtakes) in [("no", true), ("yes", false)] {
        assert_eq!(three.ask(0, &["CONFIG", "SET", "ordered-pipelines", setting]), "+OK\r\n");
        for (command, news) in
            [("LPUSH", ":1\r\n".into()), ("PUBLISH", push(&["message", queue, job]))]
        {
            three.ask(0, &["DEL", job, queue]);
            three.nodes[1].misses = Some("Forward(");
            three.command(0, &["SET", job, "data"]);
            three.command(0, &[command, queue, job]);
            three.run(20 * MS);
            three.command(2, &["LLEN", queue]);
            three.command(1, &["EXISTS", job]);
            three.run(20 * MS);
            assert_eq!(three.replies(1), ":0\r\n", "the job is still on its way");
            assert_eq!(three.replies(2).contains(&news), overtakes, "{command}");
            three.nodes[1].misses = None;
            three.run(2_000 * MS);
            assert_eq!(three.replies(0), "+OK\r\n:1\r\n");
            three.replies(2);
        }
    }
}

#[test]
fn ordered_writes_to_one_partition_stay_pipelined() {
    let mut three = speaking(8);
    three.ask(0, &["CONFIG", "SET", "ordered-pipelines", "yes"]);
    for words in [["INCR", "{a}1"], ["ECHO", "x"], ["INCR", "{a}2"], ["INCR", "b"]] {
        three.command(0, &words);
    }
    assert_eq!(three.nodes[0].pipeline.len(), 1, "only the last one waits");
    three.run(100 * MS);
    assert_eq!(three.replies(0), ":1\r\n$1\r\nx\r\n:1\r\n:1\r\n");
}
