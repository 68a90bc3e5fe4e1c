//! **`DurableQuorum`**: when an entry is first known to be committed, a majority of its partition's
//! replicas have it on disk. Stopped replicas count too.
//!
//! Ongaro's thesis, section 3.5 with section 3.8: an acknowledgement is about stable storage. A
//! disk damaged by a fault counts as one with the entry: its promise was true at the time.
//!
//! Finds: `AckBeforeDurable`, `LeaderCountsUndurable`, `QuorumIsHalf`, `UnsortedQuorum`,
//! `StaleAckCounted`, `AckOwnLast`, `SyncCreditedByIndex`, `CommitUnbounded`, `TruncateOnOverlap`,
//! `DamagedVotes`.

use std::fmt::Write as _;

use crate::check::cluster_view::{Change, Partition, Violations};

/// The name in violations.
pub(crate) const NAME: &str = "DurableQuorum";

/// Checks the newest committed entry, just after it became known.
pub fn check(change: &Change<'_>, partition: &Partition, found: &mut Violations) {
    let index = partition.commit();
    let Some(entry) = partition.committed(index) else { return };
    let holders = partition.nodes_where(|it| it.disk_damaged || it.has_held(index, entry.term));
    // A leader commits before it appends the next configuration.
    let voters = partition.voters_of(if change.fresh { &change.new.state } else { &change.old });
    if !voters.is_quorum(holders) && !partition.forgotten.covers(index) {
        found.report(NAME, || {
            format!(
                "{}: considers index {} (term {}) committed; no quorum of {voters:?} has it on disk: {}",
                change.who(),
                index.0,
                entry.term.0,
                disks(partition)
            )
        });
    }
}

/// For messages: how far each disk has the log.
fn disks(partition: &Partition) -> String {
    let mut text = String::new();
    for replica in &partition.replicas {
        let up = if replica.up { "" } else { ", down" };
        let durable = replica.durable().0;
        let _ = write!(text, "[node {}: up to {durable}{up}]", replica.node.0);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::fixture::Fixture;

    #[test]
    fn a_majority_of_disks_suffices_even_if_it_is_down() {
        let mut fixture = Fixture::new(3);
        fixture.store(&[1, 2], 1, b"a");
        fixture.crash(2);
        fixture.commit(1, 1, 7);
        fixture.clean();
    }

    #[test]
    fn a_disk_that_was_synced_before_a_restart_counts() {
        let mut fixture = Fixture::new(3);
        fixture.append(1, 1, b"a");
        fixture.store(&[2], 1, b"a");
        fixture.crash(2);
        fixture.replica(2).state.durable = driftless_core::Index(0);
        fixture.recover(2);
        fixture.sync(1);
        fixture.commit(1, 1, 7);
        fixture.clean();
        // The disk no longer counts once the entry has been replaced.
        fixture.append(1, 1, b"b");
        fixture.store(&[2], 1, b"b");
        fixture.crash(2);
        fixture.replica(2).state.durable = driftless_core::Index(0);
        fixture.recover(2);
        fixture.replace(2, 2, 2, b"c");
        fixture.replace(2, 2, 1, b"b");
        fixture.sync(1);
        fixture.commit(1, 2, 8);
        fixture.violates(NAME);
    }

    #[test]
    fn a_replica_that_doubts_its_disk_counts_only_for_earlier_entries() {
        let mut fixture = Fixture::new(3);
        fixture.store(&[1, 2], 1, b"a");
        fixture.change(2, |state| state.damaged = true);
        fixture.commit(1, 1, 7);
        fixture.clean();
        fixture.store(&[1, 2], 1, b"b");
        fixture.commit(1, 2, 8);
        fixture.violates(NAME);
    }

    #[test]
    fn an_unsynced_entry_does_not_count() {
        let mut fixture = Fixture::new(3);
        fixture.append(1, 1, b"a");
        fixture.append(2, 1, b"a");
        fixture.sync(1);
        fixture.commit(1, 1, 7);
        fixture.violates(NAME);
    }

    #[test]
    fn another_entry_at_the_index_does_not_count() {
        let mut fixture = Fixture::new(3);
        fixture.append(1, 2, b"a");
        fixture.append(2, 1, b"b");
        fixture.sync(1);
        fixture.sync(2);
        fixture.commit(1, 1, 7);
        fixture.violates(NAME);
    }
}
