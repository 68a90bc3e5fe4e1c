//! **`MatchIndexHolds`**: when a leader raises a follower's match index, the follower has the
//! leader's entries up to there on disk.
//!
//! Ongaro's thesis, section 3.5 (`matchIndex`), compared with the true logs. A follower in a newer
//! term is exempt: it may have replaced entries that it acknowledged in the older one.
//!
//! Finds: `AckBeforeDurable`, `StaleAckCounted`, `AckOwnLast`, `SyncCreditedByIndex`.

use crate::check::cluster_view::{Change, Partition, Violations};
use driftless_core::Role;

/// The name in violations.
pub(crate) const NAME: &str = "MatchIndexHolds";

/// Checks the match indexes that have changed.
pub fn check(change: &Change<'_>, partition: &Partition, found: &mut Violations) {
    let new = &change.new.state;
    if new.role != Role::Leader {
        return;
    }
    let leader = &partition.replicas[change.place];
    for (place, &(node, index)) in change.new.matched.iter().enumerate() {
        if !change.leads_newly() && leader.matched.get(place) == Some(&(node, index)) {
            continue;
        }
        let Some(follower) = partition.place(node).map(|at| &partition.replicas[at]) else {
            continue;
        };
        let asked = follower.node != change.node
            && partition.voters_of(new).has(node)
            && !follower.disk_damaged
            && !follower.state.damaged
            && follower.state.term <= new.term;
        if index.0 == 0 || !asked || partition.forgotten.covers(index) {
            continue;
        }
        let same = index <= follower.terms.before()
            || index <= leader.terms.before()
            || leader.terms.at(index).is_some_and(|term| follower.terms.at(index) == Some(term));
        if !same || follower.durable() < index {
            found.report(NAME, || {
                format!(
                    "{}: leader of term {} assumes that node {} has its entries up to {}; on disk it \
                     has entries up to {}, {}",
                    change.who(),
                    new.term.0,
                    node.0,
                    index.0,
                    follower.durable().0,
                    if same { "equal ones" } else { "different ones" }
                )
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use driftless_core::{Index, NodeId};

    use super::*;
    use crate::check::fixture::Fixture;

    fn leader_with_two_followers() -> Fixture {
        let mut fixture = Fixture::new(3);
        fixture.leads(1, 2);
        fixture.append(1, 2, b"a");
        fixture
    }

    #[test]
    fn a_match_that_is_true_is_fine() {
        let mut fixture = leader_with_two_followers();
        fixture.store(&[2], 2, b"a");
        fixture.matches(1, &[(2, 1), (3, 0)]);
        fixture.clean();
    }

    #[test]
    fn an_acknowledgement_before_the_sync_is_found() {
        let mut fixture = leader_with_two_followers();
        fixture.append(2, 2, b"a");
        fixture.matches(1, &[(2, 1), (3, 0)]);
        fixture.violates(NAME);
    }

    #[test]
    fn a_match_of_other_entries_is_found() {
        let mut fixture = leader_with_two_followers();
        fixture.store(&[3], 1, b"old");
        fixture.matches(1, &[(2, 0), (3, 1)]);
        fixture.violates(NAME);
    }

    #[test]
    fn a_follower_in_a_newer_term_is_exempt() {
        let mut fixture = leader_with_two_followers();
        fixture.change(3, |state| state.term = driftless_core::Term(9));
        fixture.replica(1).matched = vec![(NodeId(3), Index(1))];
        fixture.show(1);
        fixture.clean();
    }
}
