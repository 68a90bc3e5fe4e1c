//! Pipelines while nodes fail: libraries must find no reason to send a write twice.

use driftless_core::command::connection::Buffered;
use driftless_core::config::Limits;
use driftless_core::placement::KeyspaceSet;
use driftless_core::{ClientId, NodeId};

use crate::three_nodes::channels::{leader, speaking};
use crate::three_nodes::three::{MS, Three};

/// Sends some commands with `; ` between them, all at once.
fn send(three: &mut Three, at: usize, lines: &str) {
    let words = |line: &str| line.split(' ').map(String::from).collect();
    three.nodes[at].pipeline.extend(lines.split("; ").map(words));
    three.turn(at, |_| ());
}

/// The first word of each line of the replies to a pipeline.
fn codes(three: &mut Three, at: usize, lines: &str) -> String {
    send(three, at, lines);
    three.run(7_000 * MS);
    let replies = three.replies(at);
    replies.lines().filter_map(|line| line.split(' ').next()).collect::<Vec<_>>().join(" ")
}

#[test]
fn an_error_is_one_to_retry_only_if_its_pipeline_has_not_written() {
    let mut three = speaking(1);
    let at = leader(&three);
    three.stop((at + 1) % 3);
    three.run(2_000 * MS);
    for (lines, replies) in [
        ("INCR a; CLIENT ACK all; INCR a", ":1 +OK -NORETRY"),
        ("INCR a", "-NOREPLICAS"),
        ("INCR a; EXISTS a; INCR a", "-NOREPLICAS :1 -NOREPLICAS"),
        ("MULTI; INCR a; EXEC", "+OK +QUEUED -NOREPLICAS"),
        ("INCR a; PUBLISH c m", "-NORETRY :0"),
        ("INCR a; BLPOP l 1", "-NORETRY _"),
        // The engine takes the last write only after WAIT has ended.
        ("INCR a; WAIT 1 1000; CLIENT ACK majority; INCR a", "-NORETRY :1 +OK :2"),
        ("INCR a; WAIT 1 1000; CLIENT ACK all; INCR a", ":3 :1 +OK -NORETRY"),
    ] {
        assert_eq!(codes(&mut three, at, lines), replies, "{lines}");
    }
    send(&mut three, at, "INCR a");
    let half_a_command = Buffered { input: 9, ..Buffered::default() };
    three.turn(at, |turn| turn.client_buffered(ClientId(0), half_a_command));
    assert!(three.replies(at).starts_with("-NORETRY"));
    send(&mut three, at, "CLIENT ACK majority; INCR a");
    three.turn(at, |turn| turn.client_buffered(ClientId(0), half_a_command));
    three.run(100 * MS);
    assert_eq!(codes(&mut three, at, "CLIENT ACK all; INCR a"), "+OK :4 +OK -NORETRY");
}

#[test]
fn a_pipeline_that_finds_no_leader_may_be_retried() {
    let mut three = speaking(1);
    three.stop(1);
    three.stop(2);
    three.run(5_000 * MS);
    assert_eq!(codes(&mut three, 0, "GET a; INCR a"), "-CLUSTERDOWN -CLUSTERDOWN");
}

#[test]
fn a_write_that_is_never_confirmed_keeps_its_connection() {
    for (lines, replies) in [
        ("CLIENT ACK all; INCR a; EXISTS a", "+OK -PARTIAL :1"),
        (
            "CLIENT ACK all; MULTI; INCR a; PING; EXEC; EXISTS a",
            "+OK +OK +QUEUED +QUEUED -PARTIAL :1",
        ),
    ] {
        let mut three = speaking(1);
        let at = leader(&three);
        three.stop((at + 1) % 3);
        assert_eq!(codes(&mut three, at, lines), replies);
        assert_eq!(three.nodes[at].closed, []);
    }
}

#[test]
fn a_listener_gets_replies_to_its_open_writes_before_it_is_closed() {
    let mut three = speaking(1);
    let at = leader(&three);
    assert_eq!(codes(&mut three, at, "CLIENT TRACKING ON BCAST"), "+OK");
    three.stop((at + 1) % 3);
    three.stop((at + 2) % 3);
    assert_eq!(codes(&mut three, at, "INCR a; ECHO x"), "-UNKNOWN -UNKNOWN");
    assert!(three.nodes[at].closed.contains(&ClientId(0)));
}

#[test]
fn a_late_reply_does_not_count_behind_a_read_that_was_sent_again() {
    let mut three = speaking(1);
    let leads = leader(&three);
    let at = (leads + 1) % 3;
    let from = NodeId(leads as u32 + 1);
    three.ask(at, &["GET", "a"]);
    three.nodes[at].misses = Some("ForwardReply");
    for _ in 0..2 {
        three.nodes[leads].sent.clear();
        send(&mut three, at, "EXISTS a");
        three.run(5 * MS);
    }
    let late = crate::three_nodes::sent(&three, leads, at as u32 + 1, "ForwardReply")
        .expect("the leader has replied");
    send(&mut three, leads, "SET a 1");
    three.run(5 * MS);
    three.nodes[at].misses = None;
    three.reset(at, from);
    three.deliver(from, at, late);
    three.run(2_000 * MS);
    assert_eq!(three.replies(at), ":1\r\n:1\r\n");
}

#[test]
fn each_command_gets_a_reply_after_an_eventual_replica_is_lost() {
    let mut three = Three::with_eventual(1, Limits::default(), 2, KeyspaceSet(1));
    three.run(3_000 * MS);
    let at = three.nodes.iter().position(|node| node.engine.eventual_views().next().is_none());
    let at = at.expect("one node has no replica");
    three.nodes[at].misses = Some("ForwardReply");
    send(&mut three, at, "GET a; INCR a; INCR a; PING");
    three.run(100 * MS);
    three.nodes[at].misses = None;
    assert_eq!(codes(&mut three, at, "PING"), "-NORETRY -UNKNOWN -UNKNOWN +PONG +PONG");
    assert_eq!(codes(&mut three, at, "INCR a"), ":3");
    assert_eq!(three.nodes[at].closed, []);
}

#[test]
fn a_read_whose_reply_is_lost_does_not_see_more_than_the_next_one() {
    let mut three = speaking(1);
    let leads = leader(&three);
    let at = (leads + 1) % 3;
    for misses in [Some("ForwardReply"), None] {
        three.nodes[at].misses = misses;
        send(&mut three, at, "EXISTS a");
        three.run(5 * MS);
    }
    send(&mut three, leads, "SET a 1");
    assert_eq!(codes(&mut three, at, "PING"), ":1 :1 +PONG");
}
