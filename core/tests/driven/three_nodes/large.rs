//! Large replies, commands, entries and snapshots are sent in chunks.

use driftless_core::config::Limits;
use driftless_core::engine::describe_frames;
use driftless_core::{Event, PartitionId, Role};

use crate::three_nodes::three::{MS, Three};

fn leader(three: &Three) -> usize {
    let view = three.nodes[0].engine.view(PartitionId(1)).expect("all nodes have all partitions");
    view.leader.expect("there is a leader").0 as usize - 1
}

/// The most bytes that one turn of a node sent to another one.
fn max_sent(three: &Three, at: usize) -> usize {
    three.nodes[at].sent.iter().map(|(_, bytes)| bytes.len()).max().unwrap_or(0)
}

const LARGE: usize = 32 << 10;
const COUNT: usize = 300;

/// A node whose client sends a pipeline: many reads of a small value, then many of a large one.
fn pipeline_of_large_reads(at_leader: bool) -> (Three, usize, usize) {
    let limits = Limits {
        client_bytes: 256 << 10,
        forwarded_bytes: 512 << 10,
        peer_bytes: 1 << 20,
        ..Limits::default()
    };
    let mut three = Three::with(1, limits);
    // Long enough for the preferred replica to lead.
    three.run(15_000 * MS);
    let leader = leader(&three);
    let at = if at_leader { leader } else { (leader + 1) % 3 };
    assert_eq!(three.ask(at, &["SET", "large", &"x".repeat(LARGE)]), "+OK\r\n");
    let commands = [("small", 2_000), ("large", COUNT)];
    for (key, count) in commands {
        let command = vec![String::from("GET"), String::from(key)];
        three.nodes[at].pipeline.extend(std::iter::repeat_n(command, count));
    }
    (three, at, leader)
}

#[test]
fn a_pipeline_of_large_reads_is_answered_in_chunks() {
    for at_leader in [false, true] {
        let (mut three, at, leader) = pipeline_of_large_reads(at_leader);
        three.run(20_000 * MS);
        let replies = three.replies(at);
        let large = format!("${LARGE}\r\n{}\r\n", "x".repeat(LARGE));
        assert!(
            replies == "$-1\r\n".repeat(2_000) + &large.repeat(COUNT),
            "all answers arrive in order"
        );
        let max = (1 << 20) + 2 * LARGE;
        assert!(max_sent(&three, leader) < max, "{}", max_sent(&three, leader));
        // Replies to reads that were requested while answers were small may arrive together.
        assert!(three.nodes[at].max_replied < max, "{}", three.nodes[at].max_replied);
    }
}

#[test]
fn a_leader_reads_nothing_for_a_node_that_accepts_no_replies() {
    let (mut three, at, leader) = pipeline_of_large_reads(false);
    three.nodes[leader].unsent = 1 << 30;
    three.run(1_000 * MS);
    assert_eq!(three.replies(at), "", "the leader refused the reads, and they were not dropped");
    let third = 3 - at - leader;
    assert_eq!(three.ask(leader, &["INCR", "n"]), ":1\r\n", "other clients are served");
    three.nodes[leader].unsent = 0;
    assert!(max_sent(&three, third) < 64 << 10);
    three.run(20_000 * MS);
    assert_eq!(three.replies(at).len(), 2_000 * 5 + COUNT * (LARGE + 10));
}

/// Limits of about a hundredth of the defaults.
fn small_limits() -> Limits {
    Limits {
        append_bytes: 2 << 10,
        entry_bytes: 10 << 10,
        in_flight_bytes: 40 << 10,
        log_bytes: 80 << 10,
        chunk_bytes: 2 << 10,
        snapshot_bytes: 10 << 10,
        ..Limits::default()
    }
}

/// The most bytes that one turn may send to another node with these limits. That is a window of
/// each kind, an entry that exceeds it, and the overhead.
const A_TURN: usize = 2 * ((40 + 10 + 10) << 10);

/// The term of the leader.
fn term(three: &Three) -> u64 {
    three.nodes[leader(three)]
        .engine
        .view(PartitionId(1))
        .expect("all nodes have all partitions")
        .term
        .0
}

fn digest(three: &Three, at: usize) -> u128 {
    three.nodes[at].engine.view(PartitionId(1)).expect("all nodes have all partitions").digest
}

#[test]
fn a_restarted_replica_gets_a_large_value_in_chunks() {
    let mut three = Three::with(1, small_limits());
    three.run(15_000 * MS);
    let leader = leader(&three);
    let away = (leader + 1) % 3;
    let before = term(&three);
    three.stop(away);
    assert_eq!(three.ask(leader, &["SETRANGE", "big", "2000000", "x"]), ":2000001\r\n");
    assert_eq!(three.ask(leader, &["SET", "long", &"y".repeat(300_000)]), "+OK\r\n");
    for number in 0..20 {
        let name = format!("fill{number}");
        assert_eq!(three.ask(leader, &["SET", &name, &"z".repeat(9_000)]), "+OK\r\n");
    }
    three.nodes[leader].sent.clear();
    three.start(away);
    // Writes continue, also to the large value.
    for number in 0..20 {
        let offset = (number * 90_000).to_string();
        assert_eq!(three.ask(leader, &["SETRANGE", "big", &offset, "w"]), ":2000001\r\n");
    }
    three.run(5_000 * MS);
    assert_eq!(digest(&three, away), digest(&three, leader), "the replica has all keys again");
    assert_eq!(term(&three), before, "there was no election");
    assert!(max_sent(&three, leader) < A_TURN, "{}", max_sent(&three, leader));
}

#[test]
fn the_turn_that_copies_a_very_large_command_proposes_no_part_of_it() {
    for (bytes, at_once) in [(500_000, true), (1_000_000, false)] {
        let mut three = Three::with(1, small_limits());
        three.run(15_000 * MS);
        let leader = leader(&three);
        let last = |three: &Three| three.nodes[leader].engine.view(PartitionId(1)).unwrap().last;
        let before = last(&three);
        three.command(leader, &["SET", "a", &"v".repeat(bytes)]);
        assert_eq!(last(&three) > before, at_once, "{bytes} bytes");
        // The leader asks for the next turn by itself, long before its next heartbeat.
        three.run(MS / 10);
        assert!(last(&three) > before, "{bytes} bytes");
    }
}

#[test]
fn a_large_command_is_sent_in_chunks_and_applied_atomically() {
    for at_leader in [true, false] {
        let mut three = Three::with(1, small_limits());
        three.run(15_000 * MS);
        let leader = leader(&three);
        let before = term(&three);
        let at = if at_leader { leader } else { (leader + 1) % 3 };
        let large = "v".repeat(1_000_000);
        // In one pipeline: each command sees the results of those before it.
        for words in [
            &["SET", "a", "small"][..],
            &["GETSET", "a", &large],
            &["APPEND", "a", "x"],
            &["STRLEN", "a"],
            &["SET", "b", "1"],
            &["GETRANGE", "a", "-2", "-1"],
        ] {
            three.nodes[at].pipeline.push_back(words.iter().map(ToString::to_string).collect());
        }
        three.run(10_000 * MS);
        let expected = "+OK\r\n$5\r\nsmall\r\n:1000001\r\n:1000001\r\n+OK\r\n$2\r\nvx\r\n";
        assert_eq!(three.replies(at), expected);
        assert_eq!(three.ask(at, &["GET", "a"]), format!("$1000001\r\n{large}x\r\n"));
        for node in 0..3 {
            assert_eq!(digest(&three, node), digest(&three, leader));
            assert!(max_sent(&three, node) < A_TURN, "{}", max_sent(&three, node));
        }
        assert_eq!(term(&three), before, "there was no election");
    }
}

#[test]
fn a_large_command_is_applied_at_most_once_if_the_leader_dies() {
    for after in [1, 5, 20, 60, 200] {
        let mut three = Three::with(1, small_limits());
        three.sync_takes = MS;
        three.run(15_000 * MS);
        let old = leader(&three);
        let other = (old + 1) % 3;
        assert_eq!(three.ask(other, &["SET", "a", "x"]), "+OK\r\n");
        // The client is connected to another node, which forwards the command again to the next
        // leader.
        three.command(other, &["APPEND", "a", &"v".repeat(1_000_000)]);
        three.run(after * MS);
        three.stop(old);
        three.run(10_000 * MS);
        assert_eq!(three.replies(other), ":1000001\r\n", "after {after} ms");
        three.start(old);
        three.run(10_000 * MS);
        let leads = |node: &&crate::three_nodes::three::Node| {
            node.engine.view(PartitionId(1)).is_some_and(|view| view.role == Role::Leader)
        };
        assert_eq!(three.nodes.iter().filter(leads).count(), 1);
        assert_eq!(digest(&three, old), digest(&three, other));
        assert_eq!(three.ask(old, &["STRLEN", "a"]), ":1000001\r\n");
    }
}

/// Restarts a follower that needs a snapshot of every partition. The leaders then have nothing else
/// to send.
fn restart_without_log(three: &mut Three) -> usize {
    three.run(15_000 * MS);
    let leader = leader(three);
    let away = (leader + 1) % 3;
    three.stop(away);
    three.outgrow_log(leader, 400, 1_000);
    three.nodes.iter_mut().for_each(|node| node.sent.clear());
    three.start(away);
    leader
}

#[test]
fn a_turn_copies_a_chunk_however_many_partitions_need_a_snapshot() {
    let limits = Limits { log_bytes: 4 << 10, ..small_limits() };
    let mut three = Three::with(16, limits);
    let leader = restart_without_log(&mut three);
    three.run(5_000 * MS);
    let sent: usize = three.nodes[leader].sent.iter().map(|(_, bytes)| bytes.len()).sum();
    assert!(sent > 200_000, "{sent} bytes of snapshots");
    assert!(max_sent(&three, leader) < 6 << 10, "{}", max_sent(&three, leader));
}

#[test]
fn a_turn_writes_a_chunk_however_many_partitions_make_a_snapshot() {
    let limits = Limits { segment_bytes: 16 << 10, wal_bytes: 256 << 10, ..small_limits() };
    let mut three = Three::with(16, limits);
    three.run(15_000 * MS);
    for number in 0..600 {
        let key = format!("key{}", number % 100);
        assert_eq!(three.ask(0, &["SET", &key, &"x".repeat(1_000)]), "+OK\r\n");
    }
    three.run(5_000 * MS);
    let made = |event: &&Event| matches!(event, Event::SnapshotMade { .. });
    assert!(three.nodes[0].events.iter().filter(made).count() >= 16);
    let max = three.nodes[0].max_snapshots;
    assert!((1 << 10..6 << 10).contains(&max), "{max} bytes");
}

#[test]
fn a_snapshot_waits_for_the_follower() {
    let limits = Limits { log_bytes: 4 << 10, ..small_limits() };
    let mut three = Three::with(1, limits);
    let leader = restart_without_log(&mut three);
    three.nodes[leader].misses = Some("InstallSnapshotReply(");
    three.run(200 * MS);
    let sent: usize = three.nodes[leader].sent.iter().map(|(_, bytes)| bytes.len()).sum();
    assert!((8 << 10..16 << 10).contains(&sent), "{sent} bytes");
}

#[test]
fn a_large_write_may_take_longer_than_a_small_one() {
    let mut three = Three::new(1);
    three.run(15_000 * MS);
    let leader = leader(&three);
    three.sync_takes = 1_010 * MS;
    let stalled = |event: &Event| matches!(event, Event::DiskStalled { stalled: true });
    for (bytes, stalls) in [(900_000, false), (9, true)] {
        three.nodes[leader].events.clear();
        three.command(leader, &["SET", "key", &"x".repeat(bytes)]);
        three.run(1_100 * MS);
        assert_eq!(three.nodes[leader].events.iter().any(stalled), stalls, "{bytes} bytes");
        three.run(5_000 * MS);
    }
}

#[test]
fn a_command_behind_many_bytes_is_not_repeated_early() {
    for (unsent, repeated) in [(0, true), (100 << 20, false)] {
        let mut three = Three::with(1, Limits { peer_bytes: 1 << 30, ..Limits::default() });
        three.run(15_000 * MS);
        let leader = leader(&three);
        let at = (leader + 1) % 3;
        three.nodes[at].unsent = unsent;
        three.nodes[leader].misses = Some("Forward(");
        three.run(100 * MS);
        three.nodes[at].sent.clear();
        three.command(at, &["SET", "a", "1"]);
        three.run(4_000 * MS);
        let frames = three.nodes[at].sent.iter().flat_map(|(_, bytes)| describe_frames(bytes));
        let forwards = frames.filter(|frame| frame.starts_with("Forward(")).count();
        assert!(forwards > 0, "the leader is another node");
        assert_eq!(forwards > 1, repeated, "{unsent} unsent bytes: sent {forwards} times");
    }
}

#[test]
fn the_cached_replies_of_a_snapshot_are_sent_in_chunks() {
    let mut three = Three::with_founders(3, 1, Limits { log_bytes: 4096, ..Limits::default() }, 3);
    three.run(15_000 * MS);
    let leader = leader(&three);
    let sender = (leader + 1) % 3;
    let away = (leader + 2) % 3;
    three.stop(away);
    three.run(2_000 * MS);
    assert_eq!(three.ask(leader, &["SET", "k", &"x".repeat(1 << 20)]), "+OK\r\n");
    assert!(three.ask(sender, &["GETDEL", "k"]).len() > 1 << 20);
    three.nodes[leader].sent.clear();
    three.start(away);
    three.run(1_000 * MS);
    let view = three.nodes[away].engine.view(PartitionId(1)).expect("it has all partitions");
    assert!(view.reply_bytes() > 1 << 20);
    assert!(
        three.nodes[away].events.iter().any(|it| matches!(it, Event::SnapshotInstalled { .. }))
    );
    assert!(max_sent(&three, leader) < 256 << 10, "{}", max_sent(&three, leader));
}
