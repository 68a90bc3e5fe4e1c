//! `measure types`: memory and processor time of collections, compared with redis-server.

mod fill;
mod memory;
mod time;

pub(crate) use fill::Filler;

use driftless_tests::cluster::Cluster;

use crate::Failure;
use crate::costs::Server;
use crate::redis_server::{RedisServer, version_of};

#[derive(clap::Args, Debug)]
pub(crate) struct Types {
    /// Number of measurements of each command; the median counts
    #[arg(long, default_value_t = 21)]
    rounds: u32,
    /// Number of commands in a measurement; a tenth of it for ZRANGE
    #[arg(long, default_value_t = 250_000)]
    requests: u64,
    /// Measures only the memory, of the rows that contain this text
    #[arg(long, value_name = "TEXT")]
    memory: Option<String>,
}

pub(crate) fn run(arguments: &Types) -> Result<(), Failure> {
    let version = version_of("redis-server")?;
    version_of("redis-benchmark")?;
    println!("one node with --fsync never beside {version}");
    let over = memory::run(arguments.memory.as_deref().unwrap_or_default())?;
    if arguments.memory.is_none() {
        time::run(arguments)?;
    }
    if over.is_empty() {
        Ok(())
    } else {
        Err(format!("above the limit: {}", over.join(", ")).into())
    }
}

/// A new server of each kind, without keys.
struct Both {
    redis: RedisServer,
    own: Cluster,
}

impl Both {
    fn start() -> Result<Self, Failure> {
        Ok(Self { redis: RedisServer::start()?, own: Cluster::start(1, &["--fsync", "never"]) })
    }

    /// Redis, then Driftless.
    fn servers(&self) -> [Server; 2] {
        [self.redis.server(), Server::node(&self.own, 0)]
    }
}
