//! **`LeaderCompleteness`**: a leader holds every entry that was committed in an earlier term.
//!
//! Ongaro's thesis, section 3.6.3 and figure 3.2. The check runs when a replica begins to lead. An
//! entry counts as committed in the term of the first replica that knew of the commit. A leader of
//! an older term may come late, if its last vote was delayed. It need not hold the entry.
//!
//! Finds: `NoUpToDateCheck`, `OldTermCommit`, `AckBeforeDurable`, `LeaderCountsUndurable`,
//! `QuorumIsHalf`, `UnsortedQuorum`, `StaleAckCounted`, `AckOwnLast`, `DamageIsTorn`,
//! `DamagedVotes`.

use driftless_core::Index;

use crate::check::cluster_view::{Change, Partition, Violations};

/// The name in violations.
pub(crate) const NAME: &str = "LeaderCompleteness";

/// Checks a replica that has just begun to lead.
pub fn check(change: &Change<'_>, partition: &Partition, found: &mut Violations) {
    if !change.leads_newly() {
        return;
    }
    let new = &change.new.state;
    let upto = partition.commit_before(new.term);
    let terms = &partition.replicas[change.place].terms;
    if terms.last() < upto {
        found.report(NAME, || {
            format!(
                "{}: leads in term {} with entries up to {}, though {} are committed",
                change.who(),
                new.term.0,
                terms.last().0,
                upto.0
            )
        });
        return;
    }
    // By `LogMatching`, logs with equal terms at one index agree on everything before it. So
    // comparing the last entry is enough.
    let committed = partition.committed(upto).map(|entry| entry.term);
    let own = terms.at(upto);
    if upto > terms.before() && own != committed {
        let first = (terms.before().0 + 1..=upto.0)
            .map(Index)
            .find(|&index| terms.at(index) != partition.committed(index).map(|entry| entry.term));
        found.report(NAME, || {
            let index = first.unwrap_or(upto);
            format!(
                "{}: leads in term {} with an entry of term {} at index {}; the committed one has term {}",
                change.who(),
                new.term.0,
terms.at(index).unwrap_or_default().0,
index.0,
partition.committed(index).map_or(0, |entry| entry.term.0)
            )
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::fixture::Fixture;

    #[test]
    fn a_leader_with_all_entries_is_fine() {
        let mut fixture = Fixture::with_commit(Some(1));
        fixture.leads(2, 2);
        fixture.clean();
    }

    #[test]
    fn a_leader_with_too_few_entries_is_found() {
        let mut fixture = Fixture::with_commit(Some(1));
        fixture.leads(3, 2);
        fixture.violates(NAME);
    }

    #[test]
    fn a_leader_with_other_entries_is_found() {
        let mut fixture = Fixture::with_commit(Some(1));
        fixture.append(3, 2, b"b");
        fixture.leads(3, 3);
        fixture.violates(NAME);
    }

    #[test]
    fn a_leader_of_an_older_term_may_come_late() {
        let mut fixture = Fixture::new(3);
        fixture.leads(1, 5);
        fixture.store(&[1, 2], 5, b"a");
        fixture.commit(1, 1, 7);
        fixture.leads(3, 4);
        fixture.clean();
    }
}
