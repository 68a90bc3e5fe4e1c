//! **`NoResurrection`**, for deadlines: a value or slot that has expired at a replica does not
//! outlast its deadline there, unless someone has extended the key (R21).
//!
//! Any later deadline, value or floor counts as an extension. The exception is one whose writer
//! had begun the key anew after the deadline, if no other replica has had the record.
//!
//! Finds: `OrphansLiveOn`.

use driftless_core::crdt::RecordContent;
use driftless_core::{NodeId, Stamp, WallTime};

use super::ledger::Written;
use super::no_resurrection::NAME;
use super::partition::Partition;
use super::replica::State;
use crate::check::cluster_view::Violations;

/// Checks the new state of a replica, whose clock shows `now`.
pub(super) fn check(
    partition: &Partition,
    (node, now): (NodeId, WallTime),
    new: &State,
    found: &mut Violations,
) {
    let ledger = &partition.ledger;
    let before = partition.replica(node).now();
    for gone in before.beyond(new).filter_map(|dot| ledger.get(dot)) {
        let Some(at) = gone.deadline().filter(|at| *at <= now) else { continue };
        let end = Stamp::at(at);
        let cell = &gone.record.element;
        let is_orphan = |it: &&Written| {
            (it.kind().is_some() && before.holds(it.dot()) && new.holds(it.dot()))
                && (cell.is_none() || *cell == it.record.element)
                && it.record.time < end
                && !is_extended(partition, (node, new), (gone, end), it)
        };
        if let Some(orphan) = ledger.rivals(gone).find(is_orphan) {
            let who = partition.who(node);
            found.report(NAME, || format!("{who}: {orphan} outlives its expiry by {gone}"));
        }
    }
}

/// Whether a replica knows a reason why a deadline no longer ends a record.
fn is_extended(
    partition: &Partition,
    (node, state): (NodeId, &State),
    (deadline, end): (&Written, Stamp),
    record: &Written,
) -> bool {
    let cell = &deadline.record.element;
    let later = || {
        partition.ledger.rivals(deadline).filter(|it| {
            (it.record.time >= deadline.record.time && it.dot() != deadline.dot())
                && (it.record.element.is_none() || it.record.element == *cell)
                && state.knows(it.dot())
        })
    };
    let mut others = partition.replicas.iter().filter(|it| it.node != node);
    let is_private = others.all(|it| !it.states().iter().any(|state| state.knows(record.dot())));
    let is_of_new_key = |it: &Written| {
        let begins = |renewal: &Written| {
            (renewal.is_renewal() && state.holds(renewal.dot()))
                && renewal.dot().actor == it.dot().actor
                && (end..it.record.time).contains(&renewal.record.time)
        };
        is_private && later().any(begins)
    };
    later().any(|it| match it.record.content {
        _ if it.is_renewal() => it.record.time <= record.record.time,
        RecordContent::Slot { .. } => false,
        // The end of a string leaves one with the time of that string.
        RecordContent::Tombstone => it.record.time > deadline.record.time,
        _ => it.is_floor() || (it.record.element == *cell && !is_of_new_key(it)),
    })
}
