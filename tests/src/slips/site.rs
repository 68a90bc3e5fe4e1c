//! The nodes of one cell, and the keys that they have acknowledged.

use std::io;
use std::net::TcpStream;
use std::ops::Range;
use std::path::Path;
use std::time::{Duration, Instant};

use redis::{Commands as _, Connection, RedisResult};

use super::files::{self, Files};
use super::harm::{Harm, older_copy};
use super::{PAUSE, When, machine};
use crate::cluster::{Cluster, TIMEOUT};
use crate::http::{Kept, Response};

/// Each of two engines has a partition. The small disk makes them write snapshots soon.
const FLAGS: [&str; 4] = ["--engines=2", "--partitions=2", "--max-disk=2mb", "--patience-ms=500"];
/// Keys that are written before the snapshots, and again behind them.
const KEYS: usize = 8;
const BALLAST_BYTES: usize = 12 << 10;
/// A node that takes longer is asked again.
const SOCKET_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) struct Site {
    pub(super) cluster: Cluster,
    /// The numbers of the acknowledged keys, which are also their values.
    acknowledged: Vec<usize>,
    attempts: usize,
    /// The length of each node's log before the slip.
    marks: Vec<usize>,
}

impl Site {
    /// Starts the nodes, on a machine that can suffer this harm.
    pub(super) fn start(program: &Path, nodes: usize, harm: Harm) -> Result<Self, String> {
        let mut cluster = Cluster::reserved(nodes);
        cluster.set_founders(&FLAGS);
        prepare(&mut cluster, harm).map_err(|error| format!("cannot prepare the slip: {error}"))?;
        for at in 0..nodes {
            cluster.set_program(at, program);
            cluster.restart(at);
        }
        Ok(Self { cluster, acknowledged: Vec::new(), attempts: 0, marks: vec![0; nodes] })
    }

    /// Writes keys, until some are in a snapshot of each engine, and others only in its log.
    pub(super) fn fill(&mut self, harm: Harm) -> Result<(), String> {
        (0..KEYS).try_for_each(|_| self.await_write(0))?;
        let directories: Vec<_> = self.places().map(|at| self.cluster.data_dir(at)).collect();
        let ballast = "x".repeat(BALLAST_BYTES);
        let begun = Instant::now();
        while !directories.iter().all(|it| has_snapshots(it)) {
            let mut writes = redis::pipe();
            (0..8).for_each(|number| _ = writes.set(format!("ballast:{number}"), &ballast));
            let written = self.connect(0).and_then(|mut node| writes.exec(&mut node));
            if begun.elapsed() >= TIMEOUT {
                return Err(format!("the nodes write no snapshots: {written:?}"));
            }
        }
        self.await_caught_up()?;
        for directory in directories.iter().filter(|_| harm == Harm::OlderCopy) {
            let below = |path: &Path| path.strip_prefix(directory).expect("it is there").to_owned();
            files::read_all(std::slice::from_ref(directory))
                .and_then(|all| files::write_all(&all, |it| older_copy(directory).join(below(it))))
                .map_err(|error| format!("cannot copy a directory: {error}"))?;
        }
        (0..KEYS).try_for_each(|_| self.await_write(0))?;
        self.await_caught_up()
    }

    /// Writes a new key through a node. Returns whether that is acknowledged.
    pub(super) fn try_write(&mut self, at: usize) -> bool {
        self.attempts += 1;
        let number = self.attempts;
        let set = |mut node: Connection| node.set::<_, _, ()>(key(number), number);
        let is_acknowledged = self.connect(at).and_then(set).is_ok();
        self.acknowledged.extend(is_acknowledged.then_some(number));
        is_acknowledged
    }

    pub(super) fn await_write(&mut self, at: usize) -> Result<(), String> {
        wait(&format!("node {} takes no write", at + 1), || Ok(self.try_write(at)))
    }

    /// Whether a node answers for all keys. It is an error if it lacks one.
    pub(super) fn serves_keys(&self, at: usize) -> Result<bool, String> {
        let Ok(values) = self.read(at) else { return Ok(false) };
        let all = self.acknowledged.iter().zip(values);
        match all.filter(|(number, value)| Some(**number) != *value).count() {
            0 => Ok(true),
            lost => {
                let all = self.acknowledged.len();
                Err(format!("node {} serves, but lacks {lost} of {all} acknowledged keys", at + 1))
            }
        }
    }

    pub(super) fn await_keys(&self, at: usize) -> Result<(), String> {
        wait(&format!("node {} serves no keys", at + 1), || self.serves_keys(at))
    }

    /// Waits until the log of a node has the cause and the next step.
    pub(super) fn await_explanation(
        &self,
        at: usize,
        harm: Harm,
        when: When,
    ) -> Result<(), String> {
        let is_explained = || Ok(harm.is_explained(when, &self.log(at, false)));
        wait(&format!("node {} does not warn", at + 1), is_explained)
    }

    /// Ends some nodes, as a service manager does or else at once.
    pub(super) fn stop(&mut self, places: Range<usize>, is_gentle: bool) {
        let running: Vec<_> = places.clone().filter(|at| !self.cluster.has_ended(*at)).collect();
        running.iter().filter(|_| is_gentle).for_each(|at| self.cluster.begin_stop(*at));
        for at in places {
            if is_gentle && running.contains(&at) {
                self.cluster.stop(at);
            } else {
                self.cluster.kill(at);
            }
        }
    }

    /// Starts some nodes. Then all must come to have all keys, and take writes.
    pub(super) fn restart(&mut self, places: Range<usize>) -> Result<(), String> {
        places.for_each(|at| self.cluster.spawn(at));
        for at in self.places() {
            wait(&format!("node {} serves no keys", at + 1), || {
                let ended = self.places().find(|at| self.cluster.has_ended(*at));
                ended
                    .map_or_else(|| self.serves_keys(at), |at| Err(format!("node {} ends", at + 1)))
            })?;
        }
        self.await_write(0)?;
        self.await_caught_up()
    }

    /// Only later lines of the logs count.
    pub(super) fn mark_logs(&mut self) {
        self.marks = self.places().map(|at| self.cluster.log(at).len()).collect();
    }

    /// The log of a node since the slip. Of one that has ended, only the error counts.
    pub(super) fn log(&self, at: usize, has_ended: bool) -> String {
        let log = self.cluster.log(at).split_off(self.marks[at]);
        let error = log.lines().rfind(|line| line.starts_with("driftless: "));
        if has_ended { error.unwrap_or_default().to_owned() } else { log }
    }

    /// The status of a node, and its error for a client.
    pub(super) fn replies(&self, at: usize) -> String {
        let status = self.get(at, "/status").map_or_default(|it| it.body);
        let error = self.read(at).err().map_or_default(|error| error.to_string());
        format!("{}\n{error}", String::from_utf8_lossy(&status))
    }

    /// The end of each log.
    pub(super) fn last_words(&self) -> String {
        let mut lines = Vec::new();
        for at in self.places() {
            let log = self.cluster.log(at);
            let last = log.lines().skip(log.lines().count().saturating_sub(4));
            lines.extend(last.map(|line| format!("  node {}: {line}", at + 1)));
        }
        lines.join("\n")
    }

    fn await_caught_up(&self) -> Result<(), String> {
        self.places().try_for_each(|at| {
            let is_caught_up =
                || self.get(at, "/health/caught-up").is_ok_and(|it| it.status == 200);
            wait(&format!("node {} does not catch up", at + 1), || Ok(is_caught_up()))
        })
    }

    fn read(&self, at: usize) -> RedisResult<Vec<Option<usize>>> {
        let mut reads = redis::pipe();
        self.acknowledged.iter().for_each(|number| _ = reads.get(key(*number)));
        reads.query(&mut self.connect(at)?)
    }

    fn connect(&self, at: usize) -> RedisResult<Connection> {
        let client = redis::Client::open(self.cluster.url(at))?;
        let connection = client.get_connection_with_timeout(SOCKET_TIMEOUT)?;
        connection.set_read_timeout(Some(SOCKET_TIMEOUT))?;
        Ok(connection)
    }

    fn get(&self, at: usize, path: &str) -> io::Result<Response> {
        let address = self.cluster.http_address(at);
        let stream = TcpStream::connect(address)?;
        stream.set_read_timeout(Some(SOCKET_TIMEOUT))?;
        Kept::over(stream, address).ask("GET", path, &[], &[])
    }

    fn places(&self) -> Range<usize> {
        0..self.cluster.len()
    }
}

fn prepare(cluster: &mut Cluster, harm: Harm) -> io::Result<()> {
    let mut places = 0..cluster.len();
    match harm {
        Harm::Mode(..) => machine::enforce_permissions(),
        Harm::Delete(_) | Harm::Empty(_) | Harm::OlderCopy => Ok(()),
        Harm::Unmount | Harm::FillDisk => {
            places.try_for_each(|at| machine::add_volume(&cluster.data_dir(at)))
        }
        Harm::NoNetwork | Harm::NoDns => prepare_network(cluster, harm == Harm::NoDns),
    }
}

/// Gives each node an address and a name. It binds the address, or else advertises the name.
fn prepare_network(cluster: &mut Cluster, uses_names: bool) -> io::Result<()> {
    machine::clear_network(cluster.log_path(0).parent().expect("a log is in a folder"))?;
    let peer = |at| format!("{}:{}", machine::name(at), cluster.nodes_address(at).port());
    let peers: Vec<_> = (0..cluster.len()).map(peer).collect();
    for at in 0..cluster.len() {
        machine::set_address(at, true)?;
        machine::set_name(at, true)?;
        cluster.set_host(at, machine::address(at));
        let place = if uses_names {
            format!("--bind=0.0.0.0 --allow-open --advertise={}", machine::name(at))
        } else {
            format!("--bind={}", machine::address(at))
        };
        let number = at + 1;
        let total = peers.len();
        let peers = peers.join(",");
        let founder = format!("{place} --node-num={number} --total-nodes={total} --peers={peers}");
        cluster.set_arguments(at, &founder.split(' ').chain(FLAGS).collect::<Vec<_>>());
    }
    Ok(())
}

fn has_snapshots(directory: &Path) -> bool {
    let files = Files::Snapshots.within(directory).unwrap_or_default();
    let has = |name| files.iter().any(|path| path.to_string_lossy().contains(name));
    has("/snapshot-1-") && has("/snapshot-2-")
}

fn key(number: usize) -> String {
    format!("key:{number}")
}

/// Repeats an attempt until it succeeds or fails. `failure`: the error if it does neither.
fn wait(failure: &str, mut attempt: impl FnMut() -> Result<bool, String>) -> Result<(), String> {
    let begun = Instant::now();
    while !attempt()? {
        if begun.elapsed() >= TIMEOUT {
            return Err(failure.to_owned());
        }
        std::thread::park_timeout(PAUSE);
    }
    Ok(())
}
