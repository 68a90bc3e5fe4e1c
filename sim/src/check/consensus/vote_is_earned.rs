//! **`VoteIsEarned`**: a replica votes only for a candidate whose log was at least as new as its
//! own.
//!
//! Raft, section 5.4.1. `LeaderCompleteness` sees a wrong vote only if the candidate wins and lacks
//! a committed entry. This compares the true logs at each vote. The votes of damaged replicas and
//! those of unclean elections follow other rules.
//!
//! Finds: `NoUpToDateCheck`.

use std::collections::BTreeMap;

use driftless_core::{Index, NodeId, PartitionId, Term};

use crate::check::cluster_view::{Change, Replica, Violations};

/// The name in violations.
pub(crate) const NAME: &str = "VoteIsEarned";

/// The term and index of the last entry of a log. The greater end belongs to the newer log.
type End = (Term, Index);

/// The log with which each candidate has stood.
#[derive(Debug, Default)]
pub(crate) struct VoteIsEarned(BTreeMap<(PartitionId, Term, NodeId), End>);

impl VoteIsEarned {
    /// Checks a replica after a turn. `before` is that replica as it was before the turn.
    pub(crate) fn check(&mut self, change: &Change<'_>, before: &Replica, found: &mut Violations) {
        let old = &change.old;
        let new = &change.new.state;
        let is_new = !change.fresh && (old.term != new.term || old.vote != new.vote);
        let Some(candidate) = new.vote.filter(|_| is_new) else { return };
        if candidate == change.node {
            // A crash may have undone an earlier campaign in this term, before anybody heard of it.
            self.0.remove(&(new.partition, new.term, candidate));
        }
        let Some(old_term) = before.terms.at(old.last) else { return };
        let old_end = (old_term, old.last);
        // The same turn may have changed the log, before the vote or after it.
        let new_end = change.new.log.entry(new.last).map_or(old_end, |it| (it.0, new.last));
        if candidate == change.node {
            self.0.insert((new.partition, new.term, candidate), old_end.max(new_end));
            return;
        }
        let Some(&theirs) = self.0.get(&(new.partition, new.term, candidate)) else { return };
        let own = old_end.min(new_end);
        if theirs < own && !old.damaged && !new.term.is_unclean() {
            found.report(NAME, || {
                format!(
                    "{}: votes in term {} for node {}, whose log ends with entry {} of term {}; \
                     its own ends with entry {} of term {}",
                    change.who(),
                    new.term.0,
                    candidate.0,
                    theirs.1.0,
                    theirs.0.0,
                    own.1.0,
                    own.0.0
                )
            });
        }
    }
}
