//! Pauses, timeouts and muted answers, where the time or the next turn matters.

use driftless_core::command::connection::Buffered;
use driftless_core::{Admission, ClientId, Standing};

use super::{MS, Node, figure};

fn info(node: &mut Node, name: &str) -> String {
    figure(&node.ask(0, "INFO"), name).to_owned()
}

#[test]
fn a_second_pause_waits_for_the_first_one() {
    let mut node = Node::new();
    assert_eq!(node.ask(0, "CLIENT PAUSE 200 ALL"), "+OK\r\n");
    assert_eq!(node.request(0, 0, "CLIENT PAUSE 4000 WRITE"), Admission::Busy);
    node.run(200);
    assert_eq!(node.ask(0, "CLIENT PAUSE 4000 WRITE"), "+OK\r\n");
    assert_eq!(node.ask(1, "GET a"), "$-1\r\n");
}

#[test]
fn a_pause_of_writes_holds_what_redis_holds() {
    let mut node = Node::new();
    assert_eq!(node.ask(1, "MULTI") + &node.ask(1, "PUBLISH c m"), "+OK\r\n+QUEUED\r\n");
    assert_eq!(node.ask(0, "CLIENT PAUSE 9000 WRITE"), "+OK\r\n");
    for line in ["MULTI", "GET a", "EXEC", "ACL SETUSER ann", "WATCH a"] {
        assert!(!node.ask(0, line).starts_with('-'), "{line}");
    }
    assert_eq!(node.request(1, 0, "EXEC"), Admission::Busy);
    for line in ["SET a 1", "PUBLISH c m", "SPUBLISH c m", "BLPOP q 1", "FLUSHALL"] {
        assert_eq!(node.request(0, 1, line), Admission::Busy, "{line}");
    }
    assert_eq!(info(&mut node, "blocked_clients"), "2");
    assert_eq!(node.ask(0, "CLIENT LIST").matches("b db=").count(), 2, "both have the flag");
    assert_eq!(node.request(0, 0, "CLIENT UNPAUSE"), Admission::Taken);
    assert!(node.threads[0].host.wake <= node.now + 1, "held commands go on at once");
    node.run(50);
    assert_eq!(info(&mut node, "blocked_clients"), "0");
}

#[test]
fn a_pause_stops_the_removal_of_expired_keys() {
    let mut node = Node::new();
    assert_eq!(node.ask(0, "SET a 1 PX 200"), "+OK\r\n");
    assert_eq!(node.ask(0, "CLIENT PAUSE 9000 WRITE"), "+OK\r\n");
    node.run(1_000);
    assert_eq!(info(&mut node, "expired_keys"), "0");
    assert_eq!(node.ask(0, "CLIENT UNPAUSE"), "+OK\r\n");
    node.run(200);
    assert_eq!(info(&mut node, "expired_keys"), "1");
}

#[test]
fn a_muted_answer_asks_for_a_turn_if_commands_wait_behind_it() {
    let mut node = Node::new();
    assert_eq!(node.ask(0, "CLIENT REPLY OFF"), "");
    let begun = node.now;
    let mut taken = 0;
    while taken < 1_000 {
        if node.request(0, 0, "INCR n") == Admission::Taken {
            taken += 1;
            continue;
        }
        // The disk answers. Like a driver, the test offers the command again only in a later turn.
        let synced = node.threads[0].host.take_synced(node.now);
        node.turn(0, |turn| synced.into_iter().for_each(|token| turn.disk_synced(token)));
        node.run(1);
    }
    assert!(node.now - begun < 10 * MS, "small answers make room for many commands");
    node.run(50);
    assert_eq!(node.request(0, 0, "BLPOP q 0.01"), Admission::Taken);
    assert_eq!(node.request(0, 0, "PING"), Admission::Busy);
    node.now += 20 * MS;
    // The last look at the key goes through the other engine.
    for at in [0, 1, 0] {
        let handoffs = std::mem::take(&mut node.threads[at].handoffs);
        node.turn(at, |turn| handoffs.iter().for_each(|(from, bytes)| turn.handoff(*from, bytes)));
    }
    assert!(node.threads[0].host.wake <= node.now + 1, "the driver has seen no answer");
}

#[test]
fn only_silent_clients_time_out() {
    for (line, closes) in [
        ("PING", true),
        ("MULTI", true),
        ("SUBSCRIBE news", false),
        ("BLPOP q 0", false),
        ("BLPOP q 4.5", false),
    ] {
        let mut node = Node::new();
        assert_eq!(node.ask(0, "CONFIG SET timeout 2"), "+OK\r\n");
        assert_eq!(node.request(0, 1, line), Admission::Taken);
        node.run(6_000);
        assert_eq!(node.threads[0].host.closed.contains(&ClientId(1)), closes, "{line}");
        let standing = node.threads[0].host.engine.standing(ClientId(1));
        assert_eq!(standing == Standing::Killed, closes, "{line}");
    }
}

#[test]
fn a_client_is_not_silent_while_its_engine_stalls() {
    let mut node = Node::new();
    assert_eq!(node.ask(0, "CONFIG SET timeout 2"), "+OK\r\n");
    assert_eq!(node.request(0, 1, "PING"), Admission::Taken);
    node.run(100);
    node.now += 5_000 * MS;
    node.run(500);
    assert!(
        !node.threads[0].host.closed.contains(&ClientId(1)),
        "it was silent for only 600 ms beside the stall"
    );
    node.run(4_000);
    assert!(node.threads[0].host.closed.contains(&ClientId(1)));
}

#[test]
fn a_client_that_reads_or_is_paused_is_not_silent() {
    let mut node = Node::new();
    assert_eq!(node.ask(0, "CONFIG SET timeout 2"), "+OK\r\n");
    assert_eq!(node.ask(0, "CLIENT PAUSE 9000 WRITE"), "+OK\r\n");
    for drained in 1..=6 {
        let buffered = Buffered { drained, ..Buffered::default() };
        node.turn(0, |turn| turn.client_buffered(ClientId(0), buffered));
        assert_eq!(node.request(0, 1, "SET a 1"), Admission::Busy);
        node.run(1_000);
    }
    assert_eq!(node.threads[0].host.closed, [] as [ClientId; 0]);
    node.run(3_000);
    assert!(node.threads[0].host.closed.contains(&ClientId(0)), "it has stopped reading");
}
