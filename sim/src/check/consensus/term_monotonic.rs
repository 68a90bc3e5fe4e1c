//! **`TermMonotonic`**: a replica's term never goes back, and it votes at most once in a term.
//!
//! Ongaro's thesis, section 3.4 (current term and vote are persistent state) and figure 3.1. Within
//! a boot, the check compares consecutive turns. After a restart, the term and vote known to be
//! durable must be there again: see `PromiseIsDurable`.
//!
//! Finds: `StepDownClearsVote`, and `TermNotDurable` once a leader restarts, or a voter whose
//! durable vote was seen.

use crate::check::cluster_view::{Change, Replica, Violations};

/// The name in violations.
pub(crate) const NAME: &str = "TermMonotonic";

/// Compares a replica before and after a turn, or before and after a restart.
pub fn check(change: &Change<'_>, replica: &Replica, found: &mut Violations) {
    let new = &change.new.state;
    let (term, vote) = if change.fresh {
        if replica.disk_damaged {
            return;
        }
        replica.proven
    } else {
        (change.old.term, change.old.vote)
    };
    if new.term < term {
        found.report(NAME, || {
            let restarted = if change.fresh { " over a restart" } else { "" };
            format!("{}: term went from {} to {}{restarted}", change.who(), term.0, new.term.0)
        });
    } else if new.term == term && vote.is_some() && new.vote != vote {
        found.report(NAME, || {
            format!(
                "{}: vote in term {} went from {:?} to {:?}",
                change.who(),
                term.0,
                vote,
                new.vote
            )
        });
    }
}

#[cfg(test)]
mod tests {
    use driftless_core::{NodeId, Term};

    use super::*;
    use crate::check::fixture::Fixture;

    #[test]
    fn terms_rise_and_votes_are_given_once_a_term() {
        let mut fixture = Fixture::new(3);
        fixture.change(1, |state| {
            state.term = Term(3);
            state.vote = None;
        });
        fixture.change(1, |state| state.vote = Some(NodeId(2)));
        fixture.change(1, |state| {
            state.term = Term(4);
            state.vote = Some(NodeId(3));
        });
        // Unsynced state may be forgotten.
        fixture.crash(1);
        fixture.replica(1).state.term = Term(3);
        fixture.recover(1);
        fixture.clean();
    }

    #[test]
    fn a_term_that_goes_back_is_found() {
        let mut fixture = Fixture::new(3);
        fixture.change(1, |state| state.term = Term(3));
        fixture.change(1, |state| state.term = Term(2));
        fixture.violates(NAME);
    }

    #[test]
    fn a_vote_taken_back_is_found() {
        let mut fixture = Fixture::new(3);
        fixture.change(1, |state| {
            state.term = Term(3);
            state.vote = Some(NodeId(2));
        });
        fixture.change(1, |state| state.vote = None);
        fixture.violates(NAME);
    }

    #[test]
    fn a_leader_that_forgets_its_term_is_found() {
        let mut fixture = Fixture::new(3);
        fixture.leads(1, 5);
        fixture.crash(1);
        fixture.replica(1).state.term = Term(4);
        fixture.replica(1).state.vote = None;
        fixture.recover(1);
        fixture.violates(NAME);
    }
}
