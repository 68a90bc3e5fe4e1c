//! Nodes that have lost their files, and write them again from memory.

use driftless_core::config::Limits;
use driftless_core::{Event, PartitionId};

use crate::three_nodes::settled_leader;
use crate::three_nodes::three::{MS, Three};

const PARTITION: PartitionId = PartitionId(1);

#[test]
fn a_rewritten_follower_keeps_its_vote_and_the_entries_that_it_has_acknowledged() {
    let mut three = Three::new(1);
    let leader = settled_leader(&mut three);
    let follower = (leader + 1) % 3;
    let absent = (leader + 2) % 3;
    assert_eq!(three.ask(leader, &["SET", "applied", "1"]), "+OK\r\n");
    three.run(1_000 * MS);
    three.stop(absent);
    three.latency = 10 * MS;
    let commit = |three: &Three| three.nodes[leader].engine.view(PARTITION).map(|it| it.commit);
    let earlier = commit(&three);
    three.command(leader, &["SET", "logged", "2"]);
    three.run_while(1_000 * MS, |three| commit(three) == earlier);
    assert_eq!(three.replies(leader), "+OK\r\n");
    three.stop(leader);
    let state = |three: &Three| {
        let view = three.nodes[follower].engine.view(PARTITION).expect("all nodes hold it");
        assert!(view.applied < view.last, "it has not heard of the commit");
        (view.term, view.vote, view.last, view.damaged)
    };
    let before = state(&three);
    three.start_from_memory(follower);
    assert_eq!(state(&three), before);

    three.go_on(absent);
    three.run(10_000 * MS);
    assert_eq!(three.ask(absent, &["MGET", "applied", "logged"]), "*2\r\n$1\r\n1\r\n$1\r\n2\r\n");
    let is_loss = |it: &Event| matches!(it, Event::Damaged { .. } | Event::Forgot { .. });
    assert!(!three.nodes[follower].events.iter().any(is_loss), "its disk is no older copy");
}

#[test]
fn a_replica_within_a_write_is_rewritten_as_damaged() {
    let mut three = Three::with(1, Limits { steps: 10, write_steps: 10, ..Limits::default() });
    let leader = settled_leader(&mut three);
    for _ in 0..10 {
        three.ask(leader, &["RPUSH", "list", "1", "2", "3", "4", "5", "6", "7", "8"]);
    }
    let hasty = (leader + 1) % 3;
    let patient = (leader + 2) % 3;
    three.work_takes = 2_000 * MS;
    three.command(leader, &["SORT", "list", "STORE", "sorted"]);
    three.run(1_000 * MS);
    let is_damaged = |three: &Three, at: usize| {
        three.nodes[at].engine.view(PARTITION).expect("all nodes hold it").damaged
    };
    assert!(!three.nodes[hasty].engine.can_rewrite_files());
    three.start_from_memory(hasty);
    assert!(is_damaged(&three, hasty));

    three.run(20_000 * MS);
    assert!(three.nodes[patient].engine.can_rewrite_files());
    three.start_from_memory(patient);
    assert!(!is_damaged(&three, patient) && !is_damaged(&three, hasty));
    three.run(3_000 * MS);
    assert_eq!(three.ask(patient, &["LLEN", "sorted"]), ":80\r\n");
}
