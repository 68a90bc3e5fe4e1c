//! What the log says about an engine's copy of the ring. That outlives damage to the copy's file.

use crate::ids::{Epoch, Index, NodeId, PartitionId, Term};
use crate::ring::Ring;

/// The record of a stored ring. It takes the place of the last entry of a snapshot.
#[derive(Clone, Copy, Debug)]
pub(in crate::engine) struct RingRecord {
    pub(in crate::engine) epoch: Epoch,
    /// Whether this node has the only copy of any partition with keys.
    pub(in crate::engine) has_only_copy: bool,
}

impl RingRecord {
    pub(in crate::engine) fn of(ring: &Ring, me: NodeId) -> Self {
        let has_only_copy = ring.rows().any(|(id, _)| id.has_keys() && is_only_copy(id, me, ring));
        Self { epoch: ring.epoch(), has_only_copy }
    }

    pub(in crate::engine) fn encode(self) -> (Index, Term) {
        (Index(self.epoch.0), Term(self.has_only_copy.into()))
    }

    pub(in crate::engine) fn decode((index, term): (Index, Term)) -> Self {
        Self { epoch: Epoch(index.0), has_only_copy: term > Term(0) }
    }
}

/// Whether no other node can repair the replica of this one.
pub(super) fn is_only_copy(id: PartitionId, me: NodeId, ring: &Ring) -> bool {
    if ring.is_eventual(id) { ring.holds_alone(me, id) } else { ring.votes_alone(me, id) }
}
