//! Troubles a settled cluster in ways that call for no election and no move.

use std::sync::Arc;

use driftless_core::ring::State;
use driftless_core::rng::{Chance, Seed};
use driftless_core::{Event, NodeId, PartitionId};

use crate::check::liveness::LIVENESS;
use crate::check::restraint::{self, LeaderStays};
use crate::coverage::Situation;
use crate::draw::stream;
use crate::network::Links;
use crate::queue::{SECOND, Time};
use crate::world::World;
use crate::world::process::Stop;

/// The longest grace period that a run waits for, in seconds.
const SHORT_GRACE: u32 = 3;

impl World {
    /// Plays one such trouble in some runs. The cluster must be whole.
    pub(super) fn check_restraint(&mut self) {
        let has_links = self.machines.network.cut.is_empty()
            && self.machines.network.without_datagrams.is_empty();
        let is_whole = self.machines.core().count() == self.machines.nodes.len() && has_links;
        // Large values hold up heartbeats.
        let is_quick = self.options.workload.large_bytes == 0;
        if !is_whole || !is_quick || self.violation().is_some() || self.unsettled().is_some() {
            return;
        }
        let chance = &mut Chance::new(Seed::from_number(self.options.seed), stream::RESTRAINT);
        let has_troubled = self.silence_nodes(chance) || self.trouble_follower(chance);
        let most = self.machines.now + self.options.phases.settle;
        if has_troubled && !self.run_while(most, |world| world.unsettled().is_none()) {
            let what = self.unsettled().unwrap_or_default();
            self.report_violation(LIVENESS, format!("after a last trouble: {what}"));
        }
    }

    /// Frees the leaders that have ordered another replica to take over. That replica may be the
    /// troubled one, and obey much later.
    pub(super) fn note_handovers(&mut self) {
        let has_ordered = |&(id, node): &(PartitionId, NodeId)| {
            self.machines.view(node.0 as usize - 1, id).is_some_and(|view| view.has_ordered())
        };
        for (id, _) in self.leader_stays.leaders().filter(has_ordered).collect::<Vec<_>>() {
            self.leader_stays.hands_over(id);
        }
    }

    /// Checks an event of a node.
    pub(super) fn check_leader_stays(&mut self, node: usize, event: &Event) {
        if let Some(what) = self.leader_stays.judge(NodeId(node as u32 + 1), event) {
            self.report_violation(restraint::LEADER_STAYS, what);
        }
    }

    /// Troubles a follower for a few election timeouts. Returns whether it did.
    fn trouble_follower(&mut self, chance: &mut Chance) -> bool {
        let (nodes, first) = (self.machines.nodes.len(), self.machines.partitioning().first());
        let voters = self.machines.rings.newest().row(first).voters();
        let node = voters[chance.up_to(voters.len() as u64 - 1) as usize].0 as usize - 1;
        let leader = self.leader(first).filter(|leader| *leader != node && voters.len() > 2);
        let Some(leader) = leader.filter(|_| chance.chance(1, 2)) else { return false };
        // Nodes may vary their timeouts by a factor of two.
        let span = 4 * self.options.timing.election_timeout.0;
        // Nodes must first have heard each other for a while.
        self.run_until(self.machines.now + span);
        let stays = |id: PartitionId| {
            let has_spare = self.machines.rings.newest().row(id).voters().len() > 2;
            let leader = self.leader(id).filter(|leader| *leader != node && has_spare)?;
            Some((id, NodeId(leader as u32 + 1)))
        };
        self.leader_stays = LeaderStays::new(
            self.machines.all_partitions(&self.options).filter_map(stays).collect(),
        );
        self.note_handovers();
        self.counts.coverage.reach(Situation::FollowerTroubled);
        self.trace.note(self.machines.now, format_args!("the follower n{} is troubled", node + 1));
        match chance.up_to(4) {
            0 => self.cut(Links::one(leader, node)),
            1 => self.cut(Links::both(leader, node)),
            2 => self.cut(Links::of(node, nodes)),
            3 => self.pause(node),
            _ => self.stop(node, Stop::Killed),
        }
        self.run_until(self.machines.now + span.min(self.grace() / 2));
        self.heal_links();
        self.resume(node);
        self.start(node);
        self.run_until(self.machines.now + span / 2);
        self.leader_stays = LeaderStays::default();
        true
    }

    /// Kills one node for half of the grace period, or more than a third of the nodes for much
    /// longer. Returns whether it did.
    fn silence_nodes(&mut self, chance: &mut Chance) -> bool {
        if self.machines.rings.newest().is_fixed()
            || self.machines.rings.newest().settings().grace_s > SHORT_GRACE
        {
            return false;
        }
        // The silence of an earlier fault must be over for all nodes.
        self.run_until(self.machines.now + SECOND);
        let ring = Arc::clone(self.machines.rings.newest());
        let members = ring.members().iter().filter(|(_, state)| *state == State::In);
        let mut silent: Vec<usize> = members.map(|(it, _)| it.node.0 as usize - 1).collect();
        let (count, may_replace) = (silent.len(), silent.len() > ring.factor());
        if !may_replace {
            return false;
        }
        // A larger cluster learns of distant nodes by gossip, which outlasts such a grace period.
        let hears_all = self.machines.nodes.len() <= self.options.limits.mesh_nodes;
        let is_third = count / 3 + 1 + ring.factor() <= count && count > 3 && hears_all;
        while silent.len() > if is_third { count / 3 + 1 } else { 1 } {
            silent.swap_remove(chance.up_to(silent.len() as u64 - 1) as usize);
        }
        for node in &silent {
            self.stop(*node, Stop::Killed);
        }
        let span = if is_third { self.grace() + 2 * SECOND } else { self.grace() / 2 };
        self.run_until(self.machines.now + span);
        if is_third {
            self.counts.coverage.reach(Situation::ThirdSilent);
        }
        // A late fault of the plan may have started one of them.
        let were_silent = silent.iter().all(|node| !self.machines.nodes[*node].up);
        if let Some(node) =
            restraint::replaced(&ring, self.machines.rings.newest()).filter(|_| were_silent)
        {
            let (node, silent, ms) = (node.0, silent.len(), span / 1_000_000);
            let what =
                format!("node {node} is replaced, with {silent} of {count} silent for {ms} ms");
            self.report_violation(restraint::NOTHING_MOVES, what);
        }
        for node in silent {
            self.start(node);
        }
        true
    }

    fn grace(&self) -> Time {
        u64::from(self.machines.rings.newest().settings().grace_s) * SECOND
    }
}
