//! Starts Driftless and the other servers with the same durability.

use std::fs;
use std::path::{Path, PathBuf};

use driftless_tests::cluster::{Cluster, until};
use driftless_tests::info::{Info, leader};

use super::BesideRedis;
use crate::Failure;
use crate::costs::Service;
use crate::redis_server::RedisServer;

/// How the servers keep their data.
#[derive(clap::ValueEnum, Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Setting {
    Unsynced,
    Synced,
    Replicated,
    AtFollower,
}

impl Setting {
    pub(super) const ALL: [Self; 4] =
        [Self::Unsynced, Self::Synced, Self::Replicated, Self::AtFollower];

    pub(super) fn description(self) -> &'static str {
        match self {
            Self::Unsynced => "one node with --fsync never; the others have no disk",
            Self::Synced => "one node; all servers sync every write",
            Self::Replicated => {
                "three nodes, clients at the first; the others have two replicas; all sync and are counted"
            }
            Self::AtFollower => "the same, but the clients of Driftless use a follower",
        }
    }

    fn nodes(self) -> usize {
        if matches!(self, Self::Unsynced | Self::Synced) { 1 } else { 3 }
    }

    fn is_synced(self) -> bool {
        self != Self::Unsynced
    }
}

/// The running servers of a setting.
pub(super) struct Contenders {
    /// For each program, its name, a primary and its replicas.
    others: Vec<(String, Vec<RedisServer>)>,
    baseline: Option<Build>,
    own: Build,
}

impl Contenders {
    pub(super) fn start(setting: Setting, arguments: &BesideRedis) -> Result<Self, Failure> {
        let own = Build::start(arguments.program.path(), setting);
        let baseline = arguments.baseline.as_deref().map(|it| Build::start(it, setting));
        let mut contenders = Self { others: Vec::new(), baseline, own };
        for (number, program) in arguments.servers().iter().enumerate() {
            let folder = contenders.folder(&format!("other-{number}"));
            let servers = replicated(program, &folder, setting.nodes(), setting.is_synced())?;
            let name = program.file_name().unwrap_or_default().to_string_lossy();
            contenders.others.push((name.into_owned(), servers));
        }
        Ok(contenders)
    }

    /// A folder on the disk of the nodes, which goes with this value.
    pub(super) fn folder(&self, name: &str) -> PathBuf {
        self.own.cluster.log_path(0).with_file_name(name)
    }

    /// The port of the node of Driftless that leads now.
    pub(super) fn own_leader(&self) -> u16 {
        self.own.cluster.address(leader(&self.own.cluster)).port()
    }

    /// The name of each program, in the order of [`Contenders::services`].
    pub(super) fn names(&self) -> Vec<&str> {
        let others = self.others.iter().map(|(name, _)| name.as_str());
        others.chain(self.baseline.as_ref().map(|_| "baseline")).chain(["driftless"]).collect()
    }

    /// The processes of each program. Those of Driftless come last.
    pub(super) fn services(&self) -> Vec<Service> {
        let others = self.others.iter().map(|(_, servers)| Service {
            port: servers[0].server().port,
            processes: servers.iter().map(|it| it.server().process).collect(),
        });
        others.chain(self.baseline.iter().chain([&self.own]).map(Build::service)).collect()
    }

    /// The URLs of the nodes of each program, in the same order. Only Driftless has any.
    pub(super) fn node_urls(&self) -> Vec<Vec<String>> {
        let urls = |it: &Build| (0..it.cluster.len()).map(|at| it.cluster.url(at)).collect();
        let builds = self.baseline.iter().chain([&self.own]).map(urls);
        self.others.iter().map(|_| Vec::new()).chain(builds).collect()
    }
}

/// The nodes of one build of Driftless.
struct Build {
    cluster: Cluster,
    /// The node that clients use.
    node: usize,
}

impl Build {
    fn start(program: &Path, setting: Setting) -> Self {
        let fsync = ["--fsync", if setting.is_synced() { "always" } else { "never" }];
        let start = |flags: &[&str]| Cluster::start_program(program, setting.nodes(), flags);
        if setting == Setting::AtFollower {
            // Otherwise the leader would follow the clients.
            let cluster = start(&[fsync, ["--rebalance-ms", "86400000"]].concat());
            Self { node: (leader(&cluster) + 1) % cluster.len(), cluster }
        } else {
            Self { cluster: start(&fsync), node: 0 }
        }
    }

    fn service(&self) -> Service {
        let processes = (0..self.cluster.len()).map(|at| self.cluster.process(at)).collect();
        Service { port: self.cluster.address(self.node).port(), processes }
    }
}

/// Starts a primary and its replicas, and waits until these follow it.
fn replicated(
    program: &Path,
    folder: &Path,
    count: usize,
    is_synced: bool,
) -> Result<Vec<RedisServer>, Failure> {
    let mut servers: Vec<RedisServer> = Vec::new();
    for number in 0..count {
        let folder = folder.join(number.to_string());
        fs::create_dir_all(&folder)?;
        let mut options = "--repl-diskless-sync-delay 0".to_owned();
        if is_synced {
            options += " --appendonly yes --appendfsync always";
        }
        if let Some(primary) = servers.first() {
            options = format!("{options} --replicaof 127.0.0.1 {}", primary.server().port);
        }
        let options: Vec<&str> = options.split(' ').collect();
        servers.push(RedisServer::start_program(program, &folder.join("dump.rdb"), &options)?);
    }
    for replica in &servers[1..] {
        let info = || Info::ask(&format!("redis://{}/", replica.address())).ok();
        let follows = |info: &Info| info.text("master_link_status") == Some("up");
        until("a replica follows its primary", || info().filter(follows));
    }
    Ok(servers)
}
