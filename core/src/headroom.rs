//! How much memory and disk a node has, how much it uses, and what follows from that.
//!
//! The driver gives each engine the [`Capacity`] of its node. The engine measures its [`Usage`],
//! and tells the other nodes the [`Occupancy`] that both make.
//!
//! **Invariant: room decides what enters a log, never what an entry does.**
//!
//! **Invariant: eviction pays only for memory that evicting frees.** Writes wait for all other.

use core::fmt;

use crate::bytes::Malformed;
use crate::ids::{BatchId, Boot};

/// Leaders evict until this part of the limit is free. It takes the writes that arrive while an
/// eviction is committed, the old values that a snapshot keeps, and the buffers of the process.
const HEADROOM_PART: u64 = 5;
/// Keys may take this part of the disk. A new snapshot is written beside the old one and the log.
const DATA_PART: u64 = 3;
/// This part of the disk stays free for deletions, and for writes that are on their way.
const RESERVE_PART: u64 = 8;
/// A node with less than this part of its disk free is out of disk, however few its keys are.
const LAST_PART: u64 = 16;
/// A snapshot has a header, and the replies to forwarded writes, beside its keys.
pub(crate) const BESIDE_KEYS: u64 = 64 << 10;
/// A write or a moving replica may overfill a node by this part. Otherwise no node could replace a
/// full one of the same size.
const TOLERANCE_PART: u64 = 8;
/// Histories of changes take at most this part of the memory, and so do the logs of followers.
pub(crate) const SPARE_PART: u64 = 32;
/// The hard limit is at least this far above the memory limit. Every process has room for that.
const MIN_OVERSHOOT: u64 = 8 << 20;

/// [`Usage::evictable`] of a node whose evictions would free nothing for now. Its writers wait,
/// while 0 would refuse them. One such engine pauses its whole node.
pub(crate) const EVICTION_PAUSED: u64 = 1;

/// What a node can run out of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resource {
    /// Memory, by `maxmemory`.
    Memory,
    /// Space for its files.
    Disk,
}

impl Resource {
    /// The name for people.
    pub fn name(self) -> &'static str {
        ["memory", "disk"][self as usize]
    }
}

impl fmt::Display for Resource {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.name())
    }
}

/// Which keys go when memory is full: Redis's `maxmemory-policy`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Policy {
    /// The least recently used of the keys with a deadline.
    VolatileLru,
    /// The least frequently used of the keys with a deadline.
    VolatileLfu,
    /// Any keys with a deadline.
    VolatileRandom,
    /// The keys with the earliest deadlines.
    VolatileTtl,
    /// The least recently used keys.
    AllKeysLru,
    /// The least frequently used keys.
    AllKeysLfu,
    /// Any keys.
    AllKeysRandom,
    /// None: growing writes are refused.
    #[default]
    NoEviction,
}

impl Policy {
    /// All policies. Messages name a policy by its place here.
    pub const ALL: [Self; 8] = [
        Self::VolatileLru,
        Self::VolatileLfu,
        Self::VolatileRandom,
        Self::VolatileTtl,
        Self::AllKeysLru,
        Self::AllKeysLfu,
        Self::AllKeysRandom,
        Self::NoEviction,
    ];

    /// Their names in Redis, in the same order.
    pub const NAMES: [&'static str; 8] = [
        "volatile-lru",
        "volatile-lfu",
        "volatile-random",
        "volatile-ttl",
        "allkeys-lru",
        "allkeys-lfu",
        "allkeys-random",
        "noeviction",
    ];

    /// Its name in Redis.
    pub fn name(self) -> &'static str {
        Self::NAMES[self as usize]
    }

    /// The policy of this name, in any case.
    pub fn parse(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|policy| policy.name().eq_ignore_ascii_case(name))
    }

    pub(crate) fn of_number(number: u8) -> Result<Self, Malformed> {
        Self::ALL.get(usize::from(number)).copied().ok_or(Malformed)
    }

    /// Whether it evicts only keys with a deadline.
    pub fn is_volatile(self) -> bool {
        matches!(
            self,
            Self::VolatileLru | Self::VolatileLfu | Self::VolatileRandom | Self::VolatileTtl
        )
    }

    pub(crate) fn is_lfu(self) -> bool {
        matches!(self, Self::VolatileLfu | Self::AllKeysLfu)
    }

    /// Whether it has to know when or how often keys were used.
    pub fn needs_accesses(self) -> bool {
        self.is_lfu() || matches!(self, Self::VolatileLru | Self::AllKeysLru)
    }
}

/// The limits of a node, and what its other engines use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Capacity {
    /// Bytes of memory for keys.
    pub memory: u64,
    /// Which keys go when that memory is full.
    pub policy: Policy,
    /// Bytes that all files together may take.
    pub disk: u64,
    /// The sum of [`crate::Engine::usage`] over the other engines.
    pub elsewhere: Usage,
}

/// What replicas use, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Usage {
    /// Memory that counts towards the limit: the keys, and what is kept beside them as far as the
    /// process has no other room for that.
    pub memory: u64,
    /// The keys alone. Their snapshots are not larger.
    pub data: u64,
    /// The keys of the largest replica.
    pub largest: u64,
    /// The keys that the policy may evict.
    pub evictable: u64,
    /// Entries that are not applied yet, and what logs and snapshots have borrowed.
    pub pending: u64,
    /// Snapshots on disk.
    pub snapshots: u64,
    /// The log on disk.
    pub log: u64,
}

impl Usage {
    /// What both use together.
    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        let is_paused = [self.evictable, other.evictable].contains(&EVICTION_PAUSED);
        Self {
            memory: self.memory + other.memory,
            data: self.data + other.data,
            largest: self.largest.max(other.largest),
            evictable: if is_paused { EVICTION_PAUSED } else { self.evictable + other.evictable },
            pending: self.pending + other.pending,
            snapshots: self.snapshots + other.snapshots,
            log: self.log + other.log,
        }
    }

    /// Bytes of all files.
    pub fn files(self) -> u64 {
        self.snapshots + self.log
    }
}

/// The limits of a node, and what all its engines use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Occupancy {
    /// See [`Capacity::memory`].
    pub memory: u64,
    /// See [`Capacity::policy`].
    pub policy: Policy,
    /// See [`Capacity::disk`].
    pub disk: u64,
    /// What is used.
    pub used: Usage,
}

/// The place of a report of room among those of its engine. A relay may deliver one late, and no
/// key must be evicted for a shortage that is known to be over.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Serial {
    pub(crate) boot: Boot,
    pub(crate) number: u64,
}

/// Why a node takes no growing write now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lack {
    /// Only deletions or a higher limit make room.
    Full(Resource),
    /// An eviction or a snapshot will make room, or pending entries may turn out to need none.
    ForNow(Resource),
}

impl Occupancy {
    /// The headroom of a node, one engine of which uses `own`.
    pub(crate) fn new(capacity: Capacity, own: Usage) -> Self {
        let Capacity { memory, policy, disk, elsewhere } = capacity;
        Self { memory, policy, disk, used: own.plus(elsewhere) }
    }

    /// Bytes of keys at which the disk counts as full.
    pub fn data_limit(&self) -> u64 {
        self.disk / DATA_PART
    }

    /// The free bytes that keep the keys below that limit, and leave room for their next snapshots.
    pub fn needed_free_disk(&self) -> u64 {
        (self.used.data * DATA_PART).saturating_sub(self.used.files()).max(self.used.data)
    }

    /// The memory limit at which eviction leaves this many bytes of keys.
    pub fn limit_that_keeps(keys: u64) -> u64 {
        keys.saturating_add(keys / (HEADROOM_PART - 1))
    }

    /// Bytes of memory at which even writes in flight and anti-entropy store no more.
    pub fn hard_limit(&self) -> u64 {
        hard_limit(self.memory)
    }

    /// Whether even the writes that a full node runs must not grow its keys.
    pub(crate) fn is_overfull(&self) -> bool {
        self.used.memory >= self.hard_limit() || self.used.data >= hard_limit(self.data_limit())
    }

    pub(crate) fn lack(&self) -> Option<Lack> {
        let Usage { memory, data, evictable, pending, .. } = self.used;
        if memory >= self.memory && evictable == 0 {
            Some(Lack::Full(Resource::Memory))
        } else if data >= self.data_limit() {
            Some(Lack::Full(Resource::Disk))
        } else if self.is_at_limit() {
            Some(Lack::ForNow(Resource::Memory))
        } else if data + pending >= self.data_limit() || self.needs_compaction() {
            Some(Lack::ForNow(Resource::Disk))
        } else {
            None
        }
    }

    /// Bytes that leaders should evict.
    pub(crate) fn excess(&self) -> u64 {
        if self.used.evictable == EVICTION_PAUSED {
            0
        } else {
            self.shortage().min(self.used.evictable)
        }
    }

    /// Whether writes wait for memory.
    pub(crate) fn is_at_limit(&self) -> bool {
        self.used.memory + self.used.pending >= self.memory
    }

    /// Whether writes wait for an eviction.
    pub(crate) fn awaits_eviction(&self) -> bool {
        self.used.memory >= self.memory
    }

    /// Bytes that its keys take of the memory that should stay free.
    pub(crate) fn shortage(&self) -> u64 {
        self.used.memory.saturating_sub(self.threshold())
    }

    /// Whether keys and pending bytes together reach into that memory.
    pub(crate) fn lacks_headroom(&self) -> bool {
        self.used.memory + self.used.pending > self.threshold()
    }

    fn threshold(&self) -> u64 {
        self.memory - self.memory / HEADROOM_PART
    }

    /// Whether the next snapshots would reach into the reserve of the disk.
    pub(crate) fn needs_compaction(&self) -> bool {
        self.used.files() + self.used.data > self.usable_disk()
    }

    /// Bytes of the disk that no file takes.
    pub(crate) fn free_disk(&self) -> u64 {
        self.disk.saturating_sub(self.used.files())
    }

    /// The free bytes without which compaction may be impossible.
    pub(crate) fn min_free_disk(&self) -> u64 {
        self.used.largest.max(self.disk / LAST_PART)
    }

    /// Whether its keys have reached the limit of its disk, or no snapshot may fit any more.
    pub(crate) fn is_out_of_disk(&self) -> bool {
        self.used.data >= self.data_limit() || self.free_disk() < self.min_free_disk()
    }

    /// Bytes of the disk without its reserve.
    pub(crate) fn usable_disk(&self) -> u64 {
        self.disk - self.disk / RESERVE_PART
    }

    /// Bytes of log at which snapshots begin. The log may double before they are complete.
    pub(crate) fn log_limit(&self) -> u64 {
        self.disk.saturating_sub(self.used.snapshots + self.used.data) / 2
    }

    /// A write of fewer bytes fits while the node lacks nothing.
    pub(crate) fn tolerance(&self) -> u64 {
        self.memory.min(self.data_limit()) / TOLERANCE_PART
    }

    /// What it would lack with `bytes` more of keys. Eviction makes room for them.
    pub(crate) fn lacks_for(&self, bytes: u64) -> Option<Resource> {
        let exceeds = |used: u64, limit: u64| {
            used.saturating_add(bytes) > limit.saturating_add(limit / TOLERANCE_PART)
        };
        if exceeds(self.used.memory.saturating_sub(self.used.evictable), self.memory) {
            Some(Resource::Memory)
        } else {
            exceeds(self.used.data, self.data_limit()).then_some(Resource::Disk)
        }
    }
}

fn hard_limit(limit: u64) -> u64 {
    limit.saturating_add((limit / TOLERANCE_PART).max(MIN_OVERSHOOT))
}

/// What the drafts of one engine have used for a batch of transactions across partitions.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Drafted {
    pub(crate) batch: BatchId,
    /// Bytes of their results, and bytes that they have stored.
    pub(crate) returned: usize,
    pub(crate) stored: usize,
}

/// Reads a number of bytes with Redis's units: `1k` is 1000, `1kb` is 1024.
pub fn parse_bytes(text: &str) -> Option<u64> {
    let digits = text.find(|letter: char| !letter.is_ascii_digit()).unwrap_or(text.len());
    let (number, unit) = text.split_at(digits);
    let unit = match unit.to_ascii_lowercase().as_str() {
        "" | "b" => 1,
        "k" => 1_000,
        "kb" => 1 << 10,
        "m" => 1_000_000,
        "mb" => 1 << 20,
        "g" => 1_000_000_000,
        "gb" => 1 << 30,
        _ => return None,
    };
    number.parse::<u64>().ok()?.checked_mul(unit)
}

#[cfg(test)]
mod tests {
    use super::*;
    use Lack::{ForNow, Full};
    use Resource::{Disk, Memory};

    fn headroom(used: Usage) -> Occupancy {
        Occupancy { memory: 800, policy: Policy::AllKeysLru, disk: 1_200, used }
    }

    #[test]
    fn a_node_is_full_only_if_nothing_makes_room_by_itself() {
        let none = Usage::default();
        for (used, lack, excess) in [
            (Usage { memory: 799, data: 399, ..none }, None, 0),
            (Usage { memory: 800, ..none }, Some(Full(Memory)), 0),
            (Usage { memory: 750, evictable: 700, ..none }, None, 110),
            (Usage { memory: 800, evictable: 30, ..none }, Some(ForNow(Memory)), 30),
            (Usage { memory: 700, pending: 100, ..none }, Some(ForNow(Memory)), 0),
            (Usage { memory: 640, evictable: 640, pending: 900, ..none }, Some(ForNow(Memory)), 0),
            (Usage { data: 400, ..none }, Some(Full(Disk)), 0),
            (Usage { data: 300, snapshots: 400, log: 350, ..none }, None, 0),
            (Usage { data: 300, snapshots: 400, log: 351, ..none }, Some(ForNow(Disk)), 0),
        ] {
            assert_eq!(
                (headroom(used).lack(), headroom(used).excess()),
                (lack, excess),
                "{used:?}"
            );
        }
    }

    #[test]
    fn a_node_is_out_of_disk_only_if_it_lacks_disk() {
        let none = Usage::default();
        for (used, is_out) in [
            (Usage { data: 399, largest: 399, snapshots: 399, log: 402, ..none }, false),
            (Usage { data: 399, largest: 399, snapshots: 399, log: 403, ..none }, true),
            (Usage { data: 400, ..none }, true),
            (Usage { log: 1_125, ..none }, false),
            (Usage { log: 1_126, ..none }, true),
        ] {
            assert_eq!(headroom(used).is_out_of_disk(), is_out, "{used:?}");
            assert!(!is_out || matches!(headroom(used).lack(), Some(Full(Disk) | ForNow(Disk))));
        }
    }

    #[test]
    fn a_node_has_room_for_the_keys_of_a_full_one_of_its_size() {
        let empty = Occupancy { disk: u64::MAX, ..headroom(Usage::default()) };
        assert_eq!([850, 901].map(|bytes| empty.lacks_for(bytes)), [None, Some(Memory)]);
        let cache = headroom(Usage { memory: 700, evictable: 700, data: 300, ..Usage::default() });
        assert_eq!([150, 151].map(|bytes| cache.lacks_for(bytes)), [None, Some(Disk)]);
    }

    #[test]
    fn one_engine_pauses_the_evictions_of_its_node() {
        let used = |evictable| Usage { memory: 400, evictable, ..Usage::default() };
        for other in [0, EVICTION_PAUSED, 400] {
            let headroom = headroom(used(EVICTION_PAUSED).plus(used(other)));
            assert_eq!((headroom.lack(), headroom.excess()), (Some(ForNow(Memory)), 0));
        }
    }

    #[test]
    fn each_policy_has_its_name() {
        for (number, policy) in (0..).zip(Policy::ALL) {
            assert_eq!(Policy::parse(policy.name()), Some(policy));
            assert_eq!((policy as u8, Policy::of_number(number)), (number, Ok(policy)));
        }
    }
}
