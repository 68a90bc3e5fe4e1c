//! `measure idle`: the cost of an idle cluster with many partitions and connections.

use std::io::{Read as _, Write as _, stdin, stdout};
use std::net::{SocketAddr, TcpStream};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::time::Duration;

use driftless_tests::cluster::{Cluster, until};
use driftless_tests::info::Info;
use driftless_tests::process::{processor_time, resident_bytes};
use rustix::process::{Resource, getrlimit, setrlimit};

use crate::Failure;
use crate::table::{Table, goal};

const NODES: usize = 3;
/// Goal for the processor time of an idle node, in percent of a core.
const MAX_PROCESSOR: f64 = 2.0;
/// Limit of the messages that an idle node receives from the others in a second.
const MAX_MESSAGES: f64 = 20.0;
/// Goal for the processor time that clients in BLPOP add, in percent of a core.
const MAX_FOR_BLOCKED: f64 = 0.1;
/// Open files of a node besides connections of clients.
const OTHER_FILES: u64 = 200;
/// A cluster is settled after this many seconds without a change of leaders.
const SETTLED: u64 = 10;

#[derive(clap::Args, Debug)]
pub(crate) struct Idle {
    /// Number of partitions
    #[arg(long, default_value_t = 1_000)]
    partitions: u32,
    /// Number of connections to each node
    #[arg(long, default_value_t = 10_000)]
    connections: u64,
    /// Duration of the measurement, in seconds
    #[arg(long, default_value_t = 30)]
    seconds: u64,
}

#[derive(clap::Args, Debug)]
pub(crate) struct Hold {
    /// The address of the node
    address: SocketAddr,
    /// The number of connections
    count: u64,
}

/// Counters of a node at some moment.
struct Reading {
    used: Duration,
    messages: u64,
    /// Committed entries of all partitions.
    entries: u64,
}

pub(crate) fn run(arguments: &Idle) -> Result<(), Failure> {
    allow_files(arguments.connections + OTHER_FILES)?;
    let partitions = arguments.partitions.to_string();
    let max = (arguments.connections + OTHER_FILES).to_string();
    let cluster = Cluster::start(NODES, &["--partitions", &partitions, "--max-clients", &max]);
    println!(
        "{NODES} nodes, {partitions} partitions on each, {} idle connections to each, {} s",
        arguments.connections, arguments.seconds
    );
    let headings = [
        "node",
        "clients",
        "processor",
        "goal",
        "messages/s",
        "limit",
        "entries",
        "resident",
        "connections",
    ];
    let table = Table::new(&headings, 2 * (SETTLED + arguments.seconds));
    table.doing("connecting");
    let hold = |at| Holder::start(cluster.address(at), arguments.connections);
    let mut holders: Vec<Holder> = (0..NODES).map(hold).collect::<Result<_, _>>()?;
    table.doing("settling");
    settle(&cluster, &table, u64::from(arguments.partitions));
    table.doing("measuring");
    let idle = measure(&cluster, &table, arguments, "idle")?;
    table.doing("waiting in BLPOP");
    for holder in &mut holders {
        holder.block()?;
    }
    settle(&cluster, &table, u64::from(arguments.partitions));
    let blocked = measure(&cluster, &table, arguments, "BLPOP")?;
    drop(holders);
    let more = blocked.iter().zip(&idle).map(|(blocked, idle)| blocked - idle);
    let max = more.fold(0.0, f64::max);
    let wanted = goal(format!("{MAX_FOR_BLOCKED} %"), max <= MAX_FOR_BLOCKED);
    println!("clients in BLPOP add {max:.2} % of a core at most; goal {wanted}");
    Ok(())
}

/// Measures all nodes for a while. Returns the processor time of each, in percent of a core.
fn measure(
    cluster: &Cluster,
    table: &Table,
    arguments: &Idle,
    clients_are: &str,
) -> Result<Vec<f64>, Failure> {
    let before: Vec<Reading> = (0..NODES).map(|at| read(cluster, at)).collect();
    table.wait(arguments.seconds);
    let mut used = Vec::new();
    for (at, before) in before.iter().enumerate() {
        let after = read(cluster, at);
        let seconds = arguments.seconds as f64;
        let processor = (after.used.as_secs_f64() - before.used.as_secs_f64()) * 100.0 / seconds;
        let messages = (after.messages - before.messages) as f64 / seconds;
        let entries = after.entries - before.entries;
        let clients = ask(cluster, at).number("connected_clients");
        table.row(&[
            (at + 1).to_string(),
            clients_are.to_owned(),
            format!("{processor:.2} %"),
            goal(format!("{MAX_PROCESSOR} %"), processor < MAX_PROCESSOR),
            format!("{messages:.1}"),
            format!("{MAX_MESSAGES}"),
            entries.to_string(),
            format!("{} MiB", resident_bytes(cluster.process(at)) >> 20),
            clients.to_string(),
        ]);
        if clients < arguments.connections {
            return Err(format!("node {} has closed connections that were idle", at + 1).into());
        }
        if messages >= MAX_MESSAGES || entries > 0 {
            return Err("an idle node does more than it may".into());
        }
        used.push(processor);
    }
    Ok(used)
}

/// Waits until every partition has a leader and leaders have not changed for a while.
fn settle(cluster: &Cluster, table: &Table, partitions: u64) {
    let leaders = || -> Option<Vec<u64>> {
        let infos: Vec<Info> = (0..NODES).map(|at| ask(cluster, at)).collect();
        let leads: Vec<u64> =
            infos.iter().map(|info| info.number("driftless_partitions_led")).collect();
        (leads.iter().sum::<u64>() == partitions).then_some(leads)
    };
    let mut before = until("every partition has a leader", leaders);
    let mut quiet = 0;
    while quiet < SETTLED {
        table.wait(1);
        let now = until("every partition has a leader", leaders);
        quiet = if now == before { quiet + 1 } else { 0 };
        before = now;
    }
}

fn read(cluster: &Cluster, at: usize) -> Reading {
    let info = ask(cluster, at);
    let messages =
        info.number("driftless_messages_received") + info.number("driftless_datagrams_received");
    let entries = info.number("master_repl_offset");
    Reading { used: processor_time(cluster.process(at)), messages, entries }
}

fn ask(cluster: &Cluster, at: usize) -> Info {
    until("the node answers INFO", || Info::ask(&cluster.url(at)).ok())
}

/// Raises the limit of open files for this process and its children.
fn allow_files(count: u64) -> Result<(), Failure> {
    let mut limit = getrlimit(Resource::Nofile);
    if limit.current.is_some_and(|current| current < count) {
        if let Some(maximum) = limit.maximum.filter(|&maximum| maximum < count) {
            let text = format!(
                "{count} open files are needed a process, the system allows {maximum}: raise it \
                 (`ulimit -Hn {count}`) or choose fewer --connections"
            );
            return Err(text.into());
        }
        limit.current = Some(count);
        setrlimit(Resource::Nofile, limit)?;
    }
    Ok(())
}

/// A process that holds connections to one node.
struct Holder {
    process: Child,
    /// Closing it ends the process.
    input: Option<ChildStdin>,
    output: ChildStdout,
}

impl Holder {
    fn start(address: SocketAddr, count: u64) -> Result<Self, Failure> {
        let mut process = Command::new(std::env::current_exe()?)
            .args(["hold", &address.to_string(), &count.to_string()])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()?;
        let output = process.stdout.take().expect("it was piped");
        let mut holder = Self { input: process.stdin.take(), output, process };
        holder.wait()?;
        Ok(holder)
    }

    /// Lets all connections wait for an element.
    fn block(&mut self) -> Result<(), Failure> {
        self.input.as_mut().expect("it is open").write_all(b"b")?;
        self.wait()
    }

    fn wait(&mut self) -> Result<(), Failure> {
        let mut said = [0; HELD.len()];
        self.output.read_exact(&mut said).map_err(|_| "connections could not be opened")?;
        assert_eq!(said, HELD.as_bytes(), "this is all that it says");
        Ok(())
    }
}

impl Drop for Holder {
    fn drop(&mut self) {
        drop(self.input.take());
        let _ = self.process.wait();
    }
}

/// The line that a holder prints when all its connections are open, or wait for an element.
const HELD: &str = "held\n";
const PING: &[u8] = b"PING\r\n";
const PONG: &[u8] = b"+PONG\r\n";
const BLPOP: &[u8] = b"BLPOP nothing 0\r\n";

/// Opens connections, sends one PING on each, and holds them until the input ends. After a byte of
/// input, it sends BLPOP on each.
pub(crate) fn hold(arguments: &Hold) -> Result<(), Failure> {
    let mut held = Vec::new();
    for _ in 0..arguments.count {
        let mut stream = TcpStream::connect(arguments.address)?;
        stream.set_read_timeout(Some(Duration::from_secs(30)))?;
        stream.write_all(PING)?;
        let mut reply = [0; PONG.len()];
        stream.read_exact(&mut reply)?;
        if reply != PONG {
            return Err("PING was not answered".into());
        }
        held.push(stream);
    }
    let mut input = stdin();
    let mut output = stdout();
    output.write_all(HELD.as_bytes())?;
    output.flush()?;
    if input.read(&mut [0])? == 0 {
        return Ok(());
    }
    for stream in &mut held {
        stream.write_all(BLPOP)?;
    }
    output.write_all(HELD.as_bytes())?;
    output.flush()?;
    input.read_to_end(&mut Vec::new())?;
    Ok(())
}
