//! **`RepairIsNew`**: a damaged replica takes part again only after a majority of the other voters
//! has got a new entry. A candidate that it has voted for lacks that entry.
//!
//! Without this checker, a premature repair shows only if a forgotten vote decides an election.
//! It covers partitions whose voters stay, once they have committed an entry.
//!
//! Finds: `OldEntryHeals`, `RepairOutlivesLife`.

use driftless_core::{Index, Term};

use crate::check::cluster_view::{Change, Partition, Violations};
use crate::check::observe::Moment;
use crate::excuse::Excuse;

/// The name in violations.
pub const NAME: &str = "RepairIsNew";

/// When things last happened to the log of a replica.
#[derive(Clone, Copy, Debug, Default)]
pub struct LogTimes {
    /// Its last entry.
    end: (Index, Option<Term>),
    /// When that entry came.
    grown: Moment,
    /// When a fault damaged it.
    pub damaged: Moment,
}

/// Checks a replica after a turn.
pub fn check(change: &Change<'_>, partition: &mut Partition, found: &mut Violations) {
    let (new, replica) = (&change.new.state, &mut partition.replicas[change.place]);
    let end = (new.last, replica.terms.at(new.last));
    if std::mem::replace(&mut replica.log_times.end, end) != end {
        replica.log_times.grown = found.at;
    }
    let is_repaired = change.old.damaged && !new.damaged && !change.fresh;
    if !is_repaired || replica.damaged_at.0 == 0 {
        return;
    }
    let since = replica.log_times.damaged;
    let voters = partition.replicas.iter().filter(|it| !partition.moves || new.voters.has(it.node));
    let others = voters.filter(|other| other.node != change.node);
    let (all, grown) =
        (others.clone().count(), others.filter(|other| other.log_times.grown >= since).count());
    let may_have_changed = partition.moves || found.may_lose_writes();
    if all > 0 && grown <= all / 2 && !Excuse::RepairAmidChanges.count_if(may_have_changed) {
        found.report(NAME, || {
            format!(
                "{}: is repaired, but only {grown} of {all} others have a new entry",
                change.who()
            )
        });
    }
}
