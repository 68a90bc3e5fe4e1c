//! WAIT and WAITAOF, which wait until enough replicas have the writes of a connection.

use crate::three_nodes::three::{MS, Three};

/// Three nodes, with writes to all partitions through one of them.
fn written(at: usize) -> Three {
    let mut three = Three::new(8);
    three.sync_takes = MS;
    three.run(15_000 * MS);
    for number in 0..20 {
        assert_eq!(three.ask(at, &["SET", &format!("key{number}"), "v"]), "+OK\r\n");
    }
    three
}

/// Sends a command. Returns the reply and the milliseconds until it came.
fn after(three: &mut Three, at: usize, words: &[&str], max: u64) -> (String, u64) {
    let start = three.now;
    three.command(at, words);
    loop {
        let replies = three.replies(at);
        let took = (three.now - start) / MS;
        if !replies.is_empty() || took > max {
            return (replies, took);
        }
        three.run(MS);
    }
}

#[test]
fn all_replicas_have_a_write_soon_after_a_majority() {
    for at in 0..3 {
        let mut three = written(at);
        three.command(at, &["SET", "key1", "w"]);
        three.command(at, &["WAIT", "2", "1000"]);
        three.run(20 * MS);
        assert_eq!(three.replies(at), "+OK\r\n:2\r\n", "at node {}", at + 1);
        assert_eq!(three.ask(at, &["WAITAOF", "1", "2", "0"]), "*2\r\n:1\r\n:2\r\n");
    }
}

#[test]
fn wait_for_a_majority_takes_one_question_to_the_leader() {
    let mut three = written(0);
    three.stop(2);
    assert_eq!(three.ask(0, &["SET", "key1", "w"]), "+OK\r\n");
    assert_eq!(after(&mut three, 0, &["WAIT", "1", "0"], 10), (":1\r\n".into(), 1));
    assert_eq!(after(&mut three, 0, &["WAITAOF", "1", "1", "0"], 10).1, 1);
    assert!(three.ask(0, &["WAIT", "x", "0"]).starts_with("-ERR value is not an integer"));
}

#[test]
fn a_short_wait_counts_the_replicas_that_are_up() {
    let mut three = written(0);
    three.stop(2);
    three.run(2_000 * MS);
    assert_eq!(three.ask(0, &["SET", "key1", "w"]), "+OK\r\n");
    assert_eq!(after(&mut three, 0, &["WAIT", "2", "50"], 60).0, ":1\r\n");
}

#[test]
fn wait_without_writes_counts_the_replicas_that_run() {
    let mut three = Three::new(8);
    three.run(15_000 * MS);
    assert_eq!(after(&mut three, 0, &["WAIT", "9", "0"], 10), (":2\r\n".into(), 0));
    three.stop(2);
    three.run(2_000 * MS);
    assert_eq!(after(&mut three, 0, &["WAIT", "1", "0"], 10), (":1\r\n".into(), 0));
    assert_eq!(after(&mut three, 0, &["WAIT", "2", "50"], 60).0, ":1\r\n");
    assert_eq!(after(&mut three, 0, &["WAIT", "2", "0"], 1_000).0, "");
    three.start(2);
    assert_eq!(after(&mut three, 0, &["PING"], 2_000).0, ":2\r\n+PONG\r\n");
}

#[test]
fn waitaof_refuses_the_arguments_that_redis_refuses() {
    let mut three = written(0);
    for (line, error) in [
        ("WAITAOF 2 0 10", "value is out of range, value must between 0 and 1"),
        ("WAITAOF x 0 10", "value is not an integer or out of range"),
        ("WAITAOF 0 -1 10", "value is out of range, must be positive"),
        ("WAITAOF 1 x 10", "value is out of range, must be positive"),
        ("WAITAOF 1 0 -1", "timeout is negative"),
        ("WAIT 0 9223372036854775807", "timeout is out of range"),
        ("WAIT +1 1", "value is not an integer or out of range"),
    ] {
        let words: Vec<_> = line.split(' ').collect();
        assert_eq!(three.ask(0, &words), format!("-ERR {error}\r\n"), "{line}");
    }
}

#[test]
fn wait_for_a_dead_replica_ends_with_the_timeout() {
    for at in 0..2 {
        let mut three = written(at);
        three.stop(2);
        three.run(2_000 * MS);
        assert_eq!(three.ask(at, &["SET", "key1", "w"]), "+OK\r\n");
        let (reply, took) = after(&mut three, at, &["WAIT", "2", "700"], 2_000);
        assert_eq!(reply, ":1\r\n", "at node {}", at + 1);
        assert!((700..=710).contains(&took), "{took} ms");
    }
}

#[test]
fn wait_without_a_timeout_ends_when_the_replica_returns() {
    for at in 0..2 {
        let mut three = written(at);
        three.stop(2);
        assert_eq!(three.ask(at, &["SET", "key1", "w"]), "+OK\r\n");
        assert_eq!(after(&mut three, at, &["WAIT", "2", "0"], 7_000).0, "", "at node {}", at + 1);
        three.start(2);
        let (reply, took) = after(&mut three, at, &["PING"], 2_000);
        assert_eq!(reply, ":2\r\n+PONG\r\n");
        assert!(took < 1_000, "{took} ms");
    }
}
