//! Commands and replies that exceed a share of the memory pass one at a time.

use std::cell::Cell;

use driftless_core::budget::{Budget, Heap, Held, Holder};
use driftless_core::config::Limits;
use driftless_core::headroom::{Capacity, Policy, Usage};
use driftless_core::placement::KeyspaceSet;
use driftless_core::{ClientId, NodeId, PartitionId, Role};

use crate::three_nodes::three::{MS, Three};

const MB: usize = 1 << 20;
const PROCESS: usize = 256 * MB;
const SHARE: usize = MB / 4;
const VALUE: usize = MB;

/// Limits under which a command has room for one value.
fn one_value() -> Limits {
    Limits { command_bytes: VALUE + 1_000, ..Limits::default() }
}

fn limited(three: Three) -> Three {
    with_budget(three, Budget::of_process(PROCESS as u64))
}

/// Two partitions, whose clients have half as much memory as the largest item needs.
fn with_small_share() -> Three {
    let three = Three::with_founders(3, 2, Limits { result_bytes: VALUE, ..one_value() }, 3);
    with_budget(three, Budget::of_process(PROCESS as u64).of_engine(64))
}

fn with_budget(mut three: Three, budget: Budget) -> Three {
    three.budget = budget.with_share(Holder::Links, SHARE).with_share(Holder::Log, SHARE);
    let memory = 96 * MB as u64;
    let policy = Policy::NoEviction;
    let elsewhere = Usage::default();
    three.run(3_000 * MS);
    for at in 0..three.nodes.len() {
        three.start(at);
        three
            .turn(at, |turn| turn.capacity(Capacity { memory, policy, disk: u64::MAX, elsewhere }));
    }
    three.run(20_000 * MS);
    three
}

/// Only the leader is small. For the others no command is large, so they ask for no permit.
fn without_permits(three: Three) -> Three {
    let mut three = limited(three);
    let small = leader(&three);
    three.budget = Budget::default();
    for at in (0..three.nodes.len()).filter(|at| *at != small) {
        three.start(at);
        three.run(3_000 * MS);
    }
    assert_eq!(leader(&three), small);
    three
}

fn leader(three: &Three) -> usize {
    let mut views = three.nodes.iter().map(|node| node.engine.view(PartitionId(1)));
    views.position(|view| view.is_some_and(|it| it.role == Role::Leader)).expect("one leads")
}

/// A heap that has used this much of its 256 MB, all of it in the accounts.
fn set_heap(three: &mut Three, at: usize, held: usize) {
    let heap = Heap::new(PROCESS, held, Held::default().with(Holder::Input, held));
    three.turn(at, |turn| turn.heap(heap));
}

/// Runs the cluster, and returns the most bytes that were arriving at one node.
fn max_arriving(three: &mut Three, span: u64) -> usize {
    let max = Cell::new(0);
    three.run_while(span, |three| {
        let all = three.nodes.iter().map(|node| node.engine.arriving_bytes());
        max.set(all.fold(max.get(), usize::max));
        true
    });
    max.get()
}

#[test]
fn large_commands_of_many_nodes_arrive_one_at_a_time_and_run_once() {
    let consensus = || Three::with_founders(7, 1, one_value(), 3);
    let eventual = Three::with_eventual(1, one_value(), 1, KeyspaceSet(1));
    let clusters = [limited(consensus()), without_permits(consensus()), limited(eventual)];
    for mut three in clusters {
        let count = three.nodes.len();
        (0..count).for_each(|at| three.command(at, &["APPEND", "k", &"x".repeat(VALUE)]));
        let max = max_arriving(&mut three, 3_000 * MS);
        assert!((VALUE..VALUE + SHARE).contains(&max), "{max} bytes");
        let mut replies: Vec<_> = (0..count).map(|at| three.replies(at)).collect();
        replies.sort();
        let lengths: Vec<_> = (1..=count).map(|it| format!(":{}\r\n", it * VALUE)).collect();
        assert_eq!(replies, lengths);
    }
}

#[test]
fn a_sender_that_dies_within_a_large_command_keeps_no_other_out() {
    for prepare in [limited, without_permits] {
        let mut three = prepare(Three::with(1, one_value()));
        let first = leader(&three);
        let [dying, other] = [1, 2].map(|step| (first + step) % 3);
        three.command(dying, &["SET", "k", &"x".repeat(VALUE)]);
        three.run_while(100 * MS, |three| three.nodes[first].engine.arriving_bytes() == 0);
        three.stop(dying);
        assert!(max_arriving(&mut three, MS) >= VALUE);
        assert_eq!(three.ask(other, &["SET", "k", &"y".repeat(VALUE)]), "+OK\r\n");
    }
}

#[test]
fn a_command_whose_chunks_end_is_freed_although_its_sender_lives() {
    let mut three = limited(Three::new(1));
    let first = leader(&three);
    let other = (leader(&three) + 1) % 3;
    three.command(other, &["SET", "k", &"x".repeat(VALUE)]);
    three.run_while(MS, |three| three.nodes[first].engine.arriving_bytes() == 0);
    three.nodes[first].misses = Some("Fragment(");
    assert!(max_arriving(&mut three, 6_000 * MS) >= VALUE);
    assert_eq!(three.nodes[first].engine.arriving_bytes(), 0);
}

#[test]
fn the_chunks_behind_a_lost_one_do_not_pile_up() {
    let mut three = limited(Three::new(1));
    let first = leader(&three);
    let other = (leader(&three) + 1) % 3;
    three.command(other, &["SET", "k", &"x".repeat(8 * MB)]);
    three.run_while(MS, |three| three.nodes[first].engine.arriving_bytes() == 0);
    three.reset(first, NodeId(other as u32 + 1));
    let max = max_arriving(&mut three, 50 * MS);
    assert!((MB..=2 * MB).contains(&max), "{max} bytes");
}

#[test]
fn a_node_that_is_nearly_out_of_memory_finishes_a_large_write_before_it_receives_another() {
    let mut three = limited(Three::new(1));
    let first = leader(&three);
    let other = (leader(&three) + 1) % 3;
    three.sync_takes = 200 * MS;
    for at in [first, other] {
        three.command(at, &["SET", "k", &"x".repeat(8 * MB)]);
        three.run(MS);
    }
    set_heap(&mut three, first, 230 * MB);
    assert_eq!(max_arriving(&mut three, 150 * MS), 0);
    set_heap(&mut three, first, 100 * MB);
    three.run(3_000 * MS);
    assert_eq!(three.replies(other), "+OK\r\n");
}

#[test]
fn commands_without_permits_arrive_side_by_side_far_below_the_largest_size() {
    let mut three = without_permits(Three::new(1));
    (0..3).for_each(|at| three.command(at, &["SET", "k", &"x".repeat(VALUE)]));
    assert!(max_arriving(&mut three, 1_000 * MS) > 2 * VALUE);
}

#[test]
fn large_writes_that_have_waited_for_a_lock_enter_the_log_one_at_a_time() {
    let mut three = limited(Three::new(2));
    three.sync_takes = 100 * MS;
    three.turn(0, |turn| turn.client_opened(ClientId(1)));
    for words in [&["MULTI"][..], &["INCR", "a"], &["INCR", "b"], &["EXEC"]] {
        three.request(0, ClientId(1), words);
    }
    three.run(50 * MS);
    (0..3).for_each(|at| three.command(at, &["SET", "a", &"x".repeat(VALUE)]));
    three.run(4_000 * MS);
    assert!(three.replies_to(0, ClientId(1)).ends_with("*2\r\n:1\r\n:1\r\n"));
    for at in 0..3 {
        assert_eq!(three.replies(at), "+OK\r\n");
        // The batch, and its parts.
        let max = three.nodes[at].engine.accounts().max_held(Holder::Log);
        assert!(max < 2 * VALUE + SHARE, "{max} bytes");
    }
}

#[test]
fn a_large_reply_leaves_the_last_memory_to_a_large_write() {
    let mut three = limited(Three::new(1));
    let first = leader(&three);
    assert_eq!(three.ask(first, &["SET", "read", &"x".repeat(4 * MB)]), "+OK\r\n");
    three.sync_takes = 200 * MS;
    three.command(first, &["SET", "written", &"x".repeat(8 * MB)]);
    three.run(10 * MS);
    set_heap(&mut three, first, 222 * MB);
    three.turn(first, |turn| turn.client_opened(ClientId(1)));
    three.request(first, ClientId(1), &["GET", "read"]);
    three.run(100 * MS);
    assert_eq!(three.replies_to(first, ClientId(1)).len(), 0);
    three.run(2_000 * MS);
    assert_eq!(three.replies_to(first, ClientId(1)).len(), "$4194304\r\n\r\n".len() + 4 * MB);
    assert_eq!(three.replies(first), "+OK\r\n");
}

#[test]
fn a_script_with_the_largest_argument_runs_in_a_small_share() {
    let mut three = with_small_share();
    let script = "return redis.call('DEL', KEYS[1]) + #ARGV[1]";
    for at in 0..3 {
        let reply = three.ask(at, &["EVAL", script, "1", "a", &"x".repeat(VALUE)]);
        assert_eq!(reply, format!(":{VALUE}\r\n"));
    }
}

#[test]
fn reads_that_repeat_a_key_stay_within_the_share() {
    let mut three = with_small_share();
    assert_eq!(three.ask(0, &["SET", "a", &"x".repeat(1_000)]), "+OK\r\n");
    let words = [vec!["MGET", "b"], vec!["a"; 500]].concat();
    assert!(three.ask(0, &words).len() > 500_000);
    for client in (1..=20).map(ClientId) {
        three.turn(0, |turn| turn.client_opened(client));
        three.request(0, client, &words);
    }
    three.run(1_000 * MS);
    let max = three.nodes[0].engine.accounts().max_held(Holder::Replies);
    assert!(max < 2 * VALUE, "{max} bytes");
    for client in (1..=20).map(ClientId) {
        let reply = three.replies_to(0, client);
        assert!(reply.len() > 500_000 || reply.starts_with("-TRYAGAIN"), "{client:?}: {reply}");
    }
}
