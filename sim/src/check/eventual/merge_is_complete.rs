//! **`MergeIsComplete`**: after R12, a replica holds no record that the source had removed before
//! its summary. From then on both have the dot in `seen`, so only the digest could still tell.
//!
//! Finds: `LateBatchTaken`, `OldPieceTaken`, `ReceiptBySeen`.

use driftless_core::dots::Actor;
use driftless_core::{Index, NodeId};

use super::partition::Partition;
use crate::check::cluster_view::Violations;

/// The name in violations.
pub(crate) const NAME: &str = "MergeIsComplete";

/// A replica has merged the summary that a source sent with this actor and last index.
pub(super) fn check(
    partition: &Partition,
    node: NodeId,
    (source, actor, last): (NodeId, Actor, Index),
    found: &mut Violations,
) {
    // Of several states with that index, the first has removed the least.
    let states = partition.replica(source).states();
    let earlier = || states.iter().filter(|state| state.actor == actor && state.last <= last);
    let Some(newest) = earlier().next_back() else { return };
    let summary = earlier().find(|state| state.last == newest.last).unwrap_or(newest);
    let replica = partition.replica(node);
    if let Some(dot) = replica.now().removed_by(summary)
        && !replica.is_excused_since(found.at)
    {
        let who = partition.who(node);
        let what = partition.describe(dot);
        found.report(NAME, || format!("{who}: has merged node {}, and keeps {what}", source.0));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::eventual::fixture::Fixture;

    #[test]
    fn a_merge_removes_what_the_source_had_removed_before_its_summary() {
        let mut fixture = Fixture::new(2);
        let member = fixture.add_member(1, "s", "m");
        fixture.merge_all();
        let before = fixture.model(1).last;
        fixture.remove(1, member);
        fixture.claim_merged(2, 1, before);
        fixture.clean();
        let after = fixture.model(1).last;
        fixture.claim_merged(2, 1, after);
        fixture.violates(NAME);
    }
}
