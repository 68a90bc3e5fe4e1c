//! The bounds on answers, and on what a write builds.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::cell::Cell;

use super::{Leader, carry_out};
use crate::command::{
    Applying, Collected, Outcome, Reading, encode, encode_bounded, read, resolve,
};
use crate::ids::Keyspace;
use crate::resp::{Args, ArgsBuffer, Proto, Reply};
use crate::store::Version;
use crate::time::WallTime;

const BOUND: usize = 1024;
const OVER_BUDGET: &str =
    "-ERR the write would store or return more than 1024 bytes; nothing was changed";

/// Keys of each type with 1,500 bytes, in three elements.
fn filled() -> Leader {
    let mut leader = Leader::new();
    for letter in ["a", "b", "c"].map(|letter| letter.repeat(500)) {
        for command in ["APPEND string", "RPUSH list", "SADD set", "ZADD sorted 1", "SET"] {
            let value = if command == "SET" { " 1" } else { "" };
            let line = format!("{command} {letter}{value}");
            leader.run(&line.split(' ').map(str::as_bytes).collect::<Vec<_>>());
        }
        leader.run(&[b"HSET", b"hash", letter.as_bytes(), b"1"]);
    }
    leader
}

/// Gives `then` the arguments of a command. Commands between semicolons are a transaction.
fn with_args<R>(line: &str, then: impl FnOnce(&Args<'_>) -> R) -> R {
    let mut buffer = ArgsBuffer::default();
    let mut bytes = Vec::new();
    if line.contains(';') {
        let mut collected = Collected::default();
        for command in line.split("; ") {
            with_args_of(command, &mut |args| collected.add(Keyspace(0), args));
        }
        return then(&buffer.decode(&collected.finish()).expect("it was encoded here"));
    }
    then(&buffer.compose(&mut bytes, &line.split(' ').map(str::as_bytes).collect::<Vec<_>>()))
}

fn with_args_of(command: &str, then: &mut dyn FnMut(&Args<'_>)) {
    with_args(command, then);
}

/// Applies a write with or without a bound, within a turn or outside. Returns its reply.
fn write(leader: &mut Leader, line: &str, bound: Option<usize>, steps: usize) -> String {
    let mut op = Vec::new();
    with_args(line, |args| {
        let spec = resolve(args).expect("it is a command");
        match bound {
            Some(max) => encode_bounded(spec, Keyspace(0), args, max, &mut op),
            None => encode(spec, Keyspace(0), args, &mut op),
        }
    });
    let now = WallTime(leader.log);
    let version = Version(1000);
    let visited = &Cell::new(0);
    let applying = Applying { now, version, steps, visited };
    String::from_utf8_lossy(&carry_out(&op, applying, &mut leader.store)).trim_end().into()
}

#[test]
fn a_write_beyond_its_bound_changes_nothing_and_an_older_entry_has_none() {
    let lines = "GETDEL string, GETSET string x, GETEX string EX 1, SET string x GET, COPY list new, \
        SETRANGE new 1025 x, LPOP list 3, RPOP list 3, LMPOP 1 list LEFT COUNT 3, SPOP set 3, \
        BLMPOP 0 1 list RIGHT COUNT 3, ZPOPMIN sorted 3, ZMPOP 1 sorted MAX COUNT 3, \
        SUNIONSTORE new set, SINTERSTORE new set set, SDIFFSTORE new set, ZUNIONSTORE new 1 sorted, \
        ZINTERSTORE new 2 sorted set, ZDIFFSTORE new 1 sorted, ZRANGESTORE new sorted 0 -1, \
        SETBIT new 9000 1, BITFIELD new SET u8 9000 1, BITOP NOT new string, \
        GEORADIUS sorted -180 -85 100 km STORE new, \
        SORT list ALPHA STORE new, SORT list ALPHA LIMIT 0 1 GET # GET # GET # STORE new";
    for (line, steps) in lines.split(", ").flat_map(|line| [(line, 0), (line, usize::MAX)]) {
        let mut leader = filled();
        let before = leader.store.digest();
        assert_eq!(write(&mut leader, line, Some(BOUND), steps), OVER_BUDGET, "{line}");
        assert_eq!(leader.store.digest(), before, "{line}");

        let mut roomy = filled();
        let reply = write(&mut roomy, line, Some(2 * BOUND), steps);
        assert_eq!(write(&mut leader, line, None, steps), reply, "{line}");
        assert_eq!(leader.store.digest(), roomy.store.digest(), "{line}");
        assert_ne!(leader.store.digest(), before, "{line}");
    }
}

#[test]
fn the_commands_of_a_transaction_share_its_bound() {
    for command in ["LMOVE list list LEFT LEFT", "BLPOP list 0", "BZPOPMIN sorted 0"] {
        let line = format!("{command}; {command}; {command}; SET small 1");
        let reply = write(&mut filled(), &line, Some(BOUND), usize::MAX);
        assert!(reply.ends_with(&format!("\r\n{OVER_BUDGET}\r\n{OVER_BUDGET}\r\n+OK")), "{reply}");
    }
}

#[test]
fn a_read_beyond_its_bound_gets_only_an_error() {
    let mut leader = filled();
    leader.line(&format!("JSON.SET doc $ [[[\"{}\"]]]", "x".repeat(600)));
    let indented = format!("JSON.GET doc INDENT {}", "-".repeat(100));
    let of_documents =
        ["JSON.GET doc $..*", "JSON.MGET doc doc .", "JSON.RESP doc $..*", &indented];
    let lines = "GET string, MGET string, GETRANGE string 0 -1, LRANGE list 0 -1, SMEMBERS set, \
        SUNION set set, SRANDMEMBER set -3, SSCAN set 0, HGETALL hash, HRANDFIELD hash -3, \
        HSCAN hash 0, ZRANGE sorted 0 -1, ZUNION 2 set sorted, ZRANDMEMBER sorted -3, KEYS *, \
        SCAN 0 COUNT 100, SORT_RO list ALPHA, GEORADIUS_RO sorted -180 -85 100 km";
    for line in lines.split(", ").chain(of_documents) {
        let mut out = Vec::new();
        let found = &Cell::default();
        let now = WallTime(leader.log);
        let steps = usize::MAX;
        let reading = Reading { log: now, clock: now, seed: 5, found, steps };
        let reply = &mut Reply::new(&mut out, Proto::Resp2).within(BOUND);
        let outcome = with_args(line, |args| {
            let spec = resolve(args).expect("it is a command");
            read(spec, Keyspace(0), args, reading, &leader.store, reply)
        });
        assert_eq!(outcome, Outcome::Done);
        assert_eq!(out, b"-ERR the answer would have more than 1024 bytes\r\n", "{line}");
    }
}

#[test]
fn a_path_with_many_matches_cannot_multiply_a_value_beyond_the_bound() {
    let text = format!("\"{}\"", "x".repeat(400));
    for line in [
        "JSON.SET doc $[*] @",
        "JSON.MSET other $ 1 doc $[*] @",
        "JSON.MERGE doc $[*] {\"a\":@}",
        "JSON.ARRAPPEND doc $[*] @",
        "JSON.STRAPPEND doc $[*][0] @",
        "JSON.ARRPOP doc $[*]",
    ] {
        for steps in [0, usize::MAX] {
            let mut leader = Leader::new();
            let rows = format!("[{text}],").repeat(6);
            assert_eq!(leader.line(&format!("JSON.SET doc $ [{rows}0]")), "+OK");
            let before = leader.store.digest();
            let line = line.replace('@', &format!("\"{}\"", "y".repeat(900)));
            assert_eq!(write(&mut leader, &line, Some(BOUND), steps), OVER_BUDGET, "{line}");
            assert_eq!(leader.store.digest(), before, "{line}");
            // The part of a document that stays as it is does not count.
            assert_eq!(write(&mut leader, "JSON.SET doc $[6] 1", Some(BOUND), steps), "+OK");
        }
    }
}
