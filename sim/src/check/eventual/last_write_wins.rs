//! **`LastWriteWins`**: in the end, no value is left from before a later SET, DEL or FLUSHDB. That
//! holds without moves, stand-ins, lost disks, early sweeps, and clocks that go far back.
//!
//! It rests on two things that always hold. Each of these commands leaves a record, even if its key
//! is missing. And only an early sweep removes a tombstone that a peer lacks (R14).
//!
//! Finds: `NoTombstones`, `SweptUnseen`.

use driftless_core::crdt::RecordContent;
use driftless_core::dots::Dot;
use driftless_core::{NodeId, Stamp};

use super::ledger::{Kept, Place, Written};
use super::partition::Partition;
use super::replica::State;
use crate::check::Moment;
use crate::check::cluster_view::Violations;

/// The name in violations.
pub const NAME: &str = "LastWriteWins";

/// A command that replaces a key or keyspace was sent at some moment, and is answered now.
pub(super) fn answered(partition: &Partition, place: &Place, sent: Moment, found: &mut Violations) {
    let writes = partition.writes.iter().rev().take_while(|(at, _)| *at >= sent);
    let earliest = writes.map(|(_, clock)| Stamp::at(*clock)).min();
    let is_its_own =
        |it: &Written| it.at >= sent && it.is_floor() && Some(it.record.time) >= earliest;
    if !partition.ledger.at(place).any(is_its_own) {
        let (id, name) = (partition.id.0, place.name.as_deref().unwrap_or(b"*").escape_ascii());
        found.report(NAME, || format!("partition {id}: a write of \"{name}\" has left no floor"));
    }
}

/// A replica has removed these records in a sweep that was not early.
pub(super) fn swept(partition: &Partition, node: NodeId, removed: &[Dot], found: &mut Violations) {
    let Some(row) = partition.sure_state(node, found.at).map(|state| state.row) else { return };
    let records = removed.iter().filter_map(|dot| partition.ledger.get(*dot));
    for tombstone in records.filter(|it| it.record.content == RecordContent::Tombstone) {
        let mut peers =
            partition.replicas.iter().filter(|it| it.node != node && row.nodes.has(it.node));
        let unaware = peers.find(|peer| {
            let mut states = peer.states().iter().rev();
            peer.unsure_at < Some(tombstone.at) && !states.any(|it| it.knows(tombstone.dot()))
        });
        if let Some(peer) = unaware {
            let (who, peer) = (partition.who(node), peer.node.0);
            found
                .report(NAME, || format!("{who}: sweeps {tombstone}, which node {peer} never had"));
        }
    }
}

/// Checks the state at which the target has converged.
pub(super) fn at_end(partition: &Partition, end: &State, found: &mut Violations) {
    let ledger = &partition.ledger;
    let records = end.dots.iter().filter_map(|dot| ledger.get(*dot));
    for left in records.filter(|it| partition.is_calm && it.kind().is_some()) {
        // R7 may remove a string before it has met all lower records.
        let has_one_type =
            ledger.rivals(left).all(|it| it.kind().is_none_or(|_| it.kind() == left.kind()));
        let wins = |it: &&Written| {
            it.itself == Kept::Promised && it.buries(left) && (has_one_type || it.kind().is_none())
        };
        if let Some(floor) = ledger.rivals(left).find(wins) {
            let id = partition.id.0;
            found.report(NAME, || format!("partition {id}: {left} has outlived {floor}"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::Reply;
    use crate::check::eventual::fixture::Fixture;

    #[test]
    fn only_an_early_sweep_lets_a_value_outlive_a_later_deletion() {
        for early in [true, false] {
            let mut fixture = Fixture::new(2);
            fixture.set(2, "k", "old");
            let tombstone = fixture.delete(1, "k");
            fixture.sync(1);
            fixture.sweep(1, Some(tombstone), early);
            fixture.merge_all();
            fixture.end();
            assert_eq!(fixture.count(NAME), if early { 0 } else { 2 });
        }
    }

    #[test]
    fn a_deletion_that_leaves_no_tombstone_is_found() {
        let mut fixture = Fixture::new(1);
        let command = fixture.sends("DEL k");
        fixture.delete(1, "k");
        fixture.answers(command, &Reply::Integer(0));
        fixture.clean();
        let command = fixture.sends("DEL k");
        fixture.answers(command, &Reply::Integer(0));
        fixture.violates(NAME);
    }
}
