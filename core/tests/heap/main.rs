//! Compares the accounts of engines with the real heap, under greedy clients.

mod cluster;
mod large;
mod readers;

use std::alloc::System;
use std::sync::{Mutex, MutexGuard, PoisonError};

use cluster::{Cluster, ITEM, SHARE};
use stats_alloc::{INSTRUMENTED_SYSTEM, StatsAlloc};

#[global_allocator]
static ALLOCATOR: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

/// One test at a time measures the heap.
static HEAP: Mutex<()> = Mutex::new(());

/// The size of the key `large`, and of a reply with it.
const VALUE: usize = 200_000;
const REPLY: usize = "$200000\r\n\r\n".len() + VALUE;
const OK: usize = "+OK\r\n".len();
/// Bytes that a client reads in a millisecond.
const FAST: usize = 1 << 30;
const SLOW: usize = 10_000;

/// The commands of a client by their numbers.
type Commands = fn(usize) -> String;

/// Ways to make a node hold more and more between commands.
const HOARDS: [(&str, Commands); 6] = [
    ("transaction", |at| if at == 0 { "MULTI".into() } else { format!("SET k {at:0500}") }),
    ("keyless", |at| if at == 0 { "MULTI".into() } else { format!("ECHO {at:0500}") }),
    ("watches", |at| format!("WATCH {at:04000}")),
    ("channels", |at| format!("SUBSCRIBE {at:0100}")),
    ("patterns", |at| format!("PSUBSCRIBE {at:0100}")),
    ("blocked", |_| {
        (0..50).fold("BLPOP".into(), |line: String, key| format!("{line} {key}")) + " 0"
    }),
];

fn heap() -> usize {
    let stats = ALLOCATOR.stats();
    stats.bytes_allocated - stats.bytes_deallocated
}

/// A cluster with the key `large` in both kinds of keyspace. Tests take turns with the heap.
fn start() -> (MutexGuard<'static, ()>, Cluster) {
    let turn = HEAP.lock().unwrap_or_else(PoisonError::into_inner);
    let mut cluster = Cluster::new();
    let set = format!("SET large {}", "v".repeat(VALUE));
    cluster.connect((0, FAST), move |at| [&set, "SELECT 1", &set].get(at).map(|it| (*it).into()));
    cluster.run(500);
    cluster.disconnect_all();
    (turn, cluster)
}

/// Runs the cluster. Its heap may grow by what the engine of the clients and their leader may hold.
fn run_within_budget(cluster: &mut Cluster, millis: u64, case: &str) {
    let before = heap();
    cluster.peak = before;
    cluster.max_unread = 0;
    cluster.run(millis);
    let grown = cluster.peak - before;
    let unread = cluster.max_unread;
    assert!(grown <= 2 * (SHARE + ITEM), "{case}: the heap grows by {grown}");
    assert!(unread <= SHARE + ITEM, "{case}: {unread} bytes are unread");
}

#[test]
fn the_accounts_follow_the_heap() {
    let (_turn, mut cluster) = start();
    for (name, command) in HOARDS {
        cluster.run(600);
        let before = heap();
        let accounted_before = cluster.accounted();
        let count = if name == "blocked" { 1 } else { 200 };
        cluster.connect((0, FAST), move |at| (at < count).then(|| command(at)));
        cluster.run(if name == "watches" { 7_000 } else { 1_500 });
        let real = heap() - before;
        let accounted = cluster.accounted() - accounted_before;
        assert!(
            real < 2 * accounted && accounted < 2 * real,
            "{name}: {accounted} stand for {real} bytes"
        );
        cluster.disconnect_all();
        cluster.run(1_000);
        assert_eq!(cluster.accounted(), accounted_before, "{name}");
        assert!(heap() < before + real / 2, "{name}: {} of {real} bytes stay", heap() - before);
    }
}

#[test]
fn hoarders_are_closed_and_a_modest_client_is_served_meanwhile() {
    let (_turn, mut cluster) = start();
    for (name, command) in HOARDS {
        for _ in 0..30 {
            cluster.connect((0, FAST), move |at| (at < 1_000).then(|| command(at)));
        }
        run_within_budget(&mut cluster, 500, name);
        let modest = cluster.connect((0, FAST), |at| (at < 3).then(|| "SET k v".into()));
        cluster.run(300);
        assert_eq!(cluster.clients[&modest].received, 3 * OK, "{name}");
        run_within_budget(&mut cluster, 1_000, name);
        assert!(cluster.clients.values().any(|it| it.is_closed), "{name}");
        assert!(!cluster.clients[&modest].is_closed, "{name}");
        cluster.disconnect_all();
        cluster.run(600);
    }
}

#[test]
fn large_replies_after_small_ones_arrive_at_the_pace_of_their_reader() {
    let (_turn, mut cluster) = start();
    for (place, keyspace) in (0..cluster.places()).map(|it| (it, 0)).chain([(0, 1), (1, 1)]) {
        let reader = cluster.connect((place, SLOW), move |at| match at {
            0 => Some(format!("SELECT {keyspace}")),
            1..=300 => Some("GET missing".into()),
            _ => (at <= 360).then(|| "GET large".into()),
        });
        let case = format!("keyspace {keyspace} at engine {place}");
        run_within_budget(&mut cluster, 3_000, &case);
        assert_eq!(
            cluster.clients[&reader].received,
            OK + 300 * "$-1\r\n".len() + 60 * REPLY,
            "{case}"
        );
    }
}

#[test]
fn a_crowd_of_watchers_stays_within_the_budget() {
    let (_turn, mut cluster) = start();
    cluster.connect((0, FAST), |at| (at < 5).then(|| format!("SET k {}", "v".repeat(VALUE / 4))));
    cluster.run(500);
    for place in 0..cluster.places() {
        let once = |at| (at == 0).then(|| "CHANGES 1 65535".into());
        let crowd: Vec<_> = (0..200).map(|_| cluster.connect((place, FAST), once)).collect();
        let case = format!("engine {place}");
        run_within_budget(&mut cluster, 500, &case);
        let max = crowd.iter().map(|it| cluster.clients[it].received).max();
        assert!(max > Some(VALUE / 4), "{case}: some are served, {max:?}");
        cluster.disconnect_all();
    }
}

#[test]
fn a_crowd_of_scripts_that_only_read_is_served_within_the_budget() {
    let (_turn, mut cluster) = start();
    for result in ["redis.call('GET',KEYS[1])", "string.rep('v',ARGV[1])"] {
        for place in 0..cluster.places() {
            let once =
                move |at| (at == 0).then(|| format!("EVAL_RO return({result}) 1 large {VALUE}"));
            let crowd: Vec<_> = (0..100).map(|_| cluster.connect((place, FAST), once)).collect();
            let case = format!("{result} at engine {place}");
            run_within_budget(&mut cluster, 2_000, &case);
            for client in crowd.iter().map(|it| &cluster.clients[it]) {
                assert_eq!((client.received, client.is_closed), (REPLY, false), "{case}");
            }
            cluster.disconnect_all();
        }
    }
}

#[test]
fn clients_that_never_read_make_way_for_one_that_does() {
    let (_turn, mut cluster) = start();
    for place in 0..cluster.places() {
        for _ in 0..20 {
            cluster.connect((place, 0), |at| (at < 3).then(|| "GET large".into()));
        }
        let case = format!("engine {place}");
        run_within_budget(&mut cluster, 300, &case);
        let modest = cluster.connect((place, FAST), |at| (at < 1).then(|| "STRLEN large".into()));
        let reader = cluster.connect((place, FAST), |at| (at < 1).then(|| "GET large".into()));
        cluster.run(100);
        assert_eq!(cluster.clients[&modest].received, ":200000\r\n".len(), "{case}");
        run_within_budget(&mut cluster, 15_000, &case);
        assert_eq!(cluster.clients[&reader].received, REPLY, "{case}");
        cluster.disconnect_all();
        cluster.run(600);
    }
}

#[test]
fn large_replies_to_writes_arrive_at_the_pace_of_their_reader() {
    let (_turn, mut cluster) = start();
    for (place, keyspace) in [(0, 0), (1, 0), (3, 0), (4, 0), (0, 1), (1, 1)] {
        let reader = cluster.connect((place, SLOW), move |at| match at {
            0 => Some(format!("SELECT {keyspace}")),
            1..=300 => Some("GETEX missing".into()),
            _ if keyspace == 1 => (at <= 360).then(|| "GETEX large".into()),
            // A change would begin a chunk of each replica's history, which is another holder.
            _ => (at <= 360).then(|| "GETEX large PERSIST".into()),
        });
        let case = format!("keyspace {keyspace} at engine {place}");
        run_within_budget(&mut cluster, 3_000, &case);
        let client = &cluster.clients[&reader];
        let all = OK + 300 * "$-1\r\n".len() + 60 * REPLY;
        assert_eq!((client.received, client.is_closed), (all, false), "{case}");
    }
}

#[test]
fn large_replies_to_scripts_arrive_at_the_pace_of_their_reader() {
    // Its reply depends on a key that it changes, on the time, and on a key that it does not name.
    const SCRIPT: &str = "return{redis.call('INCR',KEYS[1]),redis.call('TIME')[2]%10,\
                          redis.call('PUBLISH','c','m'),redis.call('GET',ARGV[1])}";
    let (_turn, mut cluster) = start();
    for (place, is_in_multi) in [(0, false), (3, true), (4, true)] {
        let reader = cluster.connect((place, SLOW), move |at| {
            let key = if at <= 300 { "missing" } else { "large" };
            match (at, at % 3) {
                (0, _) => Some("SET count 1000".into()),
                (391.., _) => None,
                (_, 1) if is_in_multi => Some("MULTI".into()),
                (_, 0) if is_in_multi => Some("EXEC".into()),
                _ => Some(format!("EVAL {SCRIPT} 1 count {key}")),
            }
        });
        cluster.max_unread = 0;
        cluster.run(4_000);
        let client = &cluster.clients[&reader];
        let large = if is_in_multi { 30 } else { 90 };
        assert_eq!((client.received / REPLY, client.is_closed), (large, false), "engine {place}");
        assert!(cluster.max_unread <= SHARE + ITEM, "engine {place}: {}", cluster.max_unread);
    }
}

#[test]
fn a_leader_does_not_send_the_replies_of_clients_that_have_left() {
    let (_turn, mut cluster) = start();
    for place in 0..cluster.places() {
        for _ in 0..10 {
            cluster.connect((place, 0), |at| (at < 16).then(|| "GET large".into()));
        }
        cluster.run(500);
        cluster.disconnect_all();
        cluster.traffic = 0;
        cluster.run(1_500);
        assert!(cluster.traffic < 30 * REPLY, "engine {place}: {} bytes", cluster.traffic);
    }
}

#[test]
fn the_parts_of_a_large_write_are_copied_only_once_all_are_committed() {
    const BYTES: usize = 8 << 20;
    let (_turn, mut cluster) = start();
    let before = heap();
    let set = |at| (at < 1).then(|| format!("SET huge {}", "v".repeat(BYTES)));
    let writer = cluster.connect((0, FAST), set);
    cluster.traffic = 0;
    while cluster.traffic < 3 * BYTES / 2 {
        cluster.run(5);
    }
    // The request, the batch, and most of it in three logs.
    let grown = heap() - before;
    assert!(grown < 5 * BYTES, "the heap has grown by {grown}");
    cluster.run(2_000);
    assert_eq!(cluster.clients[&writer].received, OK);
}
