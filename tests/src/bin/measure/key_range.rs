//! `measure key-range`: the cost of a page of KEYRANGE, and how long other clients wait meanwhile.

use std::ops::Range;
use std::thread;
use std::time::{Duration, Instant};

use driftless_tests::cluster::{Cluster, TIMEOUT, until};
use driftless_tests::info::connect;
use redis::{Cmd, Connection, RedisResult, cmd};

use crate::Failure;
use crate::harness::Program;
use crate::table::{Table, pause};

/// Keys in one MSET.
const AT_ONCE: usize = 1_000;
const PAGES: usize = 21;
const LIMITS: [usize; 2] = [100, 10_000];
/// The kinds of keyspace, with their flags.
const KINDS: [(&str, &str); 3] =
    [("consensus", ""), ("eventual", "--eventual 0"), ("ordered", "--ordered-keyspaces 0")];

#[derive(clap::Args, Debug)]
pub(crate) struct KeyRange {
    /// Numbers of keys
    #[arg(long, value_delimiter = ',', default_value = "100000,1000000")]
    keys: Vec<usize>,
    /// Number of partitions
    #[arg(long, default_value_t = 16)]
    partitions: u32,
    #[command(flatten)]
    pub(crate) program: Program,
}

pub(crate) fn run(KeyRange { keys, partitions, program }: &KeyRange) -> Result<(), Failure> {
    println!("One node with one engine and {partitions} partitions; {PAGES} pages in each row.");
    let headings = ["kind of keyspace", "number of keys", "limit", "median page", "slowest PING"];
    let table = Table::new(&headings, (KINDS.len() * keys.len()) as u64);
    let flags = format!("--partitions {partitions} --engines 1 --fsync never");
    for (kind, more) in KINDS {
        let flags: Vec<_> = flags.split(' ').chain(more.split_whitespace()).collect();
        for &count in keys {
            let node = Cluster::start_program(program.path(), 1, &flags);
            let mut reader = connect(&node.url(0))?;
            let mut pinger = connect(&node.url(0))?;
            fill(&mut reader, count)?;
            for limit in LIMITS {
                let (page, ping) = thread::scope(|scope| {
                    let pages = scope.spawn(|| median_page(&mut reader, count, limit));
                    let ping = slowest_ping(&mut pinger, || pages.is_finished());
                    (pages.join().expect("the reader does not panic"), ping)
                });
                let [page, ping] = [page?, ping?].map(|time| format!("{time:.1?}"));
                table.row(&[kind, &count.to_string(), &limit.to_string(), &page, &ping]);
            }
            table.step();
        }
    }
    Ok(())
}

fn names(numbers: Range<usize>) -> impl Iterator<Item = String> {
    numbers.map(|number| format!("key:{number:012}"))
}

fn fill(connection: &mut Connection, count: usize) -> RedisResult<()> {
    connection.set_read_timeout(Some(TIMEOUT))?;
    until("the node serves", || cmd("DBSIZE").exec(connection).ok());
    (0..count).step_by(AT_ONCE).try_for_each(|first| {
        let pairs: Vec<_> = names(first..count).take(AT_ONCE).map(|it| (it, &[b'x'; 64])).collect();
        Cmd::mset(&pairs).exec(connection)
    })
}

/// Reads and checks pages from all over the keyspace.
fn median_page(reader: &mut Connection, count: usize, limit: usize) -> Result<Duration, String> {
    let mut times = Vec::new();
    for page in 0..PAGES {
        let expected: Vec<_> = names(page * count / PAGES..count).take(limit).collect();
        let min = format!("[{}", expected.first().ok_or("--keys must be at least 1")?);
        let begun = Instant::now();
        let found = cmd("KEYRANGE").arg(&min).arg("+").arg("LIMIT").arg(limit).query(reader);
        times.push(begun.elapsed());
        let found: Vec<String> = found.map_err(|error| error.to_string())?;
        if found != expected {
            return Err(format!("the page from {min} is wrong"));
        }
    }
    times.sort_unstable();
    Ok(times[PAGES / 2])
}

pub(crate) fn slowest_ping(
    connection: &mut Connection,
    is_done: impl Fn() -> bool,
) -> RedisResult<Duration> {
    let mut slowest = Duration::ZERO;
    while !is_done() {
        let begun = Instant::now();
        cmd("PING").exec(connection)?;
        slowest = slowest.max(begun.elapsed());
        pause(Duration::from_micros(200));
    }
    Ok(slowest)
}
