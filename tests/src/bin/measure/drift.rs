//! `measure drift`: a cache and a store get values whose sizes drift, so that a few old values stay
//! in the pages of each size. No write may fail.

use std::time::{Duration, Instant};
use std::{fs, thread};

use driftless_core::rng::{Rng, Seed};
use driftless_tests::cluster::Cluster;
use driftless_tests::info::{Info, connect};
use driftless_tests::ulimit;
use redis::Connection;

use crate::Failure;
use crate::harness::{Launch, Program};
use crate::table::pause;

/// The memory of each node.
const CAP: u64 = 512 << 20;
const SMALLEST: f64 = 100.0;
const LARGEST: f64 = 100_000.0;
/// How often the sizes rise or fall in a run.
const SWEEPS: f64 = 4.0;
/// The most bytes and writes of one pipeline.
const BATCH_BYTES: usize = 1 << 20;
const BATCH_WRITES: usize = 500;

#[derive(clap::Args, Debug)]
pub(crate) struct Drift {
    #[command(flatten)]
    pub(crate) program: Program,
    /// How long the clients write
    #[arg(long, default_value_t = 1_200)]
    seconds: u64,
    /// The most MB that each cluster gets in a second
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..))]
    megabytes: u32,
}

impl Drift {
    pub(crate) fn run(&self) -> Result<(), Failure> {
        let folder = std::env::temp_dir().join(format!("driftless-drift-{}", std::process::id()));
        fs::create_dir_all(&folder)?;
        let capped = folder.join("capped");
        ulimit::write_script(self.program.path(), &format!("-m {}", CAP >> 10), &capped)?;
        let program = Program { given: Some(capped) };
        let play = |policy: &str| {
            let flags = format!(
                "--maxmemory-policy {policy} --backup-dir {} --backup-keep 1 --backup-every-s {}",
                folder.join(policy).display(),
                self.seconds.div_ceil(8)
            );
            let cluster = Launch::new(&program, 3, &flags).start();
            let played = cluster.and_then(|it| self.play(&it, policy == "noeviction"));
            played.map(|line| println!("{policy}: {line}")).map_err(|it| format!("{policy}: {it}"))
        };
        let outcomes = thread::scope(|scope| {
            let cache = scope.spawn(|| play("allkeys-lru"));
            [play("noeviction"), cache.join().expect("a client does not panic")]
        });
        fs::remove_dir_all(&folder)?;
        Ok(outcomes.into_iter().collect::<Result<(), _>>()?)
    }

    #[expect(clippy::cast_sign_loss, reason = "sizes are positive")]
    fn play(&self, cluster: &Cluster, is_store: bool) -> Result<String, Failure> {
        let begun = Instant::now();
        let mut client = Client::new(connect(&cluster.url(0))?);
        let mut slowest = Duration::ZERO;
        while begun.elapsed().as_secs() < self.seconds {
            let at = Instant::now();
            let phase = SWEEPS * begun.elapsed().as_secs_f64();
            let height = 1.0 - (phase / self.seconds as f64 % 2.0 - 1.0).abs();
            let info = Info::ask(&cluster.url(0))?;
            // A cache makes its own room, so there the client only forgets keys.
            let max = info.number("maxmemory") / 10 * if is_store { 9 } else { 7 };
            let used =
                if is_store { info.number("driftless_memory_counted") } else { client.bytes() };
            client.drop_keys(used.saturating_sub(max) as usize, is_store)?;
            client.write((SMALLEST * (LARGEST / SMALLEST).powf(height)) as usize)?;
            slowest = slowest.max(at.elapsed());
            pause((Duration::from_secs(1) / self.megabytes).saturating_sub(at.elapsed()));
        }
        if is_store {
            client.check()?;
        }
        let peak = (0..cluster.len()).map(|at| cluster.max_memory(at)).max().unwrap_or(0);
        let backups = Info::ask(&cluster.url(0))?.number("rdb_saves");
        let line = format!(
            "{} writes, {backups} backups by node 1, peak memory {} MB, slowest pipeline {slowest:.1?}",
            client.writes,
            peak >> 20
        );
        if peak > CAP || backups == 0 { Err(line.into()) } else { Ok(line) }
    }
}

/// A key, with the length of its value.
#[derive(Clone, Copy)]
struct Stored {
    number: u64,
    len: usize,
}

/// Keys of which a random one goes next.
#[derive(Default)]
struct Pool {
    keys: Vec<Stored>,
    bytes: usize,
}

impl Pool {
    fn add(&mut self, key: Stored) {
        self.keys.push(key);
        self.bytes += key.len;
    }

    fn take(&mut self, rng: &mut Rng) -> Option<Stored> {
        let at = (!self.keys.is_empty()).then(|| below(rng, self.keys.len()))?;
        self.bytes -= self.keys[at].len;
        Some(self.keys.swap_remove(at))
    }
}

struct Client {
    server: Connection,
    rng: Rng,
    /// One key in twelve is read often, and stays for long.
    lasting: Pool,
    passing: Pool,
    writes: u64,
}

impl Client {
    fn new(server: Connection) -> Self {
        let rng = Rng::new(Seed::from_number(1), 0);
        Self { server, rng, lasting: Pool::default(), passing: Pool::default(), writes: 0 }
    }

    fn bytes(&self) -> u64 {
        (self.lasting.bytes + self.passing.bytes) as u64
    }

    /// Writes values of about this size. A third of them replace others.
    fn write(&mut self, size: usize) -> Result<(), Failure> {
        let Self { server, rng, lasting, passing, writes } = self;
        let mut pipeline = redis::pipe();
        let value = vec![b'v'; size];
        for _ in 0..BATCH_WRITES.min(BATCH_BYTES / size) {
            *writes += 1;
            let replaced = rng.chance(1, 3).then(|| passing.take(rng)).flatten();
            let number = replaced.map_or(*writes, |it| it.number);
            let len = size - below(rng, size / 8);
            pipeline.set(number, &value[..len]);
            let pool = if rng.chance(1, 12) { &mut *lasting } else { &mut *passing };
            pool.add(Stored { number, len });
        }
        for _ in 0..BATCH_WRITES.min(lasting.keys.len()) {
            pipeline.strlen(lasting.keys[below(rng, lasting.keys.len())].number);
        }
        Ok(pipeline.exec(server)?)
    }

    fn drop_keys(&mut self, mut bytes: usize, deletes: bool) -> Result<(), Failure> {
        let Self { server, rng, lasting, passing, .. } = self;
        let mut numbers = Vec::new();
        while bytes > 0 {
            let pool = if lasting.bytes > passing.bytes { &mut *lasting } else { &mut *passing };
            let Some(Stored { number, len }) = pool.take(rng) else { break };
            numbers.push(number);
            bytes = bytes.saturating_sub(len);
        }
        let mut batches = numbers.chunks(BATCH_WRITES).filter(|_| deletes);
        Ok(batches.try_for_each(|batch| redis::cmd("DEL").arg(batch).exec(server))?)
    }

    /// Fails unless each key has a value of the length of its last write.
    fn check(&mut self) -> Result<(), Failure> {
        for batch in
            [&self.lasting, &self.passing].iter().flat_map(|it| it.keys.chunks(BATCH_WRITES))
        {
            let mut pipeline = redis::pipe();
            for key in batch {
                pipeline.strlen(key.number);
            }
            let lengths: Vec<usize> = pipeline.query(&mut self.server)?;
            if let Some((key, len)) = batch.iter().zip(lengths).find(|(key, len)| key.len != *len) {
                return Err(format!("key {} has {len} bytes, not {}", key.number, key.len).into());
            }
        }
        Ok(())
    }
}

fn below(rng: &mut Rng, end: usize) -> usize {
    rng.up_to(end as u64 - 1) as usize
}
