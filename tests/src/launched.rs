//! A cluster that is started by `cluster start` and observed by `cluster status`, as users do it.
//! Dropping it stops the nodes.

use std::collections::VecDeque;
use std::fs;
use std::net::{Ipv4Addr, TcpStream, UdpSocket};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Mutex, PoisonError};

use rustix::process::{Pid, Signal, kill_process};

use crate::cluster::{SEVERAL, binary};

/// The distances of a node's ports from its port for Redis clients.
const DISTANCES: [u16; 6] = [0, 622, 1_000, 1_622, 10_000, 43_672];
/// The ports for Redis clients. At no distance do they meet each other, those of `free_port`, or
/// the ephemeral ports of Linux.
const PORTS: Range<u16> = 20_000..20_378;
/// The most of these ports that a process keeps reserved.
const KEPT: usize = 100;

/// A cluster in a directory of its own.
#[derive(Debug)]
pub struct Launched {
    directory: PathBuf,
    first_port: u16,
    nodes: usize,
    /// The process id of each running node.
    processes: Vec<Option<u32>>,
}

/// A node in the table of `cluster status`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    /// `up`, `down` or `silent`.
    pub state: String,
    /// Number of partitions that it leads; `None` if it is not up.
    pub leads: Option<u64>,
    /// Number of committed entries that only other nodes know to be committed.
    pub lag: Option<u64>,
}

impl Launched {
    /// Starts a cluster with this number of nodes.
    pub fn start(nodes: usize) -> Self {
        Self::start_with_headroom(nodes, nodes)
    }

    /// The same, with ports for `max` nodes.
    pub fn start_with_headroom(nodes: usize, max: usize) -> Self {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let name = format!("driftless-launched-{}-{number}", std::process::id());
        let directory = std::env::temp_dir().join(name);
        let processes = vec![None; nodes];
        let mut launched = Self { directory, first_port: ports_in_a_row(max), nodes, processes };
        launched.start_missing();
        launched
    }

    /// Adds nodes, until there are this many.
    pub fn grow(&mut self, nodes: usize) {
        self.nodes = nodes;
        self.processes.resize(nodes, None);
        self.start_missing();
    }

    /// Starts the nodes that are not running, and waits until they serve.
    pub fn start_missing(&mut self) {
        let nodes = self.nodes.to_string();
        let port = self.first_port.to_string();
        let wanted = ["start", "--nodes", &nodes, "--first-port", &port, "--detach"];
        let text = self.run(&[&wanted, SEVERAL].concat());
        for line in text.lines() {
            // `node 1 is ready on port 6379 (process 4711)`
            let words: Vec<&str> = line.split([' ', '(', ')']).filter(|w| !w.is_empty()).collect();
            if let ["node", node, "is", "ready", .., "process", process] = words[..] {
                let node: usize = node.parse().expect("a node has a number");
                self.processes[node - 1] = Some(process.parse().expect("a process has a number"));
            }
        }
        assert!(self.processes.iter().all(Option::is_some), "every node runs:\n{text}");
    }

    /// The port of a node for Redis clients. Nodes count from 0.
    pub fn port(&self, at: usize) -> u16 {
        self.first_port + at as u16
    }

    /// The URL of a node for the `redis` crate.
    pub fn url(&self, at: usize) -> String {
        format!("redis://127.0.0.1:{}/", self.port(at))
    }

    /// The URLs of all nodes.
    pub fn urls(&self) -> Vec<String> {
        (0..self.nodes).map(|at| self.url(at)).collect()
    }

    /// The directory of the cluster's files.
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// Stops all nodes.
    pub fn stop(&mut self) {
        self.run(&["stop"]);
        self.processes.fill(None);
    }

    /// Kills a node, as `kill -9` does.
    pub fn kill(&mut self, at: usize) {
        let process = self.processes[at].take().expect("only a running node is killed");
        assert!(kill(process), "a process of ours can be killed");
    }

    /// The output of `cluster status` with these arguments, and whether it succeeded.
    pub fn status_for(&self, who: &[&str]) -> (String, bool) {
        let output = self.output(&[&["status"], who].concat());
        let said = [output.stdout, output.stderr].concat();
        (String::from_utf8_lossy(&said).into_owned(), output.status.success())
    }

    /// The rows of `cluster status`. That command prints them even if it fails.
    pub fn status(&self) -> Vec<Row> {
        let text = String::from_utf8_lossy(&self.output(&["status"]).stdout).into_owned();
        let mut lines = text.lines();
        let columns: Vec<&str> = columns(lines.next().expect("the table has a heading"));
        let column = |name| columns.iter().position(|column| *column == name);
        let state = column("state");
        let leads = column("leads");
        let lag = column("commit lag");
        let row = |line: &str| {
            let cells = self::columns(line);
            let cell = |at: Option<usize>| cells[at.expect("the table has such a column")];
            Row {
                state: cell(state).to_owned(),
                leads: cell(leads).parse().ok(),
                lag: cell(lag).parse().ok(),
            }
        };
        lines.map(row).collect()
    }

    fn run(&self, arguments: &[&str]) -> String {
        let output = self.output(arguments);
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "cluster {arguments:?}:\n{text}{errors}");
        text
    }

    fn output(&self, arguments: &[&str]) -> Output {
        let mut command = Command::new(binary());
        command.arg("cluster").args(arguments).arg("--data-dir").arg(&self.directory);
        command.output().expect("the program starts")
    }
}

impl Drop for Launched {
    fn drop(&mut self) {
        for process in self.processes.iter().flatten() {
            kill(*process);
        }
        if std::thread::panicking() {
            eprintln!("the cluster's files and logs are in {}", self.directory.display());
        } else {
            let _ = fs::remove_dir_all(&self.directory);
        }
    }
}

fn kill(process: u32) -> bool {
    Pid::from_raw(process.cast_signed()).is_some_and(|id| kill_process(id, Signal::KILL).is_ok())
}

/// The cells of a line of the table, which are separated by two spaces or more.
fn columns(line: &str) -> Vec<&str> {
    line.split("  ").map(str::trim).filter(|cell| !cell.is_empty()).collect()
}

/// A `--first-port` at which all ports of `count` nodes are free. Each call returns another range,
/// also in other processes: UDP sockets at the ports for Redis clients reserve it.
pub fn ports_in_a_row(count: usize) -> u16 {
    static RESERVED: Mutex<VecDeque<UdpSocket>> = Mutex::new(VecDeque::new());
    let mut reserved = RESERVED.lock().unwrap_or_else(PoisonError::into_inner);
    let reserve = |port: u16| {
        let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, port)).ok()?;
        let is_free = |far: &u16| TcpStream::connect((Ipv4Addr::LOCALHOST, port + far)).is_err();
        (PORTS.contains(&port) && DISTANCES.iter().all(is_free)).then_some(socket)
    };
    for first in PORTS {
        if let Some(sockets) = (first..).take(count).map(reserve).collect::<Option<Vec<_>>>() {
            let surplus = reserved.len().saturating_sub(KEPT);
            reserved.drain(..surplus);
            reserved.extend(sockets);
            return first;
        }
    }
    panic!("the machine has no free ports for {count} nodes");
}
