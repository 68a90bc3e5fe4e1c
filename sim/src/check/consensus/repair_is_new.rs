//! **`RepairIsNew`**: a damaged replica takes part again only after a majority of the other voters
//! has got a new entry. A candidate that it has voted for lacks that entry.
//!
//! Without this checker, a premature repair shows only if a forgotten vote decides an election.
//! It covers a partition once that has committed an entry. While voters change, those count that
//! any leader has had since the damage.
//!
//! It needs no repair if it has every promise that its node has ever made in the partition, on any
//! disk. That is so when the real disk returns after an empty one that was never repaired.
//!
//! Finds: `OldEntryHeals`, `RepairOutlivesLife`, `NewerLogClearsReturn`, `RepairsUnreported`,
//! `TrustedLifeIgnored`.

use std::mem::take;

use driftless_core::{Index, NodeId, Role, Term};

use crate::check::cluster_view::{Change, Partition, Replica, Violations};
use crate::check::observe::{Moment, NodeSet, Voters};
use crate::coverage::excuse::Excuse;

/// The name in violations.
pub(crate) const NAME: &str = "RepairIsNew";

/// When things last happened to the log of a replica.
#[derive(Clone, Copy, Debug, Default)]
pub struct LogTimes {
    /// Its last entry.
    end: (Index, Option<Term>),
    /// When that entry came.
    grown: Moment,
    /// When a fault damaged it.
    pub damaged: Moment,
    /// When a leader last had voters whose new entries allowed its repair.
    repairable: Option<Moment>,
    /// When it last voted in an unclean election.
    voted_uncleanly: Option<Moment>,
    /// What its node had promised when faults damaged its disks, since its last repair.
    owed: Promises,
    /// Whether the last of these faults has put back an earlier disk.
    pub(crate) has_returned: bool,
    /// Whether any of them has.
    pub(crate) is_earlier_disk: bool,
}

/// The newest promises of a replica.
#[derive(Clone, Copy, Debug, Default)]
struct Promises {
    /// The term and index of the last entry that it may have acknowledged.
    entry: (Option<Term>, Index),
    vote: (Term, Option<NodeId>),
}

/// A fault damages the disk of a replica, which may have made promises until now.
pub(crate) fn note_damage(partition: &mut Partition, place: usize, now: Moment) {
    let replica = &partition.replicas[place];
    let promised = entry_at(partition, replica, replica.promised().min(replica.terms.last()));
    let replica = &mut partition.replicas[place];
    replica.log_times.damaged = now;
    replica.log_times.has_returned = false;
    if !replica.state.damaged {
        let owed = &mut replica.log_times.owed;
        owed.entry = owed.entry.max(promised);
        owed.vote = owed.vote.max(replica.proven);
    }
}

/// The term and index of an entry of a replica. One that its snapshot covers is committed.
fn entry_at(partition: &Partition, replica: &Replica, index: Index) -> (Option<Term>, Index) {
    let committed = || partition.committed(index).map(|entry| entry.term);
    (replica.terms.at(index).or_else(committed), index)
}

impl Promises {
    fn has_vote(&self, replica: &Replica) -> bool {
        let (term, vote) = self.vote;
        let state = &replica.state;
        state.term > term || state.term == term && (vote.is_none() || state.vote == vote)
    }
}

/// Checks a replica after a turn.
pub fn check(change: &Change<'_>, partition: &mut Partition, found: &mut Violations) {
    let new = &change.new.state;
    let replica = &mut partition.replicas[change.place];
    let end = (new.last, replica.terms.at(new.last));
    if std::mem::replace(&mut replica.log_times.end, end) != end {
        replica.log_times.grown = found.at;
    }
    if new.term.is_unclean() && new.vote.is_some() && change.old.damaged {
        replica.log_times.voted_uncleanly = Some(found.at);
    }
    if partition.moves && [change.old.role, new.role].contains(&Role::Leader) {
        note_repairable(change, partition, found.at);
    }
    let is_repaired = change.old.damaged && !new.damaged && !change.fresh;
    if !is_repaired {
        return;
    }
    let is_earlier_disk = take(&mut partition.replicas[change.place].log_times.is_earlier_disk);
    let replica = &partition.replicas[change.place];
    let LogTimes { damaged: since, repairable, voted_uncleanly, .. } = replica.log_times;
    if replica.damaged_at.0 == 0 || repairable >= Some(since) {
        partition.replicas[change.place].log_times.owed = Promises::default();
        return;
    }
    let is_voter = |node| !partition.moves || new.voters.has(node);
    let (grown, all) = count_grown(partition, change.place, is_voter);
    // After the loss of all entries, a partition begins anew.
    let needs_no_entry =
        voted_uncleanly >= Some(since) || found.may_lose_writes() && new.durable.0 == 0;
    let LogTimes { owed, has_returned, .. } = replica.log_times;
    let has_entries =
        entry_at(partition, replica, new.last) >= owed.entry || found.may_lose_writes();
    let is_new = all == 0 || grown > all / 2;
    let needs_none = is_earlier_disk && has_entries && owed.has_vote(replica);
    if is_new && (has_entries || !has_returned) {
        partition.replicas[change.place].log_times.owed = Promises::default();
    } else if !needs_none && !Excuse::RepairAmidChanges.count_if(needs_no_entry) {
        found.report(NAME, || {
            let who = change.who();
            if is_new {
                return format!("{who}: takes part again without an entry that it has promised");
            }
            format!("{who}: is repaired, but only {grown} of {all} others have a new entry")
        });
    }
}

/// Notes the damaged replicas that a leader may repair, by its voters before or after a turn.
fn note_repairable(change: &Change<'_>, partition: &mut Partition, now: Moment) {
    for place in 0..partition.replicas.len() {
        let has_majority = |set: NodeSet| {
            let (grown, all) = count_grown(partition, place, |node| set.has(node));
            all == 0 || grown > all / 2
        };
        let allow = |voters: Voters| voters.sets.into_iter().all(has_majority);
        let replica = &partition.replicas[place];
        if replica.state.damaged
            && replica.log_times.repairable < Some(replica.log_times.damaged)
            && (allow(change.old.voters) || allow(change.new.state.voters))
        {
            partition.replicas[place].log_times.repairable = Some(now);
        }
    }
}

/// How many other voters have got an entry since the damage of a replica, and how many there are.
fn count_grown(
    partition: &Partition,
    place: usize,
    is_voter: impl Fn(NodeId) -> bool,
) -> (usize, usize) {
    let damaged = &partition.replicas[place];
    let others =
        || partition.replicas.iter().filter(|it| it.node != damaged.node && is_voter(it.node));
    let grown = others().filter(|other| other.log_times.grown >= damaged.log_times.damaged);
    (grown.count(), others().count())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::fixture::Fixture;

    /// Node 3 is repaired after these nodes have got a new entry.
    fn repair_after(nodes: &[u32]) -> Fixture {
        let mut cluster = Fixture::that_may_lose_writes(3);
        cluster.leads(1, 1);
        for node in 1..=3 {
            cluster.change(node, |state| state.term = Term(1));
            cluster.append(node, 1, b"old");
            cluster.sync(node);
        }
        cluster.commit(1, 1, 7);
        cluster.pass_ms(1);
        cluster.show(3);
        cluster.damage_disk(3);
        cluster.change(3, |state| state.damaged = true);
        for node in nodes {
            cluster.append(*node, 1, b"new");
        }
        cluster.change(3, |state| state.damaged = false);
        cluster
    }

    #[test]
    fn a_repair_needs_a_new_entry_even_if_writes_may_be_lost() {
        repair_after(&[1, 2]).clean();
        repair_after(&[1]).violates(NAME);
    }
}
