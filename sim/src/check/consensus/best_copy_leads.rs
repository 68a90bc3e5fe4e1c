//! **`BestCopyLeads`**: the winner of an unclean election holds every committed entry that any
//! readable copy still holds, on a node that runs or not. And the intact replicas were no majority.
//!
//! If the winner lacks other committed entries, their loss is accepted. The checkers forget them,
//! and void the earlier replies of that partition. Otherwise they excuse nothing.
//!
//! Finds: `UncleanByMajority`, `UncleanElectsAnyCopy`, `UncleanWithoutNeed`.

use driftless_core::Index;

use crate::check::cluster_view::{Change, Partition, Replica, Violations};
use crate::check::term_start_kept::TermStart;

/// The name in violations.
pub(crate) const NAME: &str = "BestCopyLeads";

/// Checks a replica that has just begun to lead.
pub fn check(change: &Change<'_>, partition: &mut Partition, found: &mut Violations) {
    if !change.new.state.term.is_unclean() {
        return;
    }
    let kept = committed_part(&partition.replicas[change.place], partition);
    // The state of a stopped node does not show what a fault has done to its disk.
    let mut copies = partition.replicas.iter().filter(|it| it.up || !it.disk_damaged);
    if let Some(better) = copies.find(|it| committed_part(it, partition) > kept) {
        let node = better.node.0;
        let held = committed_part(better, partition).0;
        found.report(NAME, || {
            format!(
                "{}: leads with {} entries, though node {node} has {held}",
                change.who(),
                kept.0
            )
        });
    }
    // A disk that has missed a boot of its node cannot know that this boot has promised nothing.
    let is_old_copy = |it: &Replica| it.log_times.is_earlier_disk && it.state.damaged;
    let intact = partition.nodes_where(|it| !it.disk_damaged && !is_old_copy(it));
    if partition.voters_of(&change.new.state).is_quorum(intact) && !change.old.damaged {
        found.report(NAME, || format!("{}: accepts a loss beside a majority", change.who()));
    }
    if kept < partition.commit() {
        partition.committed.truncate(kept.0 as usize);
        partition.committed_in.retain(|(first, _)| *first <= kept);
        partition.replicas.iter_mut().for_each(|it| it.damaged_at = it.damaged_at.min(kept));
        partition.voters = change.new.state.voters;
        partition.term_start = TermStart::default();
        found.expect_lost_writes();
    }
}

/// The last committed entry that a replica holds.
fn committed_part(replica: &Replica, partition: &Partition) -> Index {
    let terms = &replica.terms;
    let last = if replica.up { terms.last() } else { replica.promised() };
    let is_committed = |index: &Index| {
        *index <= terms.before()
            || terms.at(*index) == partition.committed(*index).map(|it| it.term)
    };
    (1..=last.min(partition.commit()).0).rev().map(Index).find(is_committed).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use driftless_core::{NodeId, Term};

    use super::*;
    use crate::check::fixture::Fixture;

    /// Nodes 1 and 2 have committed an entry. Then these nodes lose their disks, and one leads.
    fn unclean_election(lost: &[u32], winner: u32) -> Fixture {
        let mut fixture = Fixture::with_commit(Some(1));
        for node in lost.iter().copied().map(NodeId) {
            fixture.checkers.crashed(node);
            fixture.checkers.disk_damaged(node);
        }
        fixture.leads(winner, Term(1).next_generation().0);
        fixture
    }

    #[test]
    fn the_best_copy_may_lead_though_it_lacks_a_write() {
        unclean_election(&[1, 3], 2).clean();
        unclean_election(&[1, 2], 3).clean();
    }

    #[test]
    fn a_write_that_a_surviving_copy_holds_must_stay() {
        unclean_election(&[1], 3).violates(NAME);
    }

    #[test]
    fn an_intact_majority_must_elect_as_usual() {
        unclean_election(&[3], 2).violates(NAME);
    }
}
