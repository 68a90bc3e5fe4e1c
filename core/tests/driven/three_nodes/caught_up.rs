//! The verdict on whether another node may stop, compared with what the replicas hold.

use driftless_core::config::Limits;
use driftless_core::engine::{Judge, Shortfall, Verdict, frames, kind_of_frame};
use driftless_core::placement::KeyspaceSet;
use driftless_core::{Index, NodeId, PartitionId};

use crate::three_nodes::three::{Files, MS, Node, Three};

const SECOND: u64 = 1_000 * MS;
const ONLY: PartitionId = PartitionId(1);

fn verdict(three: &Three, at: usize) -> Verdict {
    Judge::default().judge(&three.nodes[at].engine)
}

/// Runs until the very turn in which a node says that it is caught up.
fn await_caught_up(three: &mut Three, at: usize) {
    three.run_while(60 * SECOND, |three| !verdict(three, at).is_caught_up());
    assert!(verdict(three, at).is_caught_up(), "{:?}", verdict(three, at));
}

/// Writes each key in an entry of its own.
fn write(three: &mut Three, at: usize, prefix: &str, keys: usize) {
    for key in 0..keys {
        three.command(at, &["SET", &format!("{prefix}{key}"), &"x".repeat(500)]);
        three.run(50 * MS);
    }
    three.run(SECOND);
    assert_eq!(three.replies(at), "+OK\r\n".repeat(keys));
}

/// Three nodes whose followers need seconds for 100 kB, and the place of their leader.
fn slow_cluster(log_bytes: usize) -> (Three, usize) {
    let append_bytes = 500;
    let in_flight_bytes = 1_000;
    let chunk_bytes = 1_000;
    let snapshot_bytes = 1_000;
    let limits = Limits { append_bytes, in_flight_bytes, log_bytes, ..Limits::default() };
    let mut three = Three::with(1, Limits { chunk_bytes, snapshot_bytes, ..limits });
    three.sync_takes = 20 * MS;
    three.run(10 * SECOND);
    let leader = three.nodes.iter().position(Node::leads).expect("one leads");
    (three, leader)
}

fn held(three: &Three, at: usize) -> Index {
    let view = three.nodes[at].engine.view(ONLY).expect("all nodes have a replica");
    if view.damaged { Index(0) } else { view.durable.min(view.applied) }
}

#[test]
fn a_follower_that_returns_is_caught_up_only_with_what_it_has_missed() {
    // It gets the entries, or a copy.
    for log_bytes in [1 << 20, 4 << 10] {
        for restarts in [true, false] {
            let (mut three, leader) = slow_cluster(log_bytes);
            let away = (leader + 1) % 3;
            three.stop(away);
            (0..6).for_each(|_| write(&mut three, leader, "key", 50));
            let missed = held(&three, leader);
            if restarts {
                three.start(away);
            } else {
                // Its first turn shows a paused process that it may have missed writes.
                three.go_on(away);
                three.turn(away, |_| ());
            }
            await_caught_up(&mut three, away);
            assert!(held(&three, away) >= missed, "{log_bytes} bytes, restarts: {restarts}");
        }
    }
}

#[test]
fn a_paused_follower_learns_that_it_lags_even_if_its_copy_does_not_come() {
    let (mut three, leader) = slow_cluster(4 << 10);
    let away = (leader + 1) % 3;
    three.stop(away);
    (0..6).for_each(|_| write(&mut three, leader, "key", 200));
    three.nodes[away].misses = Some("InstallSnapshot(");
    three.nodes[leader].sent.clear();
    three.go_on(away);
    for _ in 0..200 {
        three.run(10 * MS);
        // It also misses what is sent together with a chunk.
        let is_chunk = |frame: &&[u8]| kind_of_frame(frame) == "InstallSnapshot";
        for (_, bytes) in std::mem::take(&mut three.nodes[leader].sent) {
            let (chunks, others): (Vec<_>, Vec<_>) = frames(&bytes).partition(is_chunk);
            if !chunks.is_empty() && !others.is_empty() {
                three.deliver(NodeId(leader as u32 + 1), away, others.concat());
            }
        }
    }
    assert_eq!(verdict(&three, away).shortfalls, [(ONLY, Shortfall::Lagging)]);
}

#[test]
fn writes_that_go_on_keep_no_node_from_being_caught_up() {
    let (mut three, leader) = slow_cluster(1 << 20);
    for _ in 0..300 {
        three.command(leader, &["INCR", "counter"]);
        three.run(7 * MS);
        assert!((0..3).all(|at| verdict(&three, at).is_caught_up()));
    }
}

#[test]
fn disks_that_are_wiped_as_fast_as_the_verdicts_allow_lose_no_key() {
    let eventual = Three::with_eventual(4, Limits::default(), 3, KeyspaceSet(1));
    for mut three in [Three::new(4), eventual] {
        three.sync_takes = 5 * MS;
        (0..3).for_each(|at| await_caught_up(&mut three, at));
        three.stop(0);
        three.run(3 * SECOND);
        write(&mut three, 1, "key", 40);
        three.start(0);
        await_caught_up(&mut three, 0);
        for at in [1, 2, 0] {
            three.start_from(at, Files::new());
            (0..3).for_each(|other| await_caught_up(&mut three, (at + other) % 3));
        }
        assert_eq!(three.ask(0, &["DBSIZE"]), ":40\r\n");
    }
}

#[test]
fn a_cluster_that_starts_cold_is_caught_up_once_it_has_a_majority() {
    let mut three = Three::new(4);
    three.run(3 * SECOND);
    (0..3).for_each(|at| three.stop(at));
    three.start(0);
    three.run(10 * SECOND);
    assert!(!verdict(&three, 0).is_caught_up());
    three.start(1);
    (0..2).for_each(|at| await_caught_up(&mut three, at));
}

#[test]
fn only_a_start_or_a_refill_makes_a_node_forget_that_it_has_caught_up() {
    let (mut three, leader) = slow_cluster(4 << 10);
    let at = (leader + 1) % 3;
    let mut judge = Judge::default();
    assert!(judge.judge(&three.nodes[at].engine).has_caught_up);
    three.sync_takes = 3 * SECOND;
    three.command(leader, &["SET", "key", "value"]);
    three.run(2 * SECOND);
    let stalled = judge.judge(&three.nodes[at].engine);
    assert!(stalled.is_stalled && !stalled.is_caught_up() && stalled.has_caught_up);
    assert_eq!(three.nodes[at].engine.stalled_nodes().count(), 3);

    three.sync_takes = 20 * MS;
    three.run(20 * SECOND);
    three.replies(leader);
    three.stop(at);
    three.run(3 * SECOND);
    (0..6).for_each(|_| write(&mut three, leader, "key", 200));
    three.go_on(at);
    let refilling = (ONLY, Shortfall::Refilling);
    three.run_while(10 * SECOND, |three| !verdict(three, at).shortfalls.contains(&refilling));
    let refilled = judge.judge(&three.nodes[at].engine);
    assert!(refilled.shortfalls.contains(&refilling) && !refilled.has_caught_up, "{refilled:?}");
}
