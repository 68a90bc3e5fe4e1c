//! Starts Driftless and the other servers with the same durability.

use std::fs;
use std::path::{Path, PathBuf};

use driftless_tests::cluster::{Cluster, until};
use driftless_tests::info::{Info, leader};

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
}

/// The running servers of a setting.
pub(super) struct Contenders {
    /// For each program, a primary and its replicas.
    others: Vec<Vec<RedisServer>>,
    own: Cluster,
    /// The node that clients use.
    node: usize,
}

impl Contenders {
    pub(super) fn start(setting: Setting, programs: &[PathBuf]) -> Result<Self, Failure> {
        let nodes = if matches!(setting, Setting::Unsynced | Setting::Synced) { 1 } else { 3 };
        let is_synced = setting != Setting::Unsynced;
        let fsync = ["--fsync", if is_synced { "always" } else { "never" }];
        let (own, node) = if setting == Setting::AtFollower {
            // Otherwise the leader would follow the clients.
            let own = Cluster::start(nodes, &[fsync, ["--rebalance-ms", "86400000"]].concat());
            let follower = (leader(&own) + 1) % nodes;
            (own, follower)
        } else {
            (Cluster::start(nodes, &fsync), 0)
        };
        let start = |(number, program): (usize, &PathBuf)| {
            // These folders go with the cluster.
            let folder = own.log_path(0).with_file_name(format!("other-{number}"));
            replicated(program, &folder, nodes, is_synced)
        };
        let others = programs.iter().enumerate().map(start).collect::<Result<_, _>>()?;
        Ok(Self { others, own, node })
    }

    /// The processes of each program. Those of Driftless come last.
    pub(super) fn services(&self) -> Vec<Service> {
        let others = self.others.iter().map(|servers| Service {
            port: servers[0].server().port,
            processes: servers.iter().map(|it| it.server().process).collect(),
        });
        let processes = (0..self.own.len()).map(|at| self.own.process(at)).collect();
        others.chain([Service { port: self.own.address(self.node).port(), processes }]).collect()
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
