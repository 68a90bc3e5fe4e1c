//! The replicas of an engine while recovery reads their files.

use alloc::collections::{BTreeMap, BTreeSet};

use crate::budget::Budget;
use crate::config::EngineConfig;
use crate::eventual::{self, is_founded};
use crate::ids::{Index, PartitionId, Term};
use crate::replica;
use crate::ring::Ring;
use crate::store::Pass;
use crate::wal::{Loader, LoggedEntry};

/// The replicas that are built so far.
#[derive(Debug, Default)]
pub(super) struct Loaded {
    pub(super) consensus: BTreeMap<PartitionId, replica::Restore>,
    pub(super) eventual: BTreeMap<PartitionId, eventual::Restore>,
    /// Partitions that wait for a newer ring, and so are not built yet.
    pub(super) withheld: BTreeSet<PartitionId>,
    pub(super) gauge: Gauge,
}

impl Loaded {
    pub(super) fn defragment(&mut self) {
        for _ in 0..Pass::A_ROUND {
            for restore in self.consensus.values_mut() {
                Pass::default().step(usize::MAX, |pass| restore.defragment(pass));
            }
            for restore in self.eventual.values_mut() {
                Pass::default().step(usize::MAX, |pass| restore.defragment(pass));
            }
        }
    }
}

/// Measures the keys that are built.
///
/// **Invariant: once they exceed the limit, nothing more is built, and no engine is made.**
#[derive(Debug, Default)]
pub(super) struct Gauge {
    pub(super) limit: Option<usize>,
    pub(super) keys: usize,
    /// Bytes of chunks and entries: those that were taken, and those that came after the limit.
    taken: usize,
    skipped: Option<usize>,
}

impl Gauge {
    /// An estimate of all keys, if they exceed the limit.
    pub(super) fn needed(&self) -> Option<usize> {
        let rest = self.skipped? as u128 * self.keys as u128 / self.taken.max(1) as u128;
        Some(self.keys.saturating_add(usize::try_from(rest).unwrap_or(usize::MAX)))
    }
}

/// Builds the replicas that a ring puts here. The data of other partitions stays as it is on the
/// disk, until a newer ring says what it is.
pub(super) struct Loading<'a> {
    pub(super) config: &'a EngineConfig,
    pub(super) budget: &'a Budget,
    /// `None` while the ring is not read, and if all data is to be kept.
    pub(super) ring: Option<&'a Ring>,
    pub(super) loaded: &'a mut Loaded,
}

enum Restore<'a> {
    Consensus(&'a mut replica::Restore),
    Eventual(&'a mut eventual::Restore),
}

impl Restore<'_> {
    fn memory(&self) -> usize {
        match self {
            Self::Consensus(restore) => restore.memory(),
            Self::Eventual(restore) => restore.memory(),
        }
    }
}

impl Loading<'_> {
    /// Lets a replica take `bytes` of the files, unless the keys have exceeded their limit.
    fn build(&mut self, id: PartitionId, bytes: usize, take: impl FnOnce(&mut Restore<'_>)) {
        if let Some(skipped) = &mut self.loaded.gauge.skipped {
            return *skipped += bytes;
        }
        let mut restore = self.restore(id);
        let before = restore.memory();
        take(&mut restore);
        let after = restore.memory();
        let gauge = &mut self.loaded.gauge;
        gauge.keys = (gauge.keys + after).saturating_sub(before);
        gauge.taken += bytes;
        gauge.skipped = gauge.limit.is_some_and(|limit| gauge.keys > limit).then_some(0);
    }

    fn restore(&mut self, id: PartitionId) -> Restore<'_> {
        let config = self.config;
        let ring = self.ring.expect("it takes the partition");
        if ring.is_eventual(id) {
            let new = || eventual::Restore::new(config, true);
            Restore::Eventual(self.loaded.eventual.entry(id).or_insert_with(new))
        } else {
            let new = || replica::Restore::new(id, config, ring).within(self.budget, config, ring);
            Restore::Consensus(self.loaded.consensus.entry(id).or_insert_with(new))
        }
    }
}

impl Loader for Loading<'_> {
    fn takes(&self, id: PartitionId) -> bool {
        let Some(ring) = self.ring.filter(|ring| ring.has(id)) else { return false };
        if self.loaded.withheld.contains(&id) {
            return false;
        }
        let is_here = id.engine(self.config.engines) == self.config.engine;
        if ring.is_eventual(id) {
            return is_here && is_founded(ring);
        }
        is_here && ring.holds(self.config.node, id) && !ring.row(id).target.is_empty()
    }

    fn chunk(&mut self, id: PartitionId, chunk: &[u8]) {
        let config = self.config;
        self.build(id, chunk.len(), |restore| match restore {
            Restore::Consensus(restore) => restore.add_chunk(chunk),
            Restore::Eventual(restore) => restore.add_chunk(chunk, config),
        });
    }

    fn end_snapshot(&mut self, id: PartitionId, last: Option<(Index, Term)>) {
        let config = self.config;
        let Some((index, term)) = last else {
            let freed = self.restore(id).memory();
            self.loaded.gauge.keys = self.loaded.gauge.keys.saturating_sub(freed);
            self.loaded.consensus.remove(&id);
            self.loaded.eventual.remove(&id);
            return;
        };
        self.build(id, 0, |restore| match restore {
            Restore::Consensus(restore) => restore.end_snapshot(index, term, config),
            Restore::Eventual(restore) => restore.end_snapshot(index, config),
        });
    }

    fn entry(&mut self, id: PartitionId, entry: LoggedEntry<'_>) {
        let config = self.config;
        self.build(id, entry.bytes.len(), |restore| match restore {
            Restore::Consensus(restore) => restore.add_entry(entry, config),
            Restore::Eventual(restore) => restore.add_entry(entry.index, entry.bytes),
        });
    }
}
