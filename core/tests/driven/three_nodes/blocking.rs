//! BLPOP and its relatives at one node, and elements from another.

use driftless_core::{ClientId, Index, PartitionId};

use crate::three_nodes::three::{MS, Three};

const NIL: &str = "*-1\r\n";

fn popped(key: &str, element: &str) -> String {
    format!("*2\r\n${}\r\n{key}\r\n${}\r\n{element}\r\n", key.len(), element.len())
}

fn started(partitions: u32) -> Three {
    let mut three = Three::new(partitions);
    three.run(15_000 * MS);
    three
}

/// The node that leads the first partition.
fn leader(three: &Three) -> usize {
    let leads = |at: &usize| !three.nodes[*at].down && three.nodes[*at].leads();
    (0..3).find(leads).expect("there is a leader")
}

fn log_end(three: &Three) -> Index {
    let view = three.nodes[0].engine.view(PartitionId(1)).expect("all nodes have it");
    view.applied
}

#[test]
fn an_element_from_any_node_ends_the_waiting() {
    for partitions in [1, 8] {
        let mut three = started(partitions);
        for (at, from) in [(0, 1), (1, 0), (2, 1), (1, 2)] {
            three.command(at, &["BLPOP", "a{1}", "b{1}", "0"]);
            three.run(3_000 * MS);
            assert_eq!(three.replies(at), "", "nothing is there yet");
            three.command(from, &["RPUSH", "b{1}", "x", "y"]);
            three.run(5 * MS);
            assert_eq!(three.replies(at), popped("b{1}", "x"));
            assert_eq!(three.replies(from), ":2\r\n");
            assert_eq!(three.ask(from, &["DEL", "b{1}"]).lines().last(), Some(":1"));
        }
    }
}

#[test]
fn the_client_that_has_waited_longest_is_first() {
    let mut three = started(1);
    let order = [1, 0, 2];
    for at in order {
        three.command(at, &["BZPOPMIN", "z", "0"]);
        three.run(10 * MS);
    }
    let pusher = ClientId(1);
    three.turn(0, |turn| turn.client_opened(pusher));
    for (number, at) in order.into_iter().enumerate() {
        three.request(0, pusher, &["ZADD", "z", "1", "m"]);
        three.run(20 * MS);
        for other in 0..3 {
            let reply = three.replies_to(other, ClientId(0));
            assert_eq!(reply.is_empty(), other != at, "element {number} goes to {at}: {reply}");
        }
    }
}

#[test]
fn the_time_ends_with_nil_at_the_cost_of_a_read() {
    for at in 0..3 {
        let mut three = started(1);
        let before = log_end(&three);
        three.command(at, &["BRPOP", "l", "0.7"]);
        three.run(690 * MS);
        assert_eq!(three.replies(at), "");
        assert_eq!(log_end(&three), before, "who waits costs no entry");
        three.run(20 * MS);
        assert_eq!(three.replies(at), NIL);
        assert!(log_end(&three).0 <= before.0 + 1, "the last look may renew the lease");
        assert_eq!(three.ask(at, &["BLPOP", "l", "x"]).get(..4), Some("-ERR"));
        assert_eq!(three.ask(at, &["SET", "s", "v"]), "+OK\r\n");
        assert_eq!(three.ask(at, &["BLPOP", "l", "s", "0"]).get(..10), Some("-WRONGTYPE"));
    }
}

#[test]
fn a_key_of_another_type_is_refused_although_the_first_question_is_lost() {
    let mut three = started(1);
    let old = leader(&three);
    let at = (old + 1) % 3;
    assert_eq!(three.ask(at, &["SET", "s", "v"]), "+OK\r\n");
    three.stop(old);
    three.command(at, &["BLPOP", "s", "0"]);
    three.run(5_000 * MS);
    assert_eq!(three.replies(at).get(..10), Some("-WRONGTYPE"));
}

#[test]
fn a_new_leader_knows_who_waits() {
    let mut three = started(1);
    let old = leader(&three);
    let waits = (old + 1) % 3;
    let pushes = (old + 2) % 3;
    three.command(waits, &["BLMOVE", "l", "m", "LEFT", "RIGHT", "0"]);
    three.run(100 * MS);
    three.stop(old);
    assert_eq!(three.ask(pushes, &["RPUSH", "l", "x"]), ":1\r\n");
    assert_eq!(three.replies(waits), "$1\r\nx\r\n");
    assert_eq!(three.ask(pushes, &["LRANGE", "m", "0", "-1"]), "*1\r\n$1\r\nx\r\n");
}

#[test]
fn no_element_is_taken_for_a_client_that_has_hung_up() {
    // The element comes before, at about the time when, and after the client hangs up.
    for delay in 0..40 {
        let mut three = started(1);
        three.sync_takes = MS / 2;
        let old = leader(&three);
        let waits = (old + 1) % 3;
        let pushes = old;
        three.command(waits, &["BLPOP", "l", "0"]);
        three.run(10 * MS);
        three.command(pushes, &["RPUSH", "l", "x", "y"]);
        three.run(delay * MS / 10);
        let served = !three.replies(waits).is_empty();
        three.turn(waits, |turn| turn.client_gone(ClientId(0)));
        three.run(1_000 * MS);
        three.replies(pushes);
        let left = three.ask(pushes, &["LRANGE", "l", "0", "-1"]);
        let all = "*2\r\n$1\r\nx\r\n$1\r\ny\r\n";
        assert_eq!(left, if served { "*1\r\n$1\r\ny\r\n" } else { all }, "after {delay}");
    }
}

#[test]
fn an_operator_ends_the_waiting() {
    let mut three = started(1);
    let id = three.ask(0, &["CLIENT", "ID"]);
    let id = id.trim_start_matches(':').trim_end().to_owned();
    let operator = ClientId(1);
    three.turn(0, |turn| turn.client_opened(operator));
    for (how, reply) in
        [("TIMEOUT", NIL), ("ERROR", "-UNBLOCKED client unblocked via CLIENT UNBLOCK\r\n")]
    {
        three.command(0, &["BLPOP", "l", "0"]);
        three.run(10 * MS);
        three.request(0, operator, &["CLIENT", "UNBLOCK", &id, how]);
        three.run(10 * MS);
        assert_eq!(three.replies_to(0, operator), ":1\r\n");
        assert_eq!(three.replies_to(0, ClientId(0)), reply);
        three.request(0, operator, &["CLIENT", "UNBLOCK", &id, how]);
        three.run(10 * MS);
        assert_eq!(three.replies_to(0, operator), ":0\r\n");
    }
}
