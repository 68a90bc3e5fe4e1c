//! **`Converged`**, for eventual partitions: after the faults, the replicas of the target have
//! equal records and `seen`. Their views are equal too, because each shows what its records say.
//!
//! Finds: `DigestIgnored`.

use driftless_core::store::Store;
use driftless_core::{NodeId, WallTime};

use super::as_in_redis;
use super::partition::Partition;
use super::shown::Shown;
use crate::check::cluster_view::Violations;
use crate::check::liveness::CONVERGED;

/// Checks the replicas of the target, each with its view.
pub(super) fn check(partition: &Partition, target: &[(NodeId, &Store)], found: &mut Violations) {
    let first = partition.replica(target[0].0);
    for &(node, view) in target {
        let own = partition.replica(node).now();
        let other = first.now();
        let dot = own.beyond(other).chain(other.beyond(own)).next();
        if dot.is_some() || own.seen != other.seen {
            let seen = || format!("`seen`: {:?} against {:?}", own.seen, other.seen);
            let whose = if own.beyond(other).next().is_some() { "it" } else { "the other" };
            let only = |dot| format!("{}, which only {whose} has", partition.describe(dot));
            let what = dot.map_or_else(seen, only);
            let who = partition.who(node);
            let other = first.node.0;
            found.report(CONVERGED, || format!("{who}: differs from node {other} in {what}"));
        }
        // Keys that have ended count too.
        let ever = WallTime(0);
        for key in partition.ledger.keys() {
            let records = partition.records_of(own, key);
            let shown = Shown::in_view(view, key, ever);
            as_in_redis::check_view(partition, (node, ever), key, (records, &shown), found);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::eventual::fixture::Fixture;

    #[test]
    fn replicas_with_other_records_are_found() {
        let mut fixture = Fixture::new(3);
        fixture.set(1, "a", "1");
        fixture.merge_all();
        fixture.end();
        fixture.clean();
        fixture.set(3, "b", "1");
        fixture.end();
        fixture.violates(CONVERGED);
    }
}
