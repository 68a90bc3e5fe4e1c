//! Writes in flight, logs, snapshots and anti-entropy stay below the hard limit of memory.

use driftless_core::budget::{Budget, Holder};
use driftless_core::command::connection::Buffered;
use driftless_core::config::Limits;
use driftless_core::headroom::{Capacity, Policy, Usage};
use driftless_core::placement::KeyspaceSet;
use driftless_core::{ClientId, Event, PartitionId};

use crate::three_nodes::three::{MS, Node, Three};

const MB: usize = 1 << 20;
const MAXMEMORY: usize = 12 * MB;
const HARD_LIMIT: usize = 20 * MB;
const VALUE: usize = MB / 2;
const COPIES: &str = "return redis.call('COPY', KEYS[1], KEYS[2])";

fn start(partitions: u32, eventual: u16) -> Three {
    let limits = Limits { result_bytes: MB, command_bytes: MB, ..Limits::default() };
    let mut three = Three::with_eventual(partitions, limits, 3, KeyspaceSet(eventual));
    let shares = [(Holder::Keys, MAXMEMORY), (Holder::Log, MB), (Holder::Snapshots, MB)];
    let share = |budget: Budget, (holder, bytes)| budget.with_share(holder, bytes);
    three.budget = shares.into_iter().fold(Budget::of_process(8 << 30), share);
    (0..3).for_each(|at| restart(&mut three, at));
    three.run(3_000 * MS);
    three
}

fn restart(three: &mut Three, at: usize) {
    three.start(at);
    set_maxmemory(three, at, MAXMEMORY);
}

fn set_maxmemory(three: &mut Three, at: usize, bytes: usize) {
    let memory = bytes as u64;
    let policy = Policy::NoEviction;
    let elsewhere = Usage::default();
    three.turn(at, |turn| turn.capacity(Capacity { memory, policy, disk: u64::MAX, elsewhere }));
}

fn used(three: &Three, at: usize) -> usize {
    three.nodes[at].engine.usage().data as usize
}

fn leader(three: &Three) -> usize {
    three.nodes.iter().position(Node::leads).expect("one leads")
}

/// Stores `count` large values.
fn fill(three: &mut Three, at: usize, count: usize) {
    for number in 0..count {
        three.command(at, &["SET", &format!("{at}:{number}"), &"x".repeat(VALUE)]);
        three.run(20 * MS);
    }
    three.run(1_000 * MS);
    assert_eq!(three.replies(at), "+OK\r\n".repeat(count));
}

fn assert_equal(three: &Three, partitions: u32) {
    for id in (1..=partitions).map(PartitionId) {
        let digests = [0, 1, 2].map(|at| three.nodes[at].engine.view(id).unwrap().digest);
        assert_eq!(digests, [digests[0]; 3]);
    }
}

#[test]
fn writes_in_flight_get_oom_on_all_replicas_alike() {
    for (partitions, kind) in [(1, "script"), (1, "copy"), (16, "transaction")] {
        let mut three = start(partitions, 0);
        let keys = |number| {
            [format!("{{{}}}", number % partitions), format!("{{{}}}{number}", number % partitions)]
        };
        for number in 0..partitions {
            three.command(0, &["SETRANGE", &keys(number)[0], &VALUE.to_string(), "x"]);
            three.run(20 * MS);
        }
        three.run(2_000 * MS);
        for number in 1..=90 {
            let at = number as usize % 3;
            let client = ClientId(number);
            let [from, to] = keys(number);
            three.turn(at, |turn| turn.client_opened(client));
            let copy = ["COPY", &from, &to];
            let script = ["EVAL", COPIES, "2", &from, &to];
            let commands: &[&[&str]] = match kind {
                "script" => &[&script],
                "copy" => &[&copy],
                _ => &[&["MULTI"], &copy, &["EXEC"]],
            };
            for words in commands {
                three.request(at, client, words);
            }
        }
        three.run(2_000 * MS);
        let replies = [0, 1, 2].map(|at| three.replies(at)).concat();
        let [copied, refused] = [":1\r\n", "OOM "].map(|reply| replies.matches(reply).count());
        assert_eq!(copied + refused, 90, "{replies}");
        assert!((MAXMEMORY..HARD_LIMIT + MB).contains(&used(&three, 0)), "{kind}: {copied} copies");
        restart(&mut three, 2);
        three.run(2_000 * MS);
        assert_equal(&three, partitions);
        assert_eq!(three.ask(0, &["DBSIZE"]), format!(":{}\r\n", copied + partitions as usize));
        assert_eq!(
            three.ask(0, &["EVAL", "return redis.call('DEL', KEYS[1])", "1", "{0}"]),
            ":1\r\n"
        );
    }
}

#[test]
fn a_transaction_beyond_its_quota_changes_nothing() {
    let mut three = start(1, 0);
    let at = leader(&three);
    fill(&mut three, at, 1);
    three.sync_takes = 10 * MS;
    for number in 1..=60 {
        let client = ClientId(number);
        let from = format!("{at}:0");
        let to = number.to_string();
        three.turn(at, |turn| turn.client_opened(client));
        for words in [&["MULTI"][..], &["INCR", "count"], &["COPY", &from, &to], &["EXEC"]] {
            three.request(at, client, words);
        }
    }
    three.run(2_000 * MS);
    let copies = 60 - three.replies(at).matches("-EXECABORT").count();
    assert!((10..60).contains(&copies), "{copies} copies");
    assert_eq!(three.ask(at, &["GET", "count"]), format!("$2\r\n{copies}\r\n"));
    assert_eq!(three.ask(at, &["DBSIZE"]), format!(":{}\r\n", copies + 2));
    assert_equal(&three, 1);
}

#[test]
fn the_heap_of_a_script_follows_the_result_limit() {
    let mut three = start(1, 0);
    for first in ["", "redis.call('SET', 'k', 1)"] {
        let reply = three.ask(0, &["EVAL", &format!("{first} return #('x'):rep(4e7)"), "1", "k"]);
        assert!(reply.starts_with("-ERR the script needed more than 32 MB"), "{reply}");
    }
    assert_equal(&three, 1);
}

#[test]
fn a_call_builds_no_reply_that_the_heap_of_its_script_could_not_take() {
    let mut three = start(1, 0);
    assert_eq!(three.ask(0, &["SET", "k", &"x".repeat(VALUE)]), "+OK\r\n");
    let count = (40 << 20) / VALUE;
    let call = format!(
        "local keys = {{}} for at = 1, {count} do keys[at] = 'k' end \
         return redis.pcall('MGET', unpack(keys))"
    );
    for first in ["", "redis.call('SET', 'other', 1)"] {
        let reply = three.ask(0, &["EVAL", &format!("{first} {call}"), "1", "k"]);
        assert_eq!(reply, "-ERR the answer would have more than 32 MB\r\n");
    }
    assert_equal(&three, 1);
}

#[test]
fn the_writers_of_a_leader_leave_room_in_its_log_for_other_nodes() {
    let mut three = start(1, 0);
    let first = leader(&three);
    let other = (leader(&three) + 1) % 3;
    three.sync_takes = 100 * MS;
    (0..80).for_each(|_| three.command(first, &["SET", "k", &"x".repeat(VALUE)]));
    three.run(150 * MS);
    three.command(other, &["SET", "small", "1"]);
    three.run(1_000 * MS);
    assert!(!three.nodes[first].pipeline.is_empty(), "the leader is still busy");
    assert_eq!(three.replies(other), "+OK\r\n");
}

#[test]
fn reads_that_wait_at_the_leader_do_not_hold_up_their_node() {
    let mut three = start(1, 0);
    let other = (leader(&three) + 1) % 3;
    let members: Vec<_> = (0..21_000).map(|member| member.to_string()).collect();
    let add: Vec<_> =
        ["SADD", "set"].into_iter().chain(members.iter().map(String::as_str)).collect();
    assert_eq!(three.ask(other, &add), ":21000\r\n");
    three.work_takes = 60_000 * MS;
    for client in (1..=200).map(ClientId) {
        three.turn(other, |turn| turn.client_opened(client));
        three.request(other, client, &["SMEMBERS", "set"]);
    }
    assert_eq!(three.ask(other, &["SET", "small", "1"]), "+OK\r\n");
}

#[test]
fn forwarded_commands_wait_for_room_in_their_link() {
    let mut three = start(1, 0);
    let other = (leader(&three) + 1) % 3;
    three.nodes[other].unsent = 64 * MB;
    three.run(500 * MS);
    three.command(other, &["SET", "k", &"x".repeat(VALUE)]);
    assert_eq!(three.nodes[other].engine.unsent_bytes(), 0);
    assert!(three.nodes[other].sent.iter().all(|(_, bytes)| bytes.len() < 10_000));
    three.nodes[other].unsent = 0;
    three.run(500 * MS);
    assert_eq!(three.replies(other), "+OK\r\n");
}

#[test]
fn a_queue_of_long_writes_is_not_sent_again_for_each_of_them() {
    let mut three = start(1, 0);
    let other = (leader(&three) + 1) % 3;
    three.sync_takes = 5 * MS;
    (0..30).for_each(|_| three.command(other, &["SET", "k", &"x".repeat(VALUE)]));
    three.run(3_000 * MS);
    assert_eq!(three.replies(other), "+OK\r\n".repeat(30));
    let sent: usize = three.nodes[other].sent.iter().map(|(_, bytes)| bytes.len()).sum();
    assert!(sent < 3 * 30 * VALUE, "{sent} bytes");
}

#[test]
fn an_evicted_client_learns_that_its_open_write_may_be_applied() {
    let mut three = start(1, 0);
    three.sync_takes = 5_000 * MS;
    three.command(0, &["INCR", "k"]);
    three.command(0, &["CLIENT", "SETNAME", &"x".repeat(VALUE)]);
    three.turn(0, |turn| turn.client_opened(ClientId(1)));
    three.request(0, ClientId(1), &["CONFIG", "SET", "maxmemory-clients", "100kb"]);
    three.run(1_000 * MS);
    assert_eq!(three.nodes[0].closed, [ClientId(0)]);
    assert_eq!(three.replies_to(0, ClientId(0)).matches("-UNKNOWN").count(), 2);
}

/// Gives the clients of a node 1 MB, and opens two more of them.
fn crowd(three: &mut Three, at: usize) -> [ClientId; 2] {
    three.command(at, &["CONFIG", "SET", "maxmemory-clients", "1mb"]);
    three.run(1_000 * MS);
    three.replies(at);
    [1, 2].map(|id| {
        three.turn(at, |turn| turn.client_opened(ClientId(id)));
        ClientId(id)
    })
}

fn leave_unread(three: &mut Three, at: usize, client: ClientId, bytes: usize) {
    let buffered = Buffered { output: bytes, output_capacity: bytes, ..Buffered::default() };
    three.turn(at, |turn| turn.client_buffered(client, buffered));
}

#[test]
fn a_modest_client_gets_a_small_reply_while_others_fill_the_share() {
    let mut three = start(1, 0);
    let value = "x".repeat(2_000);
    let full = leader(&three);
    three.command(full, &["SET", "k", &value]);
    let [slow, _] = crowd(&mut three, full);
    leave_unread(&mut three, full, slow, MB + VALUE);
    three.run(1_000 * MS);
    for at in 0..3 {
        three.command(at, &["GET", "k"]);
        three.run(100 * MS);
        assert_eq!(three.replies(at), format!("$2000\r\n{value}\r\n"));
    }
    assert_eq!(three.nodes[full].closed, []);
}

#[test]
fn a_busy_reader_does_not_shield_a_transaction_that_fills_the_share() {
    let mut three = start(1, 0);
    let [reader, hoarder] = crowd(&mut three, 0);
    three.request(0, hoarder, &["MULTI"]);
    three.request(0, hoarder, &["SET", "k", &"x".repeat(MB / 5 * 4)]);
    three.run(1_000 * MS);
    assert_eq!(three.nodes[0].closed, []);
    three.command(0, &["SET", "k", &"x".repeat(50_000)]);
    for bytes in [MB / 8, 0].repeat(10) {
        leave_unread(&mut three, 0, reader, bytes);
        three.run(100 * MS);
    }
    assert_eq!(three.nodes[0].closed, [hoarder]);
    assert_eq!(three.replies_to(0, ClientId(0)), "+OK\r\n");
}

#[test]
fn small_scripts_stay_pipelined_and_large_ones_wait_for_their_quota() {
    let mut three = start(1, 0);
    fill(&mut three, 0, 1);
    three.sync_takes = 10 * MS;
    let large = "return redis.call('COPY', KEYS[1], KEYS[2], 'REPLACE')";
    for (script, millis) in [("return redis.call('SETBIT', KEYS[2], 0, 1)", 100), (large, 900)] {
        let words = ["EVAL", script, "2", "0:0", "k"];
        three.command(0, &words);
        three.run(100 * MS);
        three.replies(0);
        (0..100).for_each(|_| three.command(0, &words));
        three.run(millis * MS);
        assert_eq!(three.replies(0).matches(":1\r\n").count(), 100, "{script}");
    }
}

#[test]
fn the_logs_of_all_partitions_have_one_share() {
    let mut three = start(16, 0);
    fill(&mut three, 0, 16);
    for node in &three.nodes {
        let logs = (0..=16).map(|id| node.engine.view(PartitionId(id)).unwrap().log_bytes as usize);
        assert_eq!(logs.sum::<usize>(), node.engine.accounts().held(Holder::Log));
        assert!(node.engine.accounts().held(Holder::Log) <= MB);
    }
}

#[test]
fn a_full_follower_drops_its_keys_for_a_snapshot_and_survives_a_failover() {
    let mut three = start(1, 0);
    let first = leader(&three);
    let away = (leader(&three) + 1) % 3;
    fill(&mut three, first, 23);
    three.stop(away);
    three.run(2_000 * MS);
    (0..4).for_each(|_| fill(&mut three, first, 23));
    three.go_on(away);
    three.sync_takes = 10 * MS;
    three.run_while(10_000 * MS, |three| used(three, away) > MB);
    assert!(used(&three, away) < MB, "it has kept two copies");
    three.stop(first);
    three.run(5_000 * MS);
    assert_eq!(three.ask(away, &["DBSIZE"]), ":23\r\n");
    three.go_on(first);
    three.run(2_000 * MS);
    assert_equal(&three, 1);
    assert!(!three.nodes[away].events.iter().any(|event| matches!(event, Event::Corrupt { .. })));
}

#[test]
fn full_eventual_replicas_exchange_deletes_and_converge_once_there_is_memory() {
    let mut three = start(1, 1);
    assert_eq!(three.ask(0, &["MSET", "early", "1", "late", "1"]), "+OK\r\n");
    for at in 0..3 {
        (0..3).for_each(|other| three.stop(other));
        three.go_on(at);
        three.run(4_000 * MS);
        fill(&mut three, at, 16);
    }
    assert_eq!(three.ask(2, &["DEL", "early"]), ":1\r\n");
    (0..3).for_each(|at| three.go_on(at));
    three.run(15_000 * MS);
    assert_eq!(three.ask(2, &["DEL", "late"]), ":1\r\n");
    for at in 0..3 {
        assert!(used(&three, at) < HARD_LIMIT + MB, "{} bytes", used(&three, at));
        assert_eq!(three.ask(at, &["EXISTS", "early", "late"]), ":0\r\n");
    }
    (0..3).for_each(|at| set_maxmemory(&mut three, at, 40 * MB));
    three.run(15_000 * MS);
    (0..3).for_each(|at| assert_eq!(three.ask(at, &["DBSIZE"]), ":48\r\n"));
}
