//! **`WaitIsTrue`**: the answer to WAIT never exceeds the number of replicas with all writes of the
//! connection on disk. The leader does not count.
//!
//! Redis's documentation of WAIT: the command returns the number of replicas that acknowledged the
//! writes of the connection. Ongaro's thesis, section 3.8, says what an acknowledgement means.
//!
//! Finds: `WaitCountsConnected`, `AllIsMajority`, `LostLocalWriteCounted`.

use std::collections::BTreeMap;

use driftless_core::{Index, PartitionId, Role};

use crate::check::cluster_view::{ClusterView, Partition, Replica, Violations};
use crate::check::observe::Moment;
use crate::check::reply_matches_commit::{Copies, ReplyMatchesCommit};

/// The name in violations.
pub const NAME: &str = "WaitIsTrue";

/// By client and partition, the last entry with an acknowledged write of the connection.
#[derive(Debug, Default)]
pub struct WaitIsTrue {
    written: BTreeMap<u32, BTreeMap<PartitionId, Index>>,
    /// By client, the tokens of writes that were answered before their commit.
    early: BTreeMap<u32, Vec<u32>>,
}

impl WaitIsTrue {
    /// A write of a client is acknowledged.
    pub fn wrote(&mut self, client: u32, write: Copies) {
        // Only one of the copies takes effect. A replica with any of them has the first.
        let last =
            self.written.entry(client).or_default().entry(write.first.partition).or_default();
        *last = write.first.index.max(*last);
    }

    /// A write of level `local` is acknowledged before its commit.
    pub(in crate::check) fn wrote_early(&mut self, client: u32, token: u32) {
        self.early.entry(client).or_default().push(token);
    }

    /// WAIT has counted a replica for a client, so all such writes must be committed by now.
    pub(in crate::check) fn confirm(
        &mut self,
        client: u32,
        log: &ReplyMatchesCommit,
        found: &mut Violations,
    ) {
        for token in self.early.remove(&client).into_iter().flatten() {
            match log.copies(token) {
                Some(write) => self.wrote(client, write),
                None if log.is_blind() => {}
                None => found.report(NAME, || {
                    format!("WAIT counts replicas for client {client}, whose write {token} is lost")
                }),
            }
        }
    }

    /// Forgets the writes of a partition from an index on, because a power cut has taken them.
    pub fn forget(&mut self, partition: PartitionId, from: Index) {
        // These may have been committed there.
        self.early.clear();
        for written in self.written.values_mut() {
            written.retain(|id, index| *id != partition || *index < from);
        }
    }

    /// A connection has ended.
    pub fn gone(&mut self, client: u32) {
        self.written.remove(&client);
        self.early.remove(&client);
    }

    /// Checks the writes of a client with the level `all`. A voter that was added later may lag.
    pub fn all_have(&self, client: u32, cluster: &ClusterView, found: &mut Violations) {
        for (&id, &index) in self.written.get(&client).into_iter().flatten() {
            let is_whole = |it: &&Partition| it.voters.epoch.0 == 0 && !it.forgotten.covers(index);
            let Some(partition) = cluster.partition(id).filter(is_whole) else { continue };
            let Some(entry) = partition.committed(index) else { continue };
            let lacks = |it: &&Replica| {
                partition.voters.has(it.node) && !it.disk_damaged && !it.holds(index, entry.term)
            };
            if let Some(replica) = partition.replicas.iter().find(lacks) {
                found.report(NAME, || {
                    format!("node {} lacks index {} of client {client}", replica.node.0, index.0)
                });
            }
        }
    }

    /// Checks the answer to a WAIT that was sent at `since`. Returns whether the client had written
    /// anything.
    pub fn answered(
        &self,
        client: u32,
        since: Moment,
        count: i64,
        cluster: &ClusterView,
        found: &mut Violations,
    ) -> bool {
        let Some(written) = self.written.get(&client) else { return false };
        for (&id, &index) in written {
            let Some(partition) = cluster.partition(id) else { continue };
            let most = others(partition, index, since);
            if count > most {
                found.report(NAME, || {
                    format!(
                        "client {client} got {count} for WAIT, but index {} of partition {} is on {most} replicas",
                        index.0, id.0
                    )
                });
            }
        }
        true
    }
}

/// The number of replicas with an entry on disk, apart from the leader that answered. That may be
/// any replica that has led since `since`.
fn others(partition: &Partition, index: Index, since: Moment) -> i64 {
    let entry = partition.committed(index).filter(|_| !partition.forgotten.covers(index));
    let Some(entry) = entry else { return i64::MAX };
    // The promise of a damaged disk or a deleted replica was true when it was made.
    let has = |replica: &&Replica| {
        replica.disk_damaged
            || replica.deleted_at >= Some(since)
            || replica.holds(index, entry.term)
    };
    let all = partition.replicas.iter().filter(has).count() as i64;
    let led = |replica: &&Replica| replica.state.role == Role::Leader || replica.led_until >= since;
    let without = |replica| all - i64::from(has(&replica));
    partition.replicas.iter().filter(led).map(without).max().unwrap_or(all)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::fixture::Fixture;
    use crate::check::history::{Kind, Reply, token};

    /// Nodes 1 and 2 of three have a write of the client on disk.
    fn written() -> Fixture {
        let mut fixture = Fixture::new(3);
        fixture.leads(1, 1);
        let write = fixture.asks(Kind::Set, "k", &token(3));
        for node in 1..=3 {
            fixture.append(node, 1, &token(3));
        }
        fixture.sync(1);
        fixture.sync(2);
        fixture.commit(1, 1, 7);
        fixture.answered(write, Reply::Ok);
        fixture
    }

    #[test]
    fn replicas_that_have_the_write_are_counted() {
        let mut fixture = written();
        assert!(fixture.waited(1), "there was something to wait for");
        fixture.sync(3);
        fixture.waited(2);
        fixture.clean();
    }

    #[test]
    fn a_write_in_memory_does_not_count() {
        let mut fixture = written();
        fixture.waited(2);
        fixture.violates(NAME);
    }

    #[test]
    fn another_connection_has_written_nothing() {
        let mut fixture = written();
        fixture.gone();
        assert!(!fixture.waited(2));
        fixture.clean();
    }
}
