//! The bytes of eventual partitions: entries, comparisons and snapshots.

use std::cell::Cell;

use driftless_core::bytes::{Reader, put_bytes};
use driftless_core::command::resolve;
use driftless_core::config::EngineConfig;
use driftless_core::crdt::{Crdt, Position, Sweep, Writing};
use driftless_core::dots::Actor;
use driftless_core::resp::{ArgsBuffer, Reply};
use driftless_core::{ClusterId, Keyspace, NodeId, Span, WallTime};

use super::WALL;

/// Commands that leave each kind of record.
const COMMANDS: [&str; 13] = [
    "FLUSHDB",
    "SET string value EX 100",
    "SETRANGE long 4200 x",
    "INCR counter",
    "DEL gone",
    "SADD set a b c d e",
    "SREM set a",
    "EXPIRE set 100",
    "HSET hash f 1",
    "HINCRBY hash f 1",
    "HEXPIRE hash 100 FIELDS 1 f",
    "ZADD scores 1 m",
    "ZINCRBY scores 1 m",
];

fn config() -> EngineConfig {
    let mut config = EngineConfig::new(ClusterId(1), NodeId(1));
    config.limits.packed_bytes = 100;
    config.limits.write_steps = 2;
    config
}

/// Runs the commands. Returns the batch of each.
fn write(crdt: &mut Crdt, commands: &[&str]) -> Vec<Vec<u8>> {
    let mut buffer = ArgsBuffer::default();
    let mut bytes = Vec::new();
    let mut batches = Vec::new();
    for line in commands {
        let words: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
        let args = buffer.compose(&mut bytes, &words);
        let at = Writing { now: WALL, keyspaces: 1, visited: &Cell::new(0), steps: 1 };
        let spec = resolve(&args).expect("it is a command");
        crdt.write(spec, Keyspace(0), &args, at, &mut Reply::nowhere());
        crdt.close_batch(usize::MAX, &mut |batch| batches.push(batch.to_vec()));
    }
    batches
}

fn replica(actor: u64) -> Crdt {
    let mut crdt = Crdt::new(&config(), Actor(actor));
    write(&mut crdt, &COMMANDS);
    crdt
}

fn snapshot(crdt: &mut Crdt) -> Vec<Vec<u8>> {
    let mut chunks = vec![Vec::new()];
    crdt.begin_snapshot(&mut chunks[0]);
    while !crdt.snapshot_chunk(chunks.push_mut(Vec::new()), 3000) {}
    chunks
}

/// After bytes were accepted, the replica must go on, and its snapshot must load. After they were
/// refused, it must be as before.
fn check(mut crdt: Crdt, accepted: bool) {
    if !accepted {
        let before = replica(1);
        assert!(crdt.records() == before.records(), "refused bytes change no record");
        assert_eq!(crdt.seen(), before.seen(), "refused bytes add no dot");
        return;
    }
    let loaded = Crdt::load(&config(), Actor(1), &snapshot(&mut crdt)).expect("its own snapshot");
    assert!(loaded.records() == crdt.records(), "a snapshot has all records");
    write(&mut crdt, &COMMANDS[1..]);
    let now = WallTime(2 * WALL.0);
    let grace = Span(0);
    let steps = 1000;
    crdt.sweep(Sweep { now, settled: now, grace, seen_by_peers: &[], max_tombstones: 0, steps });
}

/// A batch of another replica, or any entry of the log.
pub fn batches(bytes: &[u8]) {
    let mut crdt = replica(1);
    let accepted = crdt.take_batch(bytes, None).is_ok() || crdt.replay(bytes).is_ok();
    check(crdt, accepted);
}

pub(super) fn batches_samples() -> Vec<Vec<u8>> {
    let mut source = Crdt::new(&config(), Actor(2));
    let mut samples = write(&mut source, &COMMANDS);
    let mut receiver = replica(1);
    let start = Position::default();
    let chunk = &comparisons_samples()[1];
    let taken = receiver.take_chunk(&start, chunk, source.seen(), samples.push_mut(Vec::new()));
    assert!(matches!(taken, Ok(Some(_))), "the sample is a piece");
    receiver.merge_seen(source.seen(), samples.push_mut(Vec::new()));
    samples
}

/// A request for a chunk, or a chunk.
pub fn comparisons(bytes: &[u8]) {
    let mut crdt = replica(1);
    let mut chunk = Vec::new();
    let start = Position::default();
    let summary = crdt.seen().clone();
    if crdt.chunk(bytes, 200, &mut chunk).is_ok() {
        let taken = replica(2).take_chunk(&start, &chunk, &summary, &mut Vec::new());
        assert!(taken.is_ok(), "a request gets a sound piece");
    }
    let taken = crdt.take_chunk(&start, bytes, &summary, &mut Vec::new());
    check(crdt, matches!(taken, Ok(Some(_))));
}

pub(super) fn comparisons_samples() -> Vec<Vec<u8>> {
    let mut ask = Vec::new();
    let mut chunk = Vec::new();
    replica(1).ask(&Position::default(), &mut ask);
    replica(2).chunk(&ask, usize::MAX, &mut chunk).expect("the request is sound");
    vec![ask, chunk]
}

/// The chunks of a snapshot, each after its length.
pub fn records(bytes: &[u8]) {
    let mut reader = Reader::new(bytes);
    let chunks: Vec<_> = std::iter::from_fn(|| reader.bytes().ok().map(<[u8]>::to_vec)).collect();
    if let Ok(crdt) = Crdt::load(&config(), Actor(u64::MAX - 1), &chunks) {
        check(crdt, true);
    }
}

pub(super) fn records_samples() -> Vec<Vec<u8>> {
    let mut short = Crdt::new(&config(), Actor(1));
    write(&mut short, &COMMANDS[3..]);
    let mut samples = Vec::new();
    for mut crdt in [short, replica(1)] {
        let whole = samples.push_mut(Vec::new());
        let mut chunks = snapshot(&mut crdt);
        for chunk in &chunks {
            put_bytes(whole, chunk);
        }
        // Without its header, no digest refuses a snapshot with other records.
        chunks[0].clear();
        let headless = samples.push_mut(Vec::new());
        for chunk in &chunks {
            put_bytes(headless, chunk);
        }
    }
    samples
}
