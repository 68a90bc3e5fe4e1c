//! A real cluster of `driftless` processes on loopback, in a directory of its own. Dropping it
//! stops the processes, also when a test panics.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use rustix::process::Signal;

use crate::cargo::build;
use crate::http::{Kept, get};
use crate::process::peak_bytes;
use crate::running::Running;

/// Both ways in which a node serves the sockets of its clients.
pub const IO_THREADS: [&str; 2] = ["--io-threads=0", "--io-threads=2"];

/// The time limit of every wait. It is generous, because test machines are busy.
pub const TIMEOUT: Duration = Duration::from_mins(1);

/// Arguments for a cluster with several partitions, led by different nodes.
pub const SEVERAL: &[&str] = &["--partitions", "16"];

/// Arguments with which a pause of the machine starts no election.
pub const STEADY: &[&str] = &["--election-timeout-ms=20s", "--lease-ms=400", "--patience-ms=30s"];

/// The argument of founders that claim their directories while peers are silent.
pub const AT_ONCE: &str = "--founding=auto";

/// A cluster of processes.
#[derive(Debug)]
pub struct Cluster {
    nodes: Vec<Node>,
    /// Directory of the log files.
    directory: PathBuf,
    /// Directory of the data directories.
    data: PathBuf,
}

#[derive(Debug)]
struct Node {
    process: Option<Running>,
    /// The program, if it is not that of this checkout.
    program: Option<PathBuf>,
    host: Ipv4Addr,
    port: u16,
    gossip_port: u16,
    cluster_port: u16,
    lines_port: u16,
    http_port: u16,
    grpc_port: u16,
    arguments: Vec<String>,
    environment: Vec<(String, String)>,
    /// The length of its log before its last start.
    log_from: usize,
}

impl Node {
    fn new() -> Self {
        Self {
            process: None,
            program: None,
            host: Ipv4Addr::LOCALHOST,
            port: free_port(),
            gossip_port: free_port(),
            cluster_port: free_port(),
            lines_port: free_port(),
            http_port: free_port(),
            grpc_port: free_port(),
            arguments: Vec::new(),
            environment: Vec::new(),
            log_from: 0,
        }
    }
}

impl Cluster {
    /// Starts `nodes` nodes with these arguments, and waits until each accepts connections.
    pub fn start(nodes: usize, arguments: &[&str]) -> Self {
        Self::start_on(None, nodes, arguments)
    }

    /// The same, with data directories in an existing directory.
    pub fn start_on(data: Option<&Path>, nodes: usize, arguments: &[&str]) -> Self {
        Self::found(None, data, nodes, arguments)
    }

    /// Like [`Cluster::start`], for tests that rely on who leads. It waits until each partition has
    /// its preferred leader, and a pause of the machine starts no election.
    pub fn start_steady(nodes: usize, arguments: &[&str]) -> Self {
        let cluster = Self::start(nodes, &[STEADY, arguments].concat());
        for at in 0..nodes {
            until("the preferred nodes lead", || {
                let ring = get(cluster.http_address(at), "/ring/status").json();
                let mut partitions = ring["partitions"].as_array()?.iter();
                let is_whole = ring["state"] == "settled" && ring["nodes_alive"] == nodes;
                (is_whole && partitions.all(|it| it["leader"] == it["replicas"][0])).then_some(())
            });
        }
        cluster
    }

    /// Like [`Cluster::start`], with another program, such as that of an older release.
    pub fn start_program(program: &Path, nodes: usize, arguments: &[&str]) -> Self {
        Self::found(Some(program), None, nodes, arguments)
    }

    /// A cluster without nodes. `data`: an existing directory for their data directories.
    pub fn empty(data: Option<&Path>) -> Self {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        // Tests open thousands of connections, and a shell on macOS allows 256 files.
        driftless::system::raise_file_limit().expect("a process may raise its own limit");
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let name = format!("driftless-test-{}-{number}", std::process::id());
        let directory = std::env::temp_dir().join(name);
        fs::create_dir_all(&directory).expect("the system has a directory for temporary files");
        Self { nodes: Vec::new(), data: data.unwrap_or(&directory).to_owned(), directory }
    }

    /// Reserves ports for one more node, and returns its place. [`Cluster::restart`] starts it.
    pub fn reserve(&mut self) -> usize {
        self.nodes.push(Node::new());
        self.len() - 1
    }

    /// A cluster whose nodes have their ports, and do not run yet.
    pub fn reserved(nodes: usize) -> Self {
        let mut cluster = Self::empty(None);
        cluster.nodes.resize_with(nodes, Node::new);
        cluster
    }

    /// Gives all nodes the arguments of founders that know each other, and these.
    pub fn set_founders(&mut self, arguments: &[&str]) {
        let peers: Vec<_> = (0..self.len()).map(|at| self.nodes_address(at).to_string()).collect();
        let peers = peers.join(",");
        let total = self.len().to_string();
        for at in 0..self.len() {
            let number = (at + 1).to_string();
            let founder = ["--node-num", &number, "--total-nodes", &total, "--peers", &peers];
            self.set_arguments(at, &[&founder, arguments].concat());
        }
    }

    fn found(
        program: Option<&Path>,
        data: Option<&Path>,
        nodes: usize,
        arguments: &[&str],
    ) -> Self {
        let mut cluster = Self::empty(data);
        cluster.nodes.resize_with(nodes, Node::new);
        cluster.set_founders(arguments);
        for node in &mut cluster.nodes {
            node.program = program.map(Path::to_owned);
        }
        for at in 0..nodes {
            cluster.spawn(at);
            // The others adopt the secret of the first. A founder that draws its own starts again
            // later, and closes the connections of the test.
            if at == 0 && data.is_none() {
                cluster.wait_until_listening(at);
            }
        }
        for at in 0..nodes {
            cluster.wait_until_listening(at);
        }
        cluster
    }

    /// Starts one more node, which knows only the first running one. Returns its place.
    pub fn join(&mut self, arguments: &[&str]) -> usize {
        self.add(Node::new(), arguments)
    }

    /// Like [`Cluster::join`], but as if on another machine: the node has a loopback address of its
    /// own, and the first node's port for Redis clients.
    pub fn join_from_another_host(&mut self) -> usize {
        let host = Ipv4Addr::from_bits(Ipv4Addr::LOCALHOST.to_bits() + self.len() as u32);
        let port = self.nodes[0].port;
        let program = self.nodes[0].program.clone();
        let node = Node { program, host, port, ..Node::new() };
        self.add(node, &["--bind", &host.to_string()])
    }

    fn add(&mut self, node: Node, arguments: &[&str]) -> usize {
        let peer = self.nodes_address(self.running()[0]).to_string();
        let arguments =
            ["--peers", &peer].iter().chain(arguments).map(ToString::to_string).collect();
        self.nodes.push(Node { arguments, ..node });
        self.restart(self.len() - 1);
        self.len() - 1
    }

    /// Starts a node that must end with an error, and returns the last line of its log.
    pub fn refusal(&mut self, at: usize) -> String {
        self.spawn(at);
        let process = self.nodes[at].process.as_mut().expect("the node was spawned");
        let status = process.await_end();
        assert!(!status.success(), "the node ends with an error");
        self.nodes[at].process = None;
        self.log(at).lines().last().unwrap_or_default().to_owned()
    }

    /// Replaces the arguments of a node for its next start. Its ports and its directory stay.
    pub fn set_arguments(&mut self, at: usize, arguments: &[&str]) {
        self.nodes[at].arguments = arguments.iter().map(ToString::to_string).collect();
    }

    /// Gives a node another port for nodes from its next start on.
    pub fn set_nodes_port(&mut self, at: usize, port: u16) {
        self.nodes[at].gossip_port = port;
    }

    /// Lets clients and founders reach a node at another address. Its arguments must bind that.
    pub fn set_host(&mut self, at: usize, host: Ipv4Addr) {
        self.nodes[at].host = host;
    }

    /// Gives a node no HTTP port from its next start on.
    pub fn close_http(&mut self, at: usize) {
        self.nodes[at].http_port = 0;
    }

    /// Replaces the program of a node for its next start.
    pub fn set_program(&mut self, at: usize, program: &Path) {
        self.nodes[at].program = Some(program.to_owned());
    }

    /// Sets an environment variable of a node for its next start.
    pub fn set_variable(&mut self, at: usize, name: &str, value: &str) {
        self.nodes[at].environment.push((name.to_owned(), value.to_owned()));
    }

    /// Lets all nodes found while peers are silent, as [`AT_ONCE`] does, whatever their arguments.
    pub fn found_at_once(&mut self) {
        (0..self.len()).for_each(|at| self.set_variable(at, "DRIFTLESS_FOUNDING", "auto"));
    }

    /// The nodes that were started, and not killed or stopped.
    pub fn running(&self) -> Vec<usize> {
        (0..self.len()).filter(|at| self.nodes[*at].process.is_some()).collect()
    }

    /// Whether the process of a node has ended by itself.
    pub fn has_ended(&mut self, at: usize) -> bool {
        let process = self.nodes[at].process.as_mut();
        process.is_some_and(|it| it.try_wait().expect("a child can be asked").is_some())
    }

    /// The data directory of a node.
    pub fn data_dir(&self, at: usize) -> PathBuf {
        self.data.join(format!("node{}", at + 1))
    }

    /// Number of nodes.
    pub fn len(&self) -> usize {
        self.nodes.len()
    }

    /// Whether there are no nodes.
    pub fn is_empty(&self) -> bool {
        self.nodes.is_empty()
    }

    /// The address of a node for Redis clients. Nodes count from 0.
    pub fn address(&self, at: usize) -> SocketAddr {
        SocketAddr::from((self.nodes[at].host, self.nodes[at].port))
    }

    /// The address of a node for other nodes, TCP and UDP.
    pub fn nodes_address(&self, at: usize) -> SocketAddr {
        SocketAddr::from((self.nodes[at].host, self.nodes[at].gossip_port))
    }

    /// The address of a node for Redis clients in cluster mode.
    pub fn cluster_address(&self, at: usize) -> SocketAddr {
        SocketAddr::from((self.nodes[at].host, self.nodes[at].cluster_port))
    }

    /// The address of a node for lines of JSON or text.
    pub fn lines_address(&self, at: usize) -> SocketAddr {
        SocketAddr::from((self.nodes[at].host, self.nodes[at].lines_port))
    }

    /// The address of a node for HTTP.
    pub fn http_address(&self, at: usize) -> SocketAddr {
        SocketAddr::from((self.nodes[at].host, self.nodes[at].http_port))
    }

    /// The address of a node for gRPC.
    pub fn grpc_address(&self, at: usize) -> SocketAddr {
        SocketAddr::from((self.nodes[at].host, self.nodes[at].grpc_port))
    }

    /// The address of a node as a URL for the `redis` crate.
    pub fn url(&self, at: usize) -> String {
        format!("redis://{}/", self.address(at))
    }

    /// Peak memory of a node's process, in bytes.
    pub fn max_memory(&self, at: usize) -> u64 {
        peak_bytes(self.process(at))
    }

    /// The process id of a node.
    pub fn process(&self, at: usize) -> u32 {
        self.nodes[at].process.as_ref().expect("only a running node has a process").id()
    }

    /// Kills a node's process, as `kill -9` does.
    pub fn kill(&mut self, at: usize) {
        self.nodes[at].process.take().expect("only a running node is killed").end();
    }

    /// Starts a killed node again on its old directory, and waits until it accepts connections. An
    /// empty founder claims its directory first, unless it waits for a node that does not run.
    pub fn restart(&mut self, at: usize) {
        self.spawn(at);
        self.wait_until_listening(at);
    }

    /// Waits until a node says that another one may stop.
    pub fn await_caught_up(&self, at: usize) {
        let status = || get(self.http_address(at), "/health/caught-up").status;
        until("the node is caught up", || matches!(status(), 200 | 404).then_some(()));
    }

    /// Deletes the data directory of a node that does not run.
    pub fn wipe(&mut self, at: usize) {
        assert!(self.nodes[at].process.is_none(), "a running node needs its data");
        fs::remove_dir_all(self.data_dir(at)).expect("a node has a data directory");
    }

    /// Sends SIGTERM to a node, and does not wait.
    pub fn begin_stop(&self, at: usize) {
        self.signal(at, Signal::TERM);
    }

    /// Sends a signal to a node.
    pub fn signal(&self, at: usize, signal: Signal) {
        // The end of a `kill` program could interrupt the reads of other threads with its SIGCHLD.
        self.nodes[at].process.as_ref().expect("only a running node has a process").signal(signal);
    }

    /// Stops a node by SIGTERM, as a service manager does. Returns its exit code.
    pub fn stop(&mut self, at: usize) -> Option<i32> {
        self.begin_stop(at);
        let mut process = self.nodes[at].process.take().expect("only a running node is stopped");
        process.await_end().code()
    }

    /// The log of a node so far.
    pub fn log(&self, at: usize) -> String {
        fs::read_to_string(self.log_path(at)).unwrap_or_default()
    }

    /// The file with the log of a node.
    pub fn log_path(&self, at: usize) -> PathBuf {
        self.directory.join(format!("node{}.log", at + 1))
    }

    /// Starts a node, and does not wait.
    pub fn spawn(&mut self, at: usize) {
        self.nodes[at].log_from = self.log(at).len();
        let data = self.data_dir(at);
        let mut options = fs::OpenOptions::new();
        let log = options.create(true).append(true).open(self.log_path(at));
        let log = log.expect("the directory can be written to");
        let node = &mut self.nodes[at];
        assert!(node.process.is_none(), "a node runs once");
        let mut command = Command::new(node.program.as_deref().unwrap_or_else(|| binary()));
        command
            .arg("serve")
            .args(["--port", &node.port.to_string()])
            .args(["--gossip-port", &node.gossip_port.to_string()])
            .args(["--cluster-port", &node.cluster_port.to_string()])
            .args(["--lines-port", &node.lines_port.to_string()])
            .args(["--http-port", &node.http_port.to_string()])
            .args(["--grpc-port", &node.grpc_port.to_string()])
            .arg("--data-dir")
            .arg(data)
            .args(&node.arguments)
            .envs(node.environment.iter().cloned())
            .stdin(Stdio::null())
            .stdout(log.try_clone().expect("a file has more than one handle"))
            .stderr(log);
        node.process = Some(Running::start(&mut command));
    }

    fn wait_until_listening(&mut self, at: usize) {
        let address = self.address(at);
        let last = self.grpc_address(at);
        let log = self.log_path(at);
        let identity = self.data_dir(at).join("node.toml");
        let lacks_node = self.running().len() < self.len();
        let log_from = self.nodes[at].log_from;
        let awaits_peer = || {
            let log = fs::read_to_string(&log).unwrap_or_default();
            lacks_node && log.get(log_from..).is_some_and(|it| it.contains("but waits for a"))
        };
        let process = self.nodes[at].process.as_mut().expect("the node was spawned");
        until("the node takes connections", || {
            if let Some(status) = process.try_wait().expect("a child can be asked") {
                let log = fs::read_to_string(&log).unwrap_or_default();
                panic!("node {} ended at once ({status}):\n{log}", at + 1);
            }
            // The gRPC port is the last one that a node opens. Then it claims its directory.
            let is_open =
                |protocol| TcpStream::connect_timeout(protocol, Duration::from_millis(500)).is_ok();
            ((identity.exists() || awaits_peer()) && is_open(&address) && is_open(&last))
                .then_some(())
        });
        until("the node has loaded", || (!self.is_loading(at)).then_some(()));
    }

    /// Whether the probe of a node says that it loads. For a node with TLS, its log has to tell.
    fn is_loading(&self, at: usize) -> bool {
        let node = &self.nodes[at];
        if node.arguments.iter().any(|it| it.starts_with("--tls-doors")) {
            return !self.log(at).get(node.log_from..).is_some_and(|it| it.contains("is ready"));
        }
        let ask = || Kept::connect(self.http_address(at))?.ask("GET", "/health", &[], b"");
        ask().is_ok_and(|it| String::from_utf8_lossy(&it.body).contains("is loading"))
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for node in &mut self.nodes {
            node.process = None;
        }
        if std::thread::panicking() {
            eprintln!("the cluster's files and logs are in {}", self.directory.display());
        } else {
            let _ = fs::remove_dir_all(&self.directory);
        }
    }
}

/// Repeats an attempt until it returns a value. Panics with `what` after [`TIMEOUT`].
pub fn until<T>(what: &str, mut attempt: impl FnMut() -> Option<T>) -> T {
    let begun = Instant::now();
    loop {
        if let Some(reply) = attempt() {
            return reply;
        }
        assert!(begun.elapsed() < TIMEOUT, "not within {TIMEOUT:?}: {what}");
        std::thread::park_timeout(Duration::from_millis(20));
    }
}

/// The node's binary.
pub fn binary() -> &'static Path {
    static BINARY: OnceLock<PathBuf> = OnceLock::new();
    BINARY.get_or_init(|| build("driftless"))
}

/// A free port, and a different one each time.
pub fn free_port() -> u16 {
    driftless::system::ports::free_port().expect("the machine has free ports")
}
