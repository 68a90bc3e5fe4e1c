//! EXEC with the commands that a session has collected.

use super::*;
use crate::command::Collected;
use crate::command::transaction::Transaction;
use crate::resp::{Value, decode};

impl Leader {
    /// Watches keys as a session does: the reply of WATCH becomes part of EXEC.
    fn watch(&mut self, line: &str) -> Collected {
        let mut collected = Collected::default();
        let words: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
        let reply = self.raw(&words);
        let Ok(Some((Value::Array(mut words), _))) = decode(&reply) else { panic!("{reply:?}") };
        while let (Some(Value::Bulk(state)), Some(Value::Bulk(name))) = (words.next(), words.next())
        {
            collected.watch(state, name);
        }
        collected
    }

    /// Runs lines of commands as one transaction. `n:` selects a keyspace.
    fn exec(&mut self, mut collected: Collected, lines: &str) -> String {
        for line in lines.lines().map(str::trim) {
            let (keyspace, line) = line.split_once(':').unwrap_or(("0", line));
            let keyspace = Keyspace(keyspace.parse().expect("a number"));
            let mut buffer = ArgsBuffer::default();
            let mut bytes = Vec::new();
            let words: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
            collected.add(keyspace, &buffer.compose(&mut bytes, &words));
        }
        let write = collected.finish();
        let mut buffer = ArgsBuffer::default();
        let args = buffer.decode(&write).expect("it was just encoded");
        let words: Vec<&[u8]> = args.iter().collect();
        self.run(&words)
    }
}

#[test]
fn a_comparison_in_a_transaction_of_an_earlier_release_still_fails() {
    let mut leader = Leader::new();
    let earlier: [&[u8]; 8] =
        [b"exec", &[0; 4], &[0, 5, 0, 0, 0], b"SET", b"k", b"v", b"IFNE", b"w"];
    assert_eq!(leader.run(&earlier), "*1 -ERR syntax error");
    assert_eq!(leader.exec(Collected::default(), "GET k\nSET k v IFNE w"), "*2 $-1 +OK");
}

#[test]
fn a_claim_in_a_transaction_of_an_earlier_release_still_fails() {
    let mut leader = Leader::new();
    let line = "XREADGROUP GROUP g c CLAIM 0 STREAMS s >";
    leader.exec(Collected::default(), "XGROUP CREATE s g 0 MKSTREAM");
    for edition in [0, 128] {
        let head: [&[u8]; 3] = [b"exec", &[0; 4], &[edition, 9, 0, 0, 0]];
        let earlier: Vec<_> = head.into_iter().chain(line.split(' ').map(str::as_bytes)).collect();
        assert_eq!(leader.run(&earlier), "*1 -ERR syntax error");
    }
    assert_eq!(leader.exec(Collected::default(), line), "*1 *-1");
}

#[test]
fn all_commands_run_and_errors_stay_in_their_places() {
    let mut leader = Leader::new();
    let reply = leader.exec(
        Collected::default(),
        "SET a 1
         INCR a
         SET a 1 FOO
         GET a
         3:SET a 7
         MSET b 1 c
         APPEND b x
         MGET a b
         KEYS b*
         DBSIZE
         FLUSHDB
         EXISTS a b
         3:GET a",
    );
    let wanted = "*13 +OK :2 -ERR syntax error $1 2 +OK \
                  -ERR wrong number of arguments for 'mset' command :1 *2 $1 2 $1 x *1 $1 b :2 +OK \
                  :0 $1 7";
    assert_eq!(reply, wanted);
    leader.store.check();
}

#[test]
fn a_transaction_may_take_long() {
    let mut replies = Vec::new();
    for long in [false, true] {
        let mut leader = if long { Leader::with_long_commands() } else { Leader::new() };
        leader.line("RPUSH l 3 1 2");
        leader.line("SET gone 1");
        let watched = leader.watch("WATCH l other");
        let reply = leader.exec(
            watched,
            "RPUSH l 4
             DEL gone
             SORT l STORE sorted
             COPY sorted copy DB 3
             LRANGE sorted 0 -1
             LLEN gone
             3:LPOP copy
             LINDEX l 9",
        );
        replies.push((reply, leader.line("EXISTS l sorted gone"), leader.store.digest()));
        leader.store.check();
    }
    let wanted = "*8 :4 :1 :4 :1 *4 $1 1 $1 2 $1 3 $1 4 :0 $1 1 $-1";
    assert_eq!((&replies[0].0[..], &replies[0].1[..]), (wanted, ":2"));
    assert_eq!(replies[0], replies[1], "it has the same effect on another thread");
}

#[test]
fn a_watched_key_that_changes_stops_everything() {
    // Commands between WATCH and EXEC, and whether the transaction then runs.
    for (between, runs) in [
        ("GET a", true),
        ("SET other 1", true),
        ("DEL missing", true),
        ("SET a 1", false),
        ("APPEND a x", false),
        ("PEXPIRE a 100", false),
        ("PERSIST a", true),
        ("DEL a", false),
        ("RENAME a b", false),
        ("COPY a missing", false),
        ("FLUSHALL", false),
    ] {
        let mut leader = Leader::new();
        leader.line("SET a 1");
        let watched = leader.watch("WATCH a missing");
        leader.line(between);
        let reply = leader.exec(watched, "SET done 1\nGET done");
        assert_eq!(reply, if runs { "*2 +OK $1 1" } else { "*-1" }, "{between}");
        assert_eq!(leader.line("EXISTS done"), if runs { ":1" } else { ":0" }, "{between}");
    }
}

#[test]
fn a_key_that_ends_has_changed_unless_it_had_ended_before() {
    let mut leader = Leader::new();
    leader.line("SET a 1 PX 100");
    let watched = leader.watch("WATCH a");
    let mut leader = leader.at(1100);
    assert_eq!(leader.exec(watched, "GET a"), "*-1");
    let watched = leader.watch("WATCH a");
    assert_eq!(leader.exec(watched, "GET a"), "*1 $-1");

    // A hash ends with its last field.
    leader.line("HSET h f 1");
    leader.line("HPEXPIRE h 100 FIELDS 1 f");
    let watched = leader.watch("WATCH h");
    let mut leader = leader.at(1200);
    assert_eq!(leader.exec(watched, "HGET h f"), "*-1");
    let watched = leader.watch("WATCH h");
    assert_eq!(leader.exec(watched, "HGET h f"), "*1 $-1");
}

#[test]
fn a_malformed_transaction_is_refused_whole() {
    let collected = |lines: &[&[&[u8]]]| {
        let mut collected = Collected::default();
        for words in lines {
            let mut buffer = ArgsBuffer::default();
            let mut bytes = Vec::new();
            collected.add(Keyspace(0), &buffer.compose(&mut bytes, words));
        }
        collected.finish()
    };
    let reads = |bytes: &[u8]| {
        let mut buffer = ArgsBuffer::default();
        buffer.decode(bytes).is_ok_and(|args| Transaction::parse(&args).is_ok())
    };
    assert!(reads(&collected(&[&[b"GET", b"a"], &[b"SET", b"a", b"1"]])));
    for words in [&[&b"GET"[..]][..], &[b"PING"], &[b"EXEC"], &[b"NONE"], &[b"ACL", b"LIST"], &[]] {
        assert!(!reads(&collected(&[words])), "{words:?}");
    }
    let whole = collected(&[&[b"SET", b"a", b"1"]]);
    for at in 0..whole.len() {
        // Any change gives an error or another transaction, and never a panic.
        let mut changed = whole.clone();
        changed[at] ^= 0x15;
        reads(&changed);
        assert!(!reads(&whole[..at]));
    }
}
