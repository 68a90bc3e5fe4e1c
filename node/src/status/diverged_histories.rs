//! The replicas of an engine whose partitions have two histories.

use driftless_core::engine::Side;
use driftless_core::{Engine, PartitionId, WallTime};

/// The history of one such replica.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HistoryFacts {
    /// Its partition.
    pub partition: PartitionId,
    /// What an accepted loss does with it.
    pub side: Side,
    /// Its committed entries.
    pub entries: u64,
    /// When the last of them was written.
    pub last_entry: WallTime,
}

impl HistoryFacts {
    pub(super) fn of(engine: &Engine, partition: PartitionId) -> Option<Self> {
        let view = engine.view(partition)?;
        let last_entry = WallTime(view.stamp_ms);
        Some(Self { partition, side: view.side()?, entries: view.commit.0, last_entry })
    }
}
