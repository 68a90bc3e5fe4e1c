//! The bytes of writes in the log: stable, complete, and harmless when damaged.

use alloc::string::{String, ToString};
use alloc::vec;
use alloc::vec::Vec;
use core::cell::Cell;

use crate::command::tests::Leader;
use crate::command::{Applying, apply, encode_expire, resolve, verify, written};
use crate::resp::{ArgsBuffer, Reply};
use crate::rng::{Rng, Seed};
use crate::store::{Store, Version};
use crate::time::WallTime;

/// Writes with all sorts of arguments.
const WRITES: &[&str] = &[
    "SET k v",
    "SET k v PX 5 NX GET",
    "GETEX k PXAT 5",
    "GETDEL k",
    "APPEND k v",
    "SETRANGE k 5 v",
    "INCRBY k -7",
    "INCRBYFLOAT k 1.5",
    "MSETNX a 1 b 2",
    "DEL a b c",
    "RENAME a b",
    "COPY a b DB 3 REPLACE",
    "FLUSHDB",
    "EXPIRE k 5 XX GT",
    "HSET h a 1 b 2",
    "HPEXPIRE h 5 NX FIELDS 1 a",
    "ACL SETUSER bob on ~a:* +@read",
    "ACL DELUSER bob",
];

fn operations() -> Vec<Vec<u8>> {
    let mut expire = Vec::new();
    encode_expire(9, &mut expire);
    let mut operations = vec![expire];
    for line in WRITES {
        let mut leader = Leader::new();
        leader.line(line);
        operations.push(leader.op);
    }
    operations
}

#[test]
fn the_log_holds_the_code_of_a_command_and_its_arguments() {
    let mut leader = Leader::new();
    leader.line("SET key value XX");
    let bytes = b"\x01\x00\x03\x07\x27\xc6\x03key\x05value\x02XX";
    assert_eq!(leader.op.escape_ascii().to_string(), bytes.escape_ascii().to_string());
    leader.line("ACL DELUSER bob");
    assert_eq!(leader.op[1], 16, "users have a keyspace of their own");
}

#[test]
fn writes_name_the_keys_that_they_change() {
    for (line, expected) in [
        ("SET k v", "k"),
        ("GETEX k", "k"),
        ("SETRANGE k 1 v", "k"),
        ("MSET a 1 b 2", "a b"),
        ("DEL a b", "a b"),
        ("RENAME a b", "a b"),
        ("COPY a b", "b"),
        ("FLUSHDB", "any"),
        ("FLUSHALL", "any"),
        ("EXPIRE k 1", "k"),
    ] {
        let words: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
        let mut buffer = ArgsBuffer::default();
        let mut bytes = Vec::new();
        let args = buffer.compose(&mut bytes, &words);
        let spec = resolve(&args).expect("it is a command");
        let mut names = Vec::new();
        written(spec, &args, |name| {
            names.push(String::from_utf8_lossy(name.unwrap_or(b"any")).to_string());
        });
        assert_eq!(names.join(" "), expected, "{line}");
    }
}

#[test]
fn damaged_operations_do_no_harm() {
    let mut rng = Rng::new(Seed::from_number(3), 0);
    let mut store = Store::with_segments_of(1, 2);
    let mut buffer = ArgsBuffer::default();
    let mut step = 0;
    let mut refused = 0;
    for operation in operations() {
        assert_eq!(verify(&operation), Ok(()));
        let longer = [&operation[..], &[255]].concat();
        assert!(verify(&longer).is_err(), "a part of an argument may not follow");
        for _ in 0..300 {
            let mut bytes = operation.clone();
            for _ in 0..=rng.up_to(2) {
                let at = rng.up_to(bytes.len() as u64 - 1) as usize;
                bytes[at] = rng.bits() as u8;
            }
            step += 1;
            let applying = Applying {
                now: WallTime(step),
                version: Version(step),
                steps: usize::MAX,
                visited: &Cell::new(0),
            };
            let known = verify(&bytes);
            let applied = apply(&bytes, applying, &mut store, &mut buffer, &mut Reply::nowhere());
            assert_eq!(applied.map(drop), known);
            refused += u32::from(known.is_err());
        }
        store.check();
    }
    assert!(refused > 0, "damage is found");
}
