//! **`ElectionSafety`**: a partition has at most one leader in a term, in one boot of its process.
//!
//! Ongaro's thesis, section 3.4 and figure 3.2. A replica votes once in a term. A leader needs a
//! majority, so two leaders of one term would share a voter. Winning a term again after a restart
//! is a violation too: messages of the first victory may still be in flight.
//!
//! `PromiseIsDurable` is often faster. It reads the voters' disks after an election, and finds too
//! few votes before there is a second leader. This checker needs no disk. It is the first to find
//! double votes after a correct election: `VotesTwice`, in a quarter of the seeds.
//!
//! Finds: `VotesTwice`, `VoteBeforeDurable`, `TermNotDurable`, `StaleVoteCounted`,
//! `StepDownClearsVote`, `QuorumIsHalf`, `DamagedVotes`.

use std::collections::BTreeMap;

use driftless_core::{Boot, NodeId, PartitionId, Term};

use crate::check::cluster_view::Violations;

/// The name in violations.
pub(crate) const NAME: &str = "ElectionSafety";

/// The leader of each term.
#[derive(Debug, Default)]
pub(crate) struct ElectionSafety {
    leaders: BTreeMap<(PartitionId, Term), (NodeId, Boot)>,
}

impl ElectionSafety {
    /// A partition begins anew, without any of its promises.
    pub(crate) fn forget(&mut self, partition: PartitionId) {
        self.leaders.retain(|(id, _), _| *id != partition);
    }

    /// A replica leads, or has led within the turn.
    pub(crate) fn leads(
        &mut self,
        partition: PartitionId,
        term: Term,
        node: NodeId,
        boot: Boot,
        found: &mut Violations,
    ) {
        let known = *self.leaders.entry((partition, term)).or_insert((node, boot));
        if known != (node, boot) {
            found.report(NAME, || {
                format!(
                    "partition {}, term {}: node {} (life {}) leads, and so does or did node {} (life {})",
                    partition.0, term.0, node.0, boot.0, known.0.0, known.1.0
                )
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::fixture::Fixture;

    #[test]
    fn one_leader_a_term_is_fine() {
        let mut fixture = Fixture::new(3);
        fixture.leads(1, 1);
        fixture.leads(2, 2);
        fixture.leads(1, 3);
        fixture.clean();
    }

    #[test]
    fn two_leaders_of_one_term_are_not() {
        let mut fixture = Fixture::new(3);
        fixture.leads(1, 4);
        fixture.leads(2, 4);
        fixture.violates(NAME);
    }

    #[test]
    fn winning_one_term_in_two_boots_is_not() {
        let mut fixture = Fixture::new(3);
        fixture.leads(1, 4);
        fixture.crash(1);
        fixture.replica(1).state.role = driftless_core::Role::Follower;
        fixture.recover(1);
        fixture.leads(1, 4);
        fixture.violates(NAME);
    }
}
