//! Compares one replica before and after a turn, and calls the checkers that its changes concern.

use driftless_core::{EngineId, Index, NodeId, Role, Term};

use super::cluster_view::{Change, Committed, Partition, Replica, Violations};
use super::export_fits::Past;
use super::log_matching::LogMatching;
use super::losses::Losses;
use super::observe::Observed;
use super::reply_matches_commit::ReplyMatchesCommit;
use super::{
    Checkers, applied_monotonic, best_copy_leads, commit_is_final, committed_immutable,
    config_overlap, damage_remembered, durable_quorum, leader_completeness, learner_not_ahead,
    match_index, promise_is_durable, repair_is_new, state_equal, state_machine_safety,
    term_monotonic, term_start_kept,
};
use crate::coverage::rare::Rare;

/// The checkers that read the bytes of entries.
struct Readers<'a> {
    replies: &'a mut ReplyMatchesCommit,
    losses: &'a mut Losses,
    past: &'a mut Past,
}

impl Checkers {
    /// Checks a replica. `fresh`: it was just recovered.
    pub(super) fn look(&mut self, node: NodeId, engine: EngineId, new: &Observed<'_>, fresh: bool) {
        self.follow_founding(node, &new.state);
        let may_lose = self.setup.may_lose_writes;
        let may_lack = may_lose && self.follow_losses(node, new);
        let Some(partition) = self.cluster.partition_mut(new.state.partition) else { return };
        let Some(place) = partition.place(node) else { return };
        let old = partition.replicas[place].state;
        if !fresh && unchanged(&partition.replicas[place], new) {
            return;
        }
        if fresh && promise_is_durable::intact(partition, place, new) {
            // The damage on this disk was not in this partition.
            partition.replicas[place].disk_damaged = false;
        }
        let change = Change { node, place, old, new, fresh };
        let found = &mut self.found;
        found.predates_accepted_loss =
            partition.forgotten.predates_accepted_loss(&partition.replicas[place]);
        term_monotonic::check(&change, &partition.replicas[place], found);
        applied_monotonic::check(&change, found);
        self.votes.check(&change, &partition.replicas[place], found);
        if fresh {
            restarted(&change, partition, may_lose && !self.killed.contains(&node), found);
        }
        let replies = &mut self.replies;
        let losses = &mut self.losses;
        let past = &mut self.exports.past;
        let readers = &mut Readers { replies, losses, past };
        follow_log(&change, partition, &mut self.log_matching, readers, found);
        take_note(&change, &mut partition.replicas[place]);
        if old.role == Role::Leader && new.state.role != Role::Leader {
            partition.replicas[place].led_until = found.at;
        }
        let commit = partition.commit();
        if change.leads_newly() {
            best_copy_leads::check(&change, partition, found);
        }
        let accepted = (partition.commit() < commit).then(|| (partition.commit().next(), commit));
        found.predates_accepted_loss |= accepted.is_some();
        term_start_kept::check(&change, partition, found);
        config_overlap::check(&change, partition, found);
        if change.leads_newly() {
            if !may_lack {
                leader_completeness::check(&change, partition, found);
            }
            let boot = partition.replicas[place].boot;
            self.election_safety.leads(partition.id, new.state.term, node, boot, found);
            self.promises.leads(&change, engine, partition);
        }
        if !partition.is_astray(node, new) {
            follow_commit(&change, partition, readers, found);
            if fresh || new.state.applied != old.applied {
                state_machine_safety::check(&change, partition, found);
            }
            learner_not_ahead::check(&change, partition, found);
            state_equal::check(&change, partition, found);
        }
        damage_remembered::check(&change, partition, found);
        repair_is_new::check(&change, partition, found);
        match_index::check(&change, partition, found);
        if new.state.durable > old.durable && !fresh {
            self.promises.synced(node, engine, partition.id);
        }
        let matched = &mut partition.replicas[place].matched;
        matched.clear();
        matched.extend_from_slice(new.matched);
        found.predates_accepted_loss = false;
        if let Some(lost) = accepted {
            self.accept_lost(new.state.partition, lost, new.state.term);
        }
    }
}

/// Checks a replica that was just recovered. `may_lose`: its machine may have lost unsynced writes.
fn restarted(
    change: &Change<'_>,
    partition: &mut Partition,
    may_lose: bool,
    found: &mut Violations,
) {
    if !may_lose && !partition.forgotten.is_overruled(change.node) {
        return promise_is_durable::restarted(partition, change.place, change.new, found);
    }
    promise_is_durable::restarted_unsynced(partition, change.place, change.new, found);
    let replica = &partition.replicas[change.place];
    partition.forgotten.keeps(replica, agreed(change, replica));
}

/// Whether a replica is unchanged. If its log was rewritten to the same length, the term of its
/// last entry differs.
fn unchanged(replica: &Replica, new: &Observed<'_>) -> bool {
    let last = new.state.last;
    replica.state == new.state
        && (new.state.role != Role::Leader || replica.matched == new.matched)
        && (last <= new.state.before
            || new.log.entry(last).map(|(term, _)| term) == replica.terms.at(last))
}

/// Updates the recorded terms of a log, and checks its new entries.
fn follow_log(
    change: &Change<'_>,
    partition: &mut Partition,
    log_matching: &mut LogMatching,
    readers: &mut Readers<'_>,
    found: &mut Violations,
) {
    let new = &change.new.state;
    let keep = agreed(change, &partition.replicas[change.place]);
    if !change.fresh && keep < partition.replicas[change.place].terms.last() {
        committed_immutable::given_up(change, partition, keep.next(), found);
    }
    let replica = &partition.replicas[change.place];
    let has_committed = change.fresh && partition.commits_alone(replica, new, new.before);
    let terms = &mut partition.replicas[change.place].terms;
    if Rare::CommittedInRecovery.count_if(has_committed) {
        terms.cut(new.before.next());
    } else if change.fresh || new.before > terms.last() {
        terms.restart(new.before);
    } else {
        terms.cut(keep.next());
    }
    let replica = &mut partition.replicas[change.place];
    replica.kept = if change.fresh && !replica.disk_damaged {
        replica.promised().min(new.last)
    } else if change.fresh {
        Index(0)
    } else {
        replica.kept.min(keep.max(new.before))
    };
    replica.held_intact = replica.held_intact.min(keep.max(new.before));
    let terms = &mut replica.terms;
    while terms.last() < new.last {
        let index = terms.last().next();
        let Some((term, bytes)) = change.new.log.entry(index) else {
            found.report(applied_monotonic::NAME, || {
                format!("{}: has no entry at {} between its first and last", change.who(), index.0)
            });
            terms.restart(new.last);
            return;
        };
        let previous = terms.at(terms.last());
        terms.push(term);
        log_matching.entered(partition.id, index, term, previous, bytes, found);
        let is_other = |known: &Committed| known.term != term;
        if found.may_lose_writes() {
            readers.losses.entered(found.at, (partition.id, index, term), bytes);
        }
        if partition.committed.get(index.0 as usize - 1).is_none_or(is_other) {
            readers.past.entered(found.at, (partition.id, index, term), bytes);
            readers.replies.entered(partition.id, index, term, bytes);
        }
    }
}

/// The last index up to which a replica's log is unchanged, found by comparing terms from the end.
fn agreed(change: &Change<'_>, replica: &Replica) -> Index {
    let new = &change.new.state;
    let terms = &replica.terms;
    let mut keep = terms.last().min(new.last);
    let floor = terms.before().max(new.before);
    while keep > floor && change.new.log.entry(keep).map(|(term, _)| term) != terms.at(keep) {
        keep = keep.previous();
    }
    keep
}

/// Records the current state of a replica.
fn take_note(change: &Change<'_>, replica: &mut Replica) {
    let new = change.new.state;
    if change.fresh {
        replica.put_back = false;
        replica.replay_until = replica.replay_until.max(change.old.applied);
        if replica.disk_damaged {
            replica.proven = (Term(0), None);
        }
    } else if change.old.damaged && !new.damaged {
        replica.disk_damaged = false;
    } else if new.damaged && !change.old.damaged {
        replica.held_intact = replica.durable().min(new.last);
    }
    // A leader has its vote on disk, and so everything before it.
    let synced = new.role == Role::Leader || new.durable > change.old.durable;
    replica.trusted = !change.fresh && (replica.trusted || synced);
    replica.up = true;
    replica.state = new;
    if new.role == Role::Leader {
        replica.prove(new.term, new.vote);
    }
}

/// Compares the newly committed entries of a replica with the known ones, and records those that
/// are new.
fn follow_commit(
    change: &Change<'_>,
    partition: &mut Partition,
    readers: &mut Readers<'_>,
    found: &mut Violations,
) {
    let new = &change.new.state;
    let known = partition.commit();
    let from = if change.fresh { new.before } else { change.old.commit.max(new.before) };
    for index in (from.min(known).0 + 1..=new.commit.min(new.last).0).map(Index) {
        let entry = change.new.log.entry(index);
        if let Some(known) = partition.committed(index) {
            if let Some(entry) = entry {
                committed_immutable::same(change, index, known, entry, found);
            }
            continue;
        }
        let mirrored = partition.replicas[change.place].terms.at(index);
        if entry.is_none() && mirrored.is_none() {
            found.report(state_machine_safety::NAME, || {
                format!(
                    "{}: has a snapshot up to {}, which is not committed",
                    change.who(),
                    index.0
                )
            });
        }
        partition.commit_next(entry, mirrored.unwrap_or_default(), new.term);
        let term = entry.map(|(term, _)| term).or(mirrored);
        readers.past.committed(found.at, (partition.id, index, term.unwrap_or_default()));
        readers.replies.committed(partition.id, index, term.unwrap_or_default(), term.is_some());
    }
    if partition.commit() > known {
        readers.losses.committed(found.at, partition.id, partition.commit());
        durable_quorum::check(change, partition, found);
        commit_is_final::check(change, partition, found);
    }
}
