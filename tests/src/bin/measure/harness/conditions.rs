//! The size of the data, and the speed of disks and links.

use std::fmt;
use std::time::Duration;

use clap::value_parser;

use super::disk::Disk;
use super::link::Link;
use super::workloads::bulk::Keys;

/// Sizes and rates are decimal, as those of cloud disks are.
pub(super) const MB: u64 = 1_000_000;

/// Without any of these, a cluster starts empty, on the machine's own disk and loopback.
#[derive(clap::Args, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[command(next_help_heading = "Size, disks and links")]
pub(crate) struct Conditions {
    /// Fill the cluster with this many MB of values first. A third of the keys get a TTL
    #[arg(long, value_parser = value_parser!(u64).range(1..=1_000_000))]
    pub(super) size_mb: Option<u64>,
    /// The length of those values [default: 1000]
    #[arg(long, value_parser = value_parser!(u64).range(32..=65_536))]
    pub(super) value_bytes: Option<u64>,
    /// Slow disks: their bandwidth [default with --sync-ms: 125]
    #[arg(long, value_parser = value_parser!(u64).range(1..=1_000_000))]
    pub(super) disk_mb_s: Option<u64>,
    /// Slow disks: the latency of a sync [default with --disk-mb-s: 2]
    #[arg(long)]
    pub(super) sync_ms: Option<u64>,
    /// Slow links between nodes: their round trip [default with --link-mbit-s: 1]
    #[arg(long)]
    pub(super) round_trip_ms: Option<u64>,
    /// Slow links between nodes: their bandwidth [default with --round-trip-ms: 5000]
    #[arg(long, value_parser = value_parser!(u64).range(1..=1_000_000))]
    pub(super) link_mbit_s: Option<u64>,
}

impl Conditions {
    /// Takes each missing value from `defaults`.
    pub(super) fn or(self, defaults: Self) -> Self {
        Self {
            size_mb: self.size_mb.or(defaults.size_mb),
            value_bytes: self.value_bytes.or(defaults.value_bytes),
            disk_mb_s: self.disk_mb_s.or(defaults.disk_mb_s),
            sync_ms: self.sync_ms.or(defaults.sync_ms),
            round_trip_ms: self.round_trip_ms.or(defaults.round_trip_ms),
            link_mbit_s: self.link_mbit_s.or(defaults.link_mbit_s),
        }
    }

    pub(super) fn keys(self) -> Option<Keys> {
        let value_bytes = self.value_bytes.unwrap_or(1_000);
        Some(Keys::new((self.size_mb? * MB / value_bytes) as usize, value_bytes as usize))
    }

    pub(super) fn disk(self) -> Option<Disk> {
        self.disk_mb_s.or(self.sync_ms).map(|_| Disk {
            latency: Duration::from_millis(self.sync_ms.unwrap_or(2)),
            bytes_per_s: self.disk_mb_s.unwrap_or(125) * MB,
        })
    }

    pub(super) fn link(self) -> Option<Link> {
        self.round_trip_ms.or(self.link_mbit_s).map(|_| Link {
            round_trip: Duration::from_millis(self.round_trip_ms.unwrap_or(1)),
            bytes_per_s: self.link_mbit_s.unwrap_or(5_000) * MB / 8,
        })
    }
}

/// The flags that choose these conditions, each behind a space.
impl fmt::Display for Conditions {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let flags = [
            ("size-mb", self.size_mb),
            ("value-bytes", self.value_bytes),
            ("disk-mb-s", self.disk_mb_s),
            ("sync-ms", self.sync_ms),
            ("round-trip-ms", self.round_trip_ms),
            ("link-mbit-s", self.link_mbit_s),
        ];
        let mut given = flags.into_iter().filter_map(|(name, value)| Some((name, value?)));
        given.try_for_each(|(name, value)| write!(out, " --{name} {value}"))
    }
}
