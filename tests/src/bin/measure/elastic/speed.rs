//! The speed of moves, and their cost for clients and senders.

use std::time::{Duration, Instant};

use driftless_tests::cluster::Cluster;
use driftless_tests::info::connect;
use driftless_tests::process::resident_bytes;
use driftless_tests::ring::{self, Layout};
use indicatif::ProgressIterator as _;
use redis::{Connection, RedisResult, cmd};

use super::{LONGEST, Report, SEVERAL};
use crate::Failure;
use crate::harness::{Launch, Nodes, Program};

const VALUE: [u8; 10_000] = [b'x'; _];
const CLIENTS: usize = 8;
/// Clients work in rounds of this length. The ring is asked between them.
const ROUND: Duration = Duration::from_millis(250);
/// Moves run for this many rounds, and then are held back for as many.
const ROUNDS_IN_A_ROW: usize = 4;

/// A node with this many megabytes sends them all to a newcomer, twice. Clients write meanwhile.
pub(super) fn run(program: &Program, megabytes: u32, report: &mut Report) -> Result<(), Failure> {
    let mut cluster = Launch::new(program, 1, SEVERAL).start()?;
    ring::change(&cluster, &["set", "factor", "1"]);
    let mut connection = connect(&cluster.url(0))?;
    (0..megabytes).progress().try_for_each(|at| write_megabyte(at, &mut connection))?;
    ring::change(&cluster, &["set", "factor", "auto"]);
    copy_at_once(&mut cluster, megabytes, report)?;
    ring::change(&cluster, &["drain", "2"]);
    copy_with_breaks(&cluster)
}

/// Measures the speed, and the memory of the sender.
fn copy_at_once(cluster: &mut Nodes, megabytes: u32, report: &mut Report) -> Result<(), Failure> {
    let url = cluster.url(0);
    let sender = cluster.process(0);
    let before = resident_bytes(sender);
    let begun = Instant::now();
    let mut max = before;
    cluster.join("")?;
    while Layout::at(cluster, 0).is_changing(2) {
        Waits::default().add_round(&url)?;
        max = max.max(resident_bytes(sender));
    }
    show_speed(cluster, megabytes, f64::from(megabytes) / begun.elapsed().as_secs_f64());
    let grown = max as f64 / before as f64;
    report.check(grown <= 1.1, format!("memory of the sender: {grown:.2} times as much"));
    Ok(())
}

/// Measures the cost for clients. The speed of a disk drifts, and each finished move adds a copy to
/// write. So seconds at the default speed alternate with calm ones, at 1 MB a second.
fn copy_with_breaks(cluster: &Cluster) -> Result<(), Failure> {
    let url = cluster.url(0);
    let usual = ring::number(cluster, "move-mb").to_string();
    let mut calm = Waits::default();
    let mut moving = Waits::default();
    ring::begin(cluster, &["undrain", "2"]);
    while moving.0.is_empty() || Layout::at(cluster, 0).is_changing(2) {
        for (speed, waits) in [("1", &mut calm), (usual.as_str(), &mut moving)] {
            ring::begin(cluster, &["set", "move-mb", speed]);
            (0..ROUNDS_IN_A_ROW).try_for_each(|_| waits.add_round(&url))?;
        }
    }
    let rate = moving.rate() / calm.rate();
    let p99 = moving.p99().div_duration_f64(calm.p99());
    let result = format!("throughput meanwhile: {rate:.2} of {:.0} a second", calm.rate());
    Report::time(&result, "0.8", rate >= 0.8);
    Report::time(&format!("p99 meanwhile: {p99:.2} times {:.1?}", calm.p99()), "2", p99 <= 2.0);
    Ok(())
}

/// The writes must not outrun the snapshot, or the leader would need another one.
pub(super) fn under_writes(program: &Program, report: &mut Report) -> Result<(), Failure> {
    const MEGABYTES: u32 = 600;
    const MEGABYTES_A_SECOND: u32 = 30;
    let mut cluster = Launch::new(program, 1, "").start()?;
    let mut connection = connect(&cluster.url(0))?;
    (0..MEGABYTES).progress().try_for_each(|at| write_megabyte(at, &mut connection))?;
    let begun = Instant::now();
    let mut written = 0;
    let mut longest = Duration::ZERO;
    cluster.join("")?;
    while Layout::at(&cluster, 0).is_changing(2) {
        let due = begun + Duration::from_secs(written.into()) / MEGABYTES_A_SECOND;
        std::thread::park_timeout(due.saturating_duration_since(Instant::now()));
        let sent = Instant::now();
        write_megabyte(written % MEGABYTES, &mut connection)?;
        written += 1;
        longest = longest.max(sent.elapsed());
    }
    let seconds = begun.elapsed().as_secs_f64();
    show_speed(&cluster, MEGABYTES, f64::from(MEGABYTES) / seconds);
    let sent = cluster
        .log(0)
        .matches("sends a snapshot to a replica that is far behind engine=0 partition=1 ")
        .count();
    let rate = f64::from(written) / seconds;
    report.check(sent <= 1, format!("{sent} snapshots under {rate:.0} MB/s of writes"));
    Report::took("the longest wait is", longest, LONGEST);
    Ok(())
}

fn write_megabyte(at: u32, connection: &mut Connection) -> RedisResult<()> {
    let pairs: Vec<_> = (0..100).map(|key| (100 * at + key, &VALUE[..])).collect();
    cmd("MSET").arg(pairs).exec(connection)
}

fn show_speed(cluster: &Cluster, megabytes: u32, speed: f64) {
    let limit = ring::number(cluster, "move-mb") as f64;
    let result = format!("{megabytes} MB move at {speed:.1} MB/s of {limit}");
    Report::time(&result, &format!("{:.1}", 0.9 * limit), speed >= 0.9 * limit);
}

/// How long each write has taken.
#[derive(Default)]
struct Waits(Vec<Duration>);

impl Waits {
    fn add_round(&mut self, url: &str) -> RedisResult<()> {
        let write = || {
            let mut connection = connect(url)?;
            let mut waits = Vec::new();
            let begun = Instant::now();
            while begun.elapsed() < ROUND {
                let sent = Instant::now();
                cmd("SET").arg(format!("key:{}", waits.len())).arg(1).exec(&mut connection)?;
                waits.push(sent.elapsed());
            }
            RedisResult::Ok(waits)
        };
        std::thread::scope(|scope| {
            for client in [(); CLIENTS].map(|()| scope.spawn(write)) {
                self.0.extend(client.join().expect("no client panics")?);
            }
            Ok(())
        })
    }

    /// Writes in a second.
    fn rate(&self) -> f64 {
        (CLIENTS * self.0.len()) as f64 / self.0.iter().sum::<Duration>().as_secs_f64()
    }

    fn p99(&mut self) -> Duration {
        self.0.sort_unstable();
        self.0.get(self.0.len() * 99 / 100).copied().unwrap_or_default()
    }
}
