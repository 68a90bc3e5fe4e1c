//! **`PromiseIsDurable`**: every message that has left a node is backed by its disk.
//!
//! Ongaro's thesis, section 3.8 (persisted state). Alagappan et al., *Protocol-Aware Recovery*
//! (FAST 2018), give the reason: a node that forgets a vote or an acknowledgement revokes it after
//! others have counted it. There are four checks:
//!
//! * A replica begins to lead: a majority of disks hold a vote for it in its term, or a newer term.
//!   They are recovered at this moment, and only as many as the verdict needs.
//! * Every k-th turn that sends something: the sender's disk holds the entries that its replicas
//!   report as durable. It also holds the terms of its leaders.
//! * A replica with a truncated log reports more durable entries: its disk is checked in the same
//!   way.
//! * A restart: the durable state is there again, or the replica reports damage. An undamaged disk
//!   is not reported as damaged, unless it holds nothing of the partition.
//!
//! Entries may be acknowledged before they are synced ([`driftless_core::config::Fsync`]). Then a
//! disk holds at least the terms and votes, and nothing that looks like damage. A killed process
//! loses nothing.
//!
//! Finds: `VoteBeforeDurable`, `TermNotDurable`, `StaleVoteCounted`, `VotesTwice`, `QuorumIsHalf`,
//! `SyncCreditedByIndex`, `SnapshotBeforeDurable`, `SnapshotVoidsNewer`,
//! `ChecksumNotChained`, `DamageIsTorn`, `CacheTrusted`, `UnreadableIsTorn`, `ReportedUnwritten`,
//! `SnapshotNotSynced`, `VoteNotSynced`.

use driftless_core::{EngineId, Index, NodeId, Outline, PartitionId, Term};
use std::collections::{BTreeSet, VecDeque};

use crate::check::cluster_view::{Change, Partition, Replica, Violations};
use crate::check::observe::{NodeSet, Observed, ReplicaState, Voters};

/// The name in violations.
pub(crate) const NAME: &str = "PromiseIsDurable";
/// The name in reports of a node that syncs later or less than its setting promises.
pub(crate) const FSYNC_POLICY: &str = "FsyncPolicy";

/// Number of newest durable entries to compare.
const LOOKED_AT: u64 = 64;

/// A request of the checkers to read a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DiskProbe {
    /// All replicas of an engine.
    Replicas(NodeId, EngineId),
    /// The term and vote of one partition.
    HardState(NodeId, EngineId, PartitionId),
}

/// Why a disk is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Reason {
    /// A regular sample.
    Sample,
    /// A replica has won an election.
    Election(Election),
}

/// A replica begins to lead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Election {
    partition: PartitionId,
    term: Term,
    leader: NodeId,
    voters: Voters,
    /// Number of voters after this one.
    to_come: usize,
}

impl Election {
    fn is_same(&self, other: &Self) -> bool {
        (self.partition, self.term, self.leader) == (other.partition, other.term, other.leader)
    }
}

/// The disks to read, and the result so far.
#[derive(Debug, Default)]
pub(crate) struct PromiseIsDurable {
    waiting: VecDeque<(NodeId, EngineId, Reason)>,
    current: Option<Reason>,
    /// The node whose disk was requested last.
    requested: Option<NodeId>,
    votes: Vec<NodeId>,
    sends: u32,
    /// Replicas with a truncated log. Their disk is checked when they next report more durable
    /// entries.
    cut: BTreeSet<(NodeId, PartitionId)>,
}

impl PromiseIsDurable {
    /// A replica has begun to lead, so its voters' disks must be read. Those that claim to have
    /// voted for it come first.
    pub(crate) fn leads(&mut self, change: &Change<'_>, engine: EngineId, partition: &Partition) {
        let term = change.new.state.term;
        let says = |replica: &Replica| {
            replica.state.term == term && replica.state.vote == Some(change.node)
        };
        let voters = partition.voters_of(&change.new.state);
        let replicas = partition.replicas.iter().filter(|replica| voters.has(replica.node));
        let (first, rest): (Vec<_>, Vec<_>) = replicas.partition(|one| says(one));
        let count = first.len() + rest.len();
        for (place, replica) in first.into_iter().chain(rest).enumerate() {
            let to_come = count - 1 - place;
            let election =
                Election { partition: partition.id, term, leader: change.node, voters, to_come };
            self.waiting.push_back((replica.node, engine, Reason::Election(election)));
        }
    }

    /// A node has sent something. After every `every` calls its disk is read.
    pub(crate) fn sent(&mut self, node: NodeId, engine: EngineId, every: u32) {
        self.sends += 1;
        if every > 0 && self.sends >= every {
            self.sends = 0;
            self.waiting.push_back((node, engine, Reason::Sample));
        }
    }

    /// A node has replaced entries that may be on their way to its disk.
    pub(crate) fn replaced(&mut self, node: NodeId, partition: PartitionId) {
        self.cut.insert((node, partition));
    }

    /// A replica reports more durable entries. If its log was truncated before, its disk is read.
    pub(crate) fn synced(&mut self, node: NodeId, engine: EngineId, partition: PartitionId) {
        if self.cut.remove(&(node, partition)) {
            self.waiting.push_back((node, engine, Reason::Sample));
        }
    }

    /// The next disk to read.
    pub(crate) fn next_probe(&mut self) -> Option<DiskProbe> {
        let (node, engine, reason) = self.waiting.pop_front()?;
        self.current = Some(reason);
        self.requested = Some(node);
        Some(match reason {
            Reason::Sample => DiskProbe::Replicas(node, engine),
            Reason::Election(election) => DiskProbe::HardState(node, engine, election.partition),
        })
    }

    /// Whether the last requested disk belongs to this node.
    pub(crate) fn requested(&self, node: NodeId) -> bool {
        self.requested == Some(node)
    }

    /// The partition whose votes are being counted, if the current disk is read for that.
    pub(crate) fn electing(&self) -> Option<PartitionId> {
        match self.current {
            Some(Reason::Election(election)) => Some(election.partition),
            _ => None,
        }
    }

    /// Checks one replica on the requested disk.
    pub(crate) fn check_replica(
        partition: &Partition,
        at: usize,
        recovered: &Outline,
        found: &mut Violations,
    ) {
        let replica = &partition.replicas[at];
        if !replica.disk_damaged {
            let Outline { before, ref terms, .. } = *recovered;
            let last = Index(before.0 + terms.len() as u64);
            let term = |index: Index| terms.get((index.0 - before.0 - 1) as usize).copied();
            let log = Log { before, last, term: &term, place: "its disk" };
            durable(partition, replica, &log, found);
            hard_state(replica, recovered.hard_state, found);
        }
    }

    /// Counts the vote on the requested disk; `None` if the disk is damaged.
    pub(crate) fn voter(
        &mut self,
        partition: &mut Partition,
        place: usize,
        hard_state: Option<(Term, Option<NodeId>)>,
        found: &mut Violations,
    ) {
        let Some(Reason::Election(election)) = self.current.take() else { return };
        let counts = hard_state.is_none_or(|(term, vote)| {
            let granted = term == election.term && vote == Some(election.leader);
            // The disk may still hold the vote of a deleted replica.
            if granted && partition.replicas[place].state.term >= term {
                partition.replicas[place].prove(term, vote);
            }
            // A late leader may have the vote of a replica that its successor has removed.
            let removed = partition.voters != election.voters
                && partition.replicas[place].deleted_at.is_some();
            granted || term > election.term || partition.replicas[place].disk_damaged || removed
        });
        self.votes.extend(counts.then_some(partition.replicas[place].node));
        let elected = election.voters.is_quorum(self.votes.iter().copied().collect::<NodeSet>());
        if elected {
            // The remaining voters cannot change the verdict.
            let more =
                |reason| matches!(reason, Reason::Election(other) if election.is_same(&other));
            self.waiting.retain(|&(.., reason)| !more(reason));
        } else if election.to_come > 0 {
            return;
        }
        let votes = std::mem::take(&mut self.votes).len();
        if !elected {
            found.report(NAME, || {
                format!(
                    "partition {}: node {} leads in term {}, but only {votes} of {} disks hold a vote \
                     for it",
                    partition.id.0,
                    election.leader.0,
                    election.term.0,
                    partition.replicas.len()
                )
            });
        }
    }
}

/// Checks what a power cut would leave of a replica that acknowledges entries before they are
/// synced. Its term and vote must be there, and nothing may look like damage, so that it can go on.
pub(crate) fn power_would_leave(
    partition: &Partition,
    at: usize,
    recovered: &Outline,
    found: &mut Violations,
) {
    let replica = &partition.replicas[at];
    if replica.disk_damaged {
        return;
    }
    hard_state(replica, recovered.hard_state, found);
    // A damaged replica that wins an unclean election is sound from its first entry on.
    let term = replica.state.term;
    let is_beginning = term.is_unclean()
        && replica.state.vote == Some(replica.node)
        && !recovered.terms.contains(&term);
    if recovered.damaged && !replica.state.damaged && !is_beginning {
        found.report(NAME, || format!("{}: a power cut would look like damage", who(replica)));
    }
}

/// Checks a replica that was recovered from its disk.
pub(crate) fn restarted(
    partition: &Partition,
    at: usize,
    recovered: &Observed<'_>,
    found: &mut Violations,
) {
    if has_promises(&partition.replicas[at], recovered, found) {
        restarted_whole(partition, &partition.replicas[at], recovered, found);
    }
}

/// The same after a power cut that may have taken acknowledged entries, but no term or vote.
pub(crate) fn restarted_unsynced(
    partition: &Partition,
    at: usize,
    recovered: &Observed<'_>,
    found: &mut Violations,
) {
    if has_promises(&partition.replicas[at], recovered, found) {
        hard_state(&partition.replicas[at], (recovered.state.term, recovered.state.vote), found);
    }
}

/// Whether a recovered replica has to keep its promises. It may report damage only after a fault.
fn has_promises(replica: &Replica, recovered: &Observed<'_>, found: &mut Violations) -> bool {
    if replica.disk_damaged && (recovered.state.damaged || replica.put_back) {
        return false;
    }
    // To the replica, a disk without any trace of the partition looks like a new one.
    let blank = recovered.state.term == Term(0) && recovered.state.last == Index(0);
    if recovered.state.damaged && !replica.state.damaged && !blank {
        found.report(NAME, || {
            format!("{}: reports damage, though no fault has damaged its disk", who(replica))
        });
    }
    true
}

/// Whether a recovered replica still has everything that it is known to have promised.
pub(crate) fn intact(partition: &Partition, at: usize, recovered: &Observed<'_>) -> bool {
    let mut found = Violations::default();
    restarted_whole(partition, &partition.replicas[at], recovered, &mut found);
    found.list().is_empty() && !recovered.state.damaged
}

fn restarted_whole(
    partition: &Partition,
    replica: &Replica,
    recovered: &Observed<'_>,
    found: &mut Violations,
) {
    let term = |index| recovered.log.entry(index).map(|(term, _)| term);
    let ReplicaState { before, last, .. } = recovered.state;
    durable(
        partition,
        replica,
        &Log { before, last, term: &term, place: "the recovered log" },
        found,
    );
    hard_state(replica, (recovered.state.term, recovered.state.vote), found);
}

/// A recovered log.
struct Log<'a> {
    before: Index,
    last: Index,
    /// The term of an entry after `before`.
    term: &'a dyn Fn(Index) -> Option<Term>,
    /// Its source, for messages.
    place: &'static str,
}

/// Checks that the entries reported as durable were recovered.
fn durable(partition: &Partition, replica: &Replica, there: &Log<'_>, found: &mut Violations) {
    let claim = replica.promised();
    if replica.state.damaged || claim.0 == 0 {
        return;
    }
    let place = there.place;
    if there.before > replica.state.commit
        && !partition.commits_alone(replica, &replica.state, there.before)
    {
        // The replica has installed a leader's snapshot, which holds all committed entries. It has
        // replaced a log that lacked the snapshot's last entry. Entries beyond that, acknowledged
        // to an earlier leader, will never be committed.
        let Some(last) = partition.committed(there.before) else {
            found.report(NAME, || {
                let index = there.before.0;
                format!(
                    "{}: {place} has a snapshot up to {index}, which is not committed",
                    who(replica)
                )
            });
            return;
        };
        if replica.terms.at(there.before) != Some(last.term) {
            return;
        }
    }
    if there.last < claim {
        found.report(NAME, || {
            format!(
                "{}: reported durable entries up to {}, but {place} has them up to {}",
                who(replica),
                claim.0,
                there.last.0
            )
        });
        return;
    }
    // The newest entries are enough: those before them agree by `LogMatching`, or did at the last
    // check.
    let first = replica.terms.before().max(there.before).0.max(claim.0.saturating_sub(LOOKED_AT));
    let wrong = (first + 1..=claim.0).rev().map(Index).find(|&index| {
        match ((there.term)(index), replica.terms.at(index)) {
            (Some(term), Some(said)) => term != said,
            _ => false,
        }
    });
    if let Some(index) = wrong {
        found.report(NAME, || {
            let terms = [(there.term)(index), replica.terms.at(index)];
            let [has, said] = terms.map(|term| term.unwrap_or_default().0);
            let who = who(replica);
            format!("{who}: {place} has an entry of term {has} at index {}, not {said}", index.0)
        });
    }
}

/// Checks that the known term and vote of a replica were recovered.
fn hard_state(replica: &Replica, there: (Term, Option<NodeId>), found: &mut Violations) {
    let (term, vote) = replica.proven;
    if there.0 < term || (there.0 == term && vote.is_some() && there.1 != vote) {
        found.report(NAME, || {
            format!(
                "{}: voted for {vote:?} in term {}; its disk has {:?} in term {}",
                who(replica),
                term.0,
                there.1,
                there.0.0
            )
        });
    }
}

fn who(replica: &Replica) -> String {
    format!("partition {}, node {}", replica.state.partition.0, replica.node.0)
}

#[cfg(test)]
mod tests {
    use driftless_core::Index;

    use super::*;
    use crate::check::fixture::Fixture;

    #[test]
    fn an_election_won_with_durable_votes_is_fine() {
        let mut fixture = Fixture::new(3);
        fixture.vote(1, 3, 1);
        fixture.vote(2, 3, 1);
        fixture.wins(1, 3);
        fixture.clean();
    }

    #[test]
    fn a_vote_that_is_not_on_disk_is_found() {
        let mut fixture = Fixture::new(3);
        fixture.vote(1, 3, 1);
        fixture.wins(1, 3);
        fixture.violates(NAME);
    }

    #[test]
    fn a_voter_that_has_moved_on_still_counts() {
        let mut fixture = Fixture::new(3);
        fixture.vote(1, 3, 1);
        fixture.vote(2, 4, 2);
        fixture.wins(1, 3);
        fixture.clean();
    }

    #[test]
    fn durable_entries_that_the_restart_does_not_show_are_found() {
        let mut fixture = Fixture::new(3);
        fixture.store(&[1], 1, b"a");
        fixture.crash(1);
        fixture.replica(1).lose_from(1);
        fixture.recover(1);
        fixture.violates(NAME);
    }

    #[test]
    fn entries_read_from_a_cache_may_be_lost_before_the_next_sync() {
        let mut fixture = Fixture::new(3);
        fixture.append(1, 1, b"a");
        for _ in 0..2 {
            fixture.crash(1);
            fixture.replica(1).state.durable = Index(1);
            fixture.recover(1);
        }
        fixture.clean();
        fixture.crash(1);
        fixture.replica(1).lose_from(1);
        fixture.recover(1);
        fixture.clean();
    }

    #[test]
    fn a_damaged_disk_may_lose_durable_entries() {
        let mut fixture = Fixture::new(3);
        fixture.store(&[1], 1, b"a");
        fixture.crash(1);
        fixture.damage_disk(1);
        fixture.replica(1).lose_from(1);
        fixture.replica(1).state.damaged = true;
        fixture.recover(1);
        fixture.clean();
    }

    #[test]
    fn damage_that_is_not_noticed_is_found() {
        let mut fixture = Fixture::new(3);
        fixture.store(&[1], 1, b"a");
        fixture.crash(1);
        fixture.damage_disk(1);
        fixture.replica(1).lose_from(1);
        fixture.recover(1);
        fixture.violates(NAME);
    }

    #[test]
    fn reported_damage_without_a_fault_is_found() {
        let mut fixture = Fixture::new(3);
        fixture.store(&[1], 1, b"a");
        fixture.crash(1);
        fixture.replica(1).state.damaged = true;
        fixture.recover(1);
        fixture.violates(NAME);
    }

    #[test]
    fn a_sync_credited_to_another_entry_is_found_by_a_sample() {
        let mut fixture = Fixture::new(3);
        fixture.store(&[1], 1, b"a");
        fixture.sample(1);
        fixture.clean();
        fixture.replace(1, 1, 2, b"b");
        fixture.change(1, |state| state.durable = Index(1));
        fixture.sample(1);
        fixture.violates(NAME);
    }
}
