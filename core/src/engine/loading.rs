//! The replicas of an engine while recovery reads their files.

use alloc::collections::BTreeMap;

use crate::config::EngineConfig;
use crate::eventual::{self, is_founded};
use crate::ids::{Index, PartitionId, Term};
use crate::replica;
use crate::ring::Ring;
use crate::wal::{Loader, LoggedEntry};

/// The replicas that are built so far.
#[derive(Debug, Default)]
pub(super) struct Loaded {
    pub(super) consensus: BTreeMap<PartitionId, replica::Restore>,
    pub(super) eventual: BTreeMap<PartitionId, eventual::Restore>,
}

/// Builds the replicas that a ring puts here. The data of other partitions stays as it is on the
/// disk, until a newer ring says what it is.
pub(super) struct Loading<'a> {
    pub(super) config: &'a EngineConfig,
    /// `None` while the ring is not read, and if all data is to be kept.
    pub(super) ring: Option<&'a Ring>,
    pub(super) loaded: &'a mut Loaded,
}

enum Restore<'a> {
    Consensus(&'a mut replica::Restore),
    Eventual(&'a mut eventual::Restore),
}

impl Loading<'_> {
    fn restore(&mut self, id: PartitionId) -> Restore<'_> {
        let (config, ring) = (self.config, self.ring.expect("it takes the partition"));
        if ring.is_eventual(id) {
            let new = || eventual::Restore::new(config, true);
            Restore::Eventual(self.loaded.eventual.entry(id).or_insert_with(new))
        } else {
            let new = || replica::Restore::new(id, config, ring);
            Restore::Consensus(self.loaded.consensus.entry(id).or_insert_with(new))
        }
    }
}

impl Loader for Loading<'_> {
    fn takes(&self, id: PartitionId) -> bool {
        let Some(ring) = self.ring.filter(|ring| ring.has(id)) else { return false };
        let is_here = id.engine(self.config.engines) == self.config.engine;
        if ring.is_eventual(id) {
            return is_here && is_founded(ring);
        }
        is_here && ring.holds(self.config.node, id) && !ring.row(id).target.is_empty()
    }

    fn chunk(&mut self, id: PartitionId, chunk: &[u8], is_last: bool) {
        let config = self.config;
        match self.restore(id) {
            Restore::Consensus(restore) => restore.add_chunk(chunk, is_last, config),
            Restore::Eventual(restore) => restore.add_chunk(chunk, config),
        }
    }

    fn end_snapshot(&mut self, id: PartitionId, last: Option<(Index, Term)>) {
        let config = self.config;
        let Some((index, term)) = last else {
            self.loaded.consensus.remove(&id);
            self.loaded.eventual.remove(&id);
            return;
        };
        match self.restore(id) {
            Restore::Consensus(restore) => restore.end_snapshot(index, term, config),
            Restore::Eventual(restore) => restore.end_snapshot(index, config),
        }
    }

    fn entry(&mut self, id: PartitionId, entry: LoggedEntry<'_>) {
        let config = self.config;
        match self.restore(id) {
            Restore::Consensus(restore) => restore.add_entry(entry, config),
            Restore::Eventual(restore) => restore.add_entry(entry.index, entry.bytes),
        }
    }
}
