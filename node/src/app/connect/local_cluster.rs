//! Nodes of a cluster on this machine, each a process of this program.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{BufRead as _, BufReader};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use driftless::disk::{CLUSTER_FILE, Keeping};
use driftless::settings::{EventualKeyspaces, Value as _, find};
use driftless::system::MEMORY_SHARE;
use rustix::process::{Pid, Signal, kill_process};
use serde::{Deserialize, Serialize};

use super::resp::{Connection, Reply};
use super::secure::{LocalFiles, Secure};
use crate::app::process::Failure;
use crate::app::process::arguments::variable_in_use;

/// Pause between two checks of a process.
const LOOK: Duration = Duration::from_millis(20);
/// Time limit for a reply of a running node.
const REPLY: Duration = Duration::from_secs(2);
/// The settings whose variables cannot be meant for all nodes.
const NOT_INHERITED: [&str; 11] = [
    "config",
    "first-port",
    "advertise",
    "advertise-name",
    "zones",
    "grpc-port",
    "node-id",
    "gateway-id",
    "gateway",
    "primary",
    "recipe",
];
/// The other settings that each node gets as flags, which override variables.
const GIVEN: [&str; 13] = [
    "node-num",
    "total-nodes",
    "replication-factor",
    "partitions",
    "engines",
    "fsync",
    "bind",
    "port",
    "gossip-port",
    "cluster-port",
    "lines-port",
    "http-port",
    "peers",
];

/// A cluster on this machine, as its file describes it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct LocalCluster {
    /// Number of nodes that have founded the cluster. The others have joined it.
    #[serde(default)]
    pub(crate) founders: u32,
    /// Number of nodes that held each key at the founding.
    pub(crate) replication_factor: u32,
    /// Number of partitions at the founding.
    pub(crate) partitions: u32,
    /// Engines of a node.
    pub(crate) engines: u8,
    /// The keyspaces that the founders have made eventual.
    #[serde(default, skip_serializing_if = "EventualKeyspaces::is_empty")]
    pub(crate) eventual: EventualKeyspaces,
    /// When writes are forced to disk.
    pub(crate) fsync: String,
    /// The keyspaces with ordered names. Without it, the nodes inherit the variable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) ordered_keyspaces: Option<String>,
    /// Whether the nodes follow the recipe `primary`, with node 1 as the primary.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) primary: bool,
    /// The names of the variables that the running nodes have inherited.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) variables: Vec<String>,
    /// The bytes of this machine's memory that each running node has got.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) memory_share: Option<u64>,
    /// Files for TLS, if the nodes use it.
    #[serde(flatten)]
    pub(crate) tls: LocalFiles,
    /// All nodes by number.
    pub(crate) nodes: Vec<LocalNode>,
}

/// A node of a local cluster.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct LocalNode {
    /// Its number.
    pub(crate) node: u32,
    /// The process that ran it last.
    pub(crate) pid: u32,
    /// Its port for clients.
    pub(crate) port: u16,
    /// Its port for nodes.
    pub(crate) gossip_port: u16,
    /// Its port for clients in cluster mode; 0: none.
    #[serde(default)]
    pub(crate) cluster_port: u16,
    /// Its port for lines; 0: none.
    #[serde(default)]
    pub(crate) lines_port: u16,
    /// Its port for HTTP; 0: none.
    #[serde(default)]
    pub(crate) http_port: u16,
    /// Its port for gRPC; 0: none.
    #[serde(default)]
    pub(crate) grpc_port: u16,
    /// Its files. The folder in which the file of the cluster is found overrides this path.
    pub(crate) data_dir: PathBuf,
    /// Whether it was removed from the ring, as far as is known.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) removed: bool,
}

/// The directory of a whole cluster beside that of a node which has never run.
pub(crate) fn cluster_beside(data_dir: &Path) -> Option<PathBuf> {
    let beside = data_dir.parent()?.join("cluster");
    (!data_dir.exists() && beside.join(CLUSTER_FILE).exists()).then_some(beside)
}

impl LocalCluster {
    /// The cluster that `dir` describes, if any.
    pub(crate) fn read(dir: &Path) -> Result<Option<Self>, Failure> {
        let path = dir.join(CLUSTER_FILE);
        match fs::read_to_string(&path) {
            Ok(text) => match toml::from_str::<Self>(&text) {
                Ok(cluster) => Ok(Some(cluster.found_in(&std::path::absolute(dir)?))),
                Err(error) => Err(format!("{}: {}", path.display(), error.message()).into()),
            },
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(format!("{}: {error}", path.display()).into()),
        }
    }

    /// The same cluster with the paths of its present folder, which may have been moved or copied.
    fn found_in(mut self, dir: &Path) -> Self {
        // In the first release, all nodes were founders.
        if self.founders == 0 {
            self.founders = self.nodes.len() as u32;
        }
        let first = self.nodes.iter().find(|node| node.is_in_folder(dir));
        if let Some(before) = first.and_then(|node| node.data_dir.parent()) {
            let LocalFiles { tls_cert, tls_key, tls_ca, .. } = &mut self.tls;
            for file in [tls_cert, tls_key, tls_ca].into_iter().flatten() {
                *file = moved_along(file, before, dir).unwrap_or_else(|| file.clone());
            }
        }
        for node in self.nodes.iter_mut().filter(|node| node.is_in_folder(dir)) {
            node.data_dir = dir.join(format!("node{}", node.node));
        }
        self
    }

    /// The node with a number that the user has given.
    pub(crate) fn node(&self, number: u32) -> Result<&LocalNode, Failure> {
        let last = self.nodes.len();
        let found = self.nodes.iter().find(|node| node.node == number);
        found.ok_or_else(|| format!("there is no node {number}: choose from 1 to {last}").into())
    }

    /// The nodes that were not removed.
    pub(crate) fn members(&self) -> impl Iterator<Item = &LocalNode> {
        self.nodes.iter().filter(|node| !node.removed)
    }

    /// Fails if another process listens on a port of a stopped node, before any node starts.
    /// It may be a node of a copy of this folder, which the others would take for their own.
    pub(crate) fn check_ports(&self) -> Result<(), Failure> {
        // A port that an outgoing connection holds by chance cannot be bound either.
        let is_taken = |port: &u16| {
            let address = ("127.0.0.1", *port);
            TcpListener::bind(address).is_err() && TcpStream::connect(address).is_ok()
        };
        for node in self.members().filter(|node| !node.is_running()) {
            let LocalNode { port, cluster_port, lines_port, http_port, grpc_port, .. } = *node;
            let ports = [node.gossip_port, port, cluster_port, lines_port, http_port, grpc_port];
            if let Some(port) = ports.into_iter().find(is_taken) {
                return Err(format!(
                    "node {}: cannot listen on {port}: the port is in use: stop the process that \
                     uses it, such as another copy of this cluster, or choose others (--first-port)",
                    node.node
                )
                .into());
            }
        }
        Ok(())
    }

    /// Names the variables that reach no node, and those that only the running nodes have.
    pub(crate) fn warn_of_variables(&mut self) {
        let variables = NOT_INHERITED.iter().chain(&GIVEN).map(|name| find(name).variable);
        for variable in variables.filter_map(variable_in_use) {
            eprintln!("ignores {variable}: see `driftless cluster start --help` for its settings");
        }
        let is_for_nodes =
            |name: &String| name.starts_with("DRIFTLESS_") && name != super::naming::VARIABLE;
        let names = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
        let mut given: Vec<_> = names.filter(is_for_nodes).collect();
        given.sort();
        if self.nodes.iter().any(LocalNode::is_running) {
            let remembered = Keeping::NAMES.map(|name| find(name).variable);
            let lacks =
                |name: &&String| !given.contains(name) && !remembered.contains(&name.as_str());
            for name in self.variables.iter().filter(lacks) {
                eprintln!("{name} is not set here, but it was for the nodes that run");
            }
        } else {
            self.variables = given;
        }
    }

    /// The cluster that `dir` describes.
    pub(crate) fn expect(dir: &Path) -> Result<Self, Failure> {
        Self::read(dir)?
            .ok_or_else(|| format!("no cluster was started in {}", dir.display()).into())
    }

    /// Writes the file of the cluster.
    pub(crate) fn write(&self, dir: &Path) -> Result<(), Failure> {
        let path = dir.join(CLUSTER_FILE);
        let draft = dir.join(format!("{CLUSTER_FILE}.new"));
        fs::write(&draft, toml::to_string(self)?)
            .and_then(|()| fs::rename(&draft, &path))
            .map_err(|error| format!("{}: {error}", path.display()).into())
    }

    /// Starts node number `node` as a process and waits until it serves.
    pub(crate) fn start(
        &mut self,
        node: u32,
        dir: &Path,
        timeout: Duration,
    ) -> Result<Child, Failure> {
        let log_path = dir.join(format!("node{node}.log"));
        let log = OpenOptions::new().create(true).append(true).open(&log_path)?;
        // The node inherits this lock: see `LocalNode::is_running`.
        log.lock_shared()?;
        let said_before = log.metadata()?.len();
        let mut command = self.command(node)?;
        let mut child = command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(log).spawn()?;
        self.nodes[node as usize - 1].pid = child.id();
        match await_ready(&mut child, timeout) {
            Ok(()) => Ok(child),
            Err(why) => {
                let _ = child.kill();
                let _ = child.wait();
                let text = fs::read(&log_path).unwrap_or_default();
                let said = String::from_utf8_lossy(&text[said_before as usize..]).into_owned();
                let line = said.lines().rev().find_map(|line| line.strip_prefix("driftless: "));
                Err(format!("node {node}: {}", line.unwrap_or(&why)).into())
            }
        }
    }

    /// The command line of a node.
    fn command(&self, node: u32) -> Result<Command, Failure> {
        let this = &self.nodes[node as usize - 1];
        let is_new = !this.data_dir.join("node.toml").exists();
        // An empty node may need the replies of all its peers, and these may never start.
        let is_absent = |it: &LocalNode| it.removed || (it.node > self.founders && it.pid == 0);
        let peers = self.nodes.iter().filter(|it| it.node != node && !(is_new && is_absent(it)));
        let peers: Vec<_> = peers.map(|peer| format!("127.0.0.1:{}", peer.gossip_port)).collect();
        let mut command = Command::new(std::env::current_exe()?);
        command.arg("serve");
        let mut flag = |name: &str, value: String| {
            command.arg(format!("--{name}={value}"));
        };
        flag("node-num", node.to_string());
        flag("total-nodes", self.founders.to_string());
        // Later the ring has the factor, and it may change.
        if node <= self.founders && is_new {
            flag("replication-factor", self.replication_factor.to_string());
            flag("eventual", self.eventual.show());
        }
        flag("partitions", self.partitions.to_string());
        flag("engines", self.engines.to_string());
        flag("fsync", self.fsync.clone());
        if let Some(keyspaces) = &self.ordered_keyspaces {
            flag("ordered-keyspaces", keyspaces.clone());
        }
        flag("bind", "127.0.0.1".to_owned());
        flag("port", this.port.to_string());
        flag("gossip-port", this.gossip_port.to_string());
        flag("cluster-port", this.cluster_port.to_string());
        flag("lines-port", this.lines_port.to_string());
        flag("http-port", this.http_port.to_string());
        flag("grpc-port", this.grpc_port.to_string());
        flag("data-dir", this.data_dir.display().to_string());
        flag("peers", peers.join(","));
        if self.primary {
            flag("recipe", "primary".to_owned());
            flag("primary", (node == 1).to_string());
        }
        for (name, value) in self.tls.flags() {
            flag(name, value);
        }
        // A node remembers these settings, and a new one gets those of the first.
        if let Some(first) = self.members().next().filter(|_| is_new) {
            let remembered = Keeping::read(&first.data_dir)?.listed();
            remembered
                .filter(|(name, _)| variable_in_use(find(name).variable).is_none())
                .for_each(|(name, value)| flag(name, value.to_string()));
        }
        command.envs(self.memory_share.map(|bytes| (MEMORY_SHARE, bytes.to_string())));
        // The nodes inherit variables, but these differ from node to node.
        for name in
            NOT_INHERITED.map(|name| find(name).variable).into_iter().chain(LocalFiles::VARIABLES)
        {
            command.env_remove(name);
            if let Some(spelling) = variable_in_use(name) {
                command.env_remove(spelling);
            }
        }
        Ok(command)
    }
}

/// The new path of a file that was moved or copied together with a folder, if it exists there.
fn moved_along(file: &Path, before: &Path, now: &Path) -> Option<PathBuf> {
    let mut above = before.ancestors().zip(now.ancestors());
    let moved = above.find_map(|(before, now)| Some(now.join(file.strip_prefix(before).ok()?)));
    moved.filter(|moved| moved.exists())
}

/// Waits for the line that a node prints when it serves, or needs other nodes for that.
fn await_ready(child: &mut Child, timeout: Duration) -> Result<(), String> {
    let stdout = child.stdout.take().expect("it was asked to be piped");
    let (tell, told) = std::sync::mpsc::channel();
    std::thread::spawn(move || {
        let mut lines = BufReader::new(stdout).lines().map_while(Result::ok);
        let _ = tell.send(lines.any(|line| line.contains("is ready")));
    });
    match told.recv_timeout(timeout) {
        Ok(true) => Ok(()),
        Ok(false) => Err("it ended during the start; see its log".to_owned()),
        Err(_) => Err(format!("it does not serve after {} s; see its log", timeout.as_secs())),
    }
}

impl LocalNode {
    /// Whether its files belong into the folder of the cluster. They do unless someone has edited
    /// the path to name a directory outside of any such folder.
    fn is_in_folder(&self, dir: &Path) -> bool {
        let is_outside = self.data_dir.exists()
            && self.data_dir.parent().is_some_and(|above| !above.join(CLUSTER_FILE).exists());
        !is_outside || dir.join(format!("node{}", self.node)).exists()
    }

    /// Whether a process holds its files. One that waits for its peers has only its log.
    pub(crate) fn is_running(&self) -> bool {
        let files = [self.data_dir.join("lock"), self.data_dir.with_extension("log")];
        let mut files = files.iter().filter_map(|path| File::open(path).ok());
        files.any(|file| matches!(file.try_lock(), Err(TryLockError::WouldBlock)))
    }

    /// Whether the node runs and answers. A killed process may hold its files for a moment, and a
    /// recovering one answers only LOADING. So this waits for a reply or for the end of the
    /// process.
    pub(crate) fn replies(&self, secure: &Secure, timeout: Duration) -> Result<bool, Failure> {
        let until = Instant::now() + timeout;
        while self.is_running() {
            // Any reply is enough, because a node that requires a password runs too.
            let said = Connection::open_secure(secure, "127.0.0.1", self.port, REPLY)
                .and_then(|connection| connection.uncounted().call(&["PING"]));
            let loads = matches!(&said, Ok(Reply::Error(why)) if why.starts_with("LOADING"));
            if said.is_ok() && !loads {
                return Ok(true);
            }
            if Instant::now() >= until {
                let node = self.node;
                let pid = self.pid;
                return Err(format!("node {node} (process {pid}) runs but does not answer").into());
            }
            std::thread::sleep(LOOK);
        }
        Ok(false)
    }

    /// Sends SIGTERM to the process, if it still holds the files of the node.
    pub(crate) fn ask_to_stop(&self) -> Result<(), Failure> {
        self.signal(Signal::TERM)
    }

    /// Sends SIGKILL in the same way.
    pub(crate) fn kill(&self) -> Result<(), Failure> {
        self.signal(Signal::KILL)
    }

    fn signal(&self, signal: Signal) -> Result<(), Failure> {
        if !self.is_running() {
            return Ok(());
        }
        let pid = i32::try_from(self.pid).ok().and_then(Pid::from_raw);
        let pid = pid.ok_or_else(|| format!("{} is no process", self.pid))?;
        kill_process(pid, signal).map_err(|error| format!("process {}: {error}", self.pid).into())
    }

    /// Waits until no process holds the files. Returns false if one still does.
    pub(crate) fn await_stopped(&self, timeout: Duration) -> bool {
        let until = Instant::now() + timeout;
        while self.is_running() {
            if Instant::now() >= until {
                return false;
            }
            std::thread::sleep(LOOK);
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A node on whose port nothing listens.
    fn silent_node(name: &str) -> LocalNode {
        let name = format!("driftless-local-{}-{name}", std::process::id());
        let data_dir = std::env::temp_dir().join(name);
        fs::create_dir_all(&data_dir).unwrap();
        let free = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
        LocalNode { node: 1, port: free, data_dir, ..LocalNode::default() }
    }

    #[test]
    fn a_silent_node_does_not_count_as_running() {
        let node = silent_node("dying");
        let lock = File::create(node.data_dir.join("lock")).unwrap();
        lock.lock().unwrap();
        let error = node.replies(&Secure::default(), Duration::ZERO).unwrap_err();
        assert!(error.to_string().contains("does not answer"), "{error}");
        drop(lock);
        assert!(
            !node.replies(&Secure::default(), Duration::ZERO).unwrap(),
            "no process holds its files"
        );
        fs::remove_dir_all(&node.data_dir).unwrap();
    }

    #[test]
    fn a_new_node_beside_a_cluster_is_noticed() {
        let place = std::env::temp_dir().join(format!("driftless-beside-{}", std::process::id()));
        let node = place.join("node1");
        let cluster = place.join("cluster");
        fs::create_dir_all(&cluster).unwrap();
        let before = cluster_beside(&node);
        fs::write(cluster.join(CLUSTER_FILE), "").unwrap();
        let found = cluster_beside(&node);
        fs::create_dir(&node).unwrap();
        let used = cluster_beside(&node);
        fs::remove_dir_all(&place).unwrap();
        assert_eq!((before, found, used), (None, Some(cluster), None));
    }
}
