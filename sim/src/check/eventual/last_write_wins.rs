//! **`LastWriteWins`**: in the end, no value is left from before a later SET, DEL or FLUSHDB. A
//! value is excused only if a floor above it was lost, or was swept before the two could meet.
//!
//! It rests on two things that always hold. Each of these commands leaves a record, even if its key
//! is missing. And only an early sweep removes a tombstone that a peer lacks (R14).
//!
//! Finds: `NoTombstones`, `SweptUnseen`, `FloorLostWithType`.

use driftless_core::crdt::RecordContent;
use driftless_core::dots::Dot;
use driftless_core::{NodeId, Stamp};

use super::ledger::{Kept, Place, Written};
use super::partition::Partition;
use super::replica::State;
use crate::check::Moment;
use crate::check::cluster_view::Violations;
use crate::coverage::excuse::Excuse;

/// The name in violations.
pub(crate) const NAME: &str = "LastWriteWins";

/// A command that replaces a key or keyspace was sent at some moment, and is answered now.
pub(super) fn replied(partition: &Partition, place: &Place, sent: Moment, found: &mut Violations) {
    let writes = partition.writes.iter().rev().take_while(|(at, _)| *at >= sent);
    let earliest = writes.map(|(_, clock)| Stamp::at(*clock)).min();
    let is_its_own =
        |it: &Written| it.at >= sent && it.is_floor() && Some(it.record.time) >= earliest;
    if !partition.ledger.at(place).any(is_its_own) {
        let id = partition.id.0;
        let name = place.name.as_deref().unwrap_or(b"*").escape_ascii();
        found.report(NAME, || {
            format!("partition {id}: a write of \"{name}\" has left no value or tombstone")
        });
    }
}

/// A replica has removed these records in a sweep that was not early.
pub(super) fn swept(partition: &Partition, node: NodeId, removed: &[Dot], found: &mut Violations) {
    let sweeper = partition.replica(node);
    let row = sweeper.now().row;
    let records = removed.iter().filter_map(|dot| partition.ledger.get(*dot));
    for tombstone in records.filter(|it| it.record.content == RecordContent::Tombstone) {
        let mut peers =
            partition.replicas.iter().filter(|it| it.node != node && row.nodes.has(it.node));
        let unaware = peers.find(|peer| {
            let mut states = peer.states().iter().rev();
            !states.any(|it| it.knows(tombstone.dot())) && !peer.is_excused_since(tombstone.at)
        });
        if let Some(peer) = unaware
            && !sweeper.is_excused_since(found.at)
        {
            let who = partition.who(node);
            let peer = peer.node.0;
            found
                .report(NAME, || format!("{who}: sweeps {tombstone}, which node {peer} never had"));
        }
    }
}

/// Checks the state at which the target has converged: no value is left below a floor that was
/// promised to stay.
pub(super) fn at_end(partition: &Partition, end: &State, found: &mut Violations) {
    let ledger = &partition.ledger;
    let records = end.dots.iter().filter_map(|dot| ledger.get(*dot));
    let values = records.filter(|record| record.kind().is_some());
    for value in values {
        let must_win = |rival: &&Written| rival.itself == Kept::Promised && rival.buries(value);
        let Some(floor) = ledger.rivals(value).find(must_win) else { continue };
        let excuse = ledger.rivals(value).find_map(|rival| excuse(partition, value, rival));
        if let Some(excuse) = excuse {
            excuse.count();
        } else {
            let id = partition.id.0;
            found.report(NAME, || format!("partition {id}: {value} has outlived {floor}"));
        }
    }
}

/// Why a rival may have replaced the floors above a value, and yet not have removed that value.
fn excuse(partition: &Partition, value: &Written, rival: &Written) -> Option<Excuse> {
    if !rival.is_floor() || rival.record.time < value.record.time {
        return None;
    }
    if !rival.buries(value) {
        // The tombstone of an evicted string has the time of that string, but another dot.
        let is_evicted = partition.evicted.contains(&Place::of(&value.record));
        return (is_evicted && rival.kind().is_none()).then_some(Excuse::Evicted);
    }
    if rival.itself == Kept::Excused {
        return Some(Excuse::ReplicaGone);
    }
    excuse_if_swept(partition, value, rival)
}

/// Why a floor may have been swept before it met the value.
fn excuse_if_swept(partition: &Partition, value: &Written, floor: &Written) -> Option<Excuse> {
    // A slot keeps the time of the first one that it continues.
    let backdates = |it: &Written| {
        it.record.time == value.record.time && partition.backdated.contains(&it.dot())
    };
    let is_backdated = partition.ledger.rivals(value).any(backdates);
    partition.sweeps.of(floor.dot()).find_map(|(sweep, is_early)| {
        if is_early {
            Some(Excuse::EarlySweep)
        } else if is_backdated {
            Some(Excuse::ClockWentBack)
        } else {
            sweep.may_miss(partition, value.writer, value.at.min(floor.at))
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::Reply;
    use crate::check::eventual::fixture::Fixture;

    #[test]
    fn an_early_sweep_excuses_no_other_key() {
        let mut fixture = Fixture::new(2);
        for (key, early) in [("excused", true), ("judged", false)] {
            fixture.set(2, key, "old");
            let tombstone = fixture.delete(1, key);
            fixture.sync(1);
            fixture.sweep(1, Some(tombstone), early);
        }
        fixture.merge_all();
        let before = fixture.count(NAME);
        fixture.end();
        assert_eq!(fixture.count(NAME), before + 1);
    }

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
        fixture.replies(command, &Reply::Integer(0));
        fixture.clean();
        let command = fixture.sends("DEL k");
        fixture.replies(command, &Reply::Integer(0));
        fixture.violates(NAME);
    }
}
