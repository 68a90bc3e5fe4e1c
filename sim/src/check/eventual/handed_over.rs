//! **`HandedOver`**: a replica is deleted only when each node of its target has its records and its
//! removals on disk (R16). After the faults, no node outside the target has a replica; `world`
//! checks that itself.
//!
//! Finds: `LeavesAtOnce`, `ReceiptBeforeSync`, `ReceiptOfAnyEpoch`, `ReceiptBySeen`,
//! `ReceiptOutlivesWrite`.

use driftless_core::NodeId;

use super::partition::Partition;
use super::replica::RowState;
use crate::check::cluster_view::Violations;
use crate::coverage::excuse::Excuse;

/// The name in violations.
pub(crate) const NAME: &str = "HandedOver";

/// A node deletes its replica, and its ring has this row.
pub(super) fn check(partition: &Partition, node: NodeId, row: RowState, found: &mut Violations) {
    let states = partition.replica(node).states();
    let leaver = partition.replica(node).now();
    // A receipt is for the last entry, so none is older than that.
    let same =
        states.iter().rev().take_while(|it| (it.actor, it.last) == (leaver.actor, leaver.last));
    let since = same.last().unwrap_or(leaver).since;
    for heir in partition.replicas.iter().filter(|replica| row.target.has(replica.node)) {
        let has_moved_on = heir.handed_over.is_some_and(|(_, epoch)| epoch > row.epoch);
        let disk = heir.on_disk();
        let lacks = leaver.unknown_to(disk).map(|dot| ("lacks", dot));
        if let Some((verb, dot)) = lacks.or_else(|| Some(("keeps", disk.removed_by(leaver)?)))
            && !Excuse::ReplicaGone.count_if(has_moved_on)
            && !heir.is_excused_since(since)
        {
            let who = partition.who(node);
            let what = partition.describe(dot);
            let heir = heir.node.0;
            found.report(NAME, || {
                format!("{who}: is deleted; the disk of node {heir} {verb} {what}")
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::eventual::fixture::Fixture;

    #[test]
    fn a_replica_may_go_once_the_target_has_synced_its_records() {
        for synced in [true, false] {
            let mut fixture = Fixture::new(2);
            fixture.move_to(&[2]);
            fixture.set(1, "a", "1");
            fixture.merge(2, 1);
            if synced {
                fixture.sync(2);
            }
            fixture.hand_over(1);
            if synced { fixture.clean() } else { fixture.violates(NAME) }
        }
    }

    #[test]
    fn a_removal_that_is_not_handed_over_is_found() {
        let mut fixture = Fixture::new(2);
        let member = fixture.add_member(1, "s", "m");
        fixture.merge_all();
        fixture.move_to(&[2]);
        fixture.remove(1, member);
        fixture.hand_over(1);
        fixture.violates(NAME);
    }
}
