//! **`MembershipLattice`**: a node's view of another node only moves up. It moves to a later
//! incarnation, or within an incarnation from alive to suspect to dead to left, until the node is
//! forgotten. A node never accepts members of another cluster.
//!
//! Das, Gupta, Motivala, *SWIM* (DSN 2002), section 4.2 (suspicion, incarnation numbers, and which
//! message overrides which).
//!
//! Finds: `LowerIncarnationWins`, `ClustersMerge` (node ids of the other cluster lie beyond those
//! of this one), `DeadRevivedByRumour`.

use std::collections::BTreeMap;

use driftless_core::{Liveness, NodeId};

use crate::check::cluster_view::Violations;

/// The name in violations.
pub(crate) const NAME: &str = "MembershipLattice";

/// Each node's view of all others.
#[derive(Debug, Default)]
pub(crate) struct MembershipLattice {
    views: BTreeMap<NodeId, BTreeMap<NodeId, (u64, Liveness)>>,
}

impl MembershipLattice {
    /// An observer has restarted, and its view starts empty.
    pub(crate) fn started(&mut self, observer: NodeId) {
        self.views.remove(&observer);
    }

    /// An observer has changed its view of a node.
    pub(crate) fn believes(
        &mut self,
        observer: NodeId,
        subject: NodeId,
        belief: (u64, Liveness),
        nodes: u32,
        found: &mut Violations,
    ) {
        if !(1..=nodes).contains(&subject.0) {
            found.report(NAME, || {
                format!(
                    "node {} knows node {}, which is not in this cluster",
                    observer.0, subject.0
                )
            });
        }
        let known = self.views.entry(observer).or_default().entry(subject);
        let known = known.or_insert(belief);
        if belief < *known {
            let before = *known;
            found.report(NAME, || {
                format!(
                    "node {} saw node {} as {:?} in incarnation {}, and now as {:?} in {}",
                    observer.0, subject.0, before.1, before.0, belief.1, belief.0
                )
            });
        }
        *known = belief;
    }

    /// An observer has finished a turn. If it has forgotten a dead node, any incarnation is news.
    pub(crate) fn note_forgotten(&mut self, observer: NodeId, is_known: impl Fn(NodeId) -> bool) {
        let view = self.views.entry(observer).or_default();
        for (subject, (incarnation, liveness)) in view {
            if *liveness >= Liveness::Dead && !is_known(*subject) {
                *incarnation = 0;
            }
        }
    }

    /// An observer's view of a node, if it knows the node.
    pub(crate) fn belief(&self, observer: NodeId, subject: NodeId) -> Option<Liveness> {
        self.views.get(&observer)?.get(&subject).map(|&(_, liveness)| liveness)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(beliefs: &[(u64, Liveness)]) -> usize {
        let mut checker = MembershipLattice::default();
        let mut found = Violations::default();
        for belief in beliefs {
            checker.believes(NodeId(1), NodeId(2), *belief, 3, &mut found);
        }
        found.list().len()
    }

    #[test]
    fn views_move_up_only() {
        use Liveness::{Alive, Dead, Suspect};
        assert_eq!(check(&[(1, Alive), (1, Suspect), (2, Alive), (2, Dead), (3, Alive)]), 0);
        assert_eq!(check(&[(1, Suspect), (1, Alive)]), 1, "refuted without an incarnation");
        assert_eq!(check(&[(2, Alive), (1, Dead)]), 1, "a lower incarnation won");
    }

    #[test]
    fn an_observer_that_restarts_may_begin_anew() {
        let mut checker = MembershipLattice::default();
        let mut found = Violations::default();
        checker.believes(NodeId(1), NodeId(2), (5, Liveness::Dead), 3, &mut found);
        checker.started(NodeId(1));
        checker.believes(NodeId(1), NodeId(2), (4, Liveness::Alive), 3, &mut found);
        assert_eq!(found.list(), []);
    }

    #[test]
    fn members_of_another_cluster_are_found() {
        let mut checker = MembershipLattice::default();
        let mut found = Violations::default();
        checker.believes(NodeId(1), NodeId(9), (1, Liveness::Alive), 3, &mut found);
        assert_eq!(found.list()[0].checker, NAME);
    }
}
