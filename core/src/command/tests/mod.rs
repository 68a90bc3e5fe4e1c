//! The replies of commands, by tables. [`model`] runs random commands.

mod bitmaps;
mod blocking;
mod bounds;
mod changes;
mod conditions;
mod costs;
mod dump;
mod events;
mod eventual;
mod field_expiry;
mod geo;
mod hash_model;
mod hashes;
mod hyperloglog;
mod integer_sets;
mod json;
mod large_documents;
mod lists;
mod model;
mod operations;
mod sets;
mod sort;
mod sorted_sets;
mod streams;
mod strings;
mod transactions;

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::cell::Cell;

use crate::command::run::Run;
use crate::command::tests::eventual::Mirror;
use crate::command::{
    Applied, Applying, Found, LongCommand, LongResult, Outcome, Reading, apply, check, encode,
    read, resolve,
};
use crate::ids::Keyspace;
use crate::resp::{ArgsBuffer, Proto, Reply};
use crate::ring::Level;
use crate::store::{Store, Version};
use crate::time::WallTime;

/// Bytes of changes that a leader remembers.
const REMEMBERED: usize = 8 << 10;

/// A leader without a log, with its own clock.
struct Leader {
    store: Store,
    keyspace: Keyspace,
    /// The stamp of the last entry, and what the clock of the log shows.
    log: u64,
    clock: u64,
    version: u64,
    /// The last operation, as the log holds it.
    op: Vec<u8>,
    /// Keys that reads looked up.
    found: Cell<Found>,
    /// The most items that a command may visit without becoming a [`LongCommand`].
    steps: usize,
    level: Level,
}

/// Applies an operation, also one that takes long. Returns the reply.
fn carry_out(op: &[u8], applying: Applying<'_>, store: &mut Store) -> Vec<u8> {
    let mut places = ArgsBuffer::default();
    let mut out = Vec::new();
    let mut reply = Reply::new(&mut out, Proto::Resp2);
    match apply(op, applying, store, &mut places, &mut reply).expect("well formed") {
        Applied::Whole(_) | Applied::Evicted(_) => out,
        Applied::Later => unreachable!("it is the first of its turn"),
        Applied::Script => unreachable!("only an engine makes the envelope of a script"),
        Applied::Long => {
            assert!(out.is_empty(), "a command that stops has written nothing");
            let command = LongCommand::write(op.into(), 0..op.len(), Proto::Resp2, applying, store);
            command.run().rejoin(store).0
        }
    }
}

impl Leader {
    fn new() -> Self {
        let mut store = Store::with_segments_of(7, 4);
        store.remember_changes(REMEMBERED, Version(0));
        Self {
            store,
            keyspace: Keyspace(0),
            log: 1000,
            clock: 1000,
            version: 0,
            op: Vec::new(),
            found: Cell::default(),
            steps: usize::MAX,
            level: Level::SPOKEN,
        }
    }

    /// Every command that can becomes a [`LongCommand`].
    fn with_long_commands() -> Self {
        Self { steps: 0, ..Self::new() }
    }

    /// Both clocks go on together.
    fn at(mut self, time: u64) -> Self {
        self.log = time;
        self.clock = time;
        self
    }

    fn run(&mut self, parts: &[&[u8]]) -> String {
        let reply = self.raw(parts);
        String::from_utf8_lossy(&reply).trim_end().replace("\r\n", " ")
    }

    /// The reply as it is sent.
    fn raw(&mut self, parts: &[&[u8]]) -> Vec<u8> {
        let mut buffer = ArgsBuffer::default();
        let mut bytes = Vec::new();
        let mut out = Vec::new();
        let args = buffer.compose(&mut bytes, parts);
        let spec = resolve(&args).unwrap_or_else(|_| panic!("{parts:?} is no command"));
        let spec = spec.running(&args, self.level);
        assert!(spec.accepts(args.len()), "{parts:?} has not the number of arguments it needs");
        let mut reply = Reply::new(&mut out, Proto::Resp2);
        if let Run::Write(_) = spec.run {
            self.op.clear();
            if let Err(refusal) = check(spec, &args) {
                refusal.put(&mut reply);
            } else {
                encode(spec, self.keyspace, &args, &mut self.op);
                self.version += 1;
                let now = WallTime(self.log);
                let version = Version(self.version);
                let steps = self.steps;
                let visited = &Cell::new(0);
                let applying = Applying { now, version, steps, visited };
                return carry_out(&self.op, applying, &mut self.store);
            }
        } else {
            let log = WallTime(self.log);
            let clock = WallTime(self.clock);
            let found = &self.found;
            let steps = self.steps;
            let reading = Reading { log, clock, seed: 5, found, steps };
            let before = found.get();
            let outcome = read(spec, self.keyspace, &args, reading, &self.store, &mut reply);
            assert!(outcome == Outcome::Done || out.is_empty(), "it answers nothing yet");
            if outcome == Outcome::Long {
                let keyspace = self.keyspace;
                let store = &self.store;
                let long = LongCommand::read(spec, keyspace, Proto::Resp2, &args, reading, store);
                let LongResult { reply, found: looked, .. } = long.run();
                let hits = before.hits + looked.hits;
                let misses = before.misses + looked.misses;
                found.set(Found { hits, misses });
                return reply.unwrap_or_else(|| b"overdue".to_vec());
            }
            if outcome == Outcome::Overdue {
                return b"overdue".to_vec();
            }
        }
        out
    }

    fn line(&mut self, line: &str) -> String {
        self.run(&words_of(line))
    }
}

/// A line of words; `''` is an empty one.
fn words_of(line: &str) -> Vec<&[u8]> {
    line.split(' ').map(|word| if word == "''" { "" } else { word }.as_bytes()).collect()
}

/// Runs lines of `command -> answer` one after the other.
fn check_in(leader: &mut Leader, story: &str) {
    let mut mirror = Mirror::new();
    for line in story.lines().map(str::trim).filter(|line| !line.is_empty()) {
        let (command, reply) = line.split_once(" -> ").expect("a command and its answer");
        assert_eq!(mirror.run(leader, &words_of(command)), reply, "{command}");
        leader.store.check();
    }
}

fn check_story(story: &str) {
    check_in(&mut Leader::new(), story);
    check_in(&mut Leader::with_long_commands(), story);
}

#[test]
fn numbers() {
    check_story(
        "INCR n -> :1
         INCRBY n 41 -> :42
         DECR n -> :41
         DECRBY n 43 -> :-2
         GET n -> $2 -2
         INCRBY n x -> -ERR value is not an integer or out of range
         INCRBY n 9223372036854775808 -> -ERR value is not an integer or out of range
         DECRBY n -9223372036854775808 -> -ERR decrement would overflow
         DECRBY n 9223372036854775806 -> :-9223372036854775808
         DECR n -> -ERR increment or decrement would overflow
         INCRBY n 9223372036854775807 -> :-1
         SET n 9223372036854775807 -> +OK
         INCR n -> -ERR increment or decrement would overflow
         SET n 01 -> +OK
         INCR n -> -ERR value is not an integer or out of range
         SET n '' -> +OK
         INCR n -> -ERR value is not an integer or out of range
         SET n -0 -> +OK
         INCR n -> -ERR value is not an integer or out of range
         SET f 10.50 -> +OK
         INCRBYFLOAT f 0.1 -> $4 10.6
         INCRBYFLOAT f -5 -> $3 5.6
         SET f 5.0e3 -> +OK
         INCRBYFLOAT f 2.0e2 -> $4 5200
         SET f 0.1 -> +OK
         INCRBYFLOAT f 0.2 -> $3 0.3
         INCRBYFLOAT f -0.3 -> $1 0
         INCRBYFLOAT f 3.0e3 -> $4 3000
         INCRBYFLOAT f -.5 -> $6 2999.5
         INCRBYFLOAT fresh +1.25 -> $4 1.25
         INCRBYFLOAT f x -> -ERR value is not a valid float
         INCRBYFLOAT f nan -> -ERR value is not a valid float
         INCRBYFLOAT f 1e999 -> -ERR value is not a valid float
         INCRBYFLOAT f '' -> -ERR value is not a valid float
         INCRBYFLOAT f inf -> -ERR increment would produce NaN or Infinity
         SET f abc -> +OK
         INCRBYFLOAT f 1 -> -ERR value is not a valid float
         SADD set x -> :1
         INCRBYFLOAT set x -> -WRONGTYPE Operation against a key holding the wrong kind of value
         INCRBYFLOAT large 9223372036854775807 -> $19 9223372036854775807
         INCRBYFLOAT large -1 -> $19 9223372036854775806
         GET f -> $3 abc",
    );
}

#[test]
fn keys() {
    check_story(
        "MSET a 1 b 2 c 3 -> +OK
         DBSIZE -> :3
         EXISTS a b nothing a -> :3
         TOUCH a nothing -> :1
         TYPE a -> +string
         TYPE nothing -> +none
         DEL a nothing a -> :1
         UNLINK b -> :1
         RENAME nothing x -> -ERR no such key
         RENAME c d -> +OK
         RENAME d d -> +OK
         RENAMENX d d -> :0
         GET d -> $1 3
         SET e 5 -> +OK
         RENAMENX d e -> :0
         RENAMENX d f -> :1
         RENAMENX d f -> -ERR no such key
         COPY e e -> -ERR source and destination objects are the same
         COPY e f -> :0
         COPY e f REPLACE -> :1
         COPY nothing f REPLACE -> :0
         COPY e e DB 3 -> :1
         COPY e e DB 16 -> -ERR DB index is out of range
         COPY e e DB x -> -ERR value is not an integer or out of range
         COPY e e DB -> -ERR syntax error
         COPY e f nonsense -> -ERR syntax error
         MGET e f -> *2 $1 5 $1 5
         FLUSHDB nonsense -> -ERR syntax error
         FLUSHDB ASYNC SYNC -> -ERR syntax error
         FLUSHDB ASYNC -> +OK
         DBSIZE -> :0",
    );
    let mut leader = Leader::new();
    check_in(&mut leader, "SET k v -> +OK\nCOPY k k DB 3 -> :1\nFLUSHDB -> +OK");
    leader.keyspace = Keyspace(3);
    check_in(&mut leader, "GET k -> $1 v\nFLUSHALL SYNC -> +OK\nGET k -> $-1");
}

#[test]
fn deadlines() {
    check_story(
        "SET k v -> +OK
         TTL k -> :-1
         GETTTL k -> *2 $1 v :-1
         TTL nothing -> :-2
         EXPIRETIME k -> :-1
         PEXPIRETIME nothing -> :-2
         EXPIRE nothing 10 -> :0
         EXPIRE k 10 -> :1
         TTL k -> :10
         PTTL k -> :10000
         GETTTL k -> *2 $1 v :10000
         GETTTL nothing -> $-1
         EXPIRETIME k -> :11
         PEXPIRETIME k -> :11000
         EXPIRE k 5 GT -> :0
         EXPIRE k 20 GT -> :1
         EXPIRE k 30 LT -> :0
         EXPIRE k 15 LT -> :1
         EXPIRE k 15 NX -> :0
         EXPIRE k 16 XX GT -> :1
         PTTL k -> :16000
         PERSIST k -> :1
         PERSIST k -> :0
         EXPIRE k 10 XX -> :0
         EXPIRE k 10 GT -> :0
         EXPIRE k 10 LT -> :1
         PERSIST k -> :1
         EXPIRE k 10 NX -> :1
         EXPIRE k 10 NX XX -> -ERR NX and XX, GT or LT options at the same time are not compatible
         EXPIRE k 10 GT LT -> -ERR GT and LT options at the same time are not compatible
         EXPIRE k 10 nonsense -> -ERR Unsupported option nonsense
         EXPIREAT k 10 NX GT x -> -ERR Unsupported option x
         EXPIRE k x -> -ERR value is not an integer or out of range
         EXPIRE k 9223372036854775807 -> -ERR invalid expire time in 'expire' command
         PEXPIRE k 9223372036854775807 -> -ERR invalid expire time in 'pexpire' command
         EXPIREAT k -9223372036854775808 -> -ERR invalid expire time in 'expireat' command
         PTTL k -> :10000",
    );
}

#[test]
fn deadlines_stay_or_go_with_the_value() {
    check_story(
        "SET k v -> +OK
         PEXPIRE k 1700 -> :1
         TTL k -> :2
         PEXPIREAT k 5000 -> :1
         PTTL k -> :4000
         SET k w KEEPTTL -> +OK
         PTTL k -> :4000
         APPEND k x -> :2
         SETRANGE k 0 y -> :2
         PTTL k -> :4000
         GETEX k -> $2 yx
         PTTL k -> :4000
         GETEX k PERSIST -> $2 yx
         TTL k -> :-1
         GETEX k EXAT 9 -> $2 yx
         PTTL k -> :8000
         GETEX k PERSIST EX 9 -> -ERR syntax error
         GETEX k EX -> -ERR syntax error
         GETEX k nonsense 3 -> -ERR syntax error
         GETEX nothing EX 3 -> $-1
         GETEX nothing EX 0 -> $-1
         GETEX nothing EX x -> $-1
         RENAME k l -> +OK
         PTTL l -> :8000
         COPY l k -> :1
         PTTL k -> :8000
         SET k v -> +OK
         TTL k -> :-1
         SETEX n 7 5 -> +OK
         INCR n -> :6
         INCRBYFLOAT n 0.5 -> $3 6.5
         TTL n -> :7
         EXPIREAT n 1 -> :1
         EXISTS n -> :0
         EXPIRE l -1 -> :1
         EXISTS l -> :0
         SET k v PXAT 500 GET -> $1 v
         EXISTS k -> :0",
    );
}

#[test]
fn expired_keys_are_invisible() {
    let write = "SET k 5 PX 100 -> +OK\nSET other v -> +OK";
    for (command, reply) in [
        ("GET k", "$-1"),
        ("INCR k", ":1"),
        ("INCRBYFLOAT k 1", "$1 1"),
        ("APPEND k x", ":1"),
        ("SETRANGE k 1 x", ":2"),
        ("SET k v XX", "$-1"),
        ("SET k v NX", "+OK"),
        ("SET k v GET", "$-1"),
        ("SETNX k v", ":1"),
        ("GETDEL k", "$-1"),
        ("GETEX k PERSIST", "$-1"),
        ("PERSIST k", ":0"),
        ("EXPIRE k 10", ":0"),
        ("DEL k", ":0"),
        ("RENAME k l", "-ERR no such key"),
        ("RENAMENX other k", ":1"),
        ("COPY k l", ":0"),
        ("COPY other k", ":1"),
        ("MSETNX k 1 l 2", ":1"),
        ("EXISTS k other", ":1"),
        ("TTL k", ":-2"),
        ("GETTTL k", "$-1"),
        ("MGET k other", "*2 $-1 $1 v"),
        ("KEYS *", "*1 $5 other"),
        ("SCAN 0", "*2 $1 0 *1 $5 other"),
        ("RANDOMKEY", "$5 other"),
        ("DBSIZE", ":1"),
        ("OBJECT ENCODING k", "$-1"),
        ("MEMORY USAGE k", "$-1"),
    ] {
        let mut leader = Leader::new();
        check_in(&mut leader, write);
        let mut leader = leader.at(1100);
        assert_eq!(leader.line(command), reply, "{command}");
        leader.store.check();
        // A new key has no deadline.
        assert!(["-2", "-1"].map(|left| format!(":{left}")).contains(&leader.line("TTL k")));
        let mut reads_at_1099 = Leader::new();
        check_in(&mut reads_at_1099, write);
        check_in(&mut reads_at_1099.at(1099), "EXISTS k -> :1");
    }
}

#[test]
fn reads_wait_for_the_log_where_the_clock_is_ahead() {
    for command in [
        "GET k",
        "STRLEN k",
        "GETRANGE k 0 1",
        "MGET other k",
        "EXISTS other k",
        "TYPE k",
        "TTL k",
        "PTTL k",
        "EXPIRETIME k",
        "KEYS k*",
        "SCAN 0",
        "DBSIZE",
        "OBJECT ENCODING k",
        "MEMORY USAGE k",
        "DEBUG OBJECT k",
    ] {
        let mut leader = Leader::new();
        check_in(&mut leader, "SET k v PX 100 -> +OK\nSET other v -> +OK");
        leader.clock = 1100;
        assert_eq!(leader.line(command), "overdue", "{command}");
        check_in(&mut leader, "GET other -> $1 v\nKEYS o* -> *1 $5 other");
        leader.log = 1100;
        assert_ne!(leader.line(command), "overdue", "{command}");
    }
}

#[test]
fn scans() {
    let mut leader = Leader::new();
    assert_eq!(leader.line("SCAN 0"), "*2 $1 0 *0");
    assert_eq!(leader.line("RANDOMKEY"), "$-1");
    for number in 0..50 {
        leader.line(&format!("SET key:{number} v"));
    }
    let mut cursor = "0".to_string();
    let mut seen = Vec::new();
    let mut calls = 0;
    loop {
        let reply = leader.line(&format!("SCAN {cursor} COUNT 7 MATCH key:*"));
        let words: Vec<&str> = reply.split(' ').collect();
        cursor = words[2].to_string();
        let names = words[4..].iter().skip(1).step_by(2);
        seen.extend(names.map(ToString::to_string));
        calls += 1;
        if cursor == "0" {
            break;
        }
    }
    assert!(calls >= 7, "pages are of about the size asked for");
    seen.sort();
    seen.dedup();
    assert_eq!(seen.len(), 50);
    assert_eq!(leader.line("KEYS *").split(' ').next(), Some("*50"));
    check_in(
        &mut leader,
        "KEYS key:4[0] -> *1 $6 key:40
         KEYS nothing* -> *0
         SCAN 0 COUNT 1000 MATCH key:7 -> *2 $1 0 *1 $5 key:7
         SCAN 0 COUNT 1000 TYPE list -> *2 $1 0 *0
         SCAN x -> -ERR invalid cursor
         SCAN +-1 -> -ERR invalid cursor
         SCAN - -> -ERR invalid cursor
         SCAN -1 -> *2 $1 0 *0
         SCAN 18446744073709551615 -> *2 $1 0 *0
         SCAN 18446744073709551616 -> -ERR invalid cursor
         SCAN '' COUNT 1000 MATCH key:7 -> *2 $1 0 *1 $5 key:7
         SCAN +0 COUNT 1000 MATCH key:7 -> *2 $1 0 *1 $5 key:7
         SCAN 0 COUNT 0 -> -ERR syntax error
         SCAN 0 COUNT x -> -ERR value is not an integer or out of range
         SCAN 0 COUNT -> -ERR syntax error
         SCAN 0 nonsense 1 -> -ERR syntax error",
    );
    assert!(leader.line("RANDOMKEY").contains("key:"));
}

#[test]
fn looks_inside() {
    let mut leader = Leader::new();
    leader.line(&format!("SET long {}", "x".repeat(45)));
    check_in(
        &mut leader,
        "SET n 12 -> +OK
         SET s abc -> +OK
         OBJECT ENCODING n -> $3 int
         OBJECT ENCODING s -> $6 embstr
         OBJECT ENCODING long -> $3 raw
         OBJECT REFCOUNT s -> :1
         OBJECT IDLETIME s -> :0
         OBJECT IDLETIME nothing -> $-1
         MEMORY USAGE nothing -> $-1
         MEMORY USAGE s SAMPLES -> -ERR syntax error
         MEMORY USAGE s SAMPLES -1 -> -ERR syntax error
         MEMORY USAGE s SAMPLES x -> -ERR value is not an integer or out of range
         DEBUG OBJECT nothing -> -ERR no such key",
    );
    assert!(leader.line("OBJECT FREQ s").starts_with("-ERR An LFU maxmemory policy"));
    assert!(leader.line("MEMORY USAGE long SAMPLES 5").starts_with(':'));
    assert!(leader.line("DEBUG OBJECT s").contains("encoding:embstr serializedlength:3"));
}

#[test]
fn keys_and_values_are_any_bytes() {
    let mut leader = Leader::new();
    let name = &b"\0\r\n\xff"[..];
    let value = &b"\xfe\0 \r\n"[..];
    assert_eq!(leader.run(&[b"SET", name, value]), "+OK");
    assert_eq!(leader.run(&[b"STRLEN", name]), ":5");
    assert_eq!(leader.run(&[b"SET", b"", b""]), "+OK");
    assert_eq!(leader.run(&[b"GET", b""]), "$0");
    assert_eq!(leader.run(&[b"EXISTS", b"", name]), ":2");
}

#[test]
fn reads_count_the_keys_that_they_find_and_miss() {
    let mut leader = Leader::new();
    let table = [
        ("SET a 1", 0, 0),
        ("GET a", 1, 0),
        ("GET b", 0, 1),
        ("MGET a b a", 2, 1),
        ("EXISTS a b", 1, 1),
        ("TTL a", 1, 0),
        ("STRLEN b", 0, 1),
        ("GETRANGE b 0 1", 0, 1),
        ("TYPE b", 0, 1),
        ("DBSIZE", 0, 0),
        ("RANDOMKEY", 0, 0),
        ("KEYS *", 0, 0),
    ];
    for (line, hits, misses) in table {
        leader.found.set(Found::default());
        leader.line(line);
        assert_eq!(leader.found.get(), Found { hits, misses }, "{line}");
    }
}
