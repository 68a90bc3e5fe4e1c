//! The cluster of the demonstration. Its processes and files are removed at the end, and after an
//! interruption.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Child;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use driftless::settings::EventualKeyspaces;
use driftless::system::ports::free_port;
use driftless_core::Keyspace;
use driftless_core::placement::KeyspaceSet;

use super::super::cluster::memory_share;
use super::map::{self, Committed, Leaders};
use crate::app::connect::local_cluster::{LocalCluster, LocalNode};
use crate::app::connect::resp::Connection;
use crate::app::connect::secure::LocalFiles;
use crate::app::process::Failure;

/// Number of founders.
pub(super) const NODES: u32 = 5;
/// The node that joins later.
pub(super) const NEWCOMER: u32 = NODES + 1;
/// Number of nodes that hold each key.
pub(super) const COPIES: u32 = 3;
/// Number of partitions.
pub(super) const PARTITIONS: u32 = 16;
/// The keyspace that is eventual.
pub(super) const EVENTUAL: Keyspace = Keyspace(1);
/// Time limit for each step.
const TIMEOUT: Duration = Duration::from_secs(15);
/// Pause between two checks.
const LOOK: Duration = Duration::from_millis(20);
/// The exit code of a program that was interrupted.
const INTERRUPTED: i32 = 130;
/// Lines of each node's log that are shown after a failure.
const LAST_LINES: usize = 8;

/// The cluster. Removed when this is dropped.
pub(super) struct DemoCluster {
    cluster: LocalCluster,
    resources: Arc<Resources>,
}

/// Processes and files that must be removed.
struct Resources {
    dir: PathBuf,
    children: Mutex<BTreeMap<u32, Child>>,
    interrupted: AtomicBool,
}

impl Resources {
    fn children(&self) -> MutexGuard<'_, BTreeMap<u32, Child>> {
        self.children.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn clear(&self, children: &mut BTreeMap<u32, Child>) {
        for child in children.values_mut() {
            let _ = child.kill();
            let _ = child.wait();
        }
        children.clear();
        let _ = std::fs::remove_dir_all(&self.dir);
    }
}

impl Drop for DemoCluster {
    fn drop(&mut self) {
        self.resources.clear(&mut self.resources.children());
    }
}

impl DemoCluster {
    /// A cluster without running nodes, in a new directory.
    pub(super) fn new() -> Result<Self, Failure> {
        let dir = std::env::temp_dir().join(format!("driftless-demo-{}", std::process::id()));
        std::fs::create_dir(&dir).map_err(|error| format!("{}: {error}", dir.display()))?;
        let cluster = plan(&dir)?;
        let children = Mutex::default();
        let interrupted = AtomicBool::new(false);
        let resources = Arc::new(Resources { dir, children, interrupted });
        clear_when_interrupted(resources.clone());
        Ok(Self { cluster, resources })
    }

    /// Starts a node and waits until it serves.
    pub(super) fn start(&mut self, node: u32) -> Result<(), Failure> {
        let mut children = self.resources.children();
        let child = self.cluster.start(node, &self.resources.dir, TIMEOUT)?;
        children.insert(node, child);
        Ok(())
    }

    /// `kill -9` of a node.
    pub(super) fn kill(&self, node: u32) -> Result<(), Failure> {
        let mut child =
            self.resources.children().remove(&node).ok_or("the node is gone already")?;
        child.kill()?;
        child.wait()?;
        Ok(())
    }

    /// Stops a node by SIGTERM.
    pub(super) fn stop(&self, node: u32) -> Result<(), Failure> {
        let mut children = self.resources.children();
        self.cluster.nodes[node as usize - 1].ask_to_stop()?;
        let child = children.get_mut(&node).ok_or("the node is gone already")?;
        await_true("a node does not stop", || Ok(child.try_wait()?.is_some()))?;
        children.remove(&node);
        Ok(())
    }

    /// Stops all nodes, and returns the exit status of each.
    pub(super) fn stop_all(&self) -> Result<Vec<(u32, std::process::ExitStatus)>, Failure> {
        let mut children = self.resources.children();
        for node in &self.cluster.nodes {
            node.ask_to_stop()?;
        }
        let mut ended = Vec::new();
        await_true("a node does not stop", || {
            for (node, child) in &mut *children {
                if let Some(status) = child.try_wait()? {
                    ended.push((*node, status));
                }
            }
            children.retain(|node, _| ended.iter().all(|(gone, _)| gone != node));
            Ok(children.is_empty())
        })?;
        ended.sort_unstable_by_key(|(node, _)| *node);
        Ok(ended)
    }

    /// A connection of a client to a node.
    pub(super) fn connect(&self, node: u32) -> Result<Connection, Failure> {
        Ok(Connection::open("127.0.0.1", self.port(node), TIMEOUT)?)
    }

    /// The port of a node for clients.
    pub(super) fn port(&self, node: u32) -> u16 {
        self.cluster.nodes[node as usize - 1].port
    }

    /// The nodes that run.
    pub(super) fn running(&self) -> Vec<u32> {
        self.resources.children().keys().copied().collect()
    }

    /// Waits until each partition has a running leader, and returns all leaders.
    pub(super) fn leaders(&self) -> Result<Leaders, Failure> {
        let running = self.running();
        let ports: Vec<_> = running.iter().map(|&node| (node, self.http_port(node))).collect();
        let mut leaders = Leaders::new();
        await_true("a partition has no leader", || {
            leaders = map::leaders(&ports)?;
            Ok(leaders.len() == PARTITIONS as usize)
        })?;
        Ok(leaders)
    }

    /// Committed entries of each partition on a node.
    pub(super) fn committed(&self, node: u32) -> Result<Committed, Failure> {
        map::committed(self.http_port(node))
    }

    fn http_port(&self, node: u32) -> u16 {
        self.cluster.nodes[node as usize - 1].http_port
    }

    /// The log of a node so far.
    pub(super) fn log(&self, node: u32) -> String {
        let path = self.resources.dir.join(format!("node{node}.log"));
        std::fs::read_to_string(path).unwrap_or_default()
    }

    /// Shows the end of each node's log after a failure. After an interruption, it waits for the
    /// end of the program instead: stopped nodes are no failure.
    pub(super) fn print_logs(&self) {
        while self.resources.interrupted.load(Ordering::Relaxed) {
            std::thread::park();
        }
        for node in 1..=NEWCOMER {
            let text = self.log(node);
            let lines: Vec<_> = text.lines().collect();
            for line in &lines[lines.len().saturating_sub(LAST_LINES)..] {
                eprintln!("node {node}: {line}");
            }
        }
    }
}

/// Waits until `look` returns true. An error counts as false.
pub(super) fn await_true(
    problem: &'static str,
    mut look: impl FnMut() -> Result<bool, Failure>,
) -> Result<(), Failure> {
    let until = Instant::now() + TIMEOUT;
    while !look().unwrap_or(false) {
        if Instant::now() >= until {
            return Err(problem.into());
        }
        std::thread::sleep(LOOK);
    }
    Ok(())
}

/// Removes processes and files when the program is interrupted.
fn clear_when_interrupted(resources: Arc<Resources>) {
    std::thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        // If signals cannot be caught, they end the program without this.
        if runtime.is_ok_and(|runtime| {
            runtime.block_on(crate::app::process::signals::stop_or_hangup()).is_ok()
        }) {
            resources.interrupted.store(true, Ordering::Relaxed);
            // Held to the end, so that no node is started behind its back.
            let mut children = resources.children();
            resources.clear(&mut children);
            std::process::exit(INTERRUPTED);
        }
    });
}

fn plan(dir: &Path) -> Result<LocalCluster, Failure> {
    let mut nodes = Vec::new();
    for node in 1..=NEWCOMER {
        nodes.push(LocalNode {
            node,
            port: free_port()?,
            http_port: free_port()?,
            gossip_port: free_port()?,
            data_dir: dir.join(format!("node{node}")),
            ..LocalNode::default()
        });
    }
    Ok(LocalCluster {
        primary: false,
        founders: NODES,
        replication_factor: COPIES,
        partitions: PARTITIONS,
        engines: 1,
        eventual: EventualKeyspaces(KeyspaceSet::default().with(EVENTUAL)),
        fsync: "always".to_owned(),
        ordered_keyspaces: None,
        variables: Vec::new(),
        memory_share: memory_share(nodes.len()),
        tls: LocalFiles::default(),
        nodes,
    })
}
