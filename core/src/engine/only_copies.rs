//! The replicas that a start without its last ring must not give up.
//!
//! Such a start has the ring of the founders, or an old one from a peer. Neither shows what has
//! become an only copy since.

use alloc::collections::{BTreeMap, BTreeSet};

use crate::engine::loading::Loaded;
use crate::engine::ring::record;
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
    /// The same among the only copies that a stored ring shows. The entries before the gap may
    /// name other voters, but those are gone.
    shown_with_gap: BTreeSet<PartitionId>,
    /// The last epoch in which this node has had an only copy, or 0.
    pub(super) known_at: Epoch,
}

impl OnlyCopies {
    /// Leaves out the only copies that `ring` shows. The engine begins with that ring.
    pub(super) fn of(me: NodeId, ring: &Ring, wal: &WalRecovery) -> Self {
        let known_at = wal.ring_term().map_or(Epoch(0), record::only_copy_at);
        let is_outdated = ring.epoch() < known_at;
        // Damage may have destroyed that record too.
        let is_sole_founder = ring.holds_alone(me, PartitionId::RING);
        let has_one_copy = is_sole_founder || ring.settings().factor == Some(1);
        let began_alone = ring.epoch() == Epoch(0) && has_one_copy;
        let may_be_only = |id| is_outdated || (began_alone && !ring.holds(me, id));
        let unshown = wal.partitions().filter(|id| id.has_keys() && !ring.holds_alone(me, *id));
        let all: BTreeSet<_> = unshown.filter(|id| may_be_only(*id)).collect();
        let with_gap = all.intersection(wal.with_gaps()).copied().collect();
        let is_shown = |id| ring.epoch() > Epoch(0) && ring.has(id) && ring.holds_alone(me, id);
        let gaps = wal.with_gaps().iter().copied();
        let shown_with_gap = gaps.filter(|id| id.has_keys() && is_shown(*id)).collect();
        Self { all, with_gap, shown_with_gap, known_at }
    }

    /// An only copy that would lose keys in a start without `accept_loss`.
    pub(super) fn lost(&self, found: &Recovered, events: &[Event]) -> Option<PartitionId> {
        let is_hit = |id| events.iter().any(|event| event.may_damage(id));
        let lost = self.all.iter().copied().filter(|id| is_hit(*id) || self.with_gap.contains(id));
        let is_damaged = |id: &_| found.partitions.get(id).is_some_and(|own| own.damaged);
        let lost = lost.chain(self.shown_with_gap.iter().copied().filter(is_damaged));
        // An unused replica has probably moved away, so the error names a used one.
        lost.max_by_key(|id| found.partitions.get(id).is_some_and(RecoveredPartition::was_used))
    }

    /// Takes the damaged replicas whose loss only a newer ring can judge out of `found`.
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
            // The data of a replica that is built is no longer in `found`.
            may_be_deleted || (self.all.contains(&id) && !loaded.consensus.contains_key(&id))
        };
        found.partitions.extract_if(.., |id, own| own.damaged && waits(*id, own)).collect()
    }
}
