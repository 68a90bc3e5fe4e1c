//! The settings that runs vary.

use std::fmt;

use super::client::EVENTUAL_KEYSPACE;
use super::{Launch, Program};

/// Under this policy a full cache spares the keys of other workloads, which live longer.
const SHARED_POLICY: &str = "volatile-ttl";

/// Nodes, partitions, engines, I/O threads, an eventual keyspace, the memory limit in MB, and
/// `--fsync`.
type Row = (u16, u16, u8, u8, bool, usize, &'static str);

/// Any two values meet here or in [`CACHE`], except that two engines need several partitions.
const ROWS: [Row; 6] = [
    (3, 1, 1, 0, false, 0, "always"),
    (5, 16, 2, 0, true, 16, "always"),
    (3, 16, 2, 0, false, 16, "interval"),
    (5, 1, 1, 2, true, 0, "interval"),
    (3, 1, 1, 0, true, 16, "never"),
    (5, 16, 2, 2, false, 0, "never"),
];
const CACHE: Row = (3, 16, 1, 2, false, 32, "always");

#[derive(clap::Args, Clone, Debug)]
#[command(next_help_heading = "One configuration instead of all")]
pub(super) struct Configuration {
    /// Number of founders
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..))]
    nodes: u16,
    /// Number of partitions
    #[arg(long, default_value_t = 1)]
    partitions: u16,
    /// Number of engines
    #[arg(long, default_value_t = 1)]
    engines: u8,
    /// Number of I/O threads
    #[arg(long, default_value_t = 0)]
    io_threads: u8,
    /// Put the cache, the sessions and the counters into an eventual keyspace
    #[arg(long)]
    pub(super) eventual: bool,
    /// The memory limit of each node, which the cache fills; 0: none
    #[arg(long, default_value_t = 0)]
    maxmemory_mb: usize,
    /// The eviction policy. Any other may evict the keys of all workloads, so the cache runs alone
    #[arg(long, default_value = SHARED_POLICY)]
    policy: String,
    /// When writes are forced to disk
    #[arg(long, default_value = "always", value_parser = ["always", "interval", "never"])]
    fsync: String,
}

impl Configuration {
    /// The rows, and a cluster that is only a cache.
    pub(super) fn all() -> Vec<Self> {
        let new = |row: Row, policy: &str| {
            let (nodes, partitions, engines, io_threads, eventual, maxmemory_mb, fsync) = row;
            let policy = policy.to_owned();
            let fsync = fsync.to_owned();
            Self { nodes, partitions, engines, io_threads, eventual, maxmemory_mb, policy, fsync }
        };
        let cache = new(CACHE, "allkeys-lru");
        ROWS.into_iter().map(|row| new(row, SHARED_POLICY)).chain([cache]).collect()
    }

    pub(super) fn launch(&self, program: &Program) -> Launch {
        let Self { partitions, engines, maxmemory_mb, policy, fsync, .. } = self;
        let mut flags = format!("--partitions {partitions} --engines {engines}");
        if self.eventual {
            flags = format!("{flags} --eventual {EVENTUAL_KEYSPACE} --whole-keyspaces 2-15");
        }
        // A busy machine must not use up a node's timeout, or pass for a stalled disk.
        let common_flags = format!(
            "--maxmemory {maxmemory_mb}mb --maxmemory-policy {policy} --fsync {fsync} \
             --patience-ms 20s --disk-stall-ms 20s --rebalance-ms 1s --retention-s 1d"
        );
        let launch = Launch::new(program, self.nodes.into(), &flags);
        Launch { common_flags, io_threads: self.io_threads, ..launch }
    }

    /// More bytes of values than the founders can hold, if they have a limit.
    pub(super) fn capacity(&self) -> Option<usize> {
        let holders = if self.partitions == 1 { 3 } else { usize::from(self.nodes.max(3)) };
        // An eventual replica holds each value twice.
        let copies = if self.eventual { 6 } else { 3 };
        (self.maxmemory_mb > 0).then_some((self.maxmemory_mb << 20) * holders / copies)
    }

    /// The same without eviction, as a migration needs it.
    pub(super) fn for_migration(&self) -> Self {
        Self { maxmemory_mb: 0, policy: "noeviction".to_owned(), ..self.clone() }
    }

    pub(super) fn is_only_a_cache(&self) -> bool {
        self.policy != SHARED_POLICY
    }
}

/// The flags that choose this configuration.
impl fmt::Display for Configuration {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { nodes, partitions, engines, maxmemory_mb, policy, fsync, .. } = self;
        write!(
            out,
            "--nodes {nodes} --partitions {partitions} --engines {engines} --fsync {fsync}"
        )?;
        if self.io_threads > 0 {
            write!(out, " --io-threads {}", self.io_threads)?;
        }
        if *maxmemory_mb > 0 {
            write!(out, " --maxmemory-mb {maxmemory_mb} --policy {policy}")?;
        }
        out.write_str(if self.eventual { " --eventual" } else { "" })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_two_values_meet() {
        let values = |it: &Configuration| {
            let numbers = [it.nodes, it.partitions, it.engines.into(), it.eventual.into()];
            let others =
                [it.capacity().is_some().to_string(), it.fsync.clone(), it.io_threads.to_string()];
            [&numbers.map(|number| number.to_string())[..], &others].concat()
        };
        let rows: Vec<_> = Configuration::all().iter().map(values).collect();
        let cells = || rows.iter().flat_map(|row| row.iter().map(String::as_str).enumerate());
        for first in cells() {
            for second in cells().filter(|second| second.0 > first.0) {
                let meet =
                    rows.iter().any(|row| row[first.0] == first.1 && row[second.0] == second.1);
                assert_eq!(meet, (first, second) != ((1, "1"), (2, "2")), "{first:?} {second:?}");
            }
        }
    }
}
