//! **`UsersKnown`**: an engine applies the set of users as of some index of the first partition's
//! log. That index is no earlier than the commit index when the engine started, and never goes
//! back. So a user that was removed while a node was away cannot log in after its return.
//!
//! Finds: `UsersGuessed`.

use std::collections::BTreeMap;

use driftless_core::{EngineId, Index, NodeId, PartitionId};

use crate::check::cluster_view::Violations;
use crate::coverage::excuse::Excuse;
use crate::hardware::network::MAX_NODES;
use crate::options::MAX_ENGINES;

/// The name in violations.
pub(crate) const NAME: &str = "UsersKnown";

/// An index of the partition that stores the users. New partitions have higher ids.
type Place = (PartitionId, Index);

/// The sets of users over time.
#[derive(Debug, Default)]
pub(crate) struct UsersKnown {
    /// Their digests, as seen on some replica.
    digests: BTreeMap<Place, u128>,
    /// By node and engine, the earliest index whose users it may apply.
    min: [[Option<Place>; MAX_ENGINES]; MAX_NODES],
    /// The first and last place of each loss. These places name several sets.
    lost: Vec<(Place, Place)>,
}

impl UsersKnown {
    /// An engine has started. `commit`: the commit index at that time.
    pub(crate) fn started(&mut self, node: NodeId, engine: EngineId, commit: Place) {
        *self.min(node, engine) = Some(commit);
    }

    /// The same, if the last lost entry is known.
    pub(in crate::check) fn forget_between(
        &mut self,
        partition: PartitionId,
        from: Index,
        last: Index,
    ) {
        self.lost.push(((partition, from), (partition, last)));
        for min in self.min.iter_mut().flatten().flatten() {
            min.1 = if min.0 == partition { min.1.min(from.previous()) } else { min.1 };
        }
    }

    fn is_lost(&self, place: Place) -> bool {
        self.lost.iter().any(|(first, last)| (*first..=*last).contains(&place))
    }

    /// A replica has applied the log up to an index, and holds the users with this digest.
    pub(crate) fn applied(
        &mut self,
        node: NodeId,
        place: Place,
        digest: u128,
        found: &mut Violations,
    ) {
        // There is nothing to compare before the first user exists.
        if digest == 0 && self.digests.is_empty() || self.is_lost(place) {
            return;
        }
        let known = *self.digests.entry(place).or_insert(digest);
        if known != digest {
            found.report(NAME, move || {
                format!("node {} has different users from others at {}", node.0, show(place))
            });
        }
    }

    /// An engine applies the users as of an index.
    pub(crate) fn goes_by(
        &mut self,
        node: NodeId,
        engine: EngineId,
        place: Place,
        digest: u128,
        found: &mut Violations,
    ) {
        if self.is_lost(place) {
            Excuse::LostWrite.count_if(Some(place) < *self.min(node, engine));
            return;
        }
        let min = self.min(node, engine).get_or_insert(place);
        if place < *min {
            let min = *min;
            found.report(NAME, move || {
                format!(
                    "node {}, engine {} applies the users as of {}, before {}",
                    node.0,
                    engine.0,
                    show(place),
                    show(min)
                )
            });
        }
        *min = place.max(*min);
        let known = self.digests.get(&place).copied();
        if known.is_some_and(|known| known != digest) {
            found.report(NAME, move || {
                format!(
                    "node {}, engine {} applies users that differ from those at {}",
                    node.0,
                    engine.0,
                    show(place)
                )
            });
        }
    }

    fn min(&mut self, node: NodeId, engine: EngineId) -> &mut Option<Place> {
        &mut self.min[node.0 as usize - 1][usize::from(engine.0)]
    }
}

fn show((partition, index): Place) -> String {
    format!("index {} of partition {}", index.0, partition.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ENGINE: (NodeId, EngineId) = (NodeId(1), EngineId(0));

    fn check(places: &[(u64, u128)]) -> usize {
        let mut checker = UsersKnown::default();
        let mut found = Violations::default();
        for (place, digest) in [(4, 7), (5, 8), (6, 0)] {
            checker.applied(NodeId(2), (PartitionId(1), Index(place)), digest, &mut found);
        }
        checker.started(ENGINE.0, ENGINE.1, (PartitionId(1), Index(4)));
        for &(place, digest) in places {
            checker.goes_by(ENGINE.0, ENGINE.1, (PartitionId(1), Index(place)), digest, &mut found);
        }
        found.list().len()
    }

    #[test]
    fn engines_apply_the_users_of_an_index_and_never_go_back() {
        assert_eq!(check(&[(4, 7), (5, 8), (6, 0), (9, 1)]), 0);
        assert_eq!(check(&[(3, 7)]), 1, "before it began");
        assert_eq!(check(&[(5, 8), (4, 7)]), 1, "back again");
        assert_eq!(check(&[(5, 7)]), 1, "others than there were");
    }
}
