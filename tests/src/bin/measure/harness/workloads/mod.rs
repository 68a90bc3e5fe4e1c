//! What applications do. A workload is one file, with its clients and its verdict.

pub(super) mod bulk;
mod cache;
mod channels;
mod counters;
mod following;
mod full_source;
pub(super) mod greedy;
mod ledger;
mod locks;
mod modest;
mod queues;
mod restores;
mod scripts;
mod sessions;
mod streams;
mod tracking;
mod transfers;
mod watches;

pub(super) use channels::Channels;
pub(crate) use counters::Counters;
pub(super) use following::Following;
pub(super) use modest::Modest;
pub(super) use queues::Queues;
pub(super) use transfers::Transfers;
pub(super) use watches::Watches;

use std::path::Path;

use super::client::{Client, EVENTUAL_KEYSPACE, Reply};
use super::configuration::Configuration;

/// An application. Its clients judge errors, so it judges only the contents of replies.
pub(crate) trait Workload: Sync {
    /// The number of clients in each role. They are dealt out to the nodes in turn.
    fn roles(&self, nodes: usize) -> Vec<usize> {
        vec![nodes]
    }

    /// Whether its keys are in the eventual keyspace.
    fn is_eventual(&self) -> bool {
        false
    }

    /// Whether one operation can outlast an event. Then a round waits only until one has begun.
    fn is_slow(&self) -> bool {
        false
    }

    /// The keyspace of its clients.
    fn keyspace(&self) -> u8 {
        if self.is_eventual() { EVENTUAL_KEYSPACE } else { 0 }
    }

    /// Runs before the clients of each round start.
    fn prepare(&mut self, _client: &mut Client<'_>) -> Reply {
        Ok(())
    }

    /// Runs one client until the round ends.
    fn run(&self, role: usize, client: &mut Client<'_>);

    /// Runs after the clients have stopped, with one judge at each node.
    fn verdict(&mut self, judges: &mut [Client<'_>]) -> Reply;
}

/// The workloads by name.
#[derive(clap::ValueEnum, Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Cache,
    /// Only if named; it runs alone, and needs redis-server
    Follow,
    /// The same without PSYNC
    Scan,
    Sessions,
    Counters,
    Watches,
    Locks,
    Queues,
    Streams,
    Channels,
    Tracking,
    Scripts,
    Transfers,
    Restores,
}

impl Kind {
    /// Whether it needs an empty cluster of its own.
    pub(super) fn is_migration(self) -> bool {
        matches!(self, Self::Follow | Self::Scan)
    }

    pub(super) fn workload(
        self,
        configuration: &Configuration,
        program: &Path,
    ) -> Box<dyn Workload> {
        let is_eventual = configuration.eventual;
        let capacity = configuration.capacity();
        match self {
            Self::Cache => Box::new(cache::Cache::new(capacity, is_eventual)),
            Self::Follow | Self::Scan => Box::new(Following::new(program, self == Self::Scan)),
            Self::Sessions => Box::new(sessions::Sessions::new(is_eventual)),
            Self::Counters => Box::new(Counters::new(None, is_eventual)),
            Self::Watches => Box::new(Watches::new(None)),
            // A full node may evict any key with a TTL.
            Self::Locks => Box::new(locks::Locks::new(capacity.is_none())),
            Self::Queues => Box::new(Queues::new(None)),
            Self::Streams => Box::<streams::Streams>::default(),
            Self::Channels => Box::new(Channels::new(4, None)),
            Self::Tracking => Box::<tracking::Tracking>::default(),
            Self::Scripts => Box::<scripts::Scripts>::default(),
            Self::Transfers => Box::new(Transfers::new(None, "", None)),
            Self::Restores => Box::<restores::Restores>::default(),
        }
    }
}

/// A TTL in milliseconds that outlasts a run. Eventual keys expire by the wall clock, so theirs
/// outlasts the clock steps too.
fn ttl_ms(hours: i64, is_eventual: bool) -> i64 {
    hours * 3_600_000 * if is_eventual { 1_000 } else { 1 }
}
