//! Eventual keyspaces: commands, levels, stand-ins, and the bytes of anti-entropy.

use driftless_core::config::Limits;
use driftless_core::engine::{frames, kind_of_frame};
use driftless_core::placement::KeyspaceSet;
use driftless_core::{ClientId, Event, NodeId, PartitionId};

use crate::three_nodes::three::{MS, Three};

const LOST: &str = "-UNKNOWN The outcome of the command is lost: it may be applied";
const NO_REPLICA: &str = "-CLUSTERDOWN No replica of the partition is reachable; nothing was done";

/// Three nodes on which the keyspaces 0 and 2 are eventual.
fn start(partitions: u32, factor: usize, limits: Limits) -> Three {
    let mut three = Three::with_eventual(partitions, limits, factor, KeyspaceSet(0b101));
    three.run(3_000 * MS);
    three
}

/// Sends commands in one pipeline, and returns their replies in one line.
fn ask(three: &mut Three, at: usize, commands: &str) -> String {
    for command in commands.split("; ") {
        three.command(at, &command.split(' ').collect::<Vec<_>>());
    }
    three.run(2_000 * MS);
    three.replies(at).trim_end().replace("\r\n", " ")
}

fn digests(three: &Three, at: usize) -> Vec<(PartitionId, u64)> {
    three.nodes[at].engine.eventual_views().map(|it| (it.partition, it.crdt.digest())).collect()
}

/// The number and the bytes of the frames of some kinds that were sent since the last call.
fn sent(three: &mut Three, kinds: &[&str]) -> (usize, usize) {
    let all: Vec<_> = three.nodes.iter_mut().flat_map(|node| node.sent.drain(..)).collect();
    let frames = all.iter().flat_map(|(_, bytes)| frames(bytes));
    let wanted = frames.filter(|frame| kinds.contains(&kind_of_frame(frame).as_str()));
    wanted.fold((0, 0), |(count, bytes), frame| (count + 1, bytes + frame.len()))
}

/// The place of the node that has no replica of the only partition, with two copies.
fn outsider(three: &Three) -> usize {
    (0..3).find(|at| digests(three, *at).is_empty()).unwrap()
}

#[test]
fn every_node_serves_every_eventual_key() {
    for (partitions, factor) in [(1, 3), (16, 3), (16, 1)] {
        let mut three = start(partitions, factor, Limits::default());
        assert_eq!(ask(&mut three, 0, "MSET a 1 b 2 c 3; INCR a; GET a"), "+OK :2 $1 2");
        assert_eq!(ask(&mut three, 1, "MGET c x a; DEL b x; DBSIZE"), "*3 $1 3 $-1 $1 2 :1 :2");
        assert_eq!(ask(&mut three, 2, "KEYS a*; SELECT 1; SET a 7"), "*1 $1 a +OK +OK");
        assert_eq!(ask(&mut three, 0, "FLUSHALL; DBSIZE; SELECT 1; DBSIZE"), "+OK :0 +OK :0");
    }
}

#[test]
fn a_large_write_takes_many_turns_and_is_answered_after_the_last() {
    let mut three = start(1, 3, Limits { write_steps: 2, ..Limits::default() });
    three.sync_takes = 0;
    let records = |three: &Three| three.nodes[0].engine.eventual_views().next().unwrap().crdt.len();
    let members: Vec<String> = (0..500).map(|at| at.to_string()).collect();
    let words = ["SADD", "k"].into_iter().chain(members.iter().map(String::as_str));
    three.command(0, &words.collect::<Vec<_>>());
    three.run_while(1_000 * MS, |three| records(three) < 490);
    assert!((490..500).contains(&records(&three)));
    assert_eq!(three.replies(0), "");
    assert_eq!(ask(&mut three, 0, "SCARD k"), ":500 :500");
    assert_eq!(ask(&mut three, 1, "SCARD k"), ":500");
}

#[test]
fn a_large_write_runs_on_another_thread_and_others_wait_for_it() {
    let mut three = start(1, 2, Limits { write_steps: 2, ..Limits::default() });
    let at = outsider(&three);
    three.work_takes = 3_000 * MS;
    let members: Vec<String> = (0..100).map(|at| at.to_string()).collect();
    assert_eq!(ask(&mut three, at, &format!("SADD k {}; INCR n; SCARD k", members.join(" "))), "");
    assert_eq!(ask(&mut three, at, "GET n"), ":100 :1 :100 $1 1");
}

#[test]
fn a_large_transaction_has_one_result_wherever_it_pauses() {
    let pairs: Vec<String> = (0..100).map(|at| format!("{at} m{at}")).collect();
    let transaction = format!(
        "MULTI; INCR n; ZADD z {}; EXPIRE z 900; ZINCRBY z 0.5 m99; ZREMRANGEBYRANK z 0 29; \
         INCR z; {}KEYS n; {}INCR n; EXEC",
        pairs.join(" "),
        "INCR n; ".repeat(30),
        "ZRANGE z 0 -1; ".repeat(10),
    );
    let results = [1, 4, 1_000].map(|write_steps| {
        let mut three =
            start(1, 3, Limits { write_steps, result_bytes: 4096, ..Limits::default() });
        let replies = ask(&mut three, 0, &transaction);
        assert!(replies.contains("would have more than") && replies.ends_with(":32"), "{replies}");
        assert_eq!(ask(&mut three, 1, "ZCARD z; ZSCORE z m99; PERSIST z"), ":70 $4 99.5 :1");
        replies
    });
    assert!(results.iter().all(|replies| *replies == results[2]), "{results:?}");
}

#[test]
fn a_scan_visits_all_eventual_partitions() {
    let mut three = start(4, 2, Limits::default());
    ask(&mut three, 0, "MSET a 1 b 2 c 3 d 4 e 5");
    let mut cursor = String::from("0");
    let mut keys = 0;
    while {
        let reply = ask(&mut three, 1, &format!("SCAN {cursor}"));
        let words: Vec<&str> = reply.split(' ').collect();
        keys += words[3][1..].parse::<usize>().unwrap();
        cursor = words[2].into();
        cursor != "0"
    } {}
    assert_eq!(keys, 5);
}

#[test]
fn a_transaction_may_span_eventual_partitions_but_not_both_kinds() {
    for partitions in [1, 16] {
        let mut three = start(partitions, 2, Limits::default());
        let commands = "MULTI; SET a 1; PING; INCR b; SELECT 2; SET a 5; MGET a b; EXEC; SELECT 0";
        let replies = ask(&mut three, 0, commands);
        assert!(replies.ends_with("*6 +OK +PONG :1 +OK +OK *2 $1 5 $-1 +OK"), "{replies}");
        let replies = ask(&mut three, 0, "MULTI; SET a 2; SELECT 1; SET a 2; EXEC; GET a");
        assert!(replies.contains("-CROSSSLOT A transaction cannot use both"), "{replies}");
        assert!(replies.ends_with("because of previous errors. $1 1"), "{replies}");
    }
}

#[test]
fn what_cannot_be_merged_is_refused_with_its_reason() {
    let mut three = start(1, 3, Limits::default());
    for command in ["SET a 1 NX", "WATCH a", "LPUSH l x", "BLPOP l 0", "RENAME a b", "CHANGES 1 0"]
    {
        let reply = ask(&mut three, 0, command);
        assert!(reply.contains("is not available in an eventual keyspace: "), "{reply}");
    }
    let replies = ask(&mut three, 0, "MULTI; SET a 1; SPOP s; EXEC; EXISTS a");
    assert!(replies.ends_with("-EXECABORT Transaction discarded because of previous errors. :0"));
    let replies = ask(&mut three, 1, "SELECT 1; SET a 1; COPY a b DB 2; COPY a b DB 3");
    assert!(replies.ends_with("it copies a whole value :1"), "{replies}");
}

#[test]
fn levels_and_wait_count_the_peers_that_have_a_write() {
    let mut three = start(1, 3, Limits::default());
    assert_eq!(ask(&mut three, 0, "SET a 1; WAIT 2 1000"), "+OK :2");
    assert_eq!(ask(&mut three, 0, "CLIENT ACK all; INCR a"), "+OK :2");
    three.stop(2);
    three.run(1_000 * MS);
    let refused = "-NOREPLICAS node 3 is not heard; nothing was done";
    assert_eq!(ask(&mut three, 0, "INCR a"), refused);
    assert_eq!(ask(&mut three, 0, "CLIENT ACK majority; INCR a; WAIT 2 1000"), "+OK :3 :1");
    three.stop(1);
    assert_eq!(ask(&mut three, 0, "INCR a"), "", "it is applied here, and no peer reports it");
    three.run(5_000 * MS);
    assert!(three.nodes[0].events.iter().any(|it| matches!(it, Event::ReplyLost { .. })));
}

#[test]
fn a_node_that_reaches_no_replica_stands_in_and_hands_over() {
    let mut three = start(1, 2, Limits::default());
    let at = outsider(&three);
    let others = [(at + 1) % 3, (at + 2) % 3];
    assert_eq!(ask(&mut three, at, "MSET old 1 gone 1; WAIT 1 1000"), "+OK :1");
    for other in others {
        three.stop(other);
    }
    three.run(2_000 * MS);
    assert_eq!(ask(&mut three, at, "GET old"), NO_REPLICA);
    assert_eq!(ask(&mut three, at, "INCR old"), NO_REPLICA);
    assert_eq!(ask(&mut three, at, "SET new 1; INCR new; DEL gone; GET gone"), "+OK :2 :0 $-1");
    assert_eq!(ask(&mut three, at, "WAIT 1 1000"), ":0", "another replica ran its first write");
    three.start(at);
    for other in others {
        three.start(other);
    }
    three.run(3_000 * MS);
    assert_eq!(digests(&three, at), [], "its replica is gone");
    assert_eq!(digests(&three, others[0]), digests(&three, others[1]));
    assert_eq!(ask(&mut three, at, "MGET old gone new"), "*3 $1 1 $-1 $1 2");
}

#[test]
fn a_forwarded_increment_is_not_sent_twice_but_a_set_is() {
    for (command, reply, lost) in [("SET a 1", "+OK", 0), ("INCR a", LOST, 1)] {
        let mut three = start(1, 2, Limits::default());
        let at = outsider(&three);
        three.nodes[at].misses = Some("ForwardReply");
        three.command(at, &command.split(' ').collect::<Vec<_>>());
        three.run(100 * MS);
        three.nodes[at].misses = None;
        three.run(3_000 * MS);
        assert_eq!(three.replies(at).trim_end(), reply);
        let events = three.nodes[at].events.iter();
        assert_eq!(events.filter(|it| matches!(it, Event::ReplyLost { .. })).count(), lost);
        assert_eq!(ask(&mut three, (at + 1) % 3, "GET a"), "$1 1");
    }
}

#[test]
fn snapshots_and_the_log_bring_all_records_back() {
    let limits = Limits { segment_bytes: 8 << 10, wal_bytes: 16 << 10, ..Limits::default() };
    let mut three = start(2, 3, limits);
    for number in 0..1_000 {
        three.command(
            number % 3,
            &["HINCRBY", &format!("h{}", number % 7), &format!("f{number}"), "1"],
        );
    }
    three.run(2_000 * MS);
    let before = digests(&three, 0);
    let is_of = |event: &Event| matches!(event, Event::SnapshotMade { partition, .. } if *partition == before[0].0);
    assert!(three.nodes[0].events.iter().any(is_of));
    (0..3).for_each(|at| three.stop(at));
    three.start(0);
    assert_eq!(digests(&three, 0), before);
    three.run(6_000 * MS);
    assert_eq!(ask(&mut three, 0, "HLEN h0"), ":143");
}

#[test]
fn corrupt_records_are_replaced_by_those_of_peers() {
    use driftless_core::{Key, Keyspace};
    let mut three = start(1, 3, Limits::default());
    ask(&mut three, 0, "SET a hello");
    let id = digests(&three, 0)[0].0;
    let key = Key { keyspace: Keyspace(0), name: b"a" };
    assert!(three.nodes[1].engine.spoil(id, key, false));
    three.run(35_000 * MS);
    assert!(three.nodes[1].events.contains(&Event::Corrupt { partition: id }));
    let records = |at: usize| three.nodes[at].engine.eventual_view(id).unwrap().crdt.records();
    assert_eq!(records(1), records(0));
}

#[test]
fn equal_replicas_exchange_only_summaries_and_a_lost_batch_is_repaired_soon() {
    let mut three = start(1, 3, Limits::default());
    for batch in 0..20 {
        let pairs = (0..1_000).map(|at| format!("key{batch}:{at} value"));
        ask(&mut three, 0, &format!("MSET {}", pairs.collect::<Vec<_>>().join(" ")));
    }
    let all = ["Summary", "BatchReply", "AskChunk", "ChunkOfRange", "Fragment"];
    sent(&mut three, &all);
    three.run(30_000 * MS);
    let (count, bytes) = sent(&mut three, &all);
    assert!(count == 12 && bytes < 6 * 200, "a summary and a report each: {count}, {bytes}");

    three.nodes[2].misses = Some("Eventual");
    three.command(0, &["SET", "missing", "1"]);
    three.run(100 * MS);
    three.nodes[2].misses = None;
    three.run(3_000 * MS);
    let mismatches: Vec<_> =
        three.nodes[2].events.iter().filter(|it| matches!(it, Event::Mismatch { .. })).collect();
    let [Event::Mismatch { node: NodeId(1), added: 1, removed: 0, bytes, .. }] = mismatches[..]
    else {
        panic!("{mismatches:?}");
    };
    assert!(*bytes < 16 << 10, "{bytes}");
    assert_eq!(digests(&three, 2), digests(&three, 0));
}

#[test]
fn an_element_of_a_large_set_travels_alone() {
    let mut three = start(1, 3, Limits::default());
    let members: Vec<String> = (0..30_000).map(|number| number.to_string()).collect();
    assert_eq!(ask(&mut three, 0, &format!("SADD s {}", members.join(" "))), ":30000");
    sent(&mut three, &[]);
    assert_eq!(ask(&mut three, 0, "SADD s 0123456789"), ":1");
    let (count, bytes) = sent(&mut three, &["Batch"]);
    assert!(count == 2 && bytes < 2 * 200, "{count}, {bytes}");
    assert!(ask(&mut three, 1, "SMEMBERS s").starts_with("*30001 "));
    assert_eq!(three.nodes[1].engine.counts().long, 1);
}

/// The place of the node that has the write which the outsider has just sent, still unread.
fn frozen_receiver(three: &mut Three, at: usize, command: &[&str]) -> usize {
    three.nodes[at].sent.clear();
    three.command(at, command);
    let receiver = three.nodes[at].sent[0].0.0 as usize - 1;
    three.stop(receiver);
    receiver
}

#[test]
fn a_delayed_copy_of_a_repeated_set_does_not_overwrite_a_later_write() {
    let mut three = start(1, 2, Limits::default());
    let at = outsider(&three);
    let frozen = frozen_receiver(&mut three, at, &["SET", "a", "first"]);
    assert_eq!(ask(&mut three, at, "SET a second"), "+OK +OK");
    three.go_on(frozen);
    three.run(5_000 * MS);
    assert_eq!(ask(&mut three, frozen, "GET a"), "$6 second");
    assert_eq!(ask(&mut three, at, "GET a"), "$6 second");
}

#[test]
fn a_reply_that_outlasts_its_attempt_ends_a_read() {
    let mut three = start(1, 2, Limits::default());
    let at = outsider(&three);
    ask(&mut three, at, "SET a 1");
    three.nodes.iter_mut().for_each(|node| node.sent.clear());
    three.nodes[at].misses = Some("ForwardReply");
    assert_eq!(ask(&mut three, at, "GET a"), "");
    three.nodes[at].misses = None;
    let is_reply = |bytes: &[u8]| frames(bytes).any(|frame| kind_of_frame(frame) == "ForwardReply");
    let sent = (0..3).flat_map(|from| three.nodes[from].sent.iter().map(move |it| (from, it)));
    let (from, first) =
        sent.map(|(from, it)| (from, it.1.clone())).find(|it| is_reply(&it.1)).unwrap();
    three.deliver(NodeId(from as u32 + 1), at, first);
    three.run(MS);
    assert_eq!(three.replies(at), "$1\r\n1\r\n");
}

#[test]
fn wait_ends_after_a_refused_write_and_a_flush_keeps_its_level() {
    let mut three = start(1, 3, Limits::default());
    assert_eq!(ask(&mut three, 0, "SET a 1 EX; WAIT 2 0"), "-ERR syntax error :2");
    three.nodes[2].misses = Some("Eventual");
    assert_eq!(ask(&mut three, 0, "CLIENT ACK all; FLUSHALL"), "+OK");
    three.nodes[2].misses = None;
    three.run(2_900 * MS);
    assert_eq!(three.replies(0), "+OK\r\n");
}

#[test]
fn a_comparison_brings_a_long_string_with_its_ttl() {
    let mut three = start(1, 3, Limits::default());
    let value = "0123456789".repeat(30_000);
    three.stop(2);
    assert_eq!(ask(&mut three, 0, &format!("SET k {value} EX 900; MSET a 1 b 2")), "+OK +OK");
    three.start(2);
    three.run(5_000 * MS);
    assert_eq!(ask(&mut three, 2, "GET k; PERSIST k; DBSIZE"), format!("$300000 {value} :1 :3"));
}

/// Sends commands within one turn.
fn pipeline(three: &mut Three, at: usize, commands: impl IntoIterator<Item = impl AsRef<str>>) {
    let words = |it: &str| it.split(' ').map(String::from).collect::<Vec<_>>();
    three.nodes[at].pipeline.extend(commands.into_iter().map(|it| words(it.as_ref())));
    three.turn(at, |_| ());
}

#[test]
fn pipelined_appends_share_the_records_of_a_long_string() {
    let mut three = start(1, 3, Limits::default());
    assert_eq!(ask(&mut three, 0, "SETRANGE k 49999 x"), ":50000");
    sent(&mut three, &[]);
    pipeline(&mut three, 0, ["APPEND k y", "INCR n"].repeat(100));
    three.run(100 * MS);
    let bytes: usize = three.nodes[0].sent.iter().map(|(_, bytes)| bytes.len()).sum();
    assert!(bytes < 10 * 2 * 50_000, "{bytes} bytes for two peers");
    assert!(three.replies(0).ends_with(":50100\r\n:100\r\n"));
    assert_eq!(ask(&mut three, 1, "STRLEN k; GET n"), ":50100 $3 100");
}

#[test]
fn writes_behind_an_append_to_a_long_string_reach_peers_and_the_disk() {
    let mut three = start(1, 3, Limits::default());
    for (writes, expected) in [
        ("SETRANGE k 4999 z", "$2 zy :-1"),
        ("EXPIREAT k 9000000000", "$2 xy :9000000000"),
        ("EXPIREAT k 9000000000; APPEND k z", "$2 yz :9000000000"),
        ("DEL a k", "$0  :-2"),
        ("SET k 1; INCR k", "$1 2 :-1"),
        ("FLUSHDB; APPEND k z", "$1 z :-1"),
        ("MULTI; APPEND k z; EXEC", "$2 yz :-1"),
    ] {
        ask(&mut three, 0, "DEL k; SETRANGE k 4999 x");
        pipeline(&mut three, 0, format!("APPEND k y; {writes}").split("; "));
        three.run(100 * MS);
        three.start(0);
        for at in 0..3 {
            let found = ask(&mut three, at, "GETRANGE k -2 -1; EXPIRETIME k");
            assert_eq!(found, expected, "{writes}, at {at}");
        }
    }
}

#[test]
fn a_deep_pipeline_of_costly_writes_takes_turns_with_other_clients() {
    for is_forwarded in [false, true] {
        let limits = Limits { uncommitted_bytes: 8 << 10, write_steps: 1, ..Limits::default() };
        let mut three = start(1, 2, Limits { forwarded_bytes: 64 << 10, ..limits });
        let at = (outsider(&three) + usize::from(!is_forwarded)) % 3;
        let modest = ClientId(1);
        three.sync_takes = 50 * MS;
        pipeline(&mut three, at, (0..200).map(|key| format!("SETRANGE k{key} 19999 x")));
        three.turn(at, |turn| turn.client_opened(modest));
        three.request(at, modest, &["SET", "a", "1"]);
        three.run(600 * MS);
        assert_eq!(three.replies_to(at, modest), "+OK\r\n");
        let early = three.replies(at);
        assert!(early.lines().count() < 100, "each batch is bounded: {early}");
        three.run(20_000 * MS);
        assert_eq!(early + &three.replies(at), ":20000\r\n".repeat(200));
    }
}

#[test]
fn a_filled_replica_counts_the_keys_while_the_first_one_is_refilled() {
    let mut three = start(1, 3, Limits::default());
    assert_eq!(ask(&mut three, 0, "MSET a 1 b 2"), "+OK");
    let id = digests(&three, 0)[0].0;
    let target = three.nodes[0].engine.ring().row(id).target.to_vec();
    let firsts = |three: &Three| [0, 1, 2].map(|at| three.nodes[at].engine.first_of(id));
    let wiped = target[0].0 as usize - 1;
    three.start_from(wiped, <_>::default());
    three.nodes[wiped].misses = Some("Eventual");
    three.run(5_000 * MS);
    assert!(!three.nodes[wiped].engine.eventual_view(id).unwrap().filled);
    assert_eq!(firsts(&three), [Some(target[1]); 3]);
    three.nodes[wiped].misses = None;
    three.run(20_000 * MS);
    assert_eq!(firsts(&three), [Some(target[0]); 3]);
}
