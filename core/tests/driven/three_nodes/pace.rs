//! Background work between regions takes few round trips, and no long turn.

use std::cell::Cell;

use driftless_core::config::Limits;
use driftless_core::headroom::{Capacity, Policy, Usage};
use driftless_core::placement::KeyspaceSet;
use driftless_core::store::{Store, Version};
use driftless_core::{Key, Keyspace, PartitionId, WallTime};

use crate::three_nodes::three::{MS, Node, Three};

const ROUND_TRIP: u64 = 70 * MS;
const MB: usize = 1 << 20;
/// The keys of [`fill_large`]: 8 MB, or about 130 chunks.
const LARGE_KEYS: usize = 4_000;

/// Lets the leaders of a cluster settle, and moves its nodes apart. Returns the place of a leader.
fn spread(three: &mut Three) -> usize {
    three.run(12_000 * MS);
    three.latency = ROUND_TRIP / 2;
    three.run(1_000 * MS);
    three.nodes.iter().position(Node::leads).expect("one leads")
}

/// Queues writes of the keys with these numbers. `rest` is the value and the options.
fn send(
    three: &mut Three,
    at: usize,
    prefix: &str,
    numbers: std::ops::Range<usize>,
    rest: &[&str],
) {
    for number in numbers {
        let key = format!("{prefix}:{number}");
        let words = ["SET", &key].into_iter().chain(rest.iter().copied()).map(String::from);
        three.nodes[at].pipeline.push_back(words.collect());
    }
    three.turn(at, |_| ());
}

fn fill(three: &mut Three, at: usize, prefix: &str, count: usize, rest: &[&str]) {
    send(three, at, prefix, 0..count, rest);
    three.run_while(10_000 * MS, |it| !it.nodes[at].pipeline.is_empty());
    three.run(1_000 * MS);
    assert_eq!(three.replies(at).matches("+OK").count(), count);
}

fn fill_large(three: &mut Three, at: usize) {
    fill(three, at, "key", LARGE_KEYS, &[&"v".repeat(2_000)]);
}

fn limit_memory(three: &mut Three, bytes: usize, policy: Policy) {
    let capacity =
        Capacity { memory: bytes as u64, policy, disk: u64::MAX, elsewhere: Usage::default() };
    (0..3).for_each(|at| three.turn(at, |turn| turn.capacity(capacity)));
}

/// The progress of some work.
#[derive(Debug)]
struct Progress {
    /// From its first step to its last.
    round_trips: u64,
    max_in_a_turn: u64,
}

/// Runs until a count has reached its goal.
fn follow(three: &mut Three, goal: u64, count: impl Fn(&Three) -> u64) -> Progress {
    let last = Cell::new(count(three));
    let max = Cell::new(0);
    let begun = Cell::new(None);
    three.run_while(60_000 * MS, |three| {
        let step = count(three).saturating_sub(last.replace(count(three)));
        max.set(max.get().max(step));
        begun.set(begun.get().or((step > 0).then_some(three.now)));
        last.get() < goal
    });
    assert!(last.get() >= goal, "{} of {goal}", last.get());
    let took = three.now - begun.get().expect("it has made a step");
    Progress { round_trips: took.div_ceil(ROUND_TRIP), max_in_a_turn: max.get() }
}

#[test]
fn a_backlog_of_expired_keys_takes_few_commits_and_many_turns() {
    let mut three = Three::new(1);
    let leader = spread(&mut three);
    let deadline = (1_700_000_000_000 + three.now / MS + 3_000).to_string();
    fill(&mut three, leader, "key", 20_000, &["v", "PXAT", &deadline]);
    let progress = follow(&mut three, 20_000, |it| it.nodes[leader].engine.counts().expired);
    assert!(progress.round_trips <= 4 && progress.max_in_a_turn <= 512, "{progress:?}");
}

#[test]
fn the_expired_fields_of_one_hash_take_few_commits() {
    let mut three = Three::new(1);
    let leader = spread(&mut three);
    let fields: Vec<String> = (0..10_000).map(|number| number.to_string()).collect();
    let mut words = vec!["HSETEX", "hash", "PX", "3000", "FIELDS", "10000"];
    words.extend(fields.iter().flat_map(|field| [field.as_str(), "v"]));
    assert_eq!(three.ask(leader, &words), ":1\r\n");
    three.run(1_000 * MS + 4 * ROUND_TRIP);
    let view = three.nodes[leader].engine.view(PartitionId(1)).unwrap();
    assert_eq!(view.store().len(Keyspace(0)), 0);
}

#[test]
fn keys_that_expire_at_once_evict_no_others() {
    let mut three = Three::new(1);
    let leader = spread(&mut three);
    limit_memory(&mut three, 2 * MB, Policy::AllKeysLru);
    fill(&mut three, leader, "profile", 1_000, &["v"]);
    for batch in 0..20 {
        let numbers = 1_000 * batch..1_000 * (batch + 1);
        send(&mut three, leader, "session", numbers, &[&"v".repeat(200), "PX", "20"]);
        three.run(ROUND_TRIP);
    }
    three.run(4 * ROUND_TRIP);
    let counts = three.nodes[leader].engine.counts();
    assert_eq!((counts.expired, counts.evicted), (20_000, 0));
}

#[test]
fn a_large_excess_is_evicted_in_few_commits_and_many_turns() {
    for policy in [Policy::AllKeysLru, Policy::VolatileTtl] {
        let mut three = Three::new(1);
        let leader = spread(&mut three);
        fill(&mut three, leader, "key", 20_000, &[&"v".repeat(100), "EX", "3600"]);
        limit_memory(&mut three, MB, policy);
        let progress = follow(&mut three, 13_000, |it| it.nodes[leader].engine.counts().evicted);
        assert!(progress.round_trips <= 10 && progress.max_in_a_turn <= 512, "{progress:?}");
        three.run(2_000 * MS);
        let kept = three.nodes[leader].engine.usage().data as usize;
        assert!((MB / 2..MB).contains(&kept), "{policy:?} keeps {kept} bytes");
    }
}

/// The keys in the new partitions of a resharding from one partition to two.
fn copied(three: &Three, at: usize) -> u64 {
    let view = |id| three.nodes[at].engine.view(PartitionId(id));
    [2, 3].into_iter().filter_map(view).map(|view| view.store().len(Keyspace(0))).sum()
}

#[test]
fn a_resharding_has_many_imports_on_their_way() {
    let mut three = Three::new(1);
    let leader = spread(&mut three);
    fill_large(&mut three, leader);
    three.command(leader, &["RING", "SET", "partitions", "2"]);
    let progress = follow(&mut three, LARGE_KEYS as u64, |it| copied(it, leader));
    assert!(progress.round_trips <= 16, "{progress:?}");
    three.run(3_000 * MS);
    three.replies(leader);
    assert_eq!(three.ask(leader, &["DBSIZE"]), format!(":{LARGE_KEYS}\r\n"));
}

#[test]
fn a_flush_reaches_the_new_partitions_in_few_round_trips() {
    const KEYS: u64 = 60_000;
    let mut three = Three::new(1);
    let leader = spread(&mut three);
    fill(&mut three, leader, "key", KEYS as usize, &["v"]);
    three.command(leader, &["RING", "SET", "partitions", "2"]);
    follow(&mut three, KEYS - 10_000, |it| copied(it, leader));
    three.command(leader, &["FLUSHALL"]);
    three.run_while(5_000 * MS, |it| copied(it, leader) < KEYS - 5_000);
    let progress = follow(&mut three, KEYS, |it| KEYS - copied(it, leader));
    assert!(progress.round_trips <= 12, "{progress:?}");
}

/// Reads a backup through a follower, which hears nothing for a while after some pages. Returns the
/// round trips.
fn back_up(deaf_after: Option<usize>) -> u64 {
    let mut three = Three::new(1);
    let leader = spread(&mut three);
    let follower = (leader + 1) % 3;
    fill_large(&mut three, leader);
    assert!(three.ask(follower, &["BACKUP", "BEGIN"]).contains(&format!(":{LARGE_KEYS}\r\n")));
    let mut store = Store::new(0);
    let begun = three.now;
    for page in 0.. {
        if deaf_after == Some(page) {
            three.nodes[follower].misses = Some("QueryReply(");
            three.run(2 * ROUND_TRIP);
            three.nodes[follower].misses = None;
        }
        three.command(follower, &["BACKUP", "NEXT"]);
        let mut reply = three.reply_bytes(follower);
        while reply.is_empty() {
            three.run(MS);
            reply = three.reply_bytes(follower);
        }
        if reply == b"$-1\r\n" {
            break;
        }
        // An array of two numbers and the chunk.
        let chunk = reply.splitn(5, |byte| *byte == b'\n').nth(4).expect("the backup goes on");
        store.load_chunk(&chunk[..chunk.len() - 2]).expect("it is a page");
    }
    assert_eq!(store.len(Keyspace(0)), LARGE_KEYS as u64);
    (three.now - begun).div_ceil(ROUND_TRIP)
}

#[test]
fn a_backup_through_a_follower_has_many_pages_on_their_way() {
    let round_trips = [None, Some(20)].map(back_up);
    assert!(round_trips[0] <= 8 && round_trips[1] <= 16, "{round_trips:?}");
}

#[test]
fn an_empty_eventual_replica_is_filled_in_few_round_trips() {
    let mut three = Three::with_eventual(1, Limits::default(), 3, KeyspaceSet(1));
    spread(&mut three);
    fill_large(&mut three, 0);
    three.stop(2);
    three.start_from(2, <_>::default());
    let added = |it: &Three| it.nodes[2].engine.counts().eventual.added;
    let progress = follow(&mut three, LARGE_KEYS as u64, added);
    // A chunk has 32 of these keys.
    assert!(progress.round_trips <= 14 && progress.max_in_a_turn <= 70, "{progress:?}");
    three.run(2_000 * MS);
    let digest = |at: usize| three.nodes[at].engine.eventual_views().next().unwrap().crdt.digest();
    assert_eq!(digest(2), digest(0));
}

#[test]
fn the_deadlines_of_a_dropped_store_are_freed_in_steps() {
    const KEYS: u64 = 20_000;
    let drops: [fn(&mut Store); 2] =
        [|it| it.clear(None, Version(2)), |it| it.replace(Store::new(0))];
    for drop_keys in drops {
        let mut store = Store::new(0);
        for number in 0..KEYS {
            let key = Key { keyspace: Keyspace(0), name: &number.to_le_bytes() };
            store.set(key, b"v", Some(WallTime(number)), Version(1));
        }
        drop_keys(&mut store);
        let steps = std::iter::from_fn(|| store.has_waste().then(|| store.free(1))).count() as u64;
        assert!((KEYS / 16..KEYS / 8).contains(&steps), "{steps} steps");
    }
}
