//! What distance costs: the latency of one client, with delayed links between three nodes.

use std::num::NonZeroUsize;
use std::time::{Duration, Instant};

use driftless_tests::info::connect;
use redis::{Connection, RedisResult, cmd};

use super::conditions::Conditions;
use super::{Launch, Program};
use crate::Failure;
use crate::table::{Table, pause};

/// Longer than a lease, and than the bound of `READONLY`.
const IDLE: Duration = Duration::from_millis(1_200);
/// The most requests in a row that idles before each.
const IDLE_REQUESTS: usize = 5;

/// A command, and its right reply.
#[derive(Clone, Copy)]
struct Request {
    line: &'static str,
    reply: &'static str,
}

const SET: Request = Request { line: "SET key value", reply: "OK" };
const GET: Request = Request { line: "GET key", reply: "value" };

struct Row {
    name: &'static str,
    /// The commands that prepare its connection.
    setup: &'static [&'static str],
    request: Request,
    idles: bool,
}

/// Reads follow a write at ack level `all`, so every replica has the key.
const ROWS: [Row; 11] = [
    Row::new("SET", &[], SET),
    Row::new("SET, ack local", &["CLIENT ACK local"], SET),
    Row::new("SET, ack all", &["CLIENT ACK all"], SET),
    Row::new("GET", &[], GET),
    Row { idles: true, ..Row::new("GET, rare", &[], GET) },
    Row::new("READONLY GET", &["READONLY"], GET),
    Row { idles: true, ..Row::new("READONLY GET, rare", &["READONLY"], GET) },
    Row::new("eventual SET, ack local", &["SELECT 1", "CLIENT ACK local"], SET),
    Row::new("eventual SET, ack majority", &["SELECT 1", "CLIENT ACK majority"], SET),
    Row::new("eventual SET, ack all", &["SELECT 1", "CLIENT ACK all"], SET),
    Row::new("eventual GET", &["SELECT 1"], GET),
];

#[derive(clap::Args, Debug)]
pub(crate) struct Regions {
    #[command(flatten)]
    pub(crate) program: Program,
    /// The round trips between any two nodes; each gets a cluster and a table
    #[arg(long, value_delimiter = ',', default_value = "2,70")]
    round_trip_ms: Vec<u64>,
    /// Number of requests for each median
    #[arg(long, default_value = "31")]
    requests: NonZeroUsize,
}

impl Regions {
    pub(crate) fn run(&self) -> Result<(), Failure> {
        self.round_trip_ms.iter().try_for_each(|round_trip_ms| self.print_table(*round_trip_ms))
    }

    fn print_table(&self, round_trip_ms: u64) -> Result<(), Failure> {
        let conditions = Conditions { round_trip_ms: Some(round_trip_ms), ..Conditions::default() };
        // The leader must not follow the client.
        let flags = "--partitions 1 --eventual 1 --rebalance-ms 1h";
        let nodes = Launch { conditions, ..Launch::new(&self.program, 3, flags) }.start()?;
        let leader = nodes.leader();
        let follower = (leader + 1) % nodes.len();
        let title = format!("median ms, with a round trip of {round_trip_ms} ms");
        let table = Table::new(&[&title, "at the leader", "at a follower"], ROWS.len() as u64);
        for row in &ROWS {
            let cell = |node| {
                let median = row.median(&nodes.url(node), self.requests.get());
                median.map(|it| format!("{:.1}", it.as_secs_f64() * 1e3))
            };
            let cells = [row.name.to_owned(), cell(leader)?, cell(follower)?];
            if nodes.leader() != leader {
                return Err("the leader has changed: measure on a quieter machine".into());
            }
            table.row(&cells);
            table.step();
        }
        Ok(())
    }
}

impl Row {
    const fn new(name: &'static str, setup: &'static [&'static str], request: Request) -> Self {
        Self { name, setup, request, idles: false }
    }

    fn median(&self, url: &str, requests: usize) -> Result<Duration, Failure> {
        let mut connection = connect(url)?;
        for line in self.setup {
            ask(&mut connection, line)?;
        }
        let requests = if self.idles { requests.min(IDLE_REQUESTS) } else { requests };
        let mut times = Vec::with_capacity(requests);
        for _ in 0..requests {
            if self.idles {
                pause(IDLE);
            }
            let begun = Instant::now();
            let reply = ask(&mut connection, self.request.line)?;
            times.push(begun.elapsed());
            if reply != self.request.reply {
                return Err(format!("{}: the reply is {reply:?}", self.name).into());
            }
        }
        times.sort_unstable();
        Ok(times[requests / 2])
    }
}

fn ask(connection: &mut Connection, line: &str) -> RedisResult<String> {
    let words: Vec<_> = line.split(' ').collect();
    cmd(words[0]).arg(&words[1..]).query(connection)
}
