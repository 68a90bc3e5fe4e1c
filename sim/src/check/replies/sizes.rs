//! The part of [`EvictsByPolicy`](super::evicts_by_policy) that knows how full nodes are. It
//! measures their stores after each turn, and takes their limits from the nemesis.
//!
//! Only keys count, since a simulated process has room for all else. Those of a resharding count
//! once, and a replica that catches up after a start counts no more than its leader has.
//!
//! Finds: `EvictsForUnappliedEntries`, `EvictsForStaleKeys`, `EvictsForSecondCopy`.

use std::collections::BTreeMap;

use driftless_core::headroom::{Capacity, Policy};
use driftless_core::{Engine, Index, PartitionId, Role, Term};

use crate::hardware::queue::Time;

/// The most that an eventual replica keeps beside its keys: for each of them, and at least.
const ACCESS_BYTES: u64 = 16;
const MIN_ACCESS_BYTES: u64 = 1 << 10;
/// What consensus replicas keep beside their keys counts only beyond this part of the limit.
const OVERHEAD_PART: u64 = 10;

/// The sizes of all nodes over time.
#[derive(Debug, Default)]
pub(crate) struct Sizes {
    /// By node and thread.
    engines: BTreeMap<(usize, usize), Series>,
    /// The newest state of each partition, and its bytes.
    newest: BTreeMap<PartitionId, ((Term, Index), u64)>,
}

#[derive(Debug, Default)]
struct Series {
    /// Each holds from its time on.
    samples: Vec<(Time, Sample)>,
    /// The run of its process, and the states that it has to reach since that began.
    boot: u32,
    owed: BTreeMap<PartitionId, (Term, Index)>,
    max_keys: u64,
    /// The first turn of that run.
    started: Time,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Sample {
    /// The bytes of its keys and indexes, and those together with old keys and entries in memory.
    keys: u64,
    all: u64,
    /// The bytes of the keys that count towards its limits in any case.
    min: u64,
    /// The bytes of the indexes of those keys.
    indexes: u64,
    /// The limits of its node.
    memory: u64,
    disk: u64,
}

impl Sizes {
    /// One of a node's `engines` has finished a turn with these limits, in some run of its process.
    pub(crate) fn measure(
        &mut self,
        (now, boot): (Time, u32),
        place: (usize, usize),
        (engine, engines): (&Engine, u8),
        capacity: &Capacity,
    ) {
        // An earlier process may have had more engines.
        for (_, old) in self.engines.range_mut((place.0, 0)..(place.0 + 1, 0)) {
            if let Some((_, last)) = old.samples.last_mut().filter(|_| old.boot != boot) {
                last.min = 0;
                last.indexes = 0;
            }
        }
        let series = self.engines.entry(place).or_default();
        if std::mem::replace(&mut series.boot, boot) != boot {
            series.started = now;
            series.owed = self.newest.iter().map(|(id, (state, _))| (*id, *state)).collect();
        }
        let mut keys = 0;
        let mut all = 0;
        let mut min = 0;
        let mut indexes = 0;
        let mut overhead = 0;
        for view in engine.partitions().filter_map(|id| engine.view(id)) {
            let id = view.partition;
            let state = (view.term, view.applied);
            let stored = view.store().live_memory() as u64;
            let own = stored + view.store().index_memory() as u64;
            overhead += view.overhead_bytes() as u64;
            let newest = self.newest.entry(id).or_default();
            if view.role == Role::Leader && view.has_caught_up() && state >= newest.0 {
                *newest = (state, own);
            }
            if view.has_caught_up() && series.owed.get(&id).is_some_and(|owed| *owed <= state) {
                series.owed.remove(&id);
            }
            if !engine.ring().reshard().is_some_and(|reshard| reshard.to.has(id)) {
                // A follower of a cache may be catching up.
                let leads = view.role == Role::Leader && view.has_caught_up();
                if leads || capacity.policy == Policy::NoEviction {
                    min += stored;
                    indexes += own - stored;
                }
                keys += if series.owed.contains_key(&id) { own.min(newest.1) } else { own };
                all +=
                    own.max(newest.1) + if view.applied < view.last { view.log_bytes } else { 0 };
            }
        }
        let mut eventual = 0;
        let mut replicas = 0;
        for view in engine.eventual_views() {
            eventual += view.crdt.live_memory() as u64;
            replicas += 1;
        }
        min += eventual;
        if replicas > 0 {
            series.max_keys = series.max_keys.max(engine.keys());
            eventual += replicas * MIN_ACCESS_BYTES + series.max_keys * ACCESS_BYTES;
        }
        let Capacity { memory, disk, .. } = *capacity;
        keys += overhead.saturating_sub(memory / OVERHEAD_PART / u64::from(engines));
        keys += eventual;
        all += eventual;
        let sample = Sample { keys, all, min, indexes, memory, disk };
        if series.samples.last().is_none_or(|(_, last)| *last != sample) {
            series.samples.push((now, sample));
        }
    }

    /// The most bytes by which the keys of a node have exceeded 80% of a limit since some time. It
    /// is 0 if the node has not had that limit.
    pub(crate) fn excess(&self, node: usize, limit: u64, since: Time) -> u64 {
        let has_had = self.since(node, since).flatten().any(|(_, it)| it.memory == limit);
        let keys = if has_had { self.peak(node, since, |it| it.keys) } else { 0 };
        keys.saturating_sub(limit - limit / 5)
    }

    /// The most bytes of keys and entries that a node may have had since some time.
    pub(crate) fn max_bytes(&self, node: usize, since: Time) -> u64 {
        self.peak(node, since, |it| it.all)
    }

    /// The bytes of keys and indexes that a node surely has.
    pub(crate) fn min_bytes(&self, node: usize) -> u64 {
        self.peak(node, Time::MAX, |it| it.min + it.indexes)
    }

    /// Since when all engines of a node have had this memory limit.
    pub(crate) fn limited_since(&self, node: usize, limit: u64) -> Option<Time> {
        self.since(node, 0).try_fold(0, |latest: Time, all| {
            let (first, _) = all.iter().rev().take_while(|(_, it)| it.memory == limit).last()?;
            Some(latest.max(*first))
        })
    }

    /// The most bytes of keys and entries that a node may have had at some time.
    pub(crate) fn bytes_at(&self, node: usize, at: Time) -> u64 {
        self.since(node, at).map(|all| all[0].1.all).sum()
    }

    /// Whether a node may have lacked the room for this many bytes since some time.
    pub(crate) fn was_full(&self, node: usize, bytes: u64, since: Time) -> bool {
        let needed = self.max_bytes(node, since) + bytes;
        self.since(node, since).flatten().any(|(_, it)| needed >= it.memory || it.disk < u64::MAX)
    }

    /// Whether the keys of a node have filled its memory, or a third of its disk, ever since then.
    pub(crate) fn stays_full(&self, node: usize, since: Time) -> bool {
        let engines = || self.since(node, since);
        let keys: u64 = engines().filter_map(|all| all.iter().map(|it| it.1.min).min()).sum();
        self.runs_since(node, since)
            && engines().flatten().all(|(_, it)| keys >= it.memory.min(it.disk / 3))
    }

    /// Whether the keys of a node have filled a third of its disk ever since then.
    pub(crate) fn stays_out_of_disk(&self, node: usize, since: Time) -> bool {
        let engines = || self.since(node, since);
        let keys: u64 = engines().filter_map(|all| all.iter().map(|it| it.1.min).min()).sum();
        self.runs_since(node, since) && engines().flatten().all(|(_, it)| keys >= it.disk / 3)
    }

    /// Whether the disk of a node has had a limit at some time since then.
    pub(crate) fn has_had_disk_limit(&self, node: usize, since: Time) -> bool {
        self.since(node, since).flatten().any(|(_, it)| it.disk < u64::MAX)
    }

    /// Whether the last process of a node was measured before some time.
    pub(crate) fn runs_since(&self, node: usize, since: Time) -> bool {
        let engines = self.engines.range((node, 0)..(node + 1, 0));
        let starts = engines.map(|(_, it)| it.started.max(it.samples[0].0));
        starts.max().is_some_and(|started| started < since)
    }

    fn peak(&self, node: usize, since: Time, bytes: fn(&Sample) -> u64) -> u64 {
        self.since(node, since).filter_map(|all| all.iter().map(|(_, it)| bytes(it)).max()).sum()
    }

    /// For each engine of a node: the samples that have held at some time from `since` on.
    fn since(&self, node: usize, since: Time) -> impl Iterator<Item = &[(Time, Sample)]> {
        self.engines.range((node, 0)..(node + 1, 0)).map(move |(_, Series { samples, .. })| {
            &samples[samples.partition_point(|(at, _)| *at < since).saturating_sub(1)..]
        })
    }
}
