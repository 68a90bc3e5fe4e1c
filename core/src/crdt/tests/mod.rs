//! Replicas without a log or a network. The tests carry batches and chunks by hand.

mod model;
mod pairs;
mod stories;

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::cell::Cell;

use super::*;
use crate::command::spec::flag::WRITE;
use crate::command::{Found, Outcome, Reading, Scope, check, read, refusal_in_eventual, resolve};
use crate::ids::{ClusterId, KEYSPACES, NodeId};
use crate::resp::{ArgsBuffer, Proto};
use crate::store::{Content, Field, Type};
use crate::time::Span;

const START: u64 = 1_000_000;
const GRACE_MS: u64 = 300;

/// Small limits, so that few keys make trees, purges and many chunks.
fn tight() -> EngineConfig {
    let mut config = roomy();
    let limits = &mut config.limits;
    limits.packed_bytes = 100;
    limits.page_bytes = 256;
    limits.write_steps = 2;
    limits.chunk_bytes = 256;
    config
}

fn roomy() -> EngineConfig {
    EngineConfig::new(ClusterId(7), NodeId(1))
}

/// A replica with its clock and its log.
struct Replica {
    crdt: Crdt,
    config: EngineConfig,
    now: u64,
    keyspace: Keyspace,
    /// The cells of a write that get their deltas at once.
    steps: usize,
    log: Vec<Vec<u8>>,
}

/// All keys of a store: type, deadline and sorted items.
type Keys = BTreeMap<(Keyspace, Vec<u8>), (Type, Option<WallTime>, Vec<Vec<u8>>)>;

/// The keys and fields of a store that have not ended at `now`.
fn keys_in(store: &Store, now: u64) -> Keys {
    let now = WallTime(now);
    let mut keys = Keys::new();
    for keyspace in (0..KEYSPACES).map(Keyspace) {
        for (_, name, value) in store.keys_from(keyspace, 0) {
            let kind = value.content.value_type();
            let mut items: Vec<_> = match value.content {
                Content::Text(text) => alloc::vec![text.to_vec()],
                Content::Items(items) => items.read().map(|item| item.to_vec()).collect(),
            };
            items.retain(|item| kind != Type::Hash || !Field::of(item).has_ended(now));
            items.sort();
            if value.ends_at().is_none_or(|at| at > now) {
                keys.insert((keyspace, name.to_vec()), (kind, value.expires_at, items));
            }
        }
    }
    keys
}

impl Replica {
    fn new(actor: u64, config: &EngineConfig) -> Self {
        let crdt = Crdt::new(config, Actor(actor));
        let config = config.clone();
        Self { crdt, config, now: START, keyspace: Keyspace(0), steps: usize::MAX, log: Vec::new() }
    }

    /// Runs a command, and returns its reply in one line.
    fn run(&mut self, line: &str) -> String {
        let words: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
        let mut buffer = ArgsBuffer::default();
        let mut bytes = Vec::new();
        self.run_args(&buffer.compose(&mut bytes, &words))
    }

    fn run_args(&mut self, args: &Args<'_>) -> String {
        let spec = resolve(args).expect("a command");
        let now = WallTime(self.now);
        let mut out = Vec::new();
        let reply = &mut Reply::new(&mut out, Proto::Resp2);
        assert_eq!(refusal_in_eventual(spec, args), None);
        if !spec.has(WRITE) && spec.scope != Scope::Exec {
            let found = &Cell::new(Found::default());
            let steps = usize::MAX;
            let reading = Reading { log: now, clock: now, seed: 5, found, steps };
            let outcome = read(spec, self.keyspace, args, reading, self.crdt.view(), reply);
            assert_eq!(outcome, Outcome::Done);
        } else if let Err(refusal) = check(spec, args) {
            refusal.put(reply);
        } else {
            let at = Writing { now, keyspaces: 0b11, visited: &Cell::new(0), steps: self.steps };
            self.crdt.write(spec, self.keyspace, args, at, reply);
        }
        String::from_utf8_lossy(&out).trim_end().replace("\r\n", " ")
    }

    /// Runs commands that `; ` separates, one a millisecond. Returns the last reply.
    fn play(&mut self, lines: &str) -> String {
        let run = |line| {
            self.now += 1;
            self.run(line)
        };
        let replies: Vec<_> = lines.split("; ").filter(|line| !line.is_empty()).map(run).collect();
        replies.last().cloned().unwrap_or_default()
    }

    /// Closes the open batch, and logs its parts.
    fn close(&mut self) -> Vec<Vec<u8>> {
        let mut batches = Vec::new();
        self.crdt.close_batch(self.config.limits.chunk_bytes, &mut |it| batches.push(it.to_vec()));
        self.log.extend(batches.iter().cloned());
        batches
    }

    fn take(&mut self, batch: &[u8], unless: Option<&Seen>) {
        if self.crdt.take_batch(batch, unless).expect("a sound batch") {
            self.log.push(batch.to_vec());
        }
    }

    /// Closes the open batch, and gives it to a peer.
    fn send_to(&mut self, peer: &mut Self) {
        self.close().iter().for_each(|batch| peer.take(batch, None));
        peer.crdt.finish_work();
    }

    fn take_chunk(&mut self, at: Position, chunk: &[u8], summary: &Seen) -> Option<Taken> {
        let mut entry = Vec::new();
        let taken = self.crdt.take_chunk(&at, chunk, summary, &mut entry).expect("a sound piece");
        self.log.extend((!entry.is_empty()).then_some(entry));
        taken
    }

    fn merge(&mut self, summary: &Seen) {
        let mut entry = Vec::new();
        self.crdt.merge_seen(summary, &mut entry);
        self.log.extend((!entry.is_empty()).then_some(entry));
    }

    /// Learns all that a source has. Returns the round trips, and the bytes in both directions.
    fn learn_from(&mut self, source: &Self) -> (usize, usize) {
        let summary = source.crdt.seen();
        let mut next = Some(Position::default());
        let mut trips = 0;
        let mut bytes = 0;
        while let Some(at) = next {
            let mut ask = Vec::new();
            let mut chunk = Vec::new();
            self.crdt.ask(&at, &mut ask);
            source.crdt.chunk(&ask, self.config.limits.chunk_bytes, &mut chunk).expect("sound");
            next = self.take_chunk(at, &chunk, summary).expect("the piece fits").next;
            trips += 1;
            bytes = bytes + ask.len() + chunk.len();
        }
        self.merge(summary);
        self.crdt.finish_work();
        (trips, bytes)
    }

    fn sweep(&mut self, settled: u64, peers: &[&Seen], max_tombstones: u64) -> Swept {
        let now = WallTime(self.now);
        let settled = WallTime(settled);
        let grace = Span::millis(GRACE_MS);
        let steps = 1000;
        self.crdt.sweep(Sweep { now, settled, grace, seen_by_peers: peers, max_tombstones, steps })
    }

    fn snapshot(&mut self) -> Vec<Vec<u8>> {
        let mut chunks = alloc::vec![Vec::new()];
        self.crdt.begin_snapshot(&mut chunks[0]);
        while !self.add_chunk(&mut chunks) {}
        chunks
    }

    fn add_chunk(&mut self, chunks: &mut Vec<Vec<u8>>) -> bool {
        self.crdt.snapshot_chunk(chunks.push_mut(Vec::new()), self.config.limits.chunk_bytes)
    }

    /// Panics unless the view, the counts and the sums follow from the records.
    fn check(&mut self) {
        self.crdt.finish_work();
        let State { shelf, view, .. } = &self.crdt.state;
        let mut rebuilt = view::View::new(&self.config);
        rebuilt.rebuild(shelf);
        assert_eq!(keys_in(&view.store, 0), keys_in(&rebuilt.store, 0));
        let mut tally = working_copy::Tally::default();
        inspect::each_record(shelf, |_, it| tally.add(working_copy::Tally::of(it, shelf.secret())));
        assert_eq!(tally, shelf.tally());
        assert_eq!(tally.sum, shelf.sums_from(0).map(|it| it.1).fold(0, u64::wrapping_add));
    }
}

#[track_caller]
fn assert_equal(one: &Crdt, other: &Crdt) {
    assert_eq!(one.records(), other.records());
    assert_eq!(one.seen(), other.seen());
    assert_eq!(one.digest(), other.digest());
    assert_eq!(keys_in(one.view(), 0), keys_in(other.view(), 0));
}

/// A command with the arguments `prefix0`, `prefix1` and so on.
fn with_many(command: &str, prefix: &str, numbers: Range<usize>) -> String {
    numbers.fold(command.into(), |line: String, at| line + &format!(" {prefix}{at}"))
}
