//! **`NothingLost`**: a synced record lives, unless a command that held it removed it, or R5 to R7
//! did. Faults that take its last disk excuse it.
//!
//! A dot in `seen` without its record spreads as a removal. So no replica may ever have such a dot
//! without one of these reasons, whatever has happened to its disk. And no two records have one dot
//! (R1).
//!
//! Finds: `ActorIsNodeNumber`, `ActorOutlivesRestart`, `RemovedByName`, `BatchClosesGap`,
//! `MissingIsRemoved`, `SeenTakenAtStart`, `SeenTakenFromEnd`, `OldPieceTaken`,
//! `SourceRestartIgnored`, `SalvageKeepsSeen`.

use driftless_core::NodeId;
use driftless_core::dots::Dot;

use super::ledger::Kept;
use super::partition::Partition;
use super::replica::State;
use crate::check::cluster_view::Violations;
use crate::coverage::excuse::Excuse;

/// The name in violations.
pub(crate) const NAME: &str = "NothingLost";

/// Checks the new state of a replica.
pub(super) fn check(partition: &mut Partition, node: NodeId, new: &State, found: &mut Violations) {
    let before = partition.replica(node).now();
    let dropped = before.beyond(new).filter(|dot| partition.ledger.is_living(*dot));
    let passed = partition.ledger.living().filter(|dot| new.has_removed(*dot));
    for dot in dropped.chain(passed).collect::<Vec<_>>() {
        let ledger = &partition.ledger;
        if ledger.is_living(dot) && ledger.get(dot).is_some_and(|it| !ledger.is_outranked(it)) {
            let who = partition.who(node);
            let what = partition.describe(dot);
            found.report(NAME, || format!("{who}: has removed {what}, without a reason"));
        }
        partition.ledger.release(dot);
    }
}

/// Checks what a node has recovered against what its disk had.
pub(super) fn recovered(partition: &Partition, node: NodeId, new: &State, found: &mut Violations) {
    let disk = partition.replica(node).on_disk();
    let ledger = &partition.ledger;
    // A salvage forgets `seen` (R17), and reads entries behind a gap, which may remove records.
    let has_read_on = new.seen.is_empty() && new.last > disk.last;
    let is_outranked = |dot| ledger.get(dot).is_some_and(|it| ledger.is_outranked(it));
    let is_removed = |dot| has_read_on && (!ledger.is_living(dot) || is_outranked(dot));
    if let Some(dot) = disk.beyond(new).find(|dot| !new.knows(*dot) && !is_removed(*dot)) {
        let who = partition.who(node);
        let what = partition.describe(dot);
        found.report(NAME, || format!("{who}: had synced {what}, and lacks it after a start"));
    }
}

/// Checks the state at which the target has converged.
pub(super) fn at_end(partition: &Partition, end: &State, found: &mut Violations) {
    let ledger = &partition.ledger;
    let missing = ledger.living().filter(|dot| !end.holds(*dot)).filter_map(|it| ledger.get(it));
    for lost in missing.filter(|it| it.itself != Kept::NotYet && !ledger.is_outranked(it)) {
        if !Excuse::ReplicaGone.count_if(lost.itself == Kept::Excused) {
            return found
                .report(NAME, || format!("partition {}: the target lacks {lost}", partition.id.0));
        }
    }
}

/// A replica has written a second record with a dot.
pub(super) fn report_repeated(
    partition: &Partition,
    node: NodeId,
    dot: Dot,
    found: &mut Violations,
) {
    let who = partition.who(node);
    let what = partition.describe(dot);
    found.report(NAME, || format!("{who}: repeats the dot of {what}"));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::eventual::fixture::Fixture;

    #[test]
    fn records_may_go_by_a_command_or_a_floor() {
        let mut fixture = Fixture::new(2);
        let first = fixture.set(1, "a", "1");
        let member = fixture.add_member(2, "s", "m");
        fixture.merge_all();
        fixture.remove(1, member);
        fixture.set(2, "a", "2");
        fixture.drop_record(2, first);
        fixture.merge_all();
        fixture.end();
        fixture.clean();
    }

    #[test]
    fn a_dot_that_is_seen_without_its_record_is_found() {
        let mut fixture = Fixture::new(2);
        let member = fixture.add_member(1, "s", "m");
        fixture.drop_record(2, member);
        fixture.violates(NAME);
    }

    #[test]
    fn a_repeated_dot_is_found() {
        let mut fixture = Fixture::new(1);
        fixture.set(1, "a", "1");
        fixture.model(1).sequence = 0;
        fixture.set(1, "b", "1");
        fixture.violates(NAME);
    }

    #[test]
    fn a_synced_record_may_be_lost_only_with_its_last_disk() {
        for wiped in [true, false] {
            let mut fixture = Fixture::new(2);
            fixture.set(1, "a", "1");
            fixture.sync(1);
            fixture.restart_empty(1, wiped);
            fixture.end();
            if wiped { fixture.clean() } else { fixture.violates(NAME) }
        }
    }

    #[test]
    fn a_record_that_never_reaches_the_target_is_found() {
        let mut fixture = Fixture::new(2);
        fixture.set(2, "a", "1");
        fixture.sync(2);
        fixture.end_with(&[1]);
        fixture.violates(NAME);
    }
}
