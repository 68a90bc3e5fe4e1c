//! **`CommittedImmutable`**: the committed entry at an index never changes, on any replica.
//!
//! Ongaro's thesis, sections 3.6.2 and 3.6.3. Figure 8 of the paper shows a violation by counting
//! replicas of an old term's entry. There are two kinds of violation. Either a replica commits
//! another entry than the known one (their bytes are compared), or it drops a committed entry. It
//! may drop one only for a late leader, from a term before the commit. Then it was not in the
//! majority that committed the entry, and gets it back.
//!
//! Finds: `OldTermCommit`, `CommitUnbounded`, `TruncateOnOverlap`, `SnapshotDropsNewer`,
//! `NoUpToDateCheck`, `QuorumIsHalf`, `UnsortedQuorum`, `StaleAckCounted`, `AckBeforeDurable`,
//! `LeaderCountsUndurable`.

use driftless_core::{Index, Term};

use crate::check::cluster_view::{Change, Committed, Partition, Violations};
use crate::check::hash;
use crate::trace::show_bytes;

/// The name in violations.
pub(crate) const NAME: &str = "CommittedImmutable";

/// Checks that a replica has committed the same entry as the one known at this index.
pub(crate) fn same(
    change: &Change<'_>,
    index: Index,
    known: &Committed,
    entry: (Term, &[u8]),
    found: &mut Violations,
) {
    let (term, bytes) = entry;
    if term != known.term {
        found.report(NAME, || {
            format!(
                "{}: index {} is committed with term {}, elsewhere with term {}",
                change.who(),
                index.0,
                term.0,
                known.term.0
            )
        });
    } else if known.hash != 0 && hash::of_bytes(bytes) != known.hash {
        found.report(NAME, || {
            let who = change.who();
            let bytes = show_bytes(bytes);
            format!("{who}: index {} is committed as {bytes}, elsewhere with other bytes", index.0)
        });
    }
}

/// Checks the entries that a replica is about to drop, from an index on. Its terms are still the
/// old ones.
pub(crate) fn given_up(
    change: &Change<'_>,
    partition: &Partition,
    from: Index,
    found: &mut Violations,
) {
    if change.new.state.damaged || change.old.damaged {
        return;
    }
    let replica = &partition.replicas[change.place];
    let term = change.new.state.term;
    let upto = partition.commit_before(Term(term.0 + 1)).min(replica.terms.last());
    let first = from.max(replica.terms.before().next());
    let lost = (first.0..=upto.0).map(Index).find(|&index| {
        replica.terms.at(index) == partition.committed(index).map(|entry| entry.term)
            && index > change.new.state.before
    });
    if let Some(index) = lost.filter(|index| !partition.forgotten.covers(*index)) {
        found.report(NAME, || {
            format!("{}: dropped the committed entry at index {}", change.who(), index.0)
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::fixture::Fixture;

    #[test]
    fn the_same_entry_committed_everywhere_is_fine() {
        let mut fixture = Fixture::with_commit(None);
        fixture.append(3, 2, b"x");
        fixture.replace(3, 1, 1, b"a");
        fixture.sync(3);
        fixture.commit(2, 1, 7);
        fixture.commit(3, 1, 7);
        fixture.clean();
    }

    #[test]
    fn another_entry_committed_at_the_index_is_found() {
        let mut fixture = Fixture::with_commit(None);
        fixture.store(&[3], 2, b"x");
        fixture.commit(3, 1, 9);
        fixture.violates(NAME);
    }

    #[test]
    fn giving_up_a_committed_entry_is_found() {
        let mut fixture = Fixture::with_commit(None);
        fixture.cut(2, 1);
        fixture.violates(NAME);
    }

    #[test]
    fn a_late_leader_may_drop_entries_that_a_later_term_has_committed() {
        for term in [1, 2] {
            let mut fixture = Fixture::new(5);
            fixture.store(&[1, 2, 3, 4], 1, b"a");
            fixture.leads(1, 2);
            fixture.store(&[1, 2, 3], 2, b"b");
            fixture.commit(1, 2, 7);
            fixture.change(4, |state| state.term = Term(term));
            fixture.cut(4, 1);
            if term < 2 { fixture.clean() } else { fixture.violates(NAME) }
        }
    }

    #[test]
    fn replacing_a_committed_entry_is_found() {
        let mut fixture = Fixture::with_commit(None);
        fixture.replace(2, 1, 2, b"b");
        fixture.violates(NAME);
    }
}
