//! The costs of the data of an eventual partition, without log and network: time, memory, and the
//! bytes of comparisons and batches. Each figure stands beside that of a plain store, if it has
//! one.
//!
//! `cargo bench -p driftless-core --bench crdt` measures with a million keys. A number after `--`
//! sets another count.

use std::cell::Cell;
use std::time::Duration;

use cpu_time::ProcessTime;
use driftless_core::command::{self, Applying, Spec};
use driftless_core::config::EngineConfig;
use driftless_core::crdt::{Crdt, Position, Writing};
use driftless_core::dots::Actor;
use driftless_core::resp::{Args, ArgsBuffer, Reply};
use driftless_core::store::{Store, Version};
use driftless_core::{ClusterId, Keyspace, NodeId, WallTime};
use stats_alloc::{INSTRUMENTED_SYSTEM, Region, StatsAlloc};

#[global_allocator]
static ALLOCATOR: &StatsAlloc<std::alloc::System> = &INSTRUMENTED_SYSTEM;

const NOW: WallTime = WallTime(1_800_000_000_000);
const VALUE: [u8; 64] = [b'v'; 64];
/// Commands of one turn, and so of one batch.
const TURN: usize = 64;

fn main() {
    if cfg!(feature = "simulation") {
        eprintln!(
            "the simulator's probes are compiled in: measure with `cargo bench -p driftless-core`"
        );
        // `cargo test --all-targets` starts benchmarks too, and wants no figures.
        std::process::exit(i32::from(!cfg!(debug_assertions)));
    }
    let count = std::env::args().find_map(|word| word.parse().ok()).unwrap_or(1_000_000);
    let config = EngineConfig::new(ClusterId(1), NodeId(1));
    let names: Vec<_> = (0..count).map(|at| format!("key:{at:012}").into_bytes()).collect();
    strings(&config, &names);
    members(&config, &names);
}

/// Runs `work`, and prints its time and its allocations for each of `count` things.
#[inline(never)]
fn measure(what: &str, count: usize, work: impl FnOnce()) {
    let region = Region::new(ALLOCATOR);
    let begun = ProcessTime::now();
    work();
    let nanos = begun.elapsed().as_nanos() / count as u128;
    let change = region.change();
    let allocations = (change.allocations + change.reallocations) * 1000 / count;
    println!("{what:<44} {nanos:>9} ns {allocations:>7} allocations per 1,000");
}

/// Passes commands on, each with its row.
#[derive(Default)]
struct Client {
    buffer: ArgsBuffer,
    bytes: Vec<u8>,
}

impl Client {
    fn command(&mut self, words: &[&[u8]]) -> (&'static Spec, Args<'_>) {
        let args = self.buffer.compose(&mut self.bytes, words);
        (command::resolve(&args).expect("it is a command"), args)
    }

    fn write(&mut self, crdt: &mut Crdt, words: &[&[u8]]) {
        let (spec, args) = self.command(words);
        let at = Writing { now: NOW, keyspaces: 1, visited: &Cell::new(0), steps: usize::MAX };
        crdt.write(spec, Keyspace(0), &args, at, &mut Reply::nowhere());
    }
}

/// Ends the turn of a replica. Returns its batches.
fn close(crdt: &mut Crdt) -> Vec<Vec<u8>> {
    let mut batches = Vec::new();
    crdt.close_batch(128 << 10, &mut |batch| batches.push(batch.to_vec()));
    crdt.work(256);
    batches
}

fn take(crdt: &mut Crdt, batches: &[Vec<u8>]) {
    for batch in batches {
        crdt.take_batch(batch, None).expect("the batch is sound");
        crdt.work(256);
    }
}

/// SET of keys of 16 bytes to values of 64 bytes, and the repair of one.
fn strings(config: &EngineConfig, names: &[Vec<u8>]) {
    let [mut origin, mut peer] = [1, 2].map(|actor| Crdt::new(config, Actor(actor)));
    let mut store = Store::new(config.secret);
    let mut client = Client::default();
    let count = names.len();
    for (version, round) in (1..).map(Version).zip(["new", "old"]) {
        measure(&format!("SET of {round} keys, in a plain store"), count, || {
            let mut operation = Vec::new();
            let mut places = ArgsBuffer::default();
            let steps = usize::MAX;
            let visited = &Cell::new(0);
            for name in names {
                let (spec, args) = client.command(&[b"SET", name, &VALUE]);
                operation.clear();
                command::encode(spec, Keyspace(0), &args, &mut operation);
                let at = Applying { now: NOW, version, steps, visited };
                let reply = &mut Reply::nowhere();
                let _ = command::apply(&operation, at, &mut store, &mut places, reply);
            }
        });
        let mut wire = vec![1; count * 128];
        let mut ends = Vec::with_capacity(count);
        wire.clear();
        measure(&format!("SET of {round} keys, at the replica that runs it"), count, || {
            for turn in names.chunks(TURN) {
                for name in turn {
                    client.write(&mut origin, &[b"SET", name, &VALUE]);
                }
                origin.close_batch(usize::MAX, &mut |batch| wire.extend_from_slice(batch));
                origin.work(256);
                ends.push(wire.len());
            }
        });
        let starts = [0].into_iter().chain(ends.iter().copied());
        let batches: Vec<_> =
            starts.zip(&ends).map(|(start, end)| wire[start..*end].to_vec()).collect();
        measure(&format!("SET of {round} keys, at a peer"), count, || take(&mut peer, &batches));
    }
    let [plain, eventual] = [store.memory(), origin.memory()].map(|bytes| bytes / count);
    println!("memory of a key: {plain} bytes in a plain store, {eventual} in a replica");
    client.write(&mut origin, &[b"SET", b"missing", &VALUE]);
    close(&mut origin);
    compare("one missing key", config, &origin, &mut peer);
    compare("an empty replica", config, &origin, &mut Crdt::new(config, Actor(3)));
    let mut chunks = vec![Vec::new()];
    measure("a snapshot, for each key", count, || {
        origin.begin_snapshot(&mut chunks[0]);
        while !origin.snapshot_chunk(chunks.push_mut(Vec::new()), config.limits.chunk_bytes) {}
    });
    measure("its loading", count, || peer = Crdt::load(config, Actor(4), &chunks).expect("sound"));
    measure("FLUSHDB", 1, || client.write(&mut origin, &[b"FLUSHDB"]));
}

/// One set with many members.
fn members(config: &EngineConfig, names: &[Vec<u8>]) {
    let [mut origin, mut peer] = [1, 2].map(|actor| Crdt::new(config, Actor(actor)));
    let mut client = Client::default();
    let mut batches = Vec::new();
    measure("SADD to one set, at the replica that runs it", names.len(), || {
        for turn in names.chunks(TURN) {
            for name in turn {
                client.write(&mut origin, &[b"SADD", b"set", name]);
            }
            batches.extend(close(&mut origin));
        }
    });
    measure("SADD to one set, at a peer", names.len(), || take(&mut peer, &batches));
    println!("memory of a member: {} bytes", origin.memory() / names.len());
    client.write(&mut origin, &[b"SADD", b"set", b"0123456789"]);
    println!("the batch of one more member has {} bytes", close(&mut origin).concat().len());
    compare("one missing member", config, &origin, &mut peer);
    measure("DEL of the set", 1, || client.write(&mut origin, &[b"DEL", b"set"]));
}

/// Lets a replica learn all from another one, and prints the costs.
fn compare(what: &str, config: &EngineConfig, source: &Crdt, receiver: &mut Crdt) {
    let mut next = Some(Position::default());
    let mut longest = Duration::ZERO;
    let mut trips = 0;
    let mut bytes = 0;
    while let Some(at) = next {
        let mut ask = Vec::new();
        let mut chunk = Vec::new();
        let begun = ProcessTime::now();
        receiver.ask(&at, &mut ask);
        source.chunk(&ask, config.limits.chunk_bytes, &mut chunk).expect("the request is sound");
        let taken = receiver.take_chunk(&at, &chunk, source.seen(), &mut Vec::new());
        next = taken.expect("the piece is sound").expect("it has this position").next;
        trips += 1;
        bytes = bytes + ask.len() + chunk.len();
        longest = longest.max(begun.elapsed());
    }
    assert_eq!(receiver.digest(), source.digest(), "a comparison repairs all");
    println!("{what} costs {bytes} bytes in {trips} round trips of at most {longest:.1?}");
}
