//! `measure eviction`: three nodes as a cache, beside a redis-server that holds as many keys.

use std::time::Duration;

use driftless_core::rng::{Rng, Seed};
use driftless_tests::cluster::Cluster;
use driftless_tests::http::get;
use driftless_tests::info::{Info, connect};
use driftless_tests::process::peak_bytes;
use redis::{Connection, cmd};

use crate::Failure;
use crate::harness::{Launch, Program};
use crate::redis_server::{RedisServer, version_of};
use crate::table::{Table, pause};

#[derive(clap::Args, Debug)]
pub(crate) struct Eviction {
    #[command(flatten)]
    pub(crate) program: Program,
    /// The limit of each node, in MB
    #[arg(long, default_value_t = 256)]
    maxmemory_mb: u64,
    /// MB of values that the client writes: one for each key that it misses
    #[arg(long, default_value_t = 2_048)]
    written_mb: u64,
    /// Bytes of a value
    #[arg(long, default_value_t = 1_000)]
    value_bytes: usize,
    /// The exponent of the Zipf law by which the client chooses keys
    #[arg(long, default_value_t = 0.9)]
    exponent: f64,
    /// The policy of both servers: allkeys-lru, allkeys-lfu or allkeys-random
    #[arg(long, default_value = "allkeys-lru")]
    policy: String,
    /// Number of partitions
    #[arg(long, default_value_t = 1)]
    partitions: u32,
}

/// The most memory of a process, relative to its limit.
const MAX_RESIDENT: f64 = 1.1;
/// The most points by which the hit rate may be below that of Redis.
const MAX_POINTS: f64 = 3.0;
/// Keys that the client reads at a time.
const BATCH: usize = 500;
/// How often replicas compare their digests.
const COMPARE_EVERY: Duration = Duration::from_secs(2);

pub(crate) fn run(arguments: &Eviction) -> Result<(), Failure> {
    let Eviction { maxmemory_mb, written_mb, ref policy, partitions, .. } = *arguments;
    let version = version_of("redis-server")?;
    let flags = format!(
        "--maxmemory {maxmemory_mb}mb --maxmemory-policy {policy} --partitions {partitions} --anti-entropy-ms {}",
        COMPARE_EVERY.as_millis()
    );
    let cluster = Launch::new(&arguments.program, 3, &flags).start()?;
    println!("three nodes with {flags} take {written_mb} MB, beside {version}");
    let client = Client::new(arguments);
    let mut own = connect(&cluster.url(0))?;
    let ours = client.play(&mut own)?;

    let redis = RedisServer::start()?;
    let url = format!("redis://{}/", redis.address());
    let mut theirs = connect(&url)?;
    client.fill(&mut theirs, ours.keys)?;
    let used = Info::ask(&url)?.number("used_memory");
    cmd("CONFIG").arg(("SET", "maxmemory", used, "maxmemory-policy", policy)).exec(&mut theirs)?;
    cmd("FLUSHALL").exec(&mut theirs)?;
    let theirs = client.play(&mut theirs)?;

    let table = Table::new(&["server", "keys", "hit rate", "peak MB", "of the limit"], 0);
    let mut worst: f64 = 0.0;
    for at in 0..cluster.len() {
        let peak = peak_bytes(cluster.process(at)) as f64 / f64::from(1 << 20);
        let ratio = peak / maxmemory_mb as f64;
        worst = worst.max(ratio);
        let figures = [format!("{:.1}", ours.percent), format!("{peak:.0}"), format!("{ratio:.2}")];
        table.row(&[&[format!("node {}", at + 1), ours.keys.to_string()][..], &figures].concat());
    }
    table.row(&["redis".into(), theirs.keys.to_string(), format!("{:.1}", theirs.percent)]);
    check_replicas(&cluster)?;
    if worst > MAX_RESIDENT {
        return Err(format!("a node held more than {MAX_RESIDENT} times its limit").into());
    }
    if ours.percent < theirs.percent - MAX_POINTS {
        return Err(format!("the hit rate is more than {MAX_POINTS} points below Redis's").into());
    }
    Ok(())
}

/// Fails unless all nodes hold as many keys, and no comparison of their digests found a difference.
fn check_replicas(cluster: &Cluster) -> Result<(), Failure> {
    pause(2 * COMPARE_EVERY);
    let held = |at| get(cluster.http_address(at), "/stats").json()["keys_held"].as_u64();
    let held: Vec<_> = (0..cluster.len()).map(held).collect();
    let diverged = (0..cluster.len()).any(|at| cluster.log(at).contains("MISMATCH"));
    if diverged || held.iter().any(|keys| *keys != held[0]) {
        return Err(format!("the replicas differ; they hold {held:?} keys").into());
    }
    println!("the replicas are equal");
    Ok(())
}

/// A client of a cache: it reads keys, and writes those that it misses.
struct Client {
    /// By key: the sum of the weights up to it. There are as many keys as writes.
    sums: Vec<f64>,
    value: Vec<u8>,
}

/// The means over the second half of a run.
struct Outcome {
    percent: f64,
    keys: u64,
}

impl Client {
    fn new(arguments: &Eviction) -> Self {
        let keys = (arguments.written_mb << 20) / arguments.value_bytes as u64;
        let sums = (1..=keys).scan(0.0, |sum, rank| {
            *sum += (rank as f64).powf(-arguments.exponent);
            Some(*sum)
        });
        Self { sums: sums.collect(), value: vec![b'v'; arguments.value_bytes] }
    }

    /// Asks each server for the same keys, until it has written its share.
    fn play(&self, server: &mut Connection) -> Result<Outcome, Failure> {
        let mut rng = Rng::new(Seed::from_number(1), 0);
        let mut written = 0;
        let mut batches = 0;
        let mut hits = 0;
        let mut keys = 0;
        while written < self.sums.len() {
            let asked: Vec<_> = (0..BATCH).map(|_| self.draw(&mut rng)).collect();
            let mut reads = redis::pipe();
            for key in &asked {
                reads.strlen(name(*key));
            }
            let lengths: Vec<usize> = reads.query(server)?;
            let missed = asked.into_iter().zip(lengths).filter(|(_, length)| *length == 0);
            let missed: Vec<_> = missed.map(|(key, _)| key).collect();
            self.write(server, missed.iter().copied())?;
            written += missed.len();
            if 2 * written > self.sums.len() {
                keys += cmd("DBSIZE").query::<u64>(server)?;
                batches += 1;
                hits = hits + BATCH - missed.len();
            }
        }
        let percent = 100.0 * hits as f64 / (batches * BATCH) as f64;
        Ok(Outcome { percent, keys: keys / batches as u64 })
    }

    fn fill(&self, server: &mut Connection, keys: u64) -> Result<(), Failure> {
        let keys = keys as usize;
        let mut firsts = (0..keys).step_by(BATCH);
        firsts.try_for_each(|first| self.write(server, first..keys.min(first + BATCH)))
    }

    fn write(
        &self,
        server: &mut Connection,
        keys: impl Iterator<Item = usize>,
    ) -> Result<(), Failure> {
        let mut writes = redis::pipe();
        for key in keys {
            writes.set(name(key), self.value.as_slice());
        }
        if writes.is_empty() { Ok(()) } else { Ok(writes.exec(server)?) }
    }

    fn draw(&self, rng: &mut Rng) -> usize {
        let all = self.sums.last().copied().unwrap_or_default();
        let point = all * (rng.bits() as f64 / u64::MAX as f64);
        self.sums.partition_point(|sum| *sum < point)
    }
}

fn name(key: usize) -> String {
    format!("key:{key:09}")
}
