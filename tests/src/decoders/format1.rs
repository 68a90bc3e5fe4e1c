//! Entries and snapshots of format 1.

use std::cell::Cell;

use driftless_core::bytes::put_bytes;
use driftless_core::command::{self, Applying};
use driftless_core::offline::format1::{entry, header, load_chunk, operation};
use driftless_core::resp::{ArgsBuffer, Reply};
use driftless_core::store::{Store, Version};

use super::WALL;

/// The bytes as a header, a chunk, an entry and an operation. The operation is also applied.
pub fn format1(bytes: &[u8]) {
    let mut store = Store::new(11);
    let mut op = Vec::new();
    _ = (header(bytes), entry(bytes), load_chunk(bytes, &mut store));
    if operation(bytes, &mut op).is_ok() {
        let version = Version(u64::MAX);
        let steps = usize::MAX;
        let visited = &Cell::new(0);
        let applying = Applying { now: WALL, version, steps, visited };
        let buffer = &mut ArgsBuffer::default();
        let reply = &mut Reply::nowhere();
        let applied = command::apply(&op, applying, &mut store, buffer, reply);
        assert!(applied.is_ok(), "a translated operation is well formed");
    }
    store.free(usize::MAX);
    store.check();
}

pub(super) fn samples() -> Vec<Vec<u8>> {
    let text = |bytes: &[u8]| {
        let mut out = Vec::new();
        put_bytes(&mut out, bytes);
        out
    };
    let name = &text(b"key")[..];
    let value = &text(b"1.5")[..];
    let time = &(2 * WALL.0).to_le_bytes();
    let rules = &text(b"(+get ~a* -memory|purge)")[..];
    let operations: [&[&[u8]]; 12] = [
        &[&[1, 0], name, &[9], time, value],
        &[&[2, 0], name, &[1], time],
        &[&[5, 0], name, &[7, 0, 0, 0], value],
        &[&[6, 0], name, time],
        &[&[7, 0], name, value],
        &[&[8, 3, 1, 0, 0, 0], name, value],
        &[&[11, 0], name, &[0], value, &[1]],
        &[&[12, 0], name, &[5], value, &[1]],
        &[&[15, 0], name, time, &[6]],
        &[&[17, 9, 0, 0, 0]],
        &[&[18, 16, 2, 0, 0, 0], name, rules],
        &[&[19, 16, 1, 0, 0, 0], name],
    ];
    let mut samples: Vec<Vec<u8>> = operations.iter().map(|fields| fields.concat()).collect();
    samples.push([&[2][..], time, &[0], &text(&samples[0])].concat());
    samples.push([&time[..], &[1, 1, 0, 0, 0, 0, 0], &[0; 4]].concat());
    // The second key has the lower version.
    let user = [&[16, 0][..], &[0; 8], name, rules].concat();
    samples.push([&[1, 0, 1][..], time, &time[..6], name, value, &user].concat());
    samples
}
