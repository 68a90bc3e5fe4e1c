//! `measure undo`: three nodes with default settings and busy writers get FLUSHALL. One command has
//! to bring back every acknowledged key.

use std::ops::Range;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use driftless_tests::cluster::{Cluster, until};
use driftless_tests::info::connect;
use redis::{Commands as _, Connection, cmd, pipe};

use crate::Failure;
use crate::harness::Program;
use crate::table::{Table, pause};

const NODES: usize = 3;
const WRITERS: usize = 12;
const VALUE_BYTES: usize = 1_000;
/// Keys in one pipeline.
const AT_ONCE: usize = 1_000;
/// Stands for the writer of the first keys.
const FILLER: usize = WRITERS;

#[derive(clap::Args, Debug)]
pub(crate) struct Undo {
    /// Megabytes of values before the flush. The disk needs about 15 times as much
    #[arg(long, default_value_t = 1_000)]
    megabytes: usize,
    /// Numbers of partitions
    #[arg(long, value_delimiter = ',', default_value = "1,16")]
    partitions: Vec<u32>,
    /// Seconds between the flush and the undo, in which the nodes compact their logs
    #[arg(long, default_value_t = 10)]
    wait: u64,
    #[command(flatten)]
    pub(crate) program: Program,
}

/// Stops the writers when it is dropped, also by a panic.
struct Stop<'a>(&'a AtomicBool);

impl Drop for Stop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

impl Undo {
    pub(crate) fn run(&self) -> Result<(), Failure> {
        println!("{NODES} nodes with {} MB, and {WRITERS} writers of new keys.", self.megabytes);
        let headings = ["partitions", "acknowledged keys", "missing", "time of the undo"];
        let table = Table::new(&headings, self.partitions.len() as u64);
        for partitions in self.partitions.iter().map(u32::to_string) {
            let flags = ["--partitions", &partitions];
            let cluster = Cluster::start_program(self.program.path(), NODES, &flags);
            let mut client = client(&cluster, 0);
            let filled = self.megabytes * 1_000_000 / VALUE_BYTES;
            batches(filled).for_each(|numbers| set(&cluster, &mut client, FILLER, numbers));
            let cluster = &cluster;
            let stop = &AtomicBool::new(false);
            let (took, mut counts) = thread::scope(|scope| {
                let writers: [_; WRITERS] =
                    std::array::from_fn(|writer| scope.spawn(move || write(cluster, writer, stop)));
                let took = self.flush_and_undo(cluster, Stop(stop));
                (took, writers.map(|it| it.join().expect("the cluster takes writes")).to_vec())
            });
            counts.push(filled);
            let took = format!("{:.1?}", took?);
            let missing = count_missing(&mut client, &counts)?;
            let keys: usize = counts.iter().sum();
            table.row(&[&partitions, &keys.to_string(), &missing.to_string(), &took]);
            table.step();
            if missing > 0 {
                return Err(format!("{missing} acknowledged keys are missing or wrong").into());
            }
        }
        Ok(())
    }

    fn flush_and_undo(&self, cluster: &Cluster, _writers: Stop<'_>) -> Result<Duration, Failure> {
        pause(Duration::from_secs(1));
        cmd("FLUSHALL").exec(&mut client(cluster, 1))?;
        pause(Duration::from_secs(self.wait));
        let begun = Instant::now();
        let port = cluster.address(0).port().to_string();
        let words = ["restore", "--last-flush", "--yes", "-p", &port];
        let output = Command::new(self.program.path()).args(words).output()?;
        if !output.status.success() {
            return Err(String::from_utf8_lossy(&output.stderr).into());
        }
        Ok(begun.elapsed())
    }
}

/// Creates one key after the other. Returns their number.
fn write(cluster: &Cluster, writer: usize, stop: &AtomicBool) -> usize {
    let mut client = client(cluster, writer);
    let mut count = 0;
    while !stop.load(Ordering::Relaxed) {
        set(cluster, &mut client, writer, count..count + 1);
        count += 1;
    }
    count
}

/// Repeats some writes until they are acknowledged.
fn set(cluster: &Cluster, connection: &mut Connection, writer: usize, numbers: Range<usize>) {
    let mut commands = pipe();
    for number in numbers {
        commands.set(name(writer, number), value(number));
    }
    until("writes succeed", || {
        commands.exec(connection).inspect_err(|_| *connection = client(cluster, writer)).ok()
    });
}

/// `counts`: the number of keys of each writer.
fn count_missing(client: &mut Connection, counts: &[usize]) -> Result<usize, Failure> {
    let mut missing = 0;
    for (writer, &count) in counts.iter().enumerate() {
        for numbers in batches(count) {
            let names: Vec<_> = numbers.clone().map(|number| name(writer, number)).collect();
            let found: Vec<Option<String>> = client.mget(names)?;
            missing += numbers.zip(found).filter(|(at, it)| *it != Some(value(*at))).count();
        }
    }
    Ok(missing)
}

fn client(cluster: &Cluster, number: usize) -> Connection {
    until("a node answers", || connect(&cluster.url(number % NODES)).ok())
}

fn batches(count: usize) -> impl Iterator<Item = Range<usize>> {
    (0..count).step_by(AT_ONCE).map(move |first| first..count.min(first + AT_ONCE))
}

fn name(writer: usize, number: usize) -> String {
    format!("key:{writer}:{number}")
}

fn value(number: usize) -> String {
    format!("{number:020}").repeat(VALUE_BYTES / 20)
}
