//! Commands that take longer than a turn may.

use driftless_core::config::Limits;
use driftless_core::{PartitionId, Role};

use crate::three_nodes::three::{MS, Three};

const PARTITION: PartitionId = PartitionId(1);

fn leader(three: &Three) -> usize {
    let leads = |at: &usize| {
        let view = three.nodes[*at].engine.view(PARTITION).expect("all nodes hold it");
        view.role == Role::Leader
    };
    (0..3).find(leads).expect("there is a leader")
}

/// Three nodes where commands that visit more than ten items are long, with a list of 100.
fn three() -> Three {
    let mut three = Three::with(1, Limits { steps: 10, write_steps: 10, ..Limits::default() });
    three.run(15_000 * MS);
    for part in 0..10 {
        let elements: Vec<String> = (0..8).map(|at| format!("{}", part * 8 + at)).collect();
        let mut words = vec!["RPUSH", "list"];
        words.extend(elements.iter().map(String::as_str));
        assert_eq!(three.ask(0, &words), format!(":{}\r\n", part * 8 + 8));
    }
    three
}

fn check_equal(three: &Three) {
    let digest = |at: usize| {
        let view = three.nodes[at].engine.view(PARTITION).expect("all nodes hold it");
        (view.applied, view.digest)
    };
    assert_eq!((digest(0), digest(0)), (digest(1), digest(2)), "all replicas are equal");
}

#[test]
fn long_commands_work_at_every_node() {
    let mut three = three();
    let element = |number: u32| {
        let text = number.to_string();
        format!("${}\r\n{text}\r\n", text.len())
    };
    let all = (0..80).map(element).collect::<Vec<_>>().concat();
    for at in 0..3 {
        three.work_takes = 3_000 * MS;
        three.command(at, &["LRANGE", "list", "0", "-1"]);
        three.command(at, &["LLEN", "list"]);
        // The node that asked decodes the reply of the leader on another thread as well.
        three.run(7_000 * MS);
        assert_eq!(three.replies(at), format!("*80\r\n{all}:80\r\n"), "node {at}");
        three.work_takes = 0;
        assert_eq!(three.ask(at, &["SORT", "list", "STORE", "sorted"]), ":80\r\n");
        assert_eq!(three.ask(at, &["LREM", "sorted", "0", "7"]), ":1\r\n");
        assert_eq!(three.ask(at, &["LLEN", "sorted"]), ":79\r\n");
        three.run(1_000 * MS);
        check_equal(&three);
    }
    let ran: u64 = three.nodes.iter().map(|node| node.engine.counts().long).sum();
    assert!(ran > 3 * 7, "{ran} commands ran outside of turns");
}

#[test]
fn while_a_long_write_runs_only_writes_of_its_partition_wait() {
    let mut three = three();
    let leader = leader(&three);
    let term = three.nodes[leader].engine.view(PARTITION).map(|view| view.term);
    assert_eq!(three.ask(leader, &["SET", "other", "1"]), "+OK\r\n");
    three.work_takes = 4_000 * MS;
    three.command(leader, &["SORT", "list", "STORE", "sorted"]);
    three.run(1_000 * MS);
    let other = driftless_core::ClientId(1);
    three.turn(leader, |turn| turn.client_opened(other));
    three.request(leader, other, &["GET", "other"]);
    three.run(10 * MS);
    assert_eq!(three.replies_to(leader, other), "$1\r\n1\r\n", "reads of other keys go on");
    three.request(leader, other, &["SET", "other", "2"]);
    three.run(1_000 * MS);
    assert_eq!(three.replies_to(leader, other), "", "writes wait");
    three.run(9_000 * MS);
    assert_eq!(three.replies_to(leader, other), "+OK\r\n");
    assert_eq!(three.replies(leader), ":80\r\n");
    let view = three.nodes[leader].engine.view(PARTITION);
    assert_eq!(view.map(|view| view.term), term, "its leader stayed");
    check_equal(&three);
}

#[test]
fn a_write_in_a_turn_of_its_own_has_the_reply_that_it_has_elsewhere() {
    let play = |steps: usize| {
        let limits = Limits { steps, write_steps: 30, result_bytes: 4096, ..Limits::default() };
        let mut three = Three::with(1, limits);
        three.run(15_000 * MS);
        let leader = leader(&three);
        for _ in 0..10 {
            three.ask(leader, &[&["RPUSH", "list"][..], &["x"; 8]].concat());
        }
        assert_eq!(three.ask(leader, &["LREM", "list", "1", "x"]), ":1\r\n");
        let long = three.nodes[leader].engine.counts().long;
        // The reads use up the bound of the reply, before the write turns out to be long.
        three.ask(leader, &["SET", "key", &"v".repeat(1_000)]);
        three.ask(leader, &["MULTI"]);
        for _ in 0..5 {
            three.ask(leader, &["GET", "key"]);
        }
        three.ask(leader, &["LREM", "list", "1", "x"]);
        (long, three.ask(leader, &["EXEC"]))
    };
    let [(long_alone, alone), (long_apart, apart)] = [1_000, 30].map(play);
    assert_eq!((long_alone, long_apart), (0, 1));
    assert!(alone.starts_with("*6\r\n$1000\r\nv") && alone.contains("-ERR"), "{alone}");
    assert_eq!(alone, apart);
}

#[test]
fn writes_beyond_the_limit_of_a_turn_wait_for_the_next() {
    const COUNT: usize = 100;
    let mut three = Three::with(1, Limits { write_steps: 50, ..Limits::default() });
    three.run(15_000 * MS);
    let leader = leader(&three);
    // Each of these writes visits ten items.
    let words = ["RPUSH", "list"].into_iter().chain(["x"; 12]).map(String::from).collect();
    three.nodes[leader].pipeline.extend(std::iter::repeat_n(words, COUNT));
    three.run(2_000 * MS);
    let reply = |number| format!(":{}\r\n", number * 12);
    let replies = (1..=COUNT).map(reply).collect::<Vec<_>>().concat();
    assert_eq!(three.replies(leader), replies);
    let max = three.nodes[leader].max_replied;
    assert!(max <= 5 * ":1200\r\n".len(), "a turn has answered with {max} bytes");
    check_equal(&three);
}
