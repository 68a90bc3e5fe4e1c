//! Random histories. Replicas run commands, sweep and restart, while batches and chunks are lost,
//! repeated and reordered. Then the faults end, and all replicas must be equal.

use alloc::collections::BTreeSet;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::*;
use crate::command::{Applied, Applying, Collected, apply, encode};
use crate::store::Version;

/// The number of histories.
const SEEDS: u64 = 100;

/// The commands. Words in angle brackets are drawn.
const COMMANDS: &[&str] = &[
    "SET <key> <number>",
    "SET <key> word PX <span>",
    "SET <key> <number> XX KEEPTTL",
    "MSET <key> 1 <key> 2",
    "SETRANGE <key> 5000 x",
    "APPEND <key> 1",
    "INCRBY <key> <number>",
    "DECR <key>",
    "INCRBYFLOAT <key> 0.5",
    "DEL <key> <key>",
    "PEXPIRE <key> <span>",
    "PERSIST <key>",
    "SADD <key> <name> <name> <name> <name>",
    "SREM <key> <name> <name>",
    "SMOVE <key> <key> <name>",
    "HSET <key> <name> <number> <name> word <name> 1",
    "HDEL <key> <name> <name>",
    "HINCRBY <key> <name> <number>",
    "HINCRBYFLOAT <key> <name> 0.5",
    "HPEXPIRE <key> <span> FIELDS 2 <name> <name>",
    "HPERSIST <key> FIELDS 1 <name>",
    "ZADD <key> <number> <name> 0.5 <name> 1 <name>",
    "ZADD <key> GT INCR <number> <name>",
    "ZINCRBY <key> <number> <name>",
    "ZREM <key> <name>",
    "ZREMRANGEBYRANK <key> 1 2",
];

/// A comparison at its receiver.
struct Comparison {
    source: usize,
    actor: Actor,
    summary: Seen,
    at: Position,
    /// Chunks on their way.
    chunks: Vec<Vec<u8>>,
}

struct Node {
    replica: Replica,
    comparison: Option<Comparison>,
    /// The last whole snapshot. The log goes on behind it.
    snapshot: Vec<Vec<u8>>,
    /// A snapshot in progress, and the length of the log at its moment.
    next_snapshot: Option<(Vec<Vec<u8>>, usize)>,
    held: BTreeSet<Dot>,
    /// The records that it has held and removed.
    removed: BTreeSet<Dot>,
}

struct World {
    seed: u64,
    draws: u64,
    nodes: Vec<Node>,
    /// Batches on their way, with their receivers.
    wire: Vec<(usize, Vec<u8>)>,
    actors: u64,
    /// The sum of all increments of the key `counter`, which gets no other writes.
    counted: u64,
    flushed: bool,
    /// How often a purge was half done after a step.
    busy: usize,
}

impl World {
    fn new(seed: u64) -> Self {
        let node = |actor| {
            let mut replica = Replica::new(actor, &tight());
            replica.now += actor * (seed % 40);
            let snapshot = replica.snapshot();
            let held = BTreeSet::new();
            let removed = BTreeSet::new();
            Node { replica, comparison: None, snapshot, next_snapshot: None, held, removed }
        };
        let nodes = (0..3 + seed % 3).map(node).collect();
        let wire = Vec::new();
        Self { seed, draws: 0, nodes, wire, actors: 10, counted: 0, flushed: false, busy: 0 }
    }

    fn below(&mut self, end: usize) -> usize {
        self.draws += 1;
        xxh3_64_with_seed(&self.draws.to_le_bytes(), self.seed) as usize % end
    }

    fn draw_command(&mut self) -> Vec<Vec<u8>> {
        let line = match self.below(60) {
            0 if self.seed.is_multiple_of(2) => ["FLUSHDB", "FLUSHALL"][self.below(2)],
            _ => COMMANDS[self.below(COMMANDS.len())],
        };
        self.flushed |= line.starts_with("FLUSH");
        // Most commands go to a key of their type, so that collections grow.
        let home = line.bytes().next().filter(|letter| b"HZ".contains(letter));
        let home = home.unwrap_or(if line.contains("<name>") { b'S' } else { b'K' });
        let fill = |word: &str| match word {
            "<key>" if self.below(if home == b'K' { 2 } else { 6 }) > 0 => alloc::vec![home],
            "<key>" => alloc::vec![b"HKSZ"[self.below(4)]],
            "<name>" => format!("e{}", self.below(9)).into_bytes(),
            "<number>" => format!("{}", self.below(10)).into_bytes(),
            "<span>" => format!("{}", 1 + self.below(150)).into_bytes(),
            _ => word.into(),
        };
        line.split(' ').map(fill).collect()
    }

    /// Runs a command or a transaction, which must do to the view what it does to a plain store.
    fn command(&mut self, at: usize) {
        let mut buffer = ArgsBuffer::default();
        let mut bytes = Vec::new();
        let mut transaction = Collected::default();
        let mut words = Vec::new();
        let keyspace = Keyspace(u8::from(self.below(10) == 0));
        for _ in 0..if self.below(6) == 0 { 4 } else { 1 } {
            words = self.draw_command();
            let words: Vec<&[u8]> = words.iter().map(Vec::as_slice).collect();
            transaction.add(keyspace, &buffer.compose(&mut bytes, &words));
        }
        let words: Vec<&[u8]> = words.iter().map(Vec::as_slice).collect();
        let spec = crate::command::lookup(b"exec");
        let encoded = transaction.clone().finish();
        let (spec, args) = match transaction.commands() {
            1 => (crate::command::lookup(words[0]), buffer.compose(&mut bytes, &words)),
            _ => (spec, buffer.decode(&encoded).expect("it was just encoded")),
        };
        let spec = spec.expect("a command");
        let replica = &mut self.nodes[at].replica;
        replica.crdt.finish_work();
        let view = replica.crdt.view();
        let now = WallTime(replica.now);
        let all = keys_in(view, 0).into_keys().collect::<Vec<_>>();
        let mut plain =
            view.part(all.iter().map(|(keyspace, name)| Key { keyspace: *keyspace, name }));
        let mut operation = Vec::new();
        let mut wanted = Vec::new();
        let mut response = Vec::new();
        encode(spec, keyspace, &args, &mut operation);
        let version = Version(u64::MAX);
        let steps = usize::MAX;
        let visited = &Cell::new(0);
        let applying = Applying { now, version, steps, visited };
        let reply = &mut Reply::new(&mut wanted, Proto::Resp2);
        let applied = apply(&operation, applying, &mut plain, &mut ArgsBuffer::default(), reply);
        assert!(matches!(applied, Ok(Applied::Whole(0))));

        let writing = Writing { now, keyspaces: 0b11, visited, steps: 1 + self.draws as usize % 4 };
        replica.crdt.write(
            spec,
            keyspace,
            &args,
            writing,
            &mut Reply::new(&mut response, Proto::Resp2),
        );
        assert_eq!(response, wanted);
        assert_eq!(keys_in(replica.crdt.view(), now.0), keys_in(&plain, now.0));
    }

    fn send_batches(&mut self, at: usize) {
        while self.nodes[at].replica.crdt.is_writing() {
            self.send_open_batch(at);
            self.nodes[at].replica.crdt.work(1);
        }
        self.send_open_batch(at);
    }

    fn send_open_batch(&mut self, at: usize) {
        for batch in self.nodes[at].replica.close() {
            for to in (0..self.nodes.len()).filter(|to| *to != at) {
                for _ in 0..[0, 1, 1, 1, 1, 2][self.below(6)] {
                    self.wire.push((to, batch.clone()));
                }
            }
        }
    }

    fn deliver_batch(&mut self) {
        let place = if self.below(4) == 0 { self.below(self.wire.len()) } else { 0 };
        let (to, batch) = self.wire.remove(place);
        let Node { replica, comparison, .. } = &mut self.nodes[to];
        replica.take(&batch, comparison.as_ref().map(|it| &it.summary));
    }

    /// Begins a comparison, or takes it one message further.
    fn compare(&mut self, at: usize) {
        let Some(mut comparison) = self.nodes[at].comparison.take() else {
            let source = (at + 1 + self.below(self.nodes.len() - 1)) % self.nodes.len();
            let crdt = &mut self.nodes[source].replica.crdt;
            crdt.finish_work();
            let actor = crdt.actor();
            let summary = crdt.seen().clone();
            let chunks = Vec::new();
            self.nodes[at].comparison =
                Some(Comparison { source, actor, summary, at: Position::default(), chunks });
            return;
        };
        if comparison.chunks.is_empty() || self.below(4) == 0 {
            let mut ask = Vec::new();
            let max = 1 + self.below(400);
            self.nodes[at].replica.crdt.ask(&comparison.at, &mut ask);
            let source = &mut self.nodes[comparison.source].replica.crdt;
            if source.actor() != comparison.actor {
                return;
            }
            source.finish_work();
            source.chunk(&ask, max, comparison.chunks.push_mut(Vec::new())).expect("sound");
        } else {
            let chunk = comparison.chunks.remove(self.below(comparison.chunks.len()));
            let replica = &mut self.nodes[at].replica;
            match replica.take_chunk(comparison.at, &chunk, &comparison.summary) {
                Some(Taken { next: None, .. }) => return replica.merge(&comparison.summary),
                Some(Taken { next: Some(next), .. }) => comparison.at = next,
                None => {}
            }
        }
        self.nodes[at].comparison = Some(comparison);
    }

    /// Begins a snapshot, or adds a chunk while other things go on.
    fn snapshot(&mut self, at: usize) {
        let Node { replica, snapshot, next_snapshot, .. } = &mut self.nodes[at];
        let Some((chunks, moment)) = next_snapshot else {
            let mut header = Vec::new();
            replica.crdt.begin_snapshot(&mut header);
            *next_snapshot = Some((alloc::vec![header], replica.log.len()));
            return;
        };
        if (0..4).any(|_| replica.add_chunk(chunks)) {
            replica.log.drain(..*moment);
            *snapshot = core::mem::take(chunks);
            *next_snapshot = None;
        }
    }

    /// The snapshot and the log must give the same state.
    fn restart(&mut self, at: usize) {
        self.actors += 1;
        let Node { replica, snapshot, next_snapshot, comparison, .. } = &mut self.nodes[at];
        let mut crdt = Crdt::load(&replica.config, Actor(self.actors), snapshot).expect("sound");
        replica.log.iter().for_each(|entry| crdt.replay(entry).expect("a sound entry"));
        replica.check();
        assert_equal(&crdt, &replica.crdt);
        replica.crdt = crdt;
        *next_snapshot = None;
        *comparison = None;
    }

    fn step(&mut self) {
        let at = self.below(self.nodes.len());
        let passed = self.below(3) as u64;
        self.nodes.iter_mut().for_each(|node| node.replica.now += passed);
        match self.below(40) {
            0..8 => (0..=self.below(2)).for_each(|_| self.command(at)),
            8 => {
                self.nodes[at].replica.keyspace = Keyspace(0);
                self.nodes[at].replica.run("INCR counter");
                self.counted += 1;
            }
            9..24 if !self.wire.is_empty() => self.deliver_batch(),
            24 => {
                // Most sweeps here are early ones: they know nothing about the peers.
                let max = self.below(4) as u64;
                let replica = &mut self.nodes[at].replica;
                replica.sweep(replica.now, &[], max);
            }
            25 | 26 => self.snapshot(at),
            27 if self.below(3) == 0 => self.restart(at),
            28 => self.nodes[at].replica.crdt.work(1),
            29 => self.nodes[at].replica.check(),
            _ => self.compare(at),
        }
        self.send_batches(at);
        self.busy += usize::from(self.nodes[at].replica.crdt.is_busy());
        self.nodes[at].note_records();
    }

    /// Ends all faults. Comparisons alone must then make the replicas equal.
    fn converge(&mut self) {
        self.nodes.iter_mut().for_each(|node| node.replica.crdt.finish_work());
        for _ in 0..3 * self.nodes.len() {
            let mut node = self.nodes.remove(0);
            self.nodes.iter().for_each(|source| _ = node.replica.learn_from(&source.replica));
            node.note_records();
            self.nodes.push(node);
        }
        let (first, others) = self.nodes.split_first_mut().expect("there are nodes");
        first.replica.check();
        for other in others {
            assert_equal(&first.replica.crdt, &other.replica.crdt);
            assert!(first.held.is_disjoint(&other.removed), "a removed record has returned");
        }
        first.replica.keyspace = Keyspace(0);
        let sum = first.replica.run("INCRBY counter 0");
        assert!(self.flushed || sum == format!(":{}", self.counted), "{sum} is not the sum");
    }
}

impl Node {
    fn note_records(&mut self) {
        let mut held = BTreeSet::new();
        inspect::each_record(&self.replica.crdt.state.shelf, |_, it| _ = held.insert(it.dot()));
        assert!(held.is_disjoint(&self.removed), "a replica holds a record again");
        self.removed.extend(self.held.difference(&held));
        self.held = held;
    }
}

/// Plays a history. Returns how often a purge was half done.
fn play(seed: u64) -> usize {
    let mut world = World::new(seed);
    (0..600).for_each(|_| world.step());
    world.converge();
    world.busy
}

#[test]
fn replicas_converge_whatever_is_lost_repeated_or_late() {
    let busy: usize = (0..SEEDS).map(play).sum();
    assert!(busy > 100, "only {busy} steps have met a purge");
}
