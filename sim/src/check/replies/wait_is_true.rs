//! **`WaitIsTrue`**: the reply to WAIT never exceeds the number of replicas with all writes of the
//! connection on disk. The leader does not count.
//!
//! Redis's documentation of WAIT: the command returns the number of replicas that acknowledged the
//! writes of the connection. Ongaro's thesis, section 3.8, says what an acknowledgement means.
//!
//! Finds: `WaitCountsConnected`, `AllIsMajority`, `LostLocalWriteCounted`,
//! `WaitMissesParticipants`.

use std::collections::BTreeMap;

use driftless_core::{Index, PartitionId, Role, Term};

use crate::check::cluster_view::{ClusterView, Partition, Replica, Violations};
use crate::check::observe::{Moment, Voters};
use crate::check::reply_matches_commit::{Copies, ReplyMatchesCommit};
use crate::coverage::excuse::Excuse;

/// The name in violations.
pub(crate) const NAME: &str = "WaitIsTrue";

/// By client and partition, the last entry with an acknowledged write of the connection.
#[derive(Debug, Default)]
pub(crate) struct WaitIsTrue {
    written: BTreeMap<u32, BTreeMap<PartitionId, Index>>,
    /// By client, the writes that were answered before their commit.
    early: BTreeMap<u32, Vec<Early>>,
    /// The voters of each partition, and its commit index when they were first seen.
    voters: BTreeMap<PartitionId, (Voters, Index)>,
}

#[derive(Clone, Copy, Debug)]
struct Early {
    token: u32,
    /// Whether a power cut has taken committed entries since.
    may_be_lost: bool,
}

/// A reply says that `count` replicas beside a leader have had the writes of a client, at some
/// moment from `since` on.
#[derive(Clone, Copy, Debug)]
pub(in crate::check) struct Claim {
    pub(in crate::check) client: u32,
    pub(in crate::check) since: Moment,
    pub(in crate::check) count: i64,
}

impl WaitIsTrue {
    /// A write of a client is acknowledged.
    pub(crate) fn wrote(&mut self, client: u32, write: Copies) {
        // Only one of the copies takes effect. A replica with any of them has the first.
        let last =
            self.written.entry(client).or_default().entry(write.first.partition).or_default();
        *last = write.first.index.max(*last);
    }

    /// A write of level `local`, or one across partitions, is acknowledged before its commit.
    pub(in crate::check) fn wrote_early(&mut self, client: u32, token: u32) {
        self.early.entry(client).or_default().push(Early { token, may_be_lost: false });
    }

    /// Replicas were counted for a client, so all such writes must be committed by now. The write
    /// set of a transaction cannot be lost, so it only has to be on that many disks.
    pub(in crate::check) fn confirm(
        &mut self,
        claim: Claim,
        log: &ReplyMatchesCommit,
        cluster: &ClusterView,
        found: &mut Violations,
    ) {
        let client = claim.client;
        let is_on_disks = |(id, index, term)| {
            serving(cluster, id).is_none_or(|partition| {
                claim.holds(partition, index, term)
                    || Excuse::CopyGone
                        .count_if(partition.replicas.iter().any(|it| it.state.term > term))
            })
        };
        for early in self.early.remove(&client).into_iter().flatten() {
            let token = early.token;
            let is_write_set = log.is_decided(early.token);
            match log.copies(token) {
                // An earlier copy is in a script that was handed back.
                Some(write) if is_write_set => {
                    self.wrote(client, Copies { first: write.done, ..write });
                }
                Some(write) => self.wrote(client, write),
                None if is_write_set && log.uncommitted(token).any(is_on_disks) => {
                    self.early.entry(client).or_default().push(early);
                }
                None if Excuse::LogNotFollowed.count_if(log.is_blind())
                    || Excuse::LostWrite.count_if(early.may_be_lost) => {}
                None => found.report(NAME, || {
                    format!("replicas are counted for client {client}, but lack its write {token}")
                }),
            }
        }
    }

    /// Forgets the writes of a partition from an index on, because a power cut has taken them.
    pub(crate) fn forget(&mut self, partition: PartitionId, from: Index) {
        // These may have been committed there.
        self.early.values_mut().flatten().for_each(|it| it.may_be_lost = true);
        for written in self.written.values_mut() {
            written.retain(|id, index| {
                !Excuse::LostWrite.count_if(*id == partition && *index >= from)
            });
        }
    }

    /// A connection has ended.
    pub(crate) fn gone(&mut self, client: u32) {
        self.written.remove(&client);
        self.early.remove(&client);
    }

    /// Notes which voters have changed.
    pub(in crate::check) fn follow_voters(&mut self, cluster: &ClusterView) {
        for partition in cluster.partitions() {
            if self.voters.get(&partition.id).is_none_or(|it| it.0 != partition.voters) {
                self.voters.insert(partition.id, (partition.voters, partition.commit()));
            }
        }
    }

    /// Whether the voters of a partition are those that it had before an entry, and none leaves.
    fn has_same_voters(&self, partition: &Partition, index: Index) -> bool {
        let Voters { sets: [_, outgoing], epoch } = partition.voters;
        let are_older = self.voters.get(&partition.id).is_some_and(|(_, seen)| *seen < index);
        epoch.0 == 0 || outgoing.0 == 0 && are_older
    }

    /// Checks the writes of a client with the level `all`. A voter that was added later may lag.
    pub(crate) fn all_have(&self, client: u32, cluster: &ClusterView, found: &mut Violations) {
        for (&id, &index) in self.written.get(&client).into_iter().flatten() {
            let Some((partition, term)) = kept(cluster, id, index) else { continue };
            let lacks = |it: &&Replica| {
                partition.voters.has(it.node)
                    && !it.holds(index, term)
                    && !Excuse::CopyGone.count_if(it.disk_damaged)
                    && !Excuse::ReplicasChanged.count_if(!self.has_same_voters(partition, index))
            };
            if let Some(replica) = partition.replicas.iter().find(lacks) {
                found.report(NAME, || {
                    format!("node {} lacks index {} of client {client}", replica.node.0, index.0)
                });
            }
        }
    }

    /// Checks the reply to a WAIT that was sent at `since`. Returns whether the client had written
    /// anything.
    pub(crate) fn replied(
        &self,
        client: u32,
        since: Moment,
        count: i64,
        cluster: &ClusterView,
        found: &mut Violations,
    ) -> bool {
        let Some(written) = self.written.get(&client) else { return false };
        for (&id, &index) in written {
            if count > 0
                && let Some((partition, term)) = kept(cluster, id, index)
                && !(Claim { client, since, count }).holds(partition, index, term)
            {
                let max = others(partition, since, |it| it.holds(index, term));
                found.report(NAME, || {
                    format!(
                        "client {client} got {count} for WAIT, but index {} of partition {} is on {max} replicas",
                        index.0, id.0
                    )
                });
            }
        }
        true
    }
}

impl Claim {
    fn holds(self, partition: &Partition, index: Index, term: Term) -> bool {
        let Self { since, count, .. } = self;
        // The promise of a damaged disk or a deleted replica was true when it was made.
        let may_have_had =
            |it: &Replica| it.holds(index, term) || it.disk_damaged || it.deleted_at >= Some(since);
        others(partition, since, |it| it.holds(index, term)) >= count
            || Excuse::CopyGone.count_if(others(partition, since, may_have_had) >= count)
    }
}

/// A partition, unless a resharding has replaced it.
fn serving(cluster: &ClusterView, id: PartitionId) -> Option<&Partition> {
    let partition = cluster.partition(id).filter(|it| !it.replicas.is_empty());
    Excuse::PartitionReplaced.count_if(partition.is_none());
    partition
}

/// The partition and the term of a committed entry, unless it is excused.
fn kept(cluster: &ClusterView, id: PartitionId, index: Index) -> Option<(&Partition, Term)> {
    let partition = serving(cluster, id)?;
    let entry = partition.committed(index).filter(|_| !partition.forgotten.covers(index));
    Excuse::LostWrite.count_if(entry.is_none());
    Some((partition, entry?.term))
}

/// The number of replicas that have an entry, apart from the leader that answered. That may be any
/// replica that has led since `since`.
fn others(partition: &Partition, since: Moment, has: impl Fn(&Replica) -> bool) -> i64 {
    let all = partition.replicas.iter().filter(|it| has(it)).count() as i64;
    let led = |replica: &&Replica| replica.state.role == Role::Leader || replica.led_until >= since;
    let without = |replica| all - i64::from(has(replica));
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
        fixture.replied(write, Reply::Ok);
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
