//! **`WaitIsTrue`**, for eventual keys: an answered write is on as many disks as its level asks
//! for, and on as many other disks as WAIT says.

use driftless_core::crdt::RecordContent;
use driftless_core::ring::Ack;

use super::ledger::{Place, Written};
use super::partition::Partition;
use super::replica::Replica;
use crate::check::Moment;
use crate::check::cluster_view::Violations;
use crate::check::wait_is_true::NAME;
use crate::coverage::excuse::Excuse;

/// What a reply says about the disks that have a write.
#[derive(Clone, Copy, Debug)]
pub(super) enum Claim {
    /// The write is answered at this level.
    Level(Ack),
    /// WAIT has counted this many replicas beside the one that ran it.
    Others(usize),
}

/// A SET whose value no other one has.
#[derive(Clone, Debug)]
pub(super) struct Set {
    pub(super) place: Place,
    pub(super) value: Vec<u8>,
    pub(super) sent: Moment,
}

impl Set {
    /// Its records. It has several if it was repeated.
    pub(super) fn records<'p>(&self, of: &'p Partition) -> impl Iterator<Item = &'p Written> {
        of.ledger.at(&self.place).filter(|it| {
            matches!(&it.record.content, RecordContent::Value { bytes, .. } if *bytes == self.value)
        })
    }
}

/// Checks a claim about a write.
pub(super) fn check(partition: &Partition, set: &Set, claim: Claim, found: &mut Violations) {
    let Some(first) = set.records(partition).next() else {
        return found.report(NAME, || "no replica has written an acknowledged SET".into());
    };
    if !set.records(partition).any(|written| holds(partition, written, claim)) {
        let disks = partition.replicas.iter().filter(|it| it.on_disk().knows(first.dot())).count();
        let claim = match claim {
            Claim::Level(level) => format!("the ack level {}", level.name()),
            Claim::Others(count) => format!("a reply of {count} to WAIT"),
        };
        found.report(NAME, || format!("{disks} disks are too few for {claim}: they have {first}"));
    }
}

/// Whether enough disks have had a record.
fn holds(partition: &Partition, written: &Written, claim: Claim) -> bool {
    let has = |replica: &&Replica| replica.on_disk().knows(written.dot());
    let (disks, mut gone): (Vec<_>, Vec<_>) = partition.replicas.iter().partition(has);
    gone.retain(|it| it.unsure_at.max(it.handed_over.map(|(at, _)| at)) >= Some(written.at));
    // The target may have changed while the write waited.
    let states = partition.replica(written.writer).states();
    let since = states.partition_point(|state| state.since <= written.at).saturating_sub(1);
    let mut rows = states[since..].iter().map(|state| state.row);
    let targets = rows.clone().map(|row| row.target.0.count_ones() as usize);
    let target = targets.filter(|nodes| *nodes > 0).min().unwrap_or(1);
    let needed = match claim {
        // `AckIsTrue` demands more of `reachable`, where it knows that no replica is skipped.
        Claim::Level(Ack::Local | Ack::Reachable) => 1,
        Claim::Level(Ack::Majority) => target / 2 + 1,
        Claim::Level(Ack::All) => target,
        Claim::Others(count) => count + 1,
    };
    // Levels count no filling newcomers.
    let one_suffices = matches!(claim, Claim::Level(_)) && rows.any(|row| row.is_moving);
    disks.len() >= needed
        || Excuse::CopyGone.count_if(disks.len() + gone.len() >= needed)
        || Excuse::ReplicasChanged.count_if(one_suffices && disks.len() + gone.len() > 0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::Reply;
    use crate::check::eventual::fixture::Fixture;

    /// Whether a SET may be answered at a level, and then WAIT with a count.
    fn is_true(disks: u32, level: Ack, count: u32) -> bool {
        let mut fixture = Fixture::new(3);
        fixture.level = level;
        let command = fixture.sends("SET k #1");
        fixture.set(1, "k", "#1");
        for node in 1..=disks {
            fixture.merge(node, 1);
            fixture.sync(node);
        }
        fixture.replies(command, &Reply::Ok);
        let command = fixture.sends("WAIT 2 10");
        fixture.replies(command, &Reply::Integer(count.into()));
        fixture.count(NAME) == 0
    }

    #[test]
    fn levels_and_wait_count_only_disks_that_have_the_write() {
        for (min, level, count) in
            [(1, Ack::Local, 0), (2, Ack::Majority, 0), (3, Ack::All, 0), (3, Ack::Local, 2)]
        {
            assert!(is_true(min, level, count), "{level:?} {count}");
            assert!(!is_true(min - 1, level, count), "{level:?} {count}");
        }
    }
}
