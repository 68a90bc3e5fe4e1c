//! The fault of a forgotten vote. It takes many steps, which rarely coincide by chance.

use driftless_core::{NodeId, PartitionId};

use crate::hardware::network::Links;
use crate::hardware::queue::{MS, Time};
use crate::machines::rngs::Indices as _;
use crate::nemesis::Draw;
use crate::nemesis::action::{Action, LinkFault, NodeFault};
use crate::nemesis::steps::FaultStep;

/// How long clients are silent first: a candidate whose log is behind gets no votes.
const LULL: Time = 500 * MS;

impl Draw<'_> {
    /// Silences the clients, so that all logs become equal, and then cuts off the leader.
    pub(super) fn begin_forgotten_vote(&mut self) {
        if self.target.machines().rings.newest().factor() < 5 || !self.target.may_damage() {
            return;
        }
        self.emit(Action::Heal);
        self.emit(Action::Quiet(LULL + 1));
        self.later(LULL, FaultStep::HideLeader);
    }

    /// Hides a leader from the others for a moment, so that one of them campaigns.
    pub(super) fn hide_leader(&mut self) {
        let Some(leader) = self.any_leader().filter(|_| self.target.may_damage()) else { return };
        self.target.nemesis().forgets_next_vote = true;
        let links = self.target.machines().links_from(leader);
        let span = 2 * self.target.options().timing.election_timeout.0;
        self.emit(Action::Quiet(span));
        self.emit(Action::Links(links, LinkFault::Cut, span));
    }

    /// A candidate gets one vote, while a majority still follows the leader of an earlier term. The
    /// voter's disk is replaced at once, and that leader repairs it. Then the other nodes, without
    /// the candidate and the voters it still needs, write or elect another leader. At last the
    /// candidate reaches those voters.
    pub(super) fn forget_vote(&mut self, partition: PartitionId, candidate: usize) {
        let Some(leader) =
            self.target.machines().leader(partition).filter(|&leader| leader != candidate)
        else {
            return;
        };
        let replicas = self.target.machines().rings.newest().row(partition).voters().to_vec();
        let index = |node: &NodeId| node.0 as usize - 1;
        let mut others: Vec<usize> = replicas.iter().map(index).collect();
        others.retain(|&node| node != candidate && node != leader);
        // Votes that the candidate needs besides its own.
        let lacks = replicas.len() / 2;
        if replicas.len() < 5 || !self.target.may_damage() {
            return;
        }
        let first = self.target.rngs().triggers.index(others.len());
        others.rotate_left(first);
        let voter = others[0];
        let late = &others[1..lacks];

        let nodes = self.target.machines().nodes.len();
        let timeout = self.target.options().timing.election_timeout.0;
        let voted = self.target.rngs().triggers.between(5, 80) * MS;
        let parted = voted + 2 * timeout + self.target.rngs().triggers.up_to(timeout) + 200 * MS;
        let asked = parted + timeout + self.target.rngs().triggers.up_to(timeout);
        let end = asked + 2 * timeout;
        let mut cut = Links::of(candidate, nodes);
        let mut held = Links::NONE;
        for &late in late {
            held.add(Links::one(candidate, late));
        }
        cut.remove(held);
        cut.remove(Links::both(candidate, voter));
        // No other node may learn of the vote.
        let mut alone = Links::between(1 << candidate | 1 << voter, nodes);
        alone.remove(held);
        let side = late.iter().fold(1_u8 << candidate, |side, &late| side | 1 << late);

        self.emit(Action::Heal);
        self.emit(Action::Quiet(end));
        self.emit(Action::Links(cut, LinkFault::Cut, asked));
        self.emit(Action::Links(held, LinkFault::Hold, asked));
        self.emit(Action::Links(alone, LinkFault::Cut, voted + 1));
        self.later(voted, FaultStep::ReplaceDisk { node: voter });
        // Otherwise the repaired voter would relay the candidate's messages to the others. The late
        // voters may also have missed everything that happens meanwhile.
        let apart = if self.target.rngs().triggers.chance(1, 2) { side } else { 1 << candidate };
        for (side, from, until) in [(apart, voted, asked), (side, parted, end)] {
            let cut = Action::Links(Links::between(side, nodes), LinkFault::Cut, until - from);
            self.later(from, FaultStep::Emit(cut));
        }
        if self.target.rngs().triggers.chance(1, 2) {
            self.hit_later(parted, leader, NodeFault::Crash(MS));
        }
        for _ in 0..4 {
            let pause = parted + self.target.rngs().triggers.up_to(end - parted);
            let node = [leader, voter, candidate][self.target.rngs().triggers.up_to(2) as usize];
            self.hit_later(pause, node, NodeFault::Visit);
        }
    }
}
