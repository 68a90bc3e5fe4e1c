//! Follows the loss of committed entries where they are acknowledged before they are synced.
//!
//! A leader may lack an entry only if some replica has really lost it in a power cut. A log that a
//! replica gives up for a leader is no excuse. From such an election on, the replies that depend on
//! the lost entries promise nothing. Once the leader commits, the checkers drop those entries and
//! follow its log. All other answers, entries and replicas are checked as in any run.

use std::collections::BTreeMap;

use driftless_core::{Index, NodeId, PartitionId, Role, Term};

use super::cluster_view::{Partition, Replica};
use super::history::{KeyId, OperationId};
use super::observe::{Observed, ReplicaState};
use super::{Checkers, Moment};
use crate::coverage::excuse::Excuse;

/// What the replicas of one partition have lost.
#[derive(Debug, Default)]
pub struct Forgotten {
    /// The first and last index of each loss of a replica.
    ranges: Vec<(Index, Index)>,
    /// The first index of each end of the log that was given up, and the term that replaced it.
    given_up: Vec<(Index, Term)>,
    /// The replicas that are about to give up committed entries for their leader.
    overruled: Vec<NodeId>,
    /// The last term in which each replica was overruled. Its vote needs an entry that is as new.
    pub(super) vote_floors: BTreeMap<NodeId, Term>,
    /// The term of the latest unclean election that has given up committed entries.
    accepted_in: Option<Term>,
}

impl Forgotten {
    /// Whether a replica has lost an entry at this index.
    pub(crate) fn covers(&self, index: Index) -> bool {
        self.ranges.iter().any(|(first, last)| (*first..=*last).contains(&index))
    }

    /// Whether a replica may have committed entries that were given up.
    pub(crate) fn is_astray(&self, replica: &Observed<'_>) -> bool {
        let newest = || replica.log.entry(replica.state.last).map(|(term, _)| term);
        let holds = |&(from, term): &_| replica.state.commit >= from && newest() < Some(term);
        self.given_up.iter().any(holds)
    }

    /// Whether a replica gives up its log for that of its leader.
    pub(crate) fn is_overruled(&self, node: NodeId) -> bool {
        self.overruled.contains(&node)
    }

    /// The term in which a replica was overruled, until it has an entry that is as new.
    pub(crate) fn awaited_term(&self, replica: &Replica) -> Option<Term> {
        self.vote_floors.get(&replica.node).copied().filter(|term| !replica.has_reached(*term))
    }

    /// Whether a replica has yet to commit an entry of the leader that has accepted a loss.
    pub(super) fn predates_accepted_loss(&self, replica: &Replica) -> bool {
        self.accepted_in.is_some() && replica.terms.at(replica.state.commit) < self.accepted_in
    }

    /// A replica has kept its entries only up to an index.
    pub(super) fn keeps(&mut self, replica: &Replica, kept: Index) {
        // No commit rests on entries that it had not acknowledged yet.
        let promised = replica.promised().max(replica.state.durable).min(replica.terms.last());
        if kept < promised {
            self.ranges.push((kept.next(), promised));
        }
    }

    /// A replica has found that its leader lacks entries which it has committed.
    pub(super) fn overrules(&mut self, node: NodeId) {
        if !self.ranges.is_empty() && !self.is_overruled(node) {
            self.overruled.push(node);
        }
    }

    /// A snapshot replaces the log of a replica.
    pub(super) fn replaces(&mut self, replica: &mut Replica) {
        if self.is_overruled(replica.node) {
            self.overruled.retain(|node| *node != replica.node);
            let state = &mut replica.state;
            state.before = Index(0);
            state.applied = Index(0);
            state.commit = Index(0);
            // Its digest belongs to no index any more.
            state.within_entry = true;
        }
    }
}

impl Checkers {
    /// Looks at a replica before the other checkers do. Returns whether it begins to lead without
    /// committed entries, and may do so.
    pub(super) fn follow_losses(&mut self, node: NodeId, new: &Observed<'_>) -> bool {
        let id = new.state.partition;
        let state = &new.state;
        let Some(partition) = self.cluster.partition(id) else { return false };
        let Some(replica) = partition.place(node).map(|at| &partition.replicas[at]) else {
            return false;
        };
        let newest = partition.committed_in.last().map_or(Term(0), |(_, term)| *term);
        let term_at = |index| new.log.entry(index).map(|it| it.0).or(replica.terms.at(index));
        let begins = state.role == Role::Leader
            && (replica.state.role != Role::Leader || replica.state.term != state.term);
        let commits = state.term > newest && term_at(state.commit) == Some(state.term);
        if !begins && !commits {
            // A deposed leader may still count the acknowledgements of entries that are lost since.
            let is_other = |index: &Index| {
                let known = partition.committed(*index).map(|entry| entry.term);
                term_at(*index).zip(known).is_some_and(|(own, known)| own < known)
            };
            let first = (replica.state.commit.0 + 1..=state.commit.0).map(Index).find(is_other);
            let is_late = state.term < newest && !partition.is_astray(node, new);
            if let Some(first) = first.filter(|it| is_late && partition.forgotten.covers(*it)) {
                self.leave_astray(id, first);
            }
            return false;
        }
        let lacks = |index: &Index| {
            let own = term_at(*index).filter(|_| *index <= state.last);
            (*index > state.before || own.is_some())
                && own != partition.committed(*index).map(|entry| entry.term)
        };
        let known = replica.state.before.min(state.before).0 + 1;
        let first = (known..=partition.commit_before(state.term).0).map(Index).find(lacks);
        let Some(first) = first.filter(|first| partition.forgotten.covers(*first)) else {
            return false;
        };
        self.void_replies(id, first, state.term);
        if commits {
            self.roll_back(id, first, state.term);
        }
        begins
    }

    /// Voids the replies on each key that the entries from an index on may have changed.
    fn void_replies(&mut self, id: PartitionId, from: Index, term: Term) {
        let since = self.losses.lacks(self.found.at, (id, from, term));
        self.void_since(id, (from, self.losses.last_before(id, term)), (since, Excuse::LostWrite));
    }

    /// The winner of an unclean election has given up these committed entries, of any age.
    pub(super) fn accept_lost(&mut self, id: PartitionId, lost: (Index, Index), term: Term) {
        let forgotten = &mut self.cluster.partition_mut(id).expect("it has a leader").forgotten;
        forgotten.accepted_in = Some(term);
        forgotten.given_up.push((lost.0, term));
        self.void_since(id, lost, (Moment(0), Excuse::AcceptedLoss));
        self.forget_entries(id, lost.0);
    }

    /// Forgets the history of a partition that is founded again, because wiped disks have left only
    /// blank replicas. Its terms and entries will repeat the old numbers.
    pub(super) fn follow_founding(&mut self, node: NodeId, new: &ReplicaState) {
        let id = new.partition;
        let is_blank = |state: &ReplicaState| state.term == Term(0) && state.last == Index(0);
        let Some(partition) = self.cluster.partition_mut(id) else { return };
        let last = partition.commit();
        let replicas = || partition.replicas.iter();
        let was_damaged = || replicas().any(|it| it.node == node && it.state.damaged);
        let takes_part = is_blank(new) && !new.damaged && was_damaged();
        let is_corrupt = |it: &Replica| it.disk_damaged && !self.wiped.contains(&it.node);
        let has_no_copy = || replicas().all(|it| is_blank(&it.state) && !is_corrupt(it));
        if !(takes_part && has_no_copy() && replicas().any(|it| it.disk_damaged)) {
            return;
        }
        partition.term_start = <_>::default();
        self.election_safety.forget(id);
        self.log_matching.forget(id);
        if last > Index(0) {
            partition.give_up(Index(1));
            self.found.expect_lost_writes();
            self.void_since(id, (Index(1), last), (Moment(0), Excuse::AcceptedLoss));
            self.forget_entries(id, Index(1));
        }
    }

    fn void_since(
        &mut self,
        id: PartitionId,
        (from, last): (Index, Index),
        (since, excuse): (Moment, Excuse),
    ) {
        let now = self.found.at;
        self.linearizable.forget(id, from);
        self.waits.forget(id, from);
        self.users.forget_between(id, from, last);
        for key in (0..self.history.by_key().len() as u32).map(KeyId) {
            let name = self.history.name(key);
            let home = self.ring.as_ref().map(|it| it.partitioning().partition_of(name.as_bytes()));
            let operation = |id: &OperationId| self.history.operation(*id);
            let is_recent =
                |id: &OperationId| operation(id).completed_at.is_none_or(|it| it >= since);
            let all = &self.history.by_key()[key.0 as usize];
            let recent: Vec<_> = all.iter().copied().filter(is_recent).collect();
            // The entry that has removed an ended key may be lost too.
            let is_changed = self.linearizable.expiring(key)
                || recent.iter().any(|id| !operation(id).kind.is_read());
            if home.is_some_and(|home| home != id) || !is_changed {
                continue;
            }
            self.ttl_bounds.forget(all);
            self.losses.hits(now, key);
            for id in recent {
                excuse.count_if(self.history.operation(id).is_known());
                self.losses.voids(id);
                self.history.void(id);
            }
        }
    }

    /// A replica commits entries from an index on, but others have taken their places.
    fn leave_astray(&mut self, id: PartitionId, from: Index) {
        let partition = self.cluster.partition_mut(id).expect("it has a replica");
        let term = partition.committed(from).expect("another entry is there").term;
        partition.forgotten.given_up.push((from, term));
        self.void_replies(id, from, term);
    }

    /// Drops the committed entries from an index on. Those of a leader of `term` replace them.
    fn roll_back(&mut self, id: PartitionId, from: Index, term: Term) {
        let partition = self.cluster.partition_mut(id).expect("it has a leader");
        partition.give_up(from);
        partition.forgotten.given_up.push((from, term));
        for replica in partition.replicas.iter().filter(|it| it.up && it.state.commit >= from) {
            self.losses.strays(self.found.at, (id, replica.node), true);
        }
        self.forget_entries(id, from);
    }

    fn forget_entries(&mut self, id: PartitionId, from: Index) {
        self.replies.roll_back(id, from, self.found.at);
        if let Some(changes) = &mut self.watched_changes {
            changes.forget(id, from);
        }
    }

    /// Notes whether a replica has applied entries that are lost, and returns that.
    pub(super) fn note_astray(&mut self, node: NodeId, new: &Observed<'_>) -> bool {
        let id = new.state.partition;
        let is_astray = self.cluster.partition(id).is_some_and(|it| it.is_astray(node, new));
        self.losses.strays(self.found.at, (id, node), is_astray);
        is_astray
    }
}

impl Partition {
    /// As [`Forgotten::is_astray`], but knows the term of a last entry that has left memory.
    pub(super) fn is_astray(&self, node: NodeId, new: &Observed<'_>) -> bool {
        let state = &new.state;
        if state.last > state.before {
            return self.forgotten.is_astray(new);
        }
        let newest = self.place(node).and_then(|at| self.replicas[at].terms.at(state.last));
        let mut given_up = self.forgotten.given_up.iter();
        given_up.any(|&(from, term)| state.commit >= from && newest < Some(term))
    }

    fn give_up(&mut self, from: Index) {
        let kept = from.previous();
        self.committed.truncate(kept.0 as usize);
        self.committed_in.retain(|(first, _)| *first <= kept);
        self.replicas.iter_mut().for_each(|it| it.damaged_at = it.damaged_at.min(kept));
    }
}
