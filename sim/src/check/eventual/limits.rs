//! The three limits that let a sweep go on without its peers (R14, R18). The checkers compare them
//! with what they have seen. Whether the replica calls its sweep early does not matter.
//!
//! Finds, with `LastWriteWins` and `ExpiryIsInformed`: `SweptEarlyWithoutNeed`,
//! `NewPeerIsOverdue`.

use driftless_core::NodeId;
use driftless_core::crdt::RecordContent;
use driftless_core::dots::Dot;
use driftless_core::engine::EventualView;

use super::ledger::Written;
use super::partition::Partition;
use super::replica::RowState;

/// The most bytes of memory or log that a record takes, besides two copies of its names and value.
const RECORD_BYTES: u64 = 512;

/// The limits that the simulator has given an engine for a turn. By default, all are reached.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SweepLimits {
    /// The bytes that its node may use before it is short of memory, beyond those in use.
    pub(crate) spare_memory: u64,
    pub(crate) tombstones: u64,
    pub(crate) unsettled_bytes: u64,
}

impl SweepLimits {
    /// Whether its node was short of memory before a turn that has removed these records.
    pub(super) fn lacked_memory<'a>(self, removed: impl Iterator<Item = &'a Written>) -> bool {
        self.spare_memory <= removed.map(bytes_of).sum()
    }

    /// Whether one of `replicas` had more than its share of tombstones before it `removed` some.
    pub(super) fn was_crowded(
        self,
        (partition, view): (&Partition, &EventualView<'_>),
        removed: &[Dot],
        replicas: usize,
    ) -> bool {
        let records = removed.iter().filter_map(|dot| partition.ledger.get(*dot));
        let gone = records.filter(|it| it.record.content == RecordContent::Tombstone).count();
        view.crdt.tombstones() + gone as u64 > self.tombstones / replicas.max(1) as u64
    }

    /// Whether a replica has logged too much since some peer joined or its summary was merged.
    pub(super) fn has_waited_enough(
        self,
        (partition, view): (&Partition, &EventualView<'_>),
        (node, row): (NodeId, RowState),
    ) -> bool {
        let own = partition.replica(node);
        // Entries that still wait for a busy disk may hold any record.
        let unwritten = partition.ledger.all().take_while(|_| own.entries.last != view.last);
        let logged = own.entries.bytes + unwritten.map(bytes_of).sum::<u64>();
        let peers = partition.replicas.iter().map(|it| it.node);
        peers.filter(|peer| *peer != node && row.nodes.has(*peer)).any(|peer| {
            logged - own.merged_at.get(&peer).copied().unwrap_or(0) > self.unsettled_bytes
        })
    }
}

fn bytes_of(written: &Written) -> u64 {
    let record = &written.record;
    let value = match &record.content {
        RecordContent::Value { bytes, .. } => bytes.len(),
        _ => 0,
    };
    RECORD_BYTES
        + 2 * (record.key.len() + record.element.as_ref().map_or(0, Vec::len) + value) as u64
}
