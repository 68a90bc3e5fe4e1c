//! **`EvictsByPolicy`**, for eventual keys (R18): only a node with a memory limit evicts, never
//! under `noeviction`, and under a `volatile` policy only keys with a deadline at its replica.
//!
//! For `Sums`, an evicted counter may lack the increments that its tombstone buries.
//!
//! Finds: `PermanentEventualKeyEvicted`.

use driftless_core::dots::Dot;
use driftless_core::headroom::{Occupancy, Policy};
use driftless_core::{NodeId, WallTime};

use super::ledger::{Place, Written};
use super::partition::Partition;
use super::shown::Shown;
use crate::check::cluster_view::Violations;
use crate::check::evicts_by_policy::NAME;
use crate::coverage::excuse::Excuse;

/// A replica has evicted a key by this tombstone, in the turn that has made its last state.
pub(super) fn check(
    partition: &mut Partition,
    (node, headroom): (NodeId, Option<Occupancy>),
    dot: Dot,
    found: &mut Violations,
) {
    let tombstone = partition.ledger.get(dot).expect("its batch is in the ledger");
    let policy = headroom.map_or(Policy::NoEviction, |headroom| headroom.policy);
    if policy == Policy::NoEviction
        || policy.is_volatile() && was_permanent(partition, node, tombstone)
    {
        let who = partition.who(node);
        found.report(NAME, || {
            format!("{who}: evicts against the policy {policy:?}, by {tombstone}")
        });
    }
    partition.evicted.insert(Place::of(&tombstone.record));
}

/// Whether the key of a tombstone surely had no deadline.
fn was_permanent(partition: &Partition, node: NodeId, tombstone: &Written) -> bool {
    let replica = partition.replica(node);
    let [.., before, after] = replica.states() else { return false };
    let records = || partition.ledger.at(&Place::of(&tombstone.record));
    let has_deadline = |it: &&Written| it.deadline().is_some();
    // Commands and batches of the same turn may have changed the key first.
    let is_new = |it: &Written| {
        it.dot() != tombstone.dot() && after.knows(it.dot()) && !before.knows(it.dot())
    };
    if replica.unsure_at >= Some(before.since) || records().any(is_new) {
        let may_expire = records().filter(has_deadline).any(|it| !before.has_removed(it.dot()));
        return !Excuse::KeyInFlux.count_if(may_expire);
    }
    let held = records().filter(|it| before.holds(it.dot())).collect();
    Shown::of_records(held, WallTime(0)).is_some_and(|shown| shown.deadline.is_none())
}
