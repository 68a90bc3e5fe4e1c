//! A migration from `redis-server`, by its stream or by a scan. Each round is a whole one. A client
//! writes to the source, and a client at each node tries to write to the target.
//!
//! Verdict: the follower outlasts the event, no node takes another write, and both sides are equal
//! before and after the cutover. Then all nodes take writes. At both times, `status` says what
//! clients see. A [full source](FullSource) is unharmed, also by a comparison and a backup.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Instant;

use driftless_tests::cluster::TIMEOUT;
use driftless_tests::info::connect;
use redis::{Connection, RedisResult, cmd, pipe};

use super::full_source::FullSource;
use super::{Client, Reply, Workload};
use crate::Failure;
use crate::harness::client::RETRY;
use crate::redis_server::RedisServer;
use crate::table::pause;

/// Keys of each type: enough to reach most partitions.
const KEYS: usize = 64;
const WRITER: usize = 0;

pub(crate) struct Following {
    program: PathBuf,
    is_scan: bool,
    /// The memory limit of the source, if that is nearly full.
    limit: Option<usize>,
    migration: Option<Migration>,
}

struct Migration {
    source: RedisServer,
    full: Option<FullSource>,
    follower: Child,
}

impl Drop for Migration {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.follower.kill();
        let _ = self.follower.wait();
    }
}

impl Following {
    pub(crate) fn new(program: &Path, is_scan: bool) -> Self {
        Self { program: program.to_owned(), is_scan, limit: None, migration: None }
    }

    pub(crate) fn with_full_source(self, limit: usize) -> Self {
        Self { limit: Some(limit), ..self }
    }

    fn command(&self, name: &str, server: SocketAddr) -> Command {
        let mut command = Command::new(&self.program);
        command.args([name, "-h", &server.ip().to_string(), "-p", &server.port().to_string()]);
        command
    }

    fn tool(&self, name: &str, source: &RedisServer, node: SocketAddr) -> Command {
        let mut tool = self.command(name, node);
        tool.arg(source.address().to_string());
        tool
    }

    fn begin(&self, client: &Client<'_>) -> Result<Migration, Failure> {
        let options = ["--repl-diskless-sync-delay", "0", "--notify-keyspace-events", "EA"];
        let file = std::env::temp_dir().join(format!("driftless-{}.rdb", std::process::id()));
        let source = RedisServer::start_program(Path::new("redis-server"), &file, &options)?;
        let connection = &mut open(&source)?;
        (0..KEYS).try_for_each(|key| write(connection, key, KEYS - key))?;
        let full = self.limit.map(|limit| FullSource::start(&source, limit)).transpose()?;
        let mut follower = self.tool("follow", &source, client.address());
        follower.args(self.is_scan.then_some("--scan")).arg("--read-only");
        let follower = follower.stdout(Stdio::null()).stderr(Stdio::null()).spawn()?;
        let mut migration = Migration { source, full, follower };
        match self.limit {
            Some(_) => self.copy_under_load(&mut migration, client.address())?,
            None => self.await_equality(&mut migration, client.address())?,
        }
        Ok(migration)
    }

    /// Waits for the first copy, and compares. The sides may differ, because the source is busy.
    fn copy_under_load(&self, migration: &mut Migration, node: SocketAddr) -> Result<(), Failure> {
        let mut target = connect(&format!("redis://{node}/"))?;
        let begun = Instant::now();
        let mut moved = Instant::now();
        let mut checkpoint = String::new();
        while !checkpoint.contains("offset") {
            if migration.follower.try_wait()?.is_some() || moved.elapsed() > 3 * TIMEOUT {
                return Err("the follower does not finish its copy".into());
            }
            pause(RETRY);
            let found: Option<String> = cmd("GET").arg("driftless:follow").query(&mut target)?;
            if let Some(found) = found.filter(|it| *it != checkpoint) {
                checkpoint = found;
                moved = Instant::now();
            }
        }
        println!("  the copy took {:.1} s", begun.elapsed().as_secs_f64());
        match succeed(&mut self.tool("compare", &migration.source, node)) {
            Err(error) if error.to_string().contains("the sides differ") => Ok(()),
            outcome => outcome,
        }
    }

    /// Fails unless `status` agrees with what writers get.
    fn check_status(&self, node: SocketAddr, is_read_only: bool) -> Result<(), Failure> {
        let said = self.command("status", node).output()?.stdout;
        let said = String::from_utf8_lossy(&said);
        if said.is_empty() || said.contains("so clients cannot write") != is_read_only {
            let seen = if is_read_only { "cannot" } else { "can" };
            return Err(format!("clients {seen} write, but the status is: {said}").into());
        }
        Ok(())
    }

    fn await_equality(&self, migration: &mut Migration, node: SocketAddr) -> Result<(), Failure> {
        let begun = Instant::now();
        loop {
            if let Some(status) = migration.follower.try_wait()? {
                return Err(format!("the follower has ended with {status}").into());
            }
            match succeed(&mut self.tool("compare", &migration.source, node)) {
                Err(_) if begun.elapsed() < TIMEOUT => pause(RETRY),
                outcome => return outcome,
            }
        }
    }

    fn cut_over(&self, mut migration: Migration, node: SocketAddr) -> Result<(), Failure> {
        // TTLs keep their length when the clock of a node steps, so this one follows the event.
        cmd("SET")
            .arg(&["ends", "1", "PXAT", "4000000000000"])
            .exec(&mut open(&migration.source)?)?;
        match &mut migration.full {
            Some(full) => full.stop_writer()?,
            None => self.await_equality(&mut migration, node)?,
        }
        self.check_status(node, true)?;
        succeed(self.tool("follow", &migration.source, node).arg("--finish"))?;
        if !migration.follower.wait()?.success() {
            return Err("the follower has failed at the cutover".into());
        }
        self.check_status(node, false)?;
        succeed(&mut self.tool("compare", &migration.source, node))?;
        let Some(full) = &migration.full else { return Ok(()) };
        let mut backup = self.command("cli", migration.source.address());
        succeed(backup.args(["--save", "-"]).stdout(Stdio::null()))?;
        full.check_unharmed()
    }
}

impl Workload for Following {
    fn roles(&self, nodes: usize) -> Vec<usize> {
        vec![1, nodes]
    }

    fn prepare(&mut self, client: &mut Client<'_>) -> Reply {
        self.migration = self.begin(client).inspect_err(|error| client.harm(error)).ok();
        Ok(())
    }

    fn run(&self, role: usize, client: &mut Client<'_>) {
        let Some(migration) = &self.migration else { return };
        if role == WRITER {
            let mut source = open(&migration.source).expect("the source runs");
            // This client goes on while its node is down.
            while !client.round().is_over() {
                write(&mut source, client.draw(KEYS), client.draw(KEYS)).expect("the source runs");
                client.count_attempt();
                pause(RETRY / 5);
            }
            return;
        }
        client.repeat(|client| {
            let is_taken =
                client.call("SET", |node| match cmd("SET").arg(&["own", "1"]).exec(node) {
                    Err(error) if error.code() == Some("READONLY") => Ok(false),
                    outcome => outcome.map(|()| true),
                })?;
            if is_taken {
                client.harm("a write was taken before the cutover");
            }
            Ok(())
        });
    }

    fn verdict(&mut self, judges: &mut [Client<'_>]) -> Reply {
        let Some(migration) = self.migration.take() else { return Ok(()) };
        if let Err(error) = self.cut_over(migration, judges[0].address()) {
            judges[0].harm(error);
        }
        judges.iter_mut().try_for_each(|judge| judge.ask::<()>("SET", &["own", "1"]))?;
        judges[0].ask("FLUSHALL", "SYNC")
    }
}

fn open(source: &RedisServer) -> RedisResult<Connection> {
    let connection = connect(&format!("redis://{}/", source.address()))?;
    // The end of a child process can interrupt a read that has a timeout.
    connection.set_read_timeout(None).map(|()| connection)
}

/// Writes that show if one of them is lost, repeated or out of order.
fn write(source: &mut Connection, one: usize, other: usize) -> RedisResult<()> {
    let mut all = pipe();
    all.atomic().incr(format!("counter:{one}"), 1).rpush(format!("list:{one}"), other);
    all.hincr(format!("hash:{other}"), one, 1).del(format!("moved:{one}"));
    all.set("moving", one).rename("moving", format!("moved:{other}"));
    all.cmd("SELECT").arg(2).zincr(format!("scores:{one}"), other, 1).cmd("SELECT").arg(0);
    all.exec(source)
}

/// The error has the output of the tool.
fn succeed(tool: &mut Command) -> Result<(), Failure> {
    let output = tool.output()?;
    let said = String::from_utf8_lossy(&output.stderr);
    if output.status.success() { Ok(()) } else { Err(said.trim().replace('\n', "; ").into()) }
}
