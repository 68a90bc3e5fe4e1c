//! The system under test: starts nodes, acts on them, and records that for the verdicts.

use std::net::SocketAddr;
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use driftless_tests::cluster::{Cluster, TIMEOUT, binary, until};
use driftless_tests::info::{Info, connect};
use driftless_tests::ring::{self, Layout};
use redis::{Value, cmd};
use rustix::process::Signal;

use super::conditions::Conditions;
use super::network::{HOST, Network};
use super::round::{Round, Server};
use super::{Event, clocks, disk};
use crate::Failure;
use crate::table::pause;

/// The default replication factor.
const REPLICAS: usize = 3;
/// The least time for which a node stays dead, paused or cut off.
const AWAY: Duration = Duration::from_secs(2);

#[derive(clap::Args, Clone, Debug, Default)]
pub(crate) struct Program {
    /// The node's program [default: a build of this checkout]
    #[arg(long = "program", value_name = "FILE")]
    pub(crate) given: Option<PathBuf>,
}

impl Program {
    pub(crate) fn path(&self) -> &Path {
        self.given.as_deref().unwrap_or_else(|| binary())
    }
}

/// How to start a cluster.
#[derive(Clone, Default)]
pub(crate) struct Launch {
    pub(crate) program: Program,
    /// The founders run this program until an upgrade.
    pub(crate) older: Option<PathBuf>,
    pub(crate) nodes: usize,
    /// The flags of the founders, with spaces between them.
    pub(crate) flags: String,
    /// Further flags of the founders, which later nodes get too.
    pub(crate) common_flags: String,
    /// The I/O threads of each node.
    pub(crate) io_threads: u8,
    /// The events to be ready for. Relays, clocks and zones exist only if one needs them.
    pub(crate) events: Vec<Event>,
    pub(crate) conditions: Conditions,
}

impl Launch {
    pub(crate) fn new(program: &Program, nodes: usize, flags: &str) -> Self {
        Self { program: program.clone(), nodes, flags: flags.to_owned(), ..Self::default() }
    }

    /// Founds the cluster, and fills it. Only then do its disks and links become slow.
    pub(crate) fn start(self) -> Result<Nodes, Failure> {
        let conditions = self.conditions;
        let has_relays = self.events.contains(&Event::Cut) || conditions.link().is_some();
        let mut nodes = Nodes {
            cluster: Cluster::empty(None),
            network: has_relays.then(Network::default),
            servers: Vec::new(),
            round: Arc::default(),
            clock_offset_s: 0,
            launch: self,
        };
        nodes.found()?;
        if let Some(keys) = conditions.keys() {
            let filled = keys.fill(&nodes.url(nodes.leader()), nodes.len().min(REPLICAS) - 1);
            filled.map_err(|error| format!("the fill has failed: {:.200}", error.to_string()))?;
        }
        if let Some(disk) = conditions.disk() {
            disk::slow_down(&nodes, disk)?;
        }
        if let Some(link) = conditions.link() {
            nodes.relays().slow_down(link);
        }
        Ok(nodes)
    }
}

/// A running cluster. It can be read as a [`Cluster`].
pub(crate) struct Nodes {
    cluster: Cluster,
    network: Option<Network>,
    servers: Vec<Arc<Server>>,
    round: Arc<Round>,
    clock_offset_s: i64,
    launch: Launch,
}

impl Deref for Nodes {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        &self.cluster
    }
}

impl Nodes {
    /// Starts one more node, and waits until it serves.
    pub(crate) fn join(&mut self, flags: &str) -> Result<usize, Failure> {
        let at = self.reserve()?;
        let peer = self.advertised(self.running()[0]);
        let zone = self.zone(at).map_or_default(|zone| format!("--zone {zone}"));
        self.set_flags(at, &format!("--peers {peer} {zone} {flags}"));
        self.start(&[at]);
        Ok(at)
    }

    /// See [`Cluster::join_from_another_host`].
    pub(crate) fn join_from_another_host(&mut self) {
        let at = self.cluster.join_from_another_host();
        self.servers.push(Server::new(&self.cluster, at));
        self.await_service(at);
        self.admit_clients(at);
    }

    /// Starts nodes that are down. Their clients return once they serve.
    pub(crate) fn start(&mut self, nodes: &[usize]) {
        for &at in nodes {
            self.spawn(at);
        }
        for &at in nodes {
            self.await_service(at);
            self.admit_clients(at);
        }
    }

    /// Starts a node that is down, and waits only until it listens.
    pub(super) fn spawn(&mut self, at: usize) {
        let io_threads = self.launch.io_threads;
        if io_threads > 0 {
            self.cluster.set_variable(at, "DRIFTLESS_IO_THREADS", &io_threads.to_string());
        }
        self.cluster.restart(at);
    }

    /// Lets the clients of a started node return.
    pub(super) fn admit_clients(&self, at: usize) {
        self.servers[at].set_serving(true);
    }

    /// Deletes the data of a node that is down.
    pub(super) fn wipe(&mut self, at: usize) {
        self.cluster.wipe(at);
    }

    /// The bytes that slow links have carried to a node.
    pub(super) fn received(&self, at: usize) -> u64 {
        self.network.as_ref().expect("the launch has named a link").received(at)
    }

    /// Stops a node by SIGTERM.
    pub(crate) fn stop(&mut self, at: usize) -> Result<(), Failure> {
        self.servers[at].set_serving(false);
        self.round.stops_node.store(true, Ordering::SeqCst);
        match self.cluster.stop(at) {
            Some(0) => Ok(()),
            code => Err(format!("node {} stops with the exit code {code:?}", at + 1).into()),
        }
    }

    /// Kills nodes, as `kill -9` does.
    pub(crate) fn kill(&mut self, nodes: &[usize]) {
        self.record_failure();
        for &at in nodes {
            self.servers[at].set_serving(false);
        }
        for &at in nodes {
            self.cluster.kill(at);
        }
    }

    /// Cuts a node off from the others until they have taken over. Its clients stay connected.
    pub(crate) fn cut(&self, at: usize) {
        let network = self.network.as_ref().expect("the launch has named this event");
        self.record_failure();
        self.round.isolated.get_or_init(|| at);
        network.isolate(Some(at));
        self.await_failover(at);
        network.isolate(None);
    }

    /// The relays, for an event of the caller's own.
    pub(super) fn relays(&mut self) -> &mut Network {
        self.network.as_mut().expect("the launch has named a cut or a link")
    }

    /// Suspends a node until the others have taken over.
    pub(super) fn suspend(&self, at: usize) {
        self.record_failure();
        self.round.isolated.get_or_init(|| at);
        self.signal(at, Signal::STOP);
        self.await_failover(at);
        self.signal(at, Signal::CONT);
    }

    /// Waits for [`AWAY`], and until the other nodes serve, if they are a majority.
    pub(super) fn await_failover(&self, failed: usize) {
        pause(AWAY);
        for at in self.running().into_iter().filter(|at| *at != failed && self.len() > 2) {
            self.await_service(at);
        }
        self.round.failover.get_or_init(Instant::now);
    }

    /// Puts one clock back, and then all clocks forward.
    pub(super) fn step_clocks(&mut self, first: usize, step_s: i64) -> Result<(), Failure> {
        self.round.has_stepped_back.store(true, Ordering::SeqCst);
        clocks::set(self, &[first], self.clock_offset_s - step_s)?;
        self.clock_offset_s += step_s;
        clocks::set(self, &self.running(), self.clock_offset_s)
    }

    /// Gives a node the program under test for its next start.
    pub(super) fn install_program(&mut self, at: usize) {
        self.cluster.set_program(at, self.launch.program.path());
    }

    pub(super) fn program(&self) -> &Path {
        self.launch.program.path()
    }

    /// The flags of the founders, without their numbers, peers and zones.
    pub(super) fn founding_flags(&self) -> Vec<&str> {
        let Launch { flags, common_flags, .. } = &self.launch;
        flags.split_whitespace().chain(common_flags.split_whitespace()).collect()
    }

    /// Sends `RING` with these words until it is accepted. Returns the epoch that it names, or 0.
    pub(super) fn begin_change(&self, words: &str) -> Result<u64, Failure> {
        let begun = Instant::now();
        let url = self.url(self.running()[0]);
        loop {
            match cmd("RING").arg(words.split(' ').collect::<Vec<_>>()).query(&mut connect(&url)?) {
                Ok(Value::Int(epoch)) => return Ok(epoch.cast_unsigned()),
                Ok(_) => return Ok(0),
                Err(_) if begun.elapsed() < TIMEOUT => pause(Duration::from_millis(100)),
                Err(error) => return Err(format!("RING {words}: {error}").into()),
            }
        }
    }

    /// Changes the ring, and waits until it has settled.
    pub(super) fn change(&self, words: &str) -> Result<Layout, Failure> {
        Ok(ring::settled(self, self.begin_change(words)?))
    }

    /// The number of partitions that a node leads.
    pub(crate) fn led_by(&self, at: usize) -> u64 {
        Info::ask(&self.url(at)).map_or(0, |info| info.number("driftless_partitions_led"))
    }

    /// The node that leads the most partitions.
    pub(super) fn leader(&self) -> usize {
        let max = || self.running().into_iter().map(|at| (self.led_by(at), at)).max();
        until("a node leads", || max().filter(|(led, _)| *led > 0)).1
    }

    /// Each node has a zone of its own, if leaders are to be moved.
    pub(super) fn zone(&self, at: usize) -> Option<String> {
        self.launch.events.contains(&Event::LeaderMove).then(|| format!("zone{}", at + 1))
    }

    /// The nodes that run.
    pub(super) fn servers(&self) -> Vec<(usize, Arc<Server>)> {
        self.running().into_iter().map(|at| (at, self.servers[at].clone())).collect()
    }

    pub(super) fn begin_round(&mut self) -> Arc<Round> {
        self.round = Arc::default();
        self.round.has_stepped_back.store(self.clock_offset_s != 0, Ordering::SeqCst);
        self.round.clone()
    }

    pub(super) fn round(&self) -> &Round {
        &self.round
    }

    /// Fails if a node has ended by itself.
    pub(super) fn check_processes(&mut self) -> Result<(), Failure> {
        let Some(at) = (0..self.len()).find(|at| self.cluster.has_ended(*at)) else {
            return Ok(());
        };
        let log = self.log(at);
        let last: Vec<_> = log.lines().skip(log.lines().count().saturating_sub(6)).collect();
        Err(format!("node {} has ended:\n{}", at + 1, last.join("\n")).into())
    }

    fn record_failure(&self) {
        self.round.is_sharded.store(self.len() > REPLICAS, Ordering::SeqCst);
        self.round.failure.get_or_init(Instant::now);
    }

    fn found(&mut self) -> Result<(), Failure> {
        let count = self.launch.nodes;
        let all = (0..count).map(|_| self.reserve()).collect::<Result<Vec<_>, _>>()?;
        let peers: Vec<_> = all.iter().map(|at| self.advertised(*at).to_string()).collect();
        let zones: Option<Vec<_>> = all.iter().map(|at| self.zone(*at)).collect();
        let zones = zones.map_or_default(|zones| format!("--zones {}", zones.join(",")));
        let flags = format!("--total-nodes {count} --peers {} {zones}", peers.join(","));
        for &at in &all {
            self.set_flags(at, &format!("--node-num {} {flags} {}", at + 1, self.launch.flags));
            if let Some(older) = &self.launch.older {
                self.cluster.set_program(at, older);
            }
        }
        self.start(&all);
        ring::settled(self, 0);
        Ok(())
    }

    fn reserve(&mut self) -> Result<usize, Failure> {
        let at = self.cluster.reserve();
        self.servers.push(Server::new(&self.cluster, at));
        self.install_program(at);
        let listeners = [self.address(at), self.cluster_address(at), self.http_address(at)];
        if let Some(network) = &mut self.network {
            network.add(self.cluster.nodes_address(at), &listeners)?;
            self.cluster.set_variable(at, "DRIFTLESS_ADVERTISE", &HOST.to_string());
        }
        if self.launch.events.contains(&Event::KillInMove) {
            self.cluster.set_variable(at, "DRIFTLESS_LOG_LEVEL", "info,driftless::events=debug");
        }
        let mut libraries = Vec::new();
        if self.launch.conditions.disk().is_some() {
            libraries.push(disk::install(&mut self.cluster, at)?);
        }
        if self.launch.events.contains(&Event::ClockStep) {
            libraries.push(clocks::install(&mut self.cluster, at, self.clock_offset_s)?);
        }
        if !libraries.is_empty() {
            let list = std::env::join_paths(libraries)?;
            self.cluster.set_variable(at, "LD_PRELOAD", &list.to_string_lossy());
        }
        Ok(at)
    }

    fn set_flags(&mut self, at: usize, flags: &str) {
        let all = flags.split_whitespace().chain(self.launch.common_flags.split_whitespace());
        self.cluster.set_arguments(at, &all.collect::<Vec<_>>());
    }

    fn advertised(&self, at: usize) -> SocketAddr {
        let own = self.nodes_address(at);
        if self.network.is_some() { (HOST, own.port()).into() } else { own }
    }

    /// DBSIZE needs the leaders of all partitions.
    fn await_service(&self, at: usize) {
        let serves = || cmd("DBSIZE").exec(&mut connect(&self.url(at)).ok()?).ok();
        until(&format!("node {} serves", at + 1), serves);
    }
}

/// Saves a backup through a node.
pub(super) fn save(program: &Path, node: SocketAddr) -> Result<Vec<u8>, Failure> {
    let words = ["cli", "--save", "-", "-p", &node.port().to_string()];
    let output = Command::new(program).args(words).output()?;
    if !output.status.success() {
        return Err(String::from_utf8_lossy(&output.stderr).trim().into());
    }
    Ok(output.stdout)
}
