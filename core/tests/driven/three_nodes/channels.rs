//! SUBSCRIBE at one node and PUBLISH at another.

use driftless_core::engine::describe_frames;
use driftless_core::placement::slot_of;
use driftless_core::{ClientId, Event, NodeId, PartitionId, Role};

use crate::three_nodes::three::{MS, Three};

/// Three nodes whose clients speak RESP3, so that subscribers may send any command.
pub(crate) fn speaking(partitions: u32) -> Three {
    let mut three = Three::new(partitions);
    three.run(3_000 * MS);
    for at in 0..3 {
        assert!(three.ask(at, &["HELLO", "3"]).starts_with("%7"));
    }
    three
}

/// A push as clients of RESP3 get it.
pub(crate) fn push(words: &[&str]) -> String {
    let part = |word: &&str| match word.parse::<u32>() {
        Ok(number) => format!(":{number}\r\n"),
        Err(_) => format!("${}\r\n{word}\r\n", word.len()),
    };
    format!(">{}\r\n{}", words.len(), words.iter().map(part).collect::<String>())
}

/// The node that leads the only partition.
pub(crate) fn leader(three: &Three) -> usize {
    let leads = |at: &usize| {
        let view = three.nodes[*at].engine.view(PartitionId(1));
        !three.nodes[*at].down && view.is_some_and(|view| view.role == Role::Leader)
    };
    (0..3).find(leads).expect("there is a leader")
}

/// How many messages a node has sent to others.
fn published(three: &Three, at: usize) -> usize {
    let frames = three.nodes[at].sent.iter().flat_map(|(_, bytes)| describe_frames(bytes));
    frames.filter(|frame| frame.starts_with("Published(")).count()
}

#[test]
fn a_message_reaches_every_subscriber_once() {
    let mut three = speaking(8);
    let subscribed = push(&["subscribe", "news", "1"]) + &push(&["subscribe", "sport", "2"]);
    assert_eq!(three.ask(0, &["SUBSCRIBE", "news", "sport"]), subscribed);
    assert_eq!(three.ask(1, &["SUBSCRIBE", "news"]), push(&["subscribe", "news", "1"]));
    assert_eq!(three.ask(1, &["PSUBSCRIBE", "n*"]), push(&["psubscribe", "n*", "2"]));
    assert_eq!(three.ask(1, &["SSUBSCRIBE", "news"]), push(&["ssubscribe", "news", "1"]));
    assert_eq!(three.ask(2, &["PUBLISH", "news", "one"]), ":3\r\n");
    assert_eq!(three.replies(0), push(&["message", "news", "one"]));
    let both = push(&["message", "news", "one"]) + &push(&["pmessage", "n*", "news", "one"]);
    assert_eq!(three.replies(1), both);
    assert_eq!(three.ask(2, &["SPUBLISH", "news", "two"]), ":1\r\n");
    assert_eq!(three.replies(1), push(&["smessage", "news", "two"]));
    assert_eq!(three.ask(2, &["PUBLISH", "weather", "x"]), ":0\r\n");
    let counts = "*4\r\n$4\r\nnews\r\n:2\r\n$7\r\nweather\r\n:0\r\n";
    let none = "*0\r\n";
    assert_eq!(three.ask(2, &["PUBSUB", "NUMSUB", "news", "weather"]), counts);
    assert_eq!(three.ask(2, &["PUBSUB", "NUMSUB"]), none);
    assert_eq!(three.ask(2, &["PUBSUB", "NUMPAT"]), ":1\r\n");
    assert_eq!(three.ask(2, &["PUBSUB", "CHANNELS", "s*"]), "*1\r\n$5\r\nsport\r\n");
    assert_eq!(three.ask(2, &["PUBSUB", "SHARDCHANNELS"]), "*1\r\n$4\r\nnews\r\n");
    assert_eq!(three.ask(1, &["PUNSUBSCRIBE"]), push(&["punsubscribe", "n*", "1"]));
    assert_eq!(three.ask(1, &["PUNSUBSCRIBE"]), ">3\r\n$12\r\npunsubscribe\r\n_\r\n:1\r\n");
    assert_eq!(three.ask(1, &["RESET"]), "+RESET\r\n");
    assert_eq!(three.ask(2, &["PUBLISH", "news", "three"]), ":1\r\n");
    three.turn(0, |turn| turn.client_gone(ClientId(0)));
    assert_eq!(three.ask(2, &["PUBLISH", "news", "four"]), ":0\r\n");
    assert_eq!(three.replies(1), "");
}

#[test]
fn a_message_in_a_transaction_does_not_break_into_its_reply() {
    let mut three = speaking(8);
    three.ask(0, &["SUBSCRIBE", "news"]);
    assert_eq!(three.ask(0, &["MULTI"]), "+OK\r\n");
    assert_eq!(three.ask(0, &["UNSUBSCRIBE", "news"]), "+QUEUED\r\n");
    assert_eq!(three.ask(0, &["DISCARD"]), "+OK\r\n");
    let commands: [&[&str]; 5] = [
        &["PUBLISH", "news", "one"],
        &["SET", "a", "1"],
        &["SPUBLISH", "news", "x"],
        &["PUBLISH", "news", "two"],
        &["PUBSUB", "NUMSUB", "news"],
    ];
    three.ask(0, &["MULTI"]);
    for command in commands {
        assert_eq!(three.ask(0, command), "+QUEUED\r\n");
    }
    let reply = "*5\r\n:1\r\n+OK\r\n:0\r\n:1\r\n*2\r\n$4\r\nnews\r\n:1\r\n";
    let messages = ["one", "two"].map(|text| push(&["message", "news", text])).concat();
    assert_eq!(three.ask(0, &["EXEC"]) + &three.replies(0), reply.to_owned() + &messages);
}

#[test]
fn a_message_goes_only_to_nodes_with_subscribers() {
    let mut three = speaking(1);
    let leads = leader(&three);
    let with = (leads + 1) % 3;
    let without = (leads + 2) % 3;
    three.ask(with, &["SUBSCRIBE", "news"]);
    for number in 0..10 {
        let reply = if number % 2 == 0 { ":1\r\n" } else { ":0\r\n" };
        let channel = if number % 2 == 0 { "news" } else { "other" };
        assert_eq!(three.ask(without, &["PUBLISH", channel, "m"]), reply);
    }
    assert_eq!(published(&three, leads), 5);
    assert_eq!(three.replies(with), push(&["message", "news", "m"]).repeat(5));
}

#[test]
fn a_new_leader_knows_all_subscribers_before_it_publishes() {
    let mut three = speaking(1);
    let old = leader(&three);
    let others = [(old + 1) % 3, (old + 2) % 3];
    for at in others {
        three.ask(at, &["SUBSCRIBE", "news"]);
    }
    three.stop(old);
    let doubtful = three.ask(others[0], &["PUBLISH", "news", "zero"]);
    assert!(doubtful.starts_with("-UNKNOWN "), "the old leader may have published it: {doubtful}");
    let message = push(&["message", "news", "one"]);
    assert_eq!(three.ask(others[0], &["PUBLISH", "news", "one"]), format!(":2\r\n{message}"));
    assert_eq!(three.replies(others[1]), message);
    let lost = |event: &Event| matches!(event, Event::MessagesLost { .. });
    assert!(others.iter().all(|at| !three.nodes[*at].events.iter().any(lost)));
}

#[test]
fn a_subscriber_that_missed_a_message_is_closed() {
    let mut three = speaking(1);
    let leads = leader(&three);
    let away = (leads + 1) % 3;
    three.ask(away, &["SUBSCRIBE", "news"]);
    // The node is suspended for so long that the others give it up.
    three.stop(away);
    three.run(1_000 * MS);
    assert_eq!(three.ask(leads, &["PUBLISH", "news", "one"]), ":0\r\n");
    three.go_on(away);
    three.run(1_000 * MS);
    let lost = Event::MessagesLost { from: NodeId(leads as u32 + 1) };
    assert!(three.nodes[away].events.contains(&lost));
}

#[test]
fn subscribers_of_resp2_get_few_replies() {
    let mut three = Three::new(1);
    three.run(3_000 * MS);
    assert_eq!(three.ask(0, &["PING"]), "+PONG\r\n");
    assert_eq!(three.ask(0, &["UNSUBSCRIBE"]), "*3\r\n$11\r\nunsubscribe\r\n$-1\r\n:0\r\n");
    assert_eq!(three.ask(0, &["SUBSCRIBE", "a"]), "*3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:1\r\n");
    assert_eq!(three.ask(0, &["PING"]), "*2\r\n$4\r\npong\r\n$0\r\n\r\n");
    assert_eq!(
        three.ask(0, &["CLIENT", "ID"]),
        "-ERR Can't execute 'client|id': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / \
         RESET are allowed in this context\r\n"
    );
    three.command(0, &["UNSUBSCRIBE"]);
    assert_eq!(three.ask(0, &["GET", "a"]), "*3\r\n$11\r\nunsubscribe\r\n$1\r\na\r\n:0\r\n$-1\r\n");
}

#[test]
fn clients_in_cluster_mode_go_to_the_leader_of_a_shard_channel() {
    let mut three = crate::three_nodes::cluster_mode::in_cluster_mode(1);
    let other = (leader(&three) + 1) % 3;
    three.ask(other, &["HELLO", "3"]);
    let moved = format!("-MOVED {} ", slot_of(b"news"));
    assert!(three.ask(other, &["SSUBSCRIBE", "news"]).starts_with(&moved));
    assert!(three.ask(other, &["SPUBLISH", "news", "m"]).starts_with(&moved));
    assert!(three.ask(other, &["SSUBSCRIBE", "a", "b"]).starts_with("-CROSSSLOT "));
    assert_eq!(three.ask(other, &["SUBSCRIBE", "news"]), push(&["subscribe", "news", "1"]));
}
