//! The log's record of a stored ring, which outlives damage to the ring's file.
//!
//! `wal/FORMAT.md` says what its index and its term mean.

use crate::ids::{Epoch, Index, NodeId, PartitionId, Term};
use crate::ring::Ring;

/// The index and the term for the record of a ring. `only_copy_at` is from an earlier record.
pub(in crate::engine) fn encode(ring: &Ring, me: NodeId, only_copy_at: Epoch) -> (Index, Term) {
    let epoch = ring.epoch();
    let has_only_copy = ring.rows().any(|(id, _)| id.has_keys() && is_only_copy(id, me, ring));
    let is_outdated = epoch < only_copy_at;
    let term = if has_only_copy || is_outdated { epoch.max(only_copy_at).0 } else { 0 };
    (Index(epoch.0), Term(term))
}

/// The last epoch with an only copy, from the term of a record.
pub(in crate::engine) fn only_copy_at(term: Term) -> Epoch {
    Epoch(term.0)
}

/// Whether no other node can repair the replica of this one.
pub(super) fn is_only_copy(id: PartitionId, me: NodeId, ring: &Ring) -> bool {
    if ring.is_eventual(id) { ring.holds_alone(me, id) } else { ring.votes_alone(me, id) }
}
