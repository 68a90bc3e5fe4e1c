//! **`StateMachineSafety`**: no two replicas apply different entries at the same index.
//!
//! Ongaro's thesis, section 3.6.3 and figure 3.2. Each entry that a replica applies must be the
//! committed one at that index.
//!
//! Other checkers always come first: `CommittedImmutable` and `AppliedMonotonic` check the commit
//! index of a replica in the same turn. This one is kept as a second opinion, since it looks only
//! at what was applied.
//!
//! Finds: `CommitUnbounded`, `OldTermCommit`, `QuorumIsHalf` and whatever `CommittedImmutable`
//! finds, but only once a wrong entry is applied.

use driftless_core::Index;

use crate::check::cluster_view::{Change, Partition, Violations};

/// The name in violations.
pub(crate) const NAME: &str = "StateMachineSafety";

/// Checks the entries that a replica has applied in this turn.
pub fn check(change: &Change<'_>, partition: &Partition, found: &mut Violations) {
    let new = &change.new.state;
    let from = if change.fresh { Index(0) } else { change.old.applied };
    for index in (from.max(new.before).0 + 1..=new.applied.0).map(Index) {
        let Some(committed) = partition.committed(index) else {
            found.report(NAME, || {
                format!("{}: applied index {}, which is not committed", change.who(), index.0)
            });
            return;
        };
        let Some((term, _)) = change.new.log.entry(index) else { continue };
        if term != committed.term {
            found.report(NAME, || {
                format!(
                    "{}: applied an entry of term {} at index {}; the committed one has term {}",
                    change.who(),
                    term.0,
                    index.0,
                    committed.term.0
                )
            });
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use driftless_core::Index;

    use super::*;
    use crate::check::fixture::Fixture;

    #[test]
    fn applying_what_is_committed_is_fine() {
        let mut fixture = Fixture::with_commit(None);
        fixture.commit(2, 1, 7);
        fixture.clean();
    }

    #[test]
    fn applying_another_entry_is_found() {
        let mut fixture = Fixture::with_commit(None);
        fixture.append(3, 2, b"b");
        fixture.commit(3, 1, 8);
        fixture.violates(NAME);
    }

    #[test]
    fn applying_what_is_not_committed_is_found() {
        let mut fixture = Fixture::new(3);
        fixture.append(1, 1, b"a");
        fixture.change(1, |state| state.applied = Index(1));
        fixture.violates(NAME);
    }
}
