//! The replicas that a start without a founded ring must not give up.
//!
//! Such a start has the ring of the founders, which does not show what has become an only copy.

use alloc::collections::{BTreeMap, BTreeSet};

use crate::engine::loading::Loaded;
use crate::engine::ring::record::RingRecord;
use crate::event::Event;
use crate::ids::{Epoch, NodeId, PartitionId};
use crate::outputs::FileId;
use crate::ring::Ring;
use crate::wal::{Recovered, RecoveredPartition, WalRecovery};

/// The partitions of which this node has to assume that it has the only copy.
#[derive(Debug)]
pub(super) struct OnlyCopies {
    pub(super) all: BTreeSet<PartitionId>,
    /// Those that have entries behind a gap.
    pub(super) with_gap: BTreeSet<PartitionId>,
    /// The epoch of the last ring of this node, if it had an only copy there.
    pub(super) known_at: Epoch,
}

impl OnlyCopies {
    /// `ring` is the one that the engine begins with. There are none if it is founded.
    pub(super) fn of(me: NodeId, ring: &Ring, wal: &WalRecovery) -> Self {
        let record = wal.ring_record().map(RingRecord::decode).filter(|it| it.has_only_copy);
        // Damage may have destroyed that record too.
        let is_sole_founder = ring.holds_alone(me, PartitionId::RING);
        let began_alone = is_sole_founder || ring.settings().factor == Some(1);
        let is_unknown = |id| ring.epoch() == Epoch(0) && !ring.holds_alone(me, id);
        let may_be_only = |id| record.is_some() || (began_alone && !ring.holds(me, id));
        let with_keys = wal.partitions().filter(|id| id.has_keys());
        let all: BTreeSet<_> = with_keys.filter(|id| is_unknown(*id) && may_be_only(*id)).collect();
        let with_gap = all.intersection(wal.with_gaps()).copied().collect();
        Self { all, with_gap, known_at: record.map_or(Epoch(0), |it| it.epoch) }
    }

    /// One of them that a start without an accepted loss would take keys from.
    pub(super) fn lost(&self, events: &[Event]) -> Option<PartitionId> {
        let is_hit = |id| events.iter().any(|event| event.may_damage(id));
        self.all.iter().copied().rfind(|id| is_hit(*id) || self.with_gap.contains(id))
    }

    /// Takes the damaged replicas whose loss only a founded ring can judge out of `found`.
    pub(super) fn await_ring(
        &self,
        (me, ring): (NodeId, &Ring),
        (found, loaded): (&mut Recovered, &Loaded),
        events: &[Event],
    ) -> BTreeMap<PartitionId, RecoveredPartition> {
        let is_ring_file = |event: &Event| {
            let Event::Damaged { file, .. } = event else { return false };
            matches!(file, FileId::Snapshot { partition: PartitionId::RING_COPY, .. })
        };
        let has_lost_ring = ring.epoch() == Epoch(0) && events.iter().any(is_ring_file);
        let waits = |id: PartitionId, own: &RecoveredPartition| {
            // A deleted replica looks like one that has lost all, but must not lead term 1 again.
            let is_blank = id != PartitionId::RING && !own.was_used();
            let may_be_deleted = has_lost_ring && is_blank && ring.holds_alone(me, id);
            // A replica that is built has no holes.
            may_be_deleted || (self.all.contains(&id) && !loaded.consensus.contains_key(&id))
        };
        found.partitions.extract_if(.., |id, own| own.damaged && waits(*id, own)).collect()
    }
}
