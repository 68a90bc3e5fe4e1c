//! One measurement: clients write to a store for a fixed time.

use std::process;
use std::time::{Duration, Instant};

use driftless_tests::cluster::TIMEOUT;
use driftless_tests::process::processor_time;
use tokio::task::JoinSet;
use tokio::time::{sleep_until, timeout};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::Store;
use super::client::{Client, KEYS};
use crate::Failure;

/// The result of a measurement.
#[derive(Clone, Copy, Debug)]
pub(super) struct Figures {
    pub(super) per_second: f64,
    pub(super) p99_ms: f64,
    /// The CPU time of all three nodes for a write, in microseconds.
    pub(super) nodes_us: f64,
    /// The same for the load generator, which has one thread.
    pub(super) clients_us: f64,
}

/// Counts the writes that are acknowledged within `length`.
pub(super) async fn measure(
    store: &Store,
    clients: usize,
    length: Duration,
) -> Result<Figures, Failure> {
    let mut connected = Vec::new();
    for _ in 0..clients {
        connected.push(Client::connect(store.address(), store.protocol).await?);
    }
    let cpu_times = || [store.service.processor_time(), processor_time(process::id())];
    let before = cpu_times();
    let end = Instant::now() + length;
    let writers: JoinSet<_> = connected.into_iter().map(|it| write_until(it, end)).collect();
    sleep_until(end.into()).await;
    let after = cpu_times();

    let written = timeout(TIMEOUT, writers.join_all()).await.map_err(|_| "a write hangs")?;
    let mut latencies = written.into_iter().collect::<Result<Vec<_>, _>>()?.concat();
    latencies.sort_unstable();
    let p99 = latencies.get(latencies.len() * 99 / 100).ok_or("no write was acknowledged")?;
    let writes = latencies.len() as f64;
    let [nodes, clients] = [0, 1].map(|at| after[at].checked_sub(before[at]));
    let per_write = |used: Option<Duration>| {
        used.map(|used| used.as_secs_f64() * 1e6 / writes).ok_or("a thread has ended")
    };
    Ok(Figures {
        per_second: writes / length.as_secs_f64(),
        p99_ms: p99.as_secs_f64() * 1e3,
        nodes_us: per_write(nodes)?,
        clients_us: per_write(clients)?,
    })
}

/// Writes random keys, and returns the latencies. The last write ends too late to count: without
/// further writes, a replica of Redis may report its sync only a second later.
async fn write_until(mut client: Client, end: Instant) -> std::io::Result<Vec<Duration>> {
    let mut latencies = Vec::new();
    loop {
        let sent = Instant::now();
        let random = xxh3_64_with_seed(&[], end.duration_since(sent).as_nanos() as u64);
        client.write(&format!("key:{:012}", random % KEYS)).await?;
        let acknowledged = Instant::now();
        if acknowledged > end {
            return Ok(latencies);
        }
        latencies.push(acknowledged - sent);
    }
}
