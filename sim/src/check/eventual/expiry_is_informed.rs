//! **`ExpiryIsInformed`**: a replica that sweeps what has ended before some time knows all writes
//! from before that time (R14). One of them may have extended a key. It may miss a write only if
//! the writer is outside its row, or has lost or handed over its replica since.
//!
//! Finds: `SweptUnsettled`.

use driftless_core::{NodeId, WallTime};

use super::ledger::Written;
use super::partition::Partition;
use super::sweeps::Sweep;
use crate::check::cluster_view::Violations;

/// The name in violations.
pub(crate) const NAME: &str = "ExpiryIsInformed";

/// A replica has swept what ended before a time.
pub(super) fn check(
    partition: &Partition,
    node: NodeId,
    settled: WallTime,
    found: &mut Violations,
) {
    let replica = partition.replica(node);
    let sweeper = replica.now();
    let is_earlier = |it: &&Written| it.synced_by_writer && it.clock < settled;
    let sweep = Sweep { node, at: found.at };
    for unknown in partition.ledger.all().filter(is_earlier).filter(|it| !sweeper.knows(it.dot())) {
        match sweep.may_miss(partition, unknown.writer, unknown.at) {
            Some(excuse) => excuse.count(),
            None if replica.is_excused_since(found.at) => {}
            None => {
                found.report(NAME, || format!("{}: sweeps without {unknown}", partition.who(node)));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::eventual::fixture::Fixture;

    #[test]
    fn a_lost_disk_excuses_only_its_own_writes() {
        let mut fixture = Fixture::new(3);
        fixture.set(3, "k", "lost");
        fixture.sync(3);
        fixture.restart_empty(3, true);
        fixture.sweep(1, None, false);
        fixture.clean();
        fixture.set(2, "k", "extended");
        fixture.sync(2);
        fixture.sweep(1, None, false);
        fixture.violates(NAME);
    }

    #[test]
    fn a_sweep_that_misses_an_earlier_write_is_found() {
        let mut fixture = Fixture::new(2);
        fixture.set(2, "k", "extended");
        fixture.merge_all();
        fixture.sweep(1, None, false);
        fixture.clean();
        fixture.set(2, "k", "extended again");
        fixture.sync(2);
        fixture.sweep(1, None, false);
        fixture.violates(NAME);
    }
}
