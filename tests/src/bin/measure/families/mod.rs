//! `measure families`: the CPU time of each family of commands, at two sizes, beside Redis and
//! through each protocol and client. The worst rows come first.

mod clients;
mod load;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use driftless_tests::cluster::{Cluster, TIMEOUT, until};
use driftless_tests::http::Kept;
use driftless_tests::info::{Info, connect};

use self::clients::{Client, Lines, Python, Rust, pipeline};
use self::load::{Command, Load};
use crate::Failure;
use crate::costs::{Server, Service};
use crate::harness::Program;
use crate::redis_server::{RedisServer, version_of};
use crate::table::{Table, goal, pause};

/// Commands in a pipeline. All turns of a load fit into it a whole number of times.
const DEPTH: usize = 32;
/// Commands in a pipeline that prepares a load.
const FILL_DEPTH: usize = 500;
/// Commands that a client without a pipeline sends between two looks at the clock.
const BATCH: usize = 4;
/// The goals for the ratio to Redis, of any row and of the median row.
const WORST_GOAL: f64 = 1.5;
const MEDIAN_GOAL: f64 = 0.7;

#[derive(clap::Args, Debug)]
pub(crate) struct Families {
    /// Measures only the loads whose names contain one of these texts
    #[arg(long, value_name = "TEXT")]
    only: Vec<String>,
    /// A module for redis-server to load. Documents and search need theirs
    #[arg(long = "module", value_name = "FILE")]
    modules: Vec<PathBuf>,
    /// Duration of the comparison with Redis for each row. Each other column gets a fifth of it
    #[arg(long, default_value_t = 1000)]
    milliseconds: u64,
    /// Leaves out the other protocols and the clients
    #[arg(long)]
    pipelines_only: bool,
    #[command(flatten)]
    pub(crate) program: Program,
}

/// Microseconds of CPU time for a command of one load.
struct Row {
    load: Load,
    redis: f64,
    driftless: f64,
    /// The cells of the other protocols and the clients.
    others: Vec<String>,
}

impl Row {
    fn ratio(&self) -> f64 {
        self.driftless / self.redis
    }
}

impl Families {
    pub(crate) fn run(&self) -> Result<(), Failure> {
        println!("One node with --fsync never, beside {}", version_of("redis-server")?);
        println!("Microseconds of CPU time for a command. The first two are for pipelines.");
        let is_chosen = |load: &Load| {
            self.only.is_empty() || self.only.iter().any(|text| load.name.contains(text))
        };
        let loads: Vec<Load> = Load::all().into_iter().filter(is_chosen).collect();
        if loads.is_empty() {
            return Err(format!("no load has a name with one of {:?}", self.only).into());
        }
        let headings = [
            "                                load",
            "    size",
            "    Redis",
            "Driftless",
            " ratio",
            "Redis port",
            "     HTTP",
            "    lines",
            "     gRPC",
            "Rust client",
            "Python client",
        ];
        let table = Table::new(&headings, loads.len() as u64);
        let mut rows = Vec::new();
        for load in loads {
            let name = format!("{} at {}", load.name, load.size);
            table.doing(&name);
            rows.push(self.measure(load).map_err(|error| format!("{name}: {error}"))?);
            table.step();
        }
        rows.sort_by(|one, other| other.ratio().total_cmp(&one.ratio()));
        for row in &rows {
            let mut cells = vec![row.load.name.to_owned(), row.load.size.to_string()];
            cells.extend([row.redis, row.driftless, row.ratio()].map(|it| format!("{it:.2}")));
            table.row(&[&cells[..], &row.others].concat());
        }
        let above = rows.iter().filter(|row| row.ratio() > WORST_GOAL).count();
        let median = rows[rows.len() / 2].ratio();
        println!(
            "Rows above {WORST_GOAL}: {above} of {}, goal {}",
            rows.len(),
            goal(0, above == 0)
        );
        println!("Median ratio: {median:.2}, goal {}", goal(MEDIAN_GOAL, median <= MEDIAN_GOAL));
        Ok(())
    }

    /// Each row gets new servers.
    fn measure(&self, load: Load) -> Result<Row, Failure> {
        let node = Cluster::start_program(self.program.path(), 1, &["--fsync", "never"]);
        let redis = self.start_redis(&node.data_dir(0).with_file_name("dump.rdb"))?;
        let mut sides = [Side::new(redis.server())?, Side::new(Server::node(&node, 0))?];
        let fill: Vec<Command> = load.fill().collect();
        for commands in fill.chunks(FILL_DEPTH) {
            for side in &mut sides {
                pipeline(&mut side.connection, commands)?;
            }
        }
        drop(fill);
        let [redis_time, driftless] = self.compare(&load, &mut sides)?;
        let others = if load.is_for_all_protocols && !self.pipelines_only {
            self.other_ways(&load, &node, &sides[1])?
        } else {
            Vec::new()
        };
        Ok(Row { load, redis: redis_time, driftless, others })
    }

    /// It writes a log without syncs, as the node does.
    fn start_redis(&self, dump: &Path) -> Result<RedisServer, Failure> {
        let mut options = vec!["--appendonly", "yes", "--appendfsync", "no"];
        for module in &self.modules {
            if !module.is_file() {
                return Err(format!("the module {} is no file", module.display()).into());
            }
            options.extend(["--loadmodule", module.to_str().ok_or("a path is not UTF-8")?]);
        }
        RedisServer::start_program(Path::new("redis-server"), dump, &options)
    }

    /// Sends the same pipelines to both servers in turn, so a slow phase of the machine hits both.
    fn compare(&self, load: &Load, sides: &mut [Side; 2]) -> Result<[f64; 2], Failure> {
        let before = sides.each_ref().map(Side::time_at_rest);
        let mut commands = load.commands();
        let mut sent = 0;
        let end = Instant::now() + Duration::from_millis(self.milliseconds);
        while sent == 0 || Instant::now() < end {
            let batch: Vec<Command> = commands.by_ref().take(DEPTH).collect();
            let expected = pipeline(&mut sides[0].connection, &batch)?;
            let replies = pipeline(&mut sides[1].connection, &batch)?;
            // Orders and draws differ, but a reply must not be cheap because it lacks something.
            let [expected, got] = [expected, replies].map(|all| all.iter().map(values_in).sum());
            if usize::abs_diff(expected, got) > expected / 10 {
                return Err(format!("Redis returns {expected} values, and the node {got}").into());
            }
            sent += DEPTH;
        }
        Ok([0, 1].map(|at| each(sides[at].time_at_rest().saturating_sub(before[at]), sent)))
    }

    /// The time of the node for each protocol without pipelines, and that of each library itself.
    fn other_ways(&self, load: &Load, node: &Cluster, side: &Side) -> Result<Vec<String>, Failure> {
        let time = |client: &mut dyn Client| self.time_of(client, load, &side.service);
        let [port, _] = time(&mut connect(&node.url(0))?)?;
        let [http, _] = time(&mut Kept::connect(node.http_address(0))?)?;
        let [lines, _] = time(&mut Lines::connect(node.lines_address(0))?)?;
        let [grpc, rust] = time(&mut Rust::connect(node.grpc_address(0))?)?;
        let [_, python] = time(&mut Python::connect(node.http_address(0))?)?;
        Ok([port, http, lines, grpc, rust, python].map(|it| format!("{it:.0}")).into())
    }

    /// The time of the node, and that of the client library.
    fn time_of(
        &self,
        client: &mut dyn Client,
        load: &Load,
        node: &Service,
    ) -> Result<[f64; 2], Failure> {
        let mut commands = load.commands();
        let mut batch = || commands.by_ref().take(BATCH).collect::<Vec<Command>>();
        let times = |client: &dyn Client| {
            [node.processor_time(), client.library_time().unwrap_or_default()]
        };
        client.send(&batch())?;
        let before = times(client);
        let mut sent = 0;
        let end = Instant::now() + Duration::from_millis(self.milliseconds / 5);
        while sent == 0 || Instant::now() < end {
            client.send(&batch())?;
            sent += BATCH;
        }
        let after = times(client);
        Ok([0, 1].map(|at| each(after[at].saturating_sub(before[at]), sent)))
    }
}

/// A server, and a connection to it.
struct Side {
    service: Service,
    url: String,
    connection: redis::Connection,
}

impl Side {
    fn new(server: Server) -> Result<Self, Failure> {
        let url = format!("redis://127.0.0.1:{}/", server.port);
        let mut connection = connect(&url)?;
        connection.set_read_timeout(Some(TIMEOUT))?;
        until("the server takes commands", || redis::cmd("DBSIZE").exec(&mut connection).ok());
        Ok(Self { service: server.into(), url, connection })
    }

    /// The CPU time once the work that the commands have caused is done, such as a snapshot.
    fn time_at_rest(&self) -> Duration {
        const LOOK: Duration = Duration::from_millis(20);
        until("the server rests", || {
            let before = self.service.processor_time();
            pause(LOOK);
            let now = self.service.processor_time();
            let is_idle = now.saturating_sub(before) < LOOK / 20;
            let rewrites = Info::ask(&self.url).ok()?.text("aof_rewrite_in_progress") == Some("1");
            (is_idle && !rewrites).then_some(now)
        })
    }
}

/// Microseconds for each of some commands.
fn each(time: Duration, commands: usize) -> f64 {
    time.as_secs_f64() * 1e6 / commands as f64
}

/// The strings and numbers in a reply.
fn values_in(reply: &redis::Value) -> usize {
    match reply {
        redis::Value::Nil => 0,
        redis::Value::Array(items) => items.iter().map(values_in).sum(),
        _ => 1,
    }
}
