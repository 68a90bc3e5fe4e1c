//! **`StateEqual`** and **`RecoveryEqual`**: replicas that have applied the same entries hold the
//! same keys. This also holds after a restart or a snapshot.
//!
//! Schneider, *Implementing fault-tolerant services using the state machine approach* (ACM
//! Computing Surveys 1990), section 2: the same commands in the same order give the same state.
//! Whenever two replicas end a turn at the same applied index, their 128-bit digests and log times
//! are compared. `RecoveryEqual` is the same check for a replica that is still applying what its
//! earlier boot had applied. The digest may not change while the applied index stays the same.
//!
//! Finds: `LastChunkLeftOut` (`RecoveryEqual`), `ExpireByOwnClock`, `RetryNotDeduplicated`
//! (deduplication state missing from a snapshot), `SnapshotDropsNewer`, `SnapshotBeforeDurable`,
//! `StampGoesBack`, `PopsByPages`, `PutOffWriteSkipped`, and any command that is not deterministic.

use crate::check::cluster_view::{Change, Partition, Violations};
use crate::check::hash;
use crate::coverage::excuse::Excuse;

/// Name of the first checker in violations.
pub(crate) const NAME: &str = "StateEqual";

/// Name of the second checker in violations.
pub(crate) const RECOVERY: &str = "RecoveryEqual";

/// Name of a check that `world` makes itself: no replica serves a key that it has found to be
/// wrong.
pub(crate) const CORRUPT: &str = "CorruptKeyServed";

/// Compares a replica's state with the known state of the same index, or records it.
pub fn check(change: &Change<'_>, partition: &mut Partition, found: &mut Violations) {
    let old = &change.old;
    let new = &change.new.state;
    if new.corrupt && !partition.corrupted {
        found.report(NAME, || format!("{}: reports wrong keys without a reason", change.who()));
    }
    if old.corrupt || new.corrupt || new.within_entry {
        return;
    }
    if partition.keeps_wrong_keys {
        Excuse::CorruptionKept.count_if(old.applied != new.applied);
        return;
    }
    let stands = !change.fresh && old.applied == new.applied && !old.within_entry;
    if stands {
        if old.digest != new.digest {
            found.report(NAME, || {
                format!("{}: state changed at index {}", change.who(), new.applied.0)
            });
        }
        return;
    }
    let replaying = new.applied <= partition.replicas[change.place].replay_until;
    let Some(known) = partition.committed_mut(new.applied) else { return };
    let digest = hash::of_digest(new.digest);
    if known.digest == 0 {
        known.digest = digest;
        known.stamp_ms = new.stamp_ms;
        return;
    }
    let name = if replaying { RECOVERY } else { NAME };
    if known.digest != digest {
        found.report(name, || {
            format!("{}: state differs from another's at index {}", change.who(), new.applied.0)
        });
    } else if known.stamp_ms != new.stamp_ms {
        let known = known.stamp_ms;
        let new = new.stamp_ms;
        found.report(name, || {
            format!("{}: time of the log is {new} ms, elsewhere {known} ms", change.who())
        });
    }
}

#[cfg(test)]
mod tests {
    use driftless_core::Index;

    use super::*;
    use crate::check::fixture::Fixture;

    #[test]
    fn equal_states_are_fine() {
        let mut fixture = Fixture::with_commit(None);
        fixture.commit(2, 1, 7);
        fixture.clean();
    }

    #[test]
    fn different_states_are_found() {
        let mut fixture = Fixture::with_commit(None);
        fixture.commit(2, 1, 78);
        fixture.violates(NAME);
    }

    #[test]
    fn a_state_that_changes_by_itself_is_found() {
        let mut fixture = Fixture::with_commit(None);
        fixture.change(1, |state| state.digest = 76);
        fixture.violates(NAME);
    }

    #[test]
    fn a_recovered_replica_must_come_to_the_same_state() {
        let mut fixture = Fixture::with_commit(None);
        for (index, digest) in [(Index(0), 0), (Index(1), 7)] {
            fixture.crash(1);
            let state = &mut fixture.replica(1).state;
            state.commit = index;
            state.applied = index;
            state.digest = digest;
            fixture.recover(1);
        }
        fixture.clean();
        fixture.crash(1);
        fixture.replica(1).state.digest = 5;
        fixture.recover(1);
        fixture.violates(RECOVERY);
    }
}
