//! **`LearnerNotAhead`**: a learner has entries of a term only if one of them is committed.
//!
//! Otherwise it can block elections, as `raft/membership.rs` of the core explains. That takes two
//! failed leaders during one move, so `Liveness` would hardly ever see it.
//!
//! Finds: `LearnerGetsNewTerm`.

use driftless_core::Role;

use crate::check::cluster_view::{Change, Partition, Violations};

/// The name in violations.
pub(crate) const NAME: &str = "LearnerNotAhead";

/// Checks a replica after a turn.
pub fn check(change: &Change<'_>, partition: &Partition, found: &mut Violations) {
    let new = &change.new.state;
    // The best copy wins an unclean election, also that of a learner. All voters have agreed.
    let has_won = new.role == Role::Leader && new.term.is_unclean();
    if change.fresh || !partition.moves || new.voters.has(change.node) || has_won {
        return;
    }
    let committed = partition.committed(partition.commit()).map(|entry| entry.term);
    if let Some((term, _)) = change.new.log.entry(new.last)
        && Some(term) > committed
    {
        found.report(NAME, || {
            format!("{}: has an entry of term {}, which has no commit", change.who(), term.0)
        });
    }
}
