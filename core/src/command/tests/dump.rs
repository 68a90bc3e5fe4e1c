//! DUMP and RESTORE, MOVE and SWAPDB.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use core::cell::Cell;

use super::{Leader, carry_out, check_in, check_story, words_of};
use crate::command::{Applying, Reading, encode_bounded, read, resolve};
use crate::ids::{Key, Keyspace, NodeId};
use crate::rdb::checksum;
use crate::resp::{ArgsBuffer, Proto, Reply, Value, decode};
use crate::ring::Level;
use crate::store::{Offset, Version};
use crate::time::WallTime;

const RECORDED: &str = include_str!("../../rdb/recorded.txt");
const BAD_DATA: &str = "-ERR Bad data format";
const WRONG_FOOTER: &str = "-ERR DUMP payload version or checksum are wrong";

/// Each recorded payload, with the lines of `command -> answer` behind it.
fn recorded() -> impl Iterator<Item = (Vec<u8>, &'static str)> {
    RECORDED.split("\npayload ").skip(1).map(|case| {
        let (hex, rest) = case.split_once('\n').expect("answers follow");
        let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).expect("it is hexadecimal");
        ((0..hex.len()).step_by(2).map(byte).collect(), rest.split("\n#").next().unwrap_or(rest))
    })
}

/// A value with a version and the right checksum.
fn sealed(value: &[u8], version: u16) -> Vec<u8> {
    let summed = [value, &version.to_le_bytes()].concat();
    [&summed[..], &checksum(0, &summed).to_le_bytes()].concat()
}

fn dump(leader: &mut Leader, name: &str) -> Vec<u8> {
    let reply = leader.raw(&[b"DUMP", name.as_bytes()]);
    let Ok(Some((Value::Bulk(payload), _))) = decode(&reply) else { panic!("{reply:?}") };
    payload.to_vec()
}

/// Runs a line in which `PAYLOAD` stands for a payload.
fn with_payload(leader: &mut Leader, line: &str, payload: &[u8]) -> String {
    let words = words_of(line).into_iter().map(|it| if it == b"PAYLOAD" { payload } else { it });
    leader.run(&words.collect::<Vec<_>>())
}

fn restore(leader: &mut Leader, payload: &[u8]) -> String {
    with_payload(leader, "RESTORE k 0 PAYLOAD REPLACE", payload)
}

#[test]
fn payloads_of_real_servers_give_their_values_also_after_another_dump() {
    assert!(recorded().count() > 30);
    for (payload, story) in recorded() {
        for mut leader in [Leader::new(), Leader::with_long_commands()] {
            assert_eq!(restore(&mut leader, &payload), "+OK", "{story}");
            let again = dump(&mut leader, "k");
            check_in(&mut leader, story);
            assert_eq!(restore(&mut leader, &again), "+OK", "{story}");
            check_in(&mut leader, story);
        }
    }
}

#[test]
fn a_damaged_payload_changes_nothing() {
    let mut leader = Leader::new();
    leader.line("SET k before");
    let digest = leader.store.digest();
    for (payload, story) in recorded() {
        let (value, footer) = payload.split_at(payload.len() - 10);
        let version = u16::from_le_bytes([footer[0], footer[1]]);
        for at in 0..value.len() {
            assert_eq!(restore(&mut leader, &sealed(&value[..at], version)), BAD_DATA, "{story}");
            let mut flipped = payload.clone();
            flipped[at] ^= 1;
            assert_eq!(restore(&mut leader, &flipped), WRONG_FOOTER);
        }
        assert_eq!(restore(&mut leader, &sealed(&[value, b"x"].concat(), version)), BAD_DATA);
    }
    // An empty list, a member and a field that come twice, and templates without a name, with one
    // name twice, and with a huge count.
    let values: [&[u8]; 6] = [
        b"\x01\0",
        b"\x02\x02\x01a\x01a",
        b"\x04\x02\x01a\0\x01a\0",
        b"\x1F\x01\0",
        b"\x1F\x01\x02\x01a\x01a\0\0",
        b"\x1F\x01\x81\xFF\xFF\xFF\xFF\xFF\xFF\xFF\xFF\x01a",
    ];
    for value in values {
        assert_eq!(restore(&mut leader, &sealed(value, 14)), BAD_DATA);
    }
    let array = sealed(b"\x1C\x01\0\0\x03\x01a", 14);
    assert_eq!(restore(&mut leader, &array), "-ERR Bad data format: Driftless has no such type");
    assert_eq!(leader.store.digest(), digest);
}

#[test]
fn payloads_of_redis_8_10_are_restored_but_fail_in_earlier_logs() {
    let names: &[u8] = b"\0\x0D\x0D\0\0\0\x02\0\x81a\x02\x81b\x02\xFF";
    let values: &[u8] = b"\x0E\x0E\0\0\0\x03\0\x05\x01\x81x\x02\x07\x01\xFF";
    let counted: &[u8] = b"\x01\x02\x01a\x01b";
    let hash = "HGETALL k -> *4 $1 a $1 x $1 b $1 7";
    let document = b"\x07\x81\x45\xE2\x52\x38\xDF\x91\x2C\x04\x05\x03\x82\x01\xF6\0";
    for (payload, story) in [
        (sealed(b"\0\x01a", 15), "GET k -> $1 a"),
        (sealed(b"\xF3\x01abcd\x05\x01m\0\0\x01a", 14), "GET k -> $1 a"),
        (b"\0\x01a\x0F\0\0\0\0\0\0\0\0\0".to_vec(), "GET k -> $1 a"),
        (sealed(&[b"\x1D", names, values].concat(), 15), hash),
        (sealed(&[b"\x1D", counted, values].concat(), 14), hash),
        (sealed(&[b"\x1F", names, b"\x01x\xC0\x07"].concat(), 15), hash),
        (sealed(&[b"\x1F", counted, b"\x01x\x017"].concat(), 15), hash),
        (sealed(document, 14), "JSON.GET k -> $8 [1,null]"),
    ] {
        for mut leader in [Leader::new(), Leader::with_long_commands()] {
            assert_eq!(restore(&mut leader, &payload), "+OK", "{payload:?}");
            check_in(&mut leader, story);
        }
        let mut earlier = Leader { level: Level::RELEASE_0_7, ..Leader::new() };
        assert!(restore(&mut earlier, &payload).starts_with("-ERR "), "{payload:?}");
    }
    assert_eq!(restore(&mut Leader::new(), b"\0\x01a\x0E\0\0\0\0\0\0\0\0\0"), WRONG_FOOTER);
}

#[test]
fn options_deadlines_and_events_are_those_of_redis() {
    let mut leader = Leader::new();
    let payload = sealed(b"\x01\x01\x01a", 6);
    leader.line("CONFIG SETSHARED notify-keyspace-events KEAn");
    let story = "DUMP k -> $-1
        RESTORE k -1 PAYLOAD -> -ERR Invalid TTL value, must be >= 0
        RESTORE k x PAYLOAD -> -ERR value is not an integer or out of range
        RESTORE k 0 PAYLOAD IDLETIME -1 -> -ERR Invalid IDLETIME value, must be >= 0
        RESTORE k 0 PAYLOAD FREQ 256 -> -ERR Invalid FREQ value, must be >= 0 and <= 255
        RESTORE k 0 PAYLOAD FREQ 1 IDLETIME 1 -> -ERR syntax error
        RESTORE k 0 PAYLOAD FREQ -> -ERR syntax error
        RESTORE k 500 PAYLOAD IDLETIME 7 -> +OK new restore
        PEXPIRETIME k -> :1500
        RESTORE k x damaged -> -BUSYKEY Target key name already exists.
        RESTORE k 1200 PAYLOAD replace absttl freq 3 -> +OK new restore
        PEXPIRETIME k -> :1200
        RESTORE k 0 PAYLOAD REPLACE ABSTTL -> +OK new restore
        PTTL k -> :-1
        RESTORE k 1000 PAYLOAD REPLACE ABSTTL -> +OK del
        RESTORE k 1000 PAYLOAD ABSTTL -> +OK
        SET k v -> +OK new set
        MOVE k 1 -> :1 new move_from move_to
        SWAPDB 0 1 -> +OK";
    for (line, wanted) in story.lines().filter_map(|line| line.trim().split_once(" -> ")) {
        let mut found = alloc::vec![with_payload(&mut leader, line, &payload)];
        found.extend(leader.store.take_events().iter().map(|event| event.event.to_string()));
        assert_eq!(found.join(" "), wanted, "{line}");
    }
}

#[test]
fn deadlines_of_fields_travel_as_unix_times() {
    let mut source = Leader::new();
    source.line("HSET k a 1 b 2 c 3");
    for (field, at) in [("a", 2000), ("b", 3000), ("c", 4000)] {
        source.line(&format!("HPEXPIREAT k {at} FIELDS 1 {field}"));
    }
    let payload = dump(&mut source.at(2000), "k");
    for target in [Leader::new(), Leader::with_long_commands()] {
        // The time of this log is 500 ms ahead, so its clients see 3,200 ms.
        let mut target = target.at(3700);
        target.store.set_offset(Offset { node: NodeId(1), millis: 500, median: None }, Version(0));
        assert_eq!(restore(&mut target, &payload), "+OK");
        assert_eq!(target.line("HPTTL k FIELDS 3 a b c"), "*3 :-2 :-2 :800");
        assert_eq!(dump(&mut target, "k")[1..9], 4000_u64.to_le_bytes());
        let mut later = target.at(4500);
        assert_eq!(restore(&mut later, &payload), "+OK");
        assert_eq!(later.line("EXISTS k"), ":0");
    }
}

#[test]
fn compressed_strings_count_against_the_bound_of_a_write() {
    // One byte, and ten repeats of 264 bytes.
    let value = [&b"\0\xC3\x20\x4A\x51\0a"[..], &b"\xE0\xFF\0".repeat(10)].concat();
    let payload = sealed(&value, 6);
    let mut buffer = ArgsBuffer::default();
    let mut bytes = Vec::new();
    let args = buffer.compose(&mut bytes, &[b"RESTORE", b"k", b"0", &payload]);
    for (max, stored) in [(2048, ":0"), (4096, ":2641")] {
        let mut leader = Leader::new();
        let mut op = Vec::new();
        encode_bounded(resolve(&args).expect("a command"), Keyspace(0), &args, max, &mut op);
        let now = WallTime(1000);
        let version = Version(1);
        let visited = &Cell::new(0);
        let applying = Applying { now, version, steps: 256, visited };
        let reply = carry_out(&op, applying, &mut leader.store);
        assert_eq!(reply.starts_with(b"-ERR the write would store"), stored == ":0");
        assert_eq!(leader.line("STRLEN k"), stored);
    }
}

#[test]
fn the_dump_of_a_stream_ends_at_the_bound_of_a_reply() {
    let mut leader = Leader::new();
    for name in ["a", "b"].repeat(50) {
        leader.line(&format!("XADD k * {} 1", name.repeat(900)));
    }
    let mut buffer = ArgsBuffer::default();
    let mut bytes = Vec::new();
    let mut out = Vec::new();
    let args = buffer.compose(&mut bytes, &[b"DUMP", b"k"]);
    let log = WallTime(1000);
    let found = &Cell::default();
    let reading = Reading { log, clock: log, seed: 0, found, steps: usize::MAX };
    let reply = &mut Reply::new(&mut out, Proto::Resp2).within(8192);
    let _ =
        read(resolve(&args).expect("a command"), Keyspace(0), &args, reading, &leader.store, reply);
    assert!(out.starts_with(b"-ERR the answer would have more than"));
}

#[test]
fn move_and_swapdb_keep_values_and_deadlines() {
    check_story(
        "SET a 1 PX 500 -> +OK
         MOVE a 0 -> -ERR source and destination objects are the same
         MOVE a 16 -> -ERR DB index is out of range
         MOVE a x -> -ERR value is not an integer or out of range
         MOVE nothing 1 -> :0
         MOVE a 1 -> :1
         EXISTS a -> :0
         RPUSH a x -> :1
         MOVE a 1 -> :0
         SADD b y -> :1
         SWAPDB x 1 -> -ERR invalid first DB index
         SWAPDB 16 x -> -ERR invalid second DB index
         SWAPDB 0 16 -> -ERR DB index is out of range
         SWAPDB 0 0 -> +OK
         SWAPDB 0 1 -> +OK
         GET a -> $1 1
         PTTL a -> :500
         EXISTS b -> :0
         SWAPDB 1 0 -> +OK
         LPOP a -> $1 x
         SMEMBERS b -> *1 $1 y",
    );
}

#[test]
fn swapdb_refuses_more_keys_than_a_turn_can_move() {
    let mut leader = Leader { store: crate::store::Store::new(7), ..Leader::new() };
    for number in 0..=100_000_u32 {
        let key = Key { keyspace: Keyspace(number as u8 & 1), name: &number.to_le_bytes() };
        leader.store.set(key, b"", None, Version(0));
    }
    assert_eq!(
        leader.line("SWAPDB 0 1"),
        "-ERR SWAPDB moves at most 100000 keys; nothing was changed"
    );
    assert_eq!(leader.line("SWAPDB 0 2"), "+OK");
    assert_eq!([0, 1, 2].map(|it| leader.store.len(Keyspace(it))), [0, 50_000, 50_001]);
}
