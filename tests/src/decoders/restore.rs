//! The payloads of RESTORE.

use std::cell::Cell;

use driftless_core::command::{self, Applying, Reading};
use driftless_core::rdb::checksum;
use driftless_core::resp::{ArgsBuffer, Proto, Reply, Value, decode};
use driftless_core::ring::Level;
use driftless_core::store::{Store, Version};
use driftless_core::{Key, Keyspace};

use super::WALL;

const RECORDED: &str = include_str!("../../../core/src/rdb/recorded.txt");

/// Two hashes with templates, and a document in CBOR behind the attachment of a module.
const OF_REDIS_8_10: [&[u8]; 3] = [
    b"\x1F\x01\x02\x01a\x01b\x01x\xC0\x07\x0F\0",
    b"\x1D\0\x0A\x0A\0\0\0\x01\0\x81a\x02\xFF\x0B\x0B\0\0\0\x02\0\x05\x01\x07\x01\xFF\x0F\0",
    b"\xF3\x01abcd\x02\x01\0\x07\x81\x45\xE2\x52\x38\xDF\x91\x2C\x04\x05\x03\x82\x01\xF6\0\x0F\0",
];

/// A value and its version. It gets the right checksum, so that damaged bytes reach the decoder.
pub fn restore(bytes: &[u8]) {
    let mut store = Store::new(11);
    let payload = [bytes, &checksum(0, bytes).to_le_bytes()].concat();
    if !restores(&mut store, b"first", &payload) {
        return assert!(store.is_empty(), "a payload that is refused stores nothing");
    }
    store.check();
    let Some(again) = dump(&store, b"first") else { return };
    assert!(restores(&mut store, b"second", &again), "each value can be restored from its dump");
    let [first, second] = [&b"first"[..], b"second"].map(|name| {
        let content = store.get(Key { keyspace: Keyspace(0), name }).expect("it exists").content;
        (content.value_type(), dump(&store, name).map(|payload| payload.len()))
    });
    assert_eq!(first, second, "a dump holds the whole value");
}

fn restores(store: &mut Store, name: &[u8], payload: &[u8]) -> bool {
    let mut buffer = ArgsBuffer::default();
    let mut bytes = Vec::new();
    let mut op = Vec::new();
    let args = buffer.compose(&mut bytes, &[b"RESTORE", name, b"0", payload]);
    let spec = command::resolve(&args).expect("it is a command").running(&args, Level::SPOKEN);
    command::encode_bounded(spec, Keyspace(0), &args, 64 << 20, &mut op);
    let steps = usize::MAX;
    let visited = &Cell::new(0);
    let mut response = Vec::new();
    let applying = Applying { now: WALL, version: Version(1), steps, visited };
    let reply = &mut Reply::new(&mut response, Proto::Resp2);
    let applied = command::apply(&op, applying, store, &mut ArgsBuffer::default(), reply);
    assert!(applied.is_ok(), "the operation is well formed");
    response == b"+OK\r\n"
}

fn dump(store: &Store, name: &[u8]) -> Option<Vec<u8>> {
    let mut buffer = ArgsBuffer::default();
    let mut bytes = Vec::new();
    let mut response = Vec::new();
    let args = buffer.compose(&mut bytes, &[b"DUMP", name]);
    let spec = command::resolve(&args).expect("it is a command");
    let found = &Cell::default();
    let steps = usize::MAX;
    let reading = Reading { log: WALL, clock: WALL, seed: 0, found, steps };
    let reply = &mut Reply::new(&mut response, Proto::Resp2);
    let _ = command::read(spec, Keyspace(0), &args, reading, store, reply);
    match decode(&response) {
        Ok(Some((Value::Bulk(payload), _))) => Some(payload.to_vec()),
        _ => None,
    }
}

pub(super) fn samples() -> Vec<Vec<u8>> {
    let without_checksum = |hex: &str| {
        let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).expect("it is hexadecimal");
        (0..hex.len() - 16).step_by(2).map(byte).collect()
    };
    RECORDED
        .lines()
        .filter_map(|line| line.strip_prefix("payload "))
        .map(without_checksum)
        .chain(OF_REDIS_8_10.map(Vec::from))
        .collect()
}
