//! What operators should know about the transactions across partitions at this node.

use std::collections::BTreeMap;
use std::sync::Mutex;

use driftless_core::{Engine, EngineId, PartitionId};

use super::lock;

/// The latest report of each engine.
#[derive(Debug, Default)]
pub(crate) struct Crossings(Mutex<BTreeMap<EngineId, Report>>);

#[derive(Debug)]
struct Report {
    prefixes: Vec<(String, u64)>,
    stuck_locks: Vec<PartitionId>,
}

impl Crossings {
    pub(super) fn update(&self, id: EngineId, engine: &Engine) {
        let (prefixes, stuck_locks) = (engine.crossing_prefixes(), engine.stuck_locks().collect());
        lock(&self.0).insert(id, Report { prefixes, stuck_locks });
    }

    /// The transactions per minute of each prefix, summed over all engines.
    pub(crate) fn per_minute(&self) -> BTreeMap<String, u64> {
        let mut sums: BTreeMap<String, u64> = BTreeMap::new();
        for (prefix, count) in lock(&self.0).values().flat_map(|report| &report.prefixes) {
            *sums.entry(prefix.clone()).or_default() += count;
        }
        sums
    }

    /// The numbers of the partitions whose locks wait for a silent coordinator.
    pub(crate) fn stuck_locks(&self) -> Vec<u32> {
        lock(&self.0).values().flat_map(|report| &report.stuck_locks).map(|id| id.0).collect()
    }
}
