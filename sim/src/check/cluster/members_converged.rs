//! **`MembersConverged`**: some time after the heal, each node of the core sees all others of the
//! core alive. It sees no broken node alive.
//!
//! Das, Gupta, Motivala, *SWIM* (DSN 2002), section 3: every failed member is detected by all
//! others (strong completeness). Section 4.2: a wrongly suspected member refutes the suspicion.
//!
//! Finds: `RefuteWithoutIncarnation`, `SuspicionForever`, unless another checker is first.

use driftless_core::{Liveness, NodeId};

use crate::check::membership_lattice::MembershipLattice;

/// The name in violations.
pub(crate) const NAME: &str = "MembersConverged";

/// A node with a wrong view of another one, if there is any.
pub(crate) fn mistake(members: &MembershipLattice, core: &[NodeId], nodes: u32) -> Option<String> {
    for &observer in core {
        for subject in (1..=nodes).map(NodeId).filter(|subject| *subject != observer) {
            let boots = core.contains(&subject);
            let belief = members.belief(observer, subject);
            let right = match belief {
                Some(Liveness::Alive) => boots,
                Some(Liveness::Suspect) => false,
                Some(Liveness::Dead | Liveness::Left) | None => !boots,
            };
            if !right {
                let truth = if boots { "which is alive" } else { "which stays broken" };
                let observer = observer.0;
                let subject = subject.0;
                return Some(format!(
                    "node {observer} sees node {subject}, {truth}, as {belief:?}"
                ));
            }
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::cluster_view::Violations;

    fn seen(beliefs: &[(u32, u32, Liveness)], core: &[u32]) -> Option<String> {
        let mut members = MembershipLattice::default();
        let mut found = Violations::default();
        for &(observer, subject, liveness) in beliefs {
            members.believes(NodeId(observer), NodeId(subject), (1, liveness), 3, &mut found);
        }
        let core: Vec<_> = core.iter().copied().map(NodeId).collect();
        mistake(&members, &core, 3)
    }

    #[test]
    fn live_nodes_are_seen_alive_and_broken_ones_are_not() {
        use Liveness::{Alive, Dead, Suspect};
        let both = [(1, 2, Alive), (2, 1, Alive)];
        assert_eq!(seen(&both, &[1, 2]), None, "broken nodes may be unknown");
        assert!(seen(&both, &[1, 2, 3]).is_some(), "live nodes must be known");
        assert_eq!(seen(&[both[0], both[1], (1, 3, Dead)], &[1, 2]), None);
        assert!(seen(&[both[0], both[1], (1, 3, Suspect)], &[1, 2]).is_some());
        assert!(seen(&[both[0], (2, 1, Dead)], &[1, 2]).is_some());
    }
}
