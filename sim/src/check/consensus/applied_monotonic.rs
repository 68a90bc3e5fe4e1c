//! **`AppliedMonotonic`**: within one boot of a process, a replica's commit index, applied index
//! and log time never go back. Also, before <= applied <= commit <= last and durable <= last.
//!
//! Ongaro's thesis, figure 3.1: commit index and last applied index increase monotonically. The
//! stamps are the hybrid logical clocks of Kulkarni et al. (OPODIS 2014), which never decrease
//! along a log.
//!
//! Finds: `CommitUnbounded` (commit beyond the last entry), `StampGoesBack`, `SnapshotDropsNewer`,
//! `TruncateOnOverlap`.

use driftless_core::Index;

use crate::check::cluster_view::{Change, Violations};

/// The name in violations.
pub(crate) const NAME: &str = "AppliedMonotonic";

/// Compares a replica before and after a turn.
pub fn check(change: &Change<'_>, found: &mut Violations) {
    let new = &change.new.state;
    let mut ordered = |what: &str, lower: Index, upper: Index| {
        if lower > upper {
            found.report(NAME, move || {
                format!("{}: {what}: {} > {}", change.who(), lower.0, upper.0)
            });
        }
    };
    ordered("applied is beyond commit", new.applied, new.commit);
    ordered("commit is beyond the last entry", new.commit, new.last);
    ordered("durable is beyond the last entry", new.durable, new.last);
    ordered("the log is cut beyond what is committed", new.before, new.commit);
    if change.fresh {
        return;
    }
    let old = &change.old;
    back(change, "commit", old.commit, new.commit, found);
    back(change, "applied", old.applied, new.applied, found);
    back(change, "the start of the log", old.before, new.before, found);
    back(change, "the time of the log", Index(old.stamp_ms), Index(new.stamp_ms), found);
}

fn back(change: &Change<'_>, what: &str, old: Index, new: Index, found: &mut Violations) {
    if new < old {
        found.report(NAME, move || {
            format!("{}: {what} went from {} to {}", change.who(), old.0, new.0)
        });
    }
}

#[cfg(test)]
mod tests {
    use driftless_core::Index;

    use super::*;
    use crate::check::fixture::Fixture;

    #[test]
    fn a_replica_that_goes_on_is_fine() {
        Fixture::with_commit(Some(1)).clean();
    }

    #[test]
    fn a_commit_beyond_the_log_is_found() {
        let mut fixture = Fixture::new(3);
        fixture.change(2, |state| state.commit = Index(4));
        fixture.violates(NAME);
    }

    #[test]
    fn a_stamp_that_goes_back_is_found() {
        let mut fixture = Fixture::new(3);
        fixture.change(1, |state| state.stamp_ms = 1_000);
        fixture.change(1, |state| state.stamp_ms = 999);
        fixture.violates(NAME);
    }

    #[test]
    fn a_commit_that_goes_back_is_found() {
        let mut fixture = Fixture::new(1);
        fixture.store(&[1], 1, b"a");
        fixture.commit(1, 1, 7);
        fixture.change(1, |state| {
            state.commit = Index(0);
            state.applied = Index(0);
        });
        fixture.violates(NAME);
    }
}
