//! Redis with Sentinel. Each machine runs one server and one Sentinel, and the first has the
//! primary. All their connections pass through the relays of the [`Network`].

use std::collections::BTreeMap;
use std::fs;
use std::net::Ipv4Addr;
use std::path::PathBuf;

use driftless_tests::cluster::{Cluster, free_port, until};
use driftless_tests::info::{Info, connect};
use redis::cmd;

use super::writers::{MASTER_NAME, Ports};
use super::{MACHINES, System};
use crate::Failure;
use crate::harness::network::{HOST, Network, host_of};
use crate::redis_server::RedisServer;

/// Each write is synced, and a primary refuses writes as early as it can once it is alone.
pub(super) const SERVER_SETTINGS: [&str; 5] = [
    "appendonly yes",
    "appendfsync always",
    "min-replicas-to-write 1",
    "min-replicas-max-lag 1",
    "repl-diskless-sync-delay 0",
];
/// A Sentinel suspects a primary about as early as a node of Driftless suspects its leader, and
/// soon repeats an election that has failed.
const SENTINEL_SETTINGS: [(&str, u32); 2] =
    [("down-after-milliseconds", 500), ("failover-timeout", 2_000)];
const QUORUM: usize = MACHINES / 2 + 1;

/// The settings of a Sentinel, for the report.
pub(super) fn describe() -> String {
    let settings = SENTINEL_SETTINGS.map(|(name, value)| format!("{name} {value}"));
    format!("quorum {QUORUM} of {MACHINES}, {}", settings.join(", "))
}

pub(super) struct Sentinels {
    ports: [Ports; MACHINES],
    /// By machine. `None` while the server is dead.
    servers: [Option<RedisServer>; MACHINES],
    watchers: Vec<RedisServer>,
    network: Network,
    /// It has no nodes, and only owns the directories. It is the last field, so it is dropped last.
    files: Cluster,
}

impl Sentinels {
    /// Starts all processes, and waits until each Sentinel could carry out a failover.
    pub(super) fn start() -> Result<Self, Failure> {
        let mut all = Self {
            ports: std::array::from_fn(|_| Ports { server: free_port(), sentinel: free_port() }),
            servers: Default::default(),
            watchers: Vec::new(),
            network: Network::default(),
            files: Cluster::empty(None),
        };
        for (machine, Ports { server, sentinel }) in all.ports.into_iter().enumerate() {
            all.network.add_foreign(machine, &[server, sentinel])?;
            all.start_server(machine)?;
        }
        for ports in &all.ports[1..] {
            let is_linked = |it: &Info| it.text("master_link_status") == Some("up");
            until("a replica is in sync", || Info::ask(&url(ports.server)).ok().filter(is_linked));
        }
        (0..MACHINES).try_for_each(|machine| all.start_sentinel(machine))?;
        for ports in all.ports {
            for others in ["REPLICAS", "SENTINELS"] {
                let knows_all = || healthy(ports.sentinel, others).filter(|it| *it == MACHINES - 1);
                until("a Sentinel knows the other machines", knows_all);
            }
        }
        Ok(all)
    }

    fn start_server(&mut self, machine: usize) -> Result<(), Failure> {
        let mut lines = SERVER_SETTINGS.map(str::to_owned).to_vec();
        lines.push(format!("replica-announce-ip {HOST}"));
        lines.extend((machine > 0).then(|| format!("replicaof {HOST} {}", self.ports[0].server)));
        self.configure(machine, self.ports[machine].server, &lines)?;
        self.restart(machine)
    }

    fn start_sentinel(&mut self, machine: usize) -> Result<(), Failure> {
        let port = self.ports[machine].sentinel;
        let primary = self.ports[0].server;
        let mut lines = vec![
            format!("sentinel announce-ip {HOST}"),
            format!("sentinel monitor {MASTER_NAME} {HOST} {primary} {QUORUM}"),
        ];
        for (name, value) in SENTINEL_SETTINGS {
            lines.push(format!("sentinel {name} {MASTER_NAME} {value}"));
        }
        self.configure(machine, port, &lines)?;
        let file = self.file(machine, port);
        self.watchers.push(RedisServer::start_configured(&file, port, &["--sentinel"])?);
        Ok(())
    }

    /// Writes the file of a process. A failover rewrites it, so that roles survive a restart.
    fn configure(&self, machine: usize, port: u16, lines: &[String]) -> Result<(), Failure> {
        let directory = self.files.data_dir(machine);
        fs::create_dir_all(&directory)?;
        let place = [
            format!("bind {}", Ipv4Addr::LOCALHOST),
            format!("bind-source-addr {}", host_of(machine)),
            format!("port {port}"),
            format!("dir \"{}\"", directory.display()),
            format!("logfile {port}.log"),
        ];
        Ok(fs::write(self.file(machine, port), [&place, lines].concat().join("\n"))?)
    }

    fn file(&self, machine: usize, port: u16) -> PathBuf {
        self.files.data_dir(machine).join(format!("{port}.conf"))
    }
}

impl System for Sentinels {
    fn ports(&self, machine: usize) -> Ports {
        self.ports[machine]
    }

    fn network(&mut self) -> &mut Network {
        &mut self.network
    }

    fn kill(&mut self, machine: usize) {
        self.servers[machine] = None;
    }

    fn restart(&mut self, machine: usize) -> Result<(), Failure> {
        let port = self.ports[machine].server;
        let server = RedisServer::start_configured(&self.file(machine, port), port, &[])?;
        self.servers[machine] = Some(server);
        Ok(())
    }
}

/// The number of `REPLICAS` or `SENTINELS` that a Sentinel is connected to and does not suspect.
fn healthy(sentinel: u16, others: &str) -> Option<usize> {
    let mut connection = connect(&url(sentinel)).ok()?;
    let all: Vec<BTreeMap<String, String>> =
        cmd("SENTINEL").arg(others).arg(MASTER_NAME).query(&mut connection).ok()?;
    let flags = all.iter().filter_map(|it| it.get("flags"));
    Some(flags.filter(|it| ["slave", "sentinel"].contains(&it.as_str())).count())
}

fn url(port: u16) -> String {
    format!("redis://{}:{port}/", Ipv4Addr::LOCALHOST)
}
