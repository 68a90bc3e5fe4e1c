//! `measure follow`: three nodes follow a Redis under load, while links, the follower and a leader
//! fail. Both sides must end up equal, and so must a load of the AOF. With `--scan`, the Redis
//! forbids PSYNC, and both sides must be equal after the cutover.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use driftless_tests::cluster::{Cluster, binary, until};
use driftless_tests::info::{Info, connect, leader};
use driftless_tests::process::peak_bytes;
use redis::{Connection, ConnectionLike as _};

use crate::Failure;
use crate::dump_restore::command;
use crate::rdb_files::{ask, making};
use crate::redis_server::RedisServer;
use crate::same_as_redis::writes::Writes;
use crate::table::pause;

/// By this much, the follower's memory may grow with ten times the keys.
const GROWTH_BYTES: u64 = 8 << 20;
/// Pause between two series of 200 commands, and between two looks at the follower.
const PAUSE: Duration = Duration::from_millis(20);
/// Commands after each series, whose number is `#`. They count it, end a TTL just in time, and put
/// its keys aside, so that the next series hides no difference.
const AFTER_SERIES: [&str; 12] = [
    "DISCARD",
    "RENAME a a:#",
    "RENAME b b:#",
    "RENAME c c:#",
    "RENAME d d:#",
    "RENAME e e:#",
    "SELECT 0",
    "INCR series",
    "SET ends:# 1 PX 500",
    "SET stays:# 1 PX 50",
    "PERSIST stays:#",
    "XADD log MAXLEN ~ 150 LIMIT 1000 * series #",
];

#[derive(clap::Args, Debug)]
pub(crate) struct Follow {
    /// Number of keys in the snapshot
    #[arg(long, default_value_t = 1_000_000)]
    keys: usize,
    /// Seconds of writes after each failure
    #[arg(long, default_value_t = 10)]
    seconds: u64,
    /// Number of partitions
    #[arg(long, default_value_t = 1)]
    partitions: u32,
    /// Forbid PSYNC, as a hosted Redis does
    #[arg(long)]
    scan: bool,
    /// Seed of the first series of commands
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// The server to follow, such as valkey-server
    #[arg(long, default_value = "redis-server")]
    server: PathBuf,
    /// The node's program [default: a build of this checkout]
    #[arg(long)]
    program: Option<PathBuf>,
}

/// The two sides.
struct Sides<'a> {
    program: &'a Path,
    source: RedisServer,
    cluster: Cluster,
}

struct Follower(Child);

impl Drop for Follower {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

pub(crate) fn run(arguments: &Follow) -> Result<(), Failure> {
    let program = arguments.program.as_deref().unwrap_or_else(|| binary());
    let flags = ["--partitions", &arguments.partitions.to_string()];
    let cluster = Cluster::start_program(program, 3, &flags);
    let folder = cluster.log_path(0).with_file_name("redis");
    fs::create_dir(&folder)?;
    let options = "--appendonly yes --auto-aof-rewrite-percentage 0 --repl-backlog-size 256mb \
                   --repl-diskless-sync-delay 0";
    let options: Vec<_> = options.split_whitespace().collect();
    let source = RedisServer::start_program(&arguments.server, &folder.join("dump.rdb"), &options)?;
    let sides = &mut Sides { program, source, cluster };
    if arguments.scan {
        return sides.scan(arguments);
    }
    sides.refusals()?;
    let small = sides.load(0..arguments.keys / 10)?.1;
    let (mut follower, large) = sides.load(arguments.keys / 10..arguments.keys)?;
    if large > small + GROWTH_BYTES {
        return Err("the memory of the follower grows with the keys".into());
    }
    let snapshots = Info::ask(&sides.url())?.number("sync_full");
    let series = sides.disturb(&mut follower, arguments)?;
    sides.catch_up(&mut follower)?;
    let counted: u64 = command("GET series").query(&mut connect(&sides.cluster.url(0))?)?;
    if counted != series || Info::ask(&sides.url())?.number("sync_full") != snapshots {
        return Err(format!("{counted} of {series} series, or a further snapshot").into());
    }
    println!("{series} series of commands were applied once each, without a further snapshot");
    succeed(&mut sides.tool("compare"))?;
    sides.cut_over(follower)?;
    sides.clear();
    let port = sides.cluster.address(0).port().to_string();
    succeed(Command::new(program).args(["cli", "-p", &port, "--load"]).arg(&folder))?;
    succeed(&mut sides.tool("compare"))
}

impl Sides<'_> {
    fn url(&self) -> String {
        format!("redis://{}/", self.source.address())
    }

    fn tool(&self, name: &str) -> Command {
        let mut tool = Command::new(self.program);
        tool.args([name, &self.url(), "-p", &self.cluster.address(0).port().to_string()]);
        tool
    }

    fn clear(&self) {
        for line in ["FLUSHALL", "FUNCTION FLUSH"] {
            until(line, || command(line).exec(&mut connect(&self.cluster.url(0)).ok()?).ok());
        }
    }

    /// The cutover begins as soon as the writers have stopped, and follows a flush.
    fn scan(&mut self, arguments: &Follow) -> Result<(), Failure> {
        let mut source = connect(&self.url())?;
        for line in [
            "CONFIG SET appendonly no",
            "CONFIG SET notify-keyspace-events EA",
            "ACL SETUSER default -psync -sync -replconf",
        ] {
            command(line).exec(&mut source)?;
        }
        let mut follower = self.load(0..arguments.keys)?.0;
        let series = self.disturb(&mut follower, arguments)?;
        println!("{series} series of commands were sent");
        command("SELECT 1").exec(&mut source)?;
        command("FLUSHDB").exec(&mut source)?;
        self.cut_over(follower)
    }

    fn cut_over(&self, mut follower: Follower) -> Result<(), Failure> {
        let begun = Instant::now();
        succeed(self.tool("follow").arg("--finish"))?;
        println!("the cutover took {:.1} s", begun.elapsed().as_secs_f64());
        if !follower.0.wait()?.success() {
            return Err("the follower has failed at the cutover".into());
        }
        succeed(&mut self.tool("compare"))
    }

    /// Each obstacle must end the follower with one line. Redis runs these commands without an AOF.
    fn refusals(&self) -> Result<(), Failure> {
        self.clear();
        let mut sides = [connect(&self.url())?, connect(&self.cluster.url(0))?];
        command("CONFIG SET appendonly no").exec(&mut sides[0])?;
        for (side, cause, cure, wanted) in [
            (0, "ACL SETUSER default >right", "ACL SETUSER default nopass", "WRONGPASS"),
            (0, "ACL SETUSER default -psync", "ACL SETUSER default +psync", "PSYNC is refused"),
            (0, "VADD vectors VALUES 2 1 2 a", "DEL vectors", "module type vectorset"),
            (1, "SET old 1", "DEL old", "needs an empty cluster"),
        ] {
            if let Err(error) = command(cause).exec(&mut sides[side]) {
                println!("not tried, because this server rejects {cause}: {error}");
                continue;
            }
            let password = (wanted == "WRONGPASS").then_some("--source-password=wrong");
            let output = self.tool("follow").args(password).output()?;
            let said = String::from_utf8_lossy(&output.stderr);
            print!("{cause}: {said}");
            if output.status.success() || said.lines().count() != 1 || !said.contains(wanted) {
                return Err(format!("that is not one error with \"{wanted}\"").into());
            }
            command(cure).exec(&mut sides[side])?;
        }
        Ok(command("CONFIG SET appendonly yes").exec(&mut sides[0])?)
    }

    /// Adds keys, and follows from the start. Returns the follower and its peak memory.
    fn load(&self, keys: std::ops::Range<usize>) -> Result<(Follower, u64), Failure> {
        ask(&mut connect(&self.url())?, keys.clone(), making)?;
        self.clear();
        let mut follower = Follower(self.tool("follow").spawn()?);
        let begun = Instant::now();
        self.catch_up(&mut follower)?;
        let peak = peak_bytes(follower.0.id());
        let seconds = begun.elapsed().as_secs_f64();
        println!(
            "{} keys are copied in {seconds:.1} s, with {} KB of memory",
            keys.end,
            peak >> 10
        );
        Ok((follower, peak))
    }

    fn catch_up(&self, follower: &mut Follower) -> Result<(), Failure> {
        let mark: u64 = command("INCR mark").query(&mut connect(&self.url())?)?;
        while follower.0.try_wait()?.is_none() {
            let found = connect(&self.cluster.url(0))
                .and_then(|mut it| command("MGET mark driftless:follow").query(&mut it));
            let (found, checkpoint): (u64, String) = found.unwrap_or_default();
            if found == mark && checkpoint.contains("offset") {
                return Ok(());
            }
            pause(5 * PAUSE);
        }
        Err("the follower has ended".into())
    }

    /// Causes each failure under load. Returns the number of series.
    fn disturb(&mut self, follower: &mut Follower, arguments: &Follow) -> Result<u64, Failure> {
        let writes = Writes::new(self.source.address(), arguments.partitions > 1)?;
        let stops = AtomicBool::new(false);
        let mut connection = connect(&self.url())?;
        // The end of a child process can interrupt a read that has a timeout.
        connection.set_read_timeout(None)?;
        let wait = || pause(Duration::from_secs(arguments.seconds));
        let mut failures = || -> Result<(), Failure> {
            wait();
            println!("cuts the link");
            let link = if arguments.scan { "pubsub" } else { "replica" };
            command(&format!("CLIENT KILL TYPE {link}")).exec(&mut connect(&self.url())?)?;
            wait();
            println!("kills the follower");
            follower.0.kill()?;
            *follower = Follower(self.tool("follow").spawn()?);
            wait();
            println!("kills a leader");
            let leader = leader(&self.cluster);
            self.cluster.kill(leader);
            wait();
            self.cluster.restart(leader);
            wait();
            Ok(())
        };
        std::thread::scope(|scope| {
            let writer = scope.spawn(|| {
                let mut seeds = (arguments.seed..).take_while(|_| !stops.load(Ordering::Relaxed));
                seeds.try_fold(0, |count, it| {
                    write(&writes, it, &mut connection).map(|()| count + 1)
                })
            });
            let outcome = std::panic::catch_unwind(std::panic::AssertUnwindSafe(&mut failures));
            stops.store(true, Ordering::Relaxed);
            outcome.map_err(|_| "the cluster has not recovered")??;
            Ok(writer.join().map_err(|_| "the writer has failed")??)
        })
    }
}

/// Sends one series. Many of its commands fail on purpose.
fn write(writes: &Writes, seed: u64, connection: &mut Connection) -> redis::RedisResult<()> {
    let mut bytes = Vec::new();
    let series = writes.series(seed);
    for words in &series {
        driftless::reply::put_command(&mut bytes, words);
    }
    for line in AFTER_SERIES {
        bytes.extend(command(&line.replace('#', &seed.to_string())).get_packed_command());
    }
    pause(PAUSE);
    connection.req_packed_commands(&bytes, 0, series.len() + AFTER_SERIES.len()).map(drop)
}

fn succeed(tool: &mut Command) -> Result<(), Failure> {
    if tool.status()?.success() { Ok(()) } else { Err(format!("{tool:?} has failed").into()) }
}
