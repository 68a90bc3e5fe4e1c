//! **`NoResurrection`**: no replica holds a record again that it has removed, and in the end none
//! does. A start may undo removals that were not synced, and a fault those that it takes with their
//! last disk.
//!
//! Only `seen` remembers a removal. So the dot of a removed record has to be there (R3), and a
//! record whose dot is there is never taken (R2).
//!
//! Finds: `MissingIsNew`, `RemovalForgotten`.

use driftless_core::NodeId;

use super::ledger::Kept;
use super::partition::Partition;
use super::replica::State;
use crate::check::cluster_view::Violations;
use crate::coverage::excuse::Excuse;

/// The name in violations.
pub(crate) const NAME: &str = "NoResurrection";

/// Checks the new state of a replica.
pub(super) fn check(partition: &Partition, node: NodeId, new: &State, found: &mut Violations) {
    let replica = partition.replica(node);
    let before = replica.now();
    let is_back = |dot: &_| before.seen.contains(*dot) || replica.has_dropped(*dot);
    if let Some(dot) = new.beyond(before).find(is_back) {
        let who = partition.who(node);
        let what = partition.describe(dot);
        found.report(NAME, || format!("{who}: had removed {what}, and holds it again"));
    }
    if let Some(dot) = before.unknown_to(new) {
        let who = partition.who(node);
        let what = partition.describe(dot);
        found.report(NAME, || format!("{who}: has removed {what}, and has forgotten its dot"));
    }
}

/// Checks the state at which the target has converged.
pub(super) fn at_end(partition: &Partition, end: &State, found: &mut Violations) {
    let mut records = end.dots.iter().filter_map(|dot| partition.ledger.get(*dot));
    let is_excused = |removal| Excuse::ReplicaGone.count_if(removal == Kept::Excused);
    if let Some(back) = records.find(|it| it.removal != Kept::NotYet && !is_excused(it.removal)) {
        let id = partition.id.0;
        found
            .report(NAME, || format!("partition {id}: the target holds {back}, which was removed"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::eventual::fixture::Fixture;

    fn with_removed_member() -> (Fixture, driftless_core::dots::Dot) {
        let mut fixture = Fixture::new(2);
        let member = fixture.add_member(1, "s", "m");
        fixture.merge_all();
        fixture.remove(1, member);
        (fixture, member)
    }

    #[test]
    fn a_record_that_is_taken_again_is_found() {
        let (mut fixture, member) = with_removed_member();
        fixture.clean();
        fixture.take_record(1, member);
        fixture.violates(NAME);
    }

    #[test]
    fn a_start_undoes_only_removals_that_were_not_synced() {
        for synced in [false, true] {
            let (mut fixture, member) = with_removed_member();
            if synced {
                fixture.sync(1);
            }
            fixture.model(1).dots.insert(member);
            fixture.restart(1);
            if synced { fixture.violates(NAME) } else { fixture.clean() }
        }
    }

    #[test]
    fn a_removal_that_never_reaches_the_target_is_found() {
        let (mut fixture, _) = with_removed_member();
        fixture.sync(1);
        fixture.end_with(&[2]);
        fixture.violates(NAME);
    }
}
