//! **`CommitIsFinal`**: a leader commits only up to an entry of its own term. And once an entry is
//! known to be committed, no replica that lacks it could win an election with the current logs.
//!
//! Ongaro's thesis, section 3.6.2 and figure 3.7 (figure 8 of the paper): an entry of an old term
//! is not committed just because a majority holds it. `LeaderCompleteness` sees the harm only once
//! it is done. Replicas with a damaged disk are exempt: they neither vote nor campaign before they
//! are repaired.
//!
//! Finds: `OldTermCommit`.

use crate::check::cluster_view::{Change, Partition, Replica, Violations};
use driftless_core::{Index, Role, Term};

/// The name in violations.
pub(crate) const NAME: &str = "CommitIsFinal";

/// Checks the newest committed entry, just after it became known.
pub fn check(change: &Change<'_>, partition: &Partition, found: &mut Violations) {
    let index = partition.commit();
    let Some(term) = partition.committed(index).map(|entry| entry.term) else { return };
    let new = &change.new.state;
    if new.role == Role::Leader && term < new.term {
        found.report(NAME, || {
            let who = change.who();
            let index = index.0;
            format!(
                "{who}: leads in term {} and commits index {index} of term {}",
                new.term.0, term.0
            )
        });
    }
    if partition.forgotten.covers(index) {
        return;
    }
    let sound = |replica: &&Replica| !replica.disk_damaged && !replica.state.damaged;
    let lacks = |replica: &&Replica| {
        index > replica.terms.before() && replica.terms.at(index) != Some(term)
    };
    for candidate in partition.replicas.iter().filter(sound).filter(lacks) {
        let Some(own) = newest(candidate) else { continue };
        let votes = partition
            .nodes_where(|voter| sound(&voter) && newest(voter).is_some_and(|held| held <= own));
        let voters = partition.voters_of(&candidate.state);
        if voters.has(candidate.node) && voters.is_quorum(votes) {
            found.report(NAME, || {
                format!(
                    "{}: considers index {} (term {}) committed; node {} lacks it and could win",
                    change.who(),
                    index.0,
                    term.0,
                    candidate.node.0
                )
            });
        }
    }
}

/// Term and index of a replica's last entry, as votes compare them; `None` if a snapshot has
/// replaced it.
fn newest(replica: &Replica) -> Option<(Term, Index)> {
    let last = replica.terms.last();
    if last == Index(0) {
        return Some((Term(0), last));
    }
    replica.terms.at(last).map(|term| (term, last))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::fixture::Fixture;

    /// Figure 8: three of five replicas hold an entry of term 2. One that lacks it has an entry of
    /// term 3.
    fn figure_8() -> Fixture {
        let mut fixture = Fixture::new(5);
        fixture.store(&[1, 2, 3], 2, b"a");
        fixture.store(&[5], 3, b"b");
        fixture
    }

    #[test]
    fn an_entry_of_an_old_term_on_a_majority_is_not_final() {
        let mut fixture = figure_8();
        fixture.commit(1, 1, 7);
        fixture.violates(NAME);
    }

    #[test]
    fn a_leader_does_not_commit_entries_of_an_old_term_alone() {
        let mut fixture = Fixture::new(3);
        fixture.store(&[1, 2, 3], 2, b"a");
        fixture.leads(1, 3);
        fixture.commit(1, 1, 7);
        fixture.violates(NAME);
    }

    #[test]
    fn an_old_entry_is_final_once_one_of_the_current_term_follows() {
        let mut fixture = figure_8();
        fixture.store(&[1, 2, 3], 4, b"c");
        fixture.commit(1, 2, 7);
        fixture.clean();
    }
}
