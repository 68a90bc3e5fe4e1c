//! How long a sync takes. This file is also part of the preloaded library, so it uses only `std`.
//!
//! A sync writes what its file has grown by since the last one. A node syncs each old file before
//! it reads it at a start, so there the cost of the whole file stands for reading it.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, SystemTime};
use std::{env, fs, thread};

/// Names the file with the [`Disk`] of a node. While the file is missing, syncs take no time.
pub(super) const VARIABLE: &str = "SLOW_DISK";
/// The least that a sync writes.
const PAGE: u64 = 4096;
/// Syncs share the bandwidth in requests of this size, so a snapshot does not block the log.
const REQUEST: u64 = 1 << 20;
/// A thread that wakes up this late still gets the full bandwidth.
const SLACK: Duration = Duration::from_millis(10);

/// The speed of a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Disk {
    /// What a sync takes beyond its bytes. One sync in 50 takes ten times as long.
    pub(crate) latency: Duration,
    pub(crate) bytes_per_s: u64,
}

impl Disk {
    pub(super) fn to_text(self) -> String {
        format!("{} {}", self.latency.as_micros(), self.bytes_per_s)
    }

    fn from_text(text: &str) -> Option<Self> {
        let (micros, bytes_per_s) = text.split_once(' ')?;
        let latency = Duration::from_micros(micros.parse().ok()?);
        Some(Self { latency, bytes_per_s: bytes_per_s.parse().ok()? })
    }
}

/// The one disk of this process.
struct Device {
    /// The length of each file at its last sync, by inode and creation time: inodes are reused.
    synced: BTreeMap<(u64, Option<SystemTime>), u64>,
    busy_until: Option<Instant>,
    syncs: u64,
}

/// Waits for as long as the sync of this file descriptor takes.
pub(super) fn sync(file: i32) {
    let mut left = PAGE + fs::metadata(format!("/proc/self/fd/{file}")).map_or(0, |it| growth(&it));
    let text = env::var_os(VARIABLE).and_then(|path| fs::read_to_string(path).ok());
    let Some(disk) = text.as_deref().and_then(Disk::from_text) else { return };
    let mut earliest = Instant::now();
    while left > 0 {
        let bytes = left.min(REQUEST);
        let length = Duration::from_nanos(bytes * 1_000_000_000 / disk.bytes_per_s);
        let end = device().enqueue(earliest, length);
        wait_until(end);
        left -= bytes;
        earliest = Instant::now().checked_sub(SLACK).unwrap_or(end);
    }
    let latency = device().next_latency(disk);
    wait_until(Instant::now() + latency);
}

fn wait_until(end: Instant) {
    while let Some(left) = end.checked_duration_since(Instant::now()) {
        thread::park_timeout(left);
    }
}

fn growth(file: &fs::Metadata) -> u64 {
    let before = device().synced.insert((file.ino(), file.created().ok()), file.len());
    file.len().saturating_sub(before.unwrap_or(0))
}

fn device() -> MutexGuard<'static, Device> {
    static DEVICE: Mutex<Device> =
        Mutex::new(Device { synced: BTreeMap::new(), busy_until: None, syncs: 0 });
    DEVICE.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Device {
    /// Puts a request behind all others. Returns when it ends.
    fn enqueue(&mut self, earliest: Instant, length: Duration) -> Instant {
        let start = self.busy_until.map_or(earliest, |busy| busy.max(earliest));
        *self.busy_until.insert(start + length)
    }

    fn next_latency(&mut self, disk: Disk) -> Duration {
        self.syncs += 1;
        disk.latency * if self.syncs.is_multiple_of(50) { 10 } else { 1 }
    }
}
