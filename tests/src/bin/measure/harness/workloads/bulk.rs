//! Bulk data: fills a cluster, and overwrites its keys at a fixed rate.
//!
//! Verdict: each replica has every key, in its last acknowledged version or a later one.

use std::array::from_fn;
use std::ops::Range;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use driftless_core::rng::{Rng, Seed};
use driftless_tests::cluster::TIMEOUT;
use driftless_tests::info::connect;
use redis::{Pipeline, RedisResult, pipe};

use super::{Client, Reply, Workload};
use crate::harness::client::RETRY;
use crate::harness::lock;
use crate::table::pause;

/// Enough clients to keep the rate between regions while a node is down.
const CLIENTS: usize = 12;
/// The bytes of values in one pipeline.
const PIPELINE_BYTES: usize = 1 << 20;
/// The first bytes of a value, which name its version and its key.
const HEAD: usize = 20;

/// Numbered keys with values that do not compress. Every third key has a TTL that outlasts a run.
pub(crate) struct Keys {
    count: usize,
    value_bytes: usize,
    noise: Vec<u8>,
}

impl Keys {
    pub(crate) fn new(count: usize, value_bytes: usize) -> Self {
        let mut rng = Rng::new(Seed::from_number(1), 0);
        let noise = (0..1 << 19).flat_map(|_| rng.bits().to_le_bytes()).collect();
        Self { count, value_bytes, noise }
    }

    /// Writes version 0 of all keys. Each pipeline waits for the `followers`, so none falls behind.
    pub(crate) fn fill(&self, url: &str, followers: usize) -> RedisResult<()> {
        const CONNECTIONS: usize = 4;
        let send = |first: usize| {
            let mut connection = connect(url)?;
            connection.set_read_timeout(Some(TIMEOUT))?;
            self.batches(self.per_pipeline()).skip(first).step_by(CONNECTIONS).try_for_each(
                |keys| {
                    let mut writes = pipe();
                    keys.for_each(|key| self.set(&mut writes, key, 0));
                    writes.cmd("WAIT").arg(followers).arg(TIMEOUT.as_secs() * 500);
                    writes.exec(&mut connection)
                },
            )
        };
        std::thread::scope(|scope| {
            let senders: [_; CONNECTIONS] = from_fn(|first| scope.spawn(move || send(first)));
            senders.into_iter().try_for_each(|it| it.join().expect("no sender panics"))
        })
    }

    fn set(&self, pipeline: &mut Pipeline, key: usize, version: u32) {
        let length = self.value_bytes - HEAD;
        let at = (key + version as usize) * 1_000_003 % (self.noise.len() - length);
        let value = [head(key, version).as_bytes(), &self.noise[at..at + length]].concat();
        pipeline.set(name(key), value);
        if key.is_multiple_of(3) {
            pipeline.arg("EX").arg(7 * 86_400 + key % 86_400);
        }
    }

    fn per_pipeline(&self) -> usize {
        PIPELINE_BYTES / self.value_bytes
    }

    fn batches(&self, length: usize) -> impl Iterator<Item = Range<usize>> {
        (0..self.count).step_by(length).map(move |first| first..self.count.min(first + length))
    }
}

fn name(key: usize) -> String {
    format!("bulk:{key}")
}

/// The heads of one key sort as their versions do.
fn head(key: usize, version: u32) -> String {
    format!("{key:010}{version:010}")
}

/// Deals out one rate to all clients, so that it holds while some are down. Records what they get.
pub(crate) struct Meter {
    bytes_per_s: f64,
    /// The bytes that were due until then are dealt out.
    dealt_until: Instant,
    begun: Instant,
    last_acknowledged: Instant,
    longest_gap: Duration,
    acknowledged_bytes: usize,
}

impl Meter {
    pub(crate) fn new(bytes_per_s: u64) -> Self {
        let now = Instant::now();
        Self {
            bytes_per_s: bytes_per_s as f64,
            dealt_until: now,
            begun: now,
            last_acknowledged: now,
            longest_gap: Duration::ZERO,
            acknowledged_bytes: 0,
        }
    }

    /// The longest time in which no client got an acknowledgement.
    pub(crate) fn longest_gap(&self) -> Duration {
        self.longest_gap.max(self.last_acknowledged.elapsed())
    }

    pub(crate) fn acknowledged_bytes_per_s(&self) -> f64 {
        self.acknowledged_bytes as f64 / self.begun.elapsed().as_secs_f64()
    }

    /// The number of values to write now. Clients make up for at most one second of a stall.
    fn deal(&mut self, keys: &Keys) -> usize {
        self.dealt_until += self.dealt_until.elapsed().saturating_sub(Duration::from_secs(1));
        let per_value = Duration::from_secs_f64(keys.value_bytes as f64 / self.bytes_per_s);
        let due = self.dealt_until.elapsed().as_nanos() / per_value.as_nanos().max(1);
        let count = keys.per_pipeline().min(due as usize);
        self.dealt_until += per_value * count as u32;
        count
    }

    fn acknowledge(&mut self, bytes: usize) {
        self.longest_gap = self.longest_gap();
        self.last_acknowledged = Instant::now();
        self.acknowledged_bytes += bytes;
    }
}

/// The workload. Each key has one client, so its versions arrive in order.
pub(crate) struct Bulk {
    keys: Keys,
    versions: Vec<Versions>,
    meter: Arc<Mutex<Meter>>,
}

#[derive(Default)]
struct Versions {
    sent: AtomicU32,
    acknowledged: AtomicU32,
}

impl Bulk {
    /// The cluster must be filled with these keys.
    pub(crate) fn new(keys: Keys, meter: Arc<Mutex<Meter>>) -> Self {
        let versions = (0..keys.count).map(|_| Versions::default()).collect();
        Self { keys, versions, meter }
    }

    fn write(&self, client: &mut Client<'_>, count: usize) -> Reply {
        let mut pipeline = pipe();
        let mut written = Vec::new();
        for _ in 0..count {
            let key = client.draw(self.keys.count / CLIENTS) * CLIENTS + client.number;
            let version = self.versions[key].sent.fetch_add(1, Ordering::Relaxed) + 1;
            self.keys.set(&mut pipeline, key, version);
            written.push((key, version));
        }
        client.send::<()>("SET", &pipeline)?;
        for (key, version) in written {
            self.versions[key].acknowledged.store(version, Ordering::Relaxed);
        }
        lock(&self.meter).acknowledge(count * self.keys.value_bytes);
        client.count(count as u64);
        Ok(())
    }

    /// Describes the first of these keys that has an impossible value.
    fn first_wrong(&self, judge: &mut Client<'_>, keys: Range<usize>) -> Reply<Option<String>> {
        let mut reads = pipe();
        for key in keys.clone() {
            reads.cmd("GETRANGE").arg(name(key)).arg(0).arg(HEAD - 1);
        }
        let heads: Vec<String> = judge.send("GETRANGE", &reads)?;
        Ok(keys.zip(heads).find_map(|(key, found)| {
            let Versions { sent, acknowledged } = &self.versions[key];
            let [min, max] = [acknowledged, sent].map(|it| head(key, it.load(Ordering::Relaxed)));
            let is_possible = min <= found && found <= max;
            (!is_possible)
                .then(|| format!("a write is lost: {} has {found:?}, not {min}", name(key)))
        }))
    }
}

impl Workload for Bulk {
    fn roles(&self, _nodes: usize) -> Vec<usize> {
        vec![CLIENTS]
    }

    fn run(&self, _role: usize, client: &mut Client<'_>) {
        client.assist(|client| {
            let count = lock(&self.meter).deal(&self.keys);
            if count == 0 { Ok(()) } else { self.write(client, count) }
        });
    }

    fn verdict(&mut self, judges: &mut [Client<'_>]) -> Reply {
        for judge in judges {
            // Without this, the leader would answer for a replica that has lost keys.
            judge.ask::<()>("READONLY", &[] as &[&str])?;
            let begun = Instant::now();
            for keys in self.keys.batches(10_000) {
                // A replica may still lack the last writes.
                while let Some(wrong) = self.first_wrong(judge, keys.clone())? {
                    if begun.elapsed() > TIMEOUT {
                        judge.harm(wrong);
                        return Ok(());
                    }
                    pause(5 * RETRY);
                }
            }
        }
        Ok(())
    }
}
