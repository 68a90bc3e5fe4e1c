//! **`IndexIsDerived`**: at each replica, an index that has followed all changes equals one that is
//! built afresh from the keys. So do the ordered names. In a settled cluster, all indexes are
//! ready.
//!
//! [`AsModelled`](crate::check::as_modelled) compares the definitions with those of the model.
//!
//! Finds: `IndexKeepsRemovedKeys`, `IndexOutlivesFlush`, `IndexScanEndsEarly`,
//! `IndexLeavesUpdateOpen`.

use driftless_core::store::IndexState;
use driftless_core::{Engine, Keyspace, PartitionId, ReplicaView};

use crate::coverage::rare::Rare;

/// The name in violations.
pub(crate) const NAME: &str = "IndexIsDerived";

/// The turns between two audits of an empty replica.
const AUDIT_EVERY: u64 = 3;
/// An audit reads all keys, so this many of them delay the next one by a turn.
const KEYS_A_TURN: u64 = 16;

/// An engine has finished the turn with this number. Returns what is wrong, if anything.
pub(crate) fn after_turn(node: usize, engine: &Engine, turn: u64) -> Option<String> {
    let views = engine.finished().iter().filter_map(|id| engine.view(*id));
    let is_due = |view: &ReplicaView<'_>| {
        turn.is_multiple_of(AUDIT_EVERY + view.store().len(Keyspace(0)) / KEYS_A_TURN)
    };
    views.inspect(count_builds).filter(is_due).find_map(|view| audit(node, &view))
}

fn count_builds(view: &ReplicaView<'_>) {
    let mut indexes = view.store().indexes();
    Rare::IndexBuilding.count_once_if(indexes.any(|index| index.state == IndexState::Building));
}

/// Audits one replica.
pub(crate) fn audit(node: usize, view: &ReplicaView<'_>) -> Option<String> {
    let what = view.store().audit_indexes().err()?;
    Some(format!("an index differs from its keys; at {}, {what}", place(node, view.partition)))
}

/// An index of a replica that answers no query.
pub(crate) fn unready(node: usize, view: &ReplicaView<'_>) -> Option<String> {
    let index = view.store().indexes().find(|index| index.state != IndexState::Ready)?;
    let name = index.name.escape_ascii();
    let place = place(node, view.partition);
    Some(format!("an index never gets ready; at {place}, {name} is {}", index.state.name()))
}

fn place(node: usize, partition: PartitionId) -> String {
    format!("p{} of n{}", partition.0, node + 1)
}
