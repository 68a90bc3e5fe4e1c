//! Troubles a settled cluster in ways that call for no election and no move.

use std::sync::Arc;

use driftless_core::ring::State;
use driftless_core::rng::{Rng, Seed};
use driftless_core::{Event, NodeId, PartitionId};

use crate::check::restraint::{self, LeaderStays};
use crate::coverage::Situation;
use crate::draw::stream;
use crate::hardware::network::Links;
use crate::hardware::queue::{SECOND, Time};
use crate::machines::rngs::Indices as _;
use crate::world::World;
use crate::world::process::Stop;
use crate::world::slow_disks::draw_slow_disks;

/// The longest grace period that a run waits for, in seconds.
const SHORT_GRACE: u32 = 3;

/// Plays one such trouble in some runs. The cluster must be whole.
pub(super) fn check_restraint(world: &mut World) {
    let is_whole = world.machines.is_whole() && world.machines.network.without_datagrams.is_empty();
    // Large values hold up heartbeats.
    let is_quick = world.options.workload.large_bytes == 0;
    if !is_whole || !is_quick || world.unsettled().is_some() {
        return;
    }
    let rng = &mut Rng::new(Seed::from_number(world.options.seed), stream::RESTRAINT);
    if [silence_nodes, trouble_follower, draw_slow_disks].iter().any(|play| play(world, rng)) {
        world.settle_after("a last trouble");
    }
}

/// Troubles a follower for a few election timeouts. Returns whether it did.
fn trouble_follower(world: &mut World, rng: &mut Rng) -> bool {
    let nodes = world.machines.nodes.len();
    let first = world.machines.partitioning().first();
    let voters = world.machines.rings.newest().row(first).voters();
    let node = voters[rng.index(voters.len())].0 as usize - 1;
    let leader = world.leader(first).filter(|leader| *leader != node && voters.len() > 2);
    let Some(leader) = leader.filter(|_| rng.chance(1, 2)) else { return false };
    // Nodes may vary their timeouts by a factor of two.
    let span = 4 * world.options.timing.election_timeout.0;
    // Nodes must first have heard each other for a while.
    world.run_until(world.machines.now + span);
    let stays = |id: PartitionId| {
        let has_spare = world.machines.rings.newest().row(id).voters().len() > 2;
        let leader = world.leader(id).filter(|leader| *leader != node && has_spare)?;
        Some((id, NodeId(leader as u32 + 1)))
    };
    world.leader_stays =
        LeaderStays::new(world.machines.all_partitions().filter_map(stays).collect());
    world.note_handovers();
    world.counts.coverage.reach(Situation::FollowerTroubled);
    world.trace.note(world.machines.now, format_args!("the follower n{} is troubled", node + 1));
    match rng.up_to(5) {
        0 => world.cut(Links::one(leader, node)),
        1 => world.cut(Links::both(leader, node)),
        2 => world.cut(Links::of(node, nodes)),
        3 => world.pause(node),
        4 => world.stop(node, Stop::Killed),
        _ => {
            world.cut(Links::both(leader, node));
            world.refuse_connection(node, leader);
            world.refuse_connection(leader, node);
        }
    }
    world.run_until(world.machines.now + span.min(grace(world) / 2));
    world.heal_links();
    world.resume(node);
    world.start(node);
    world.run_until(world.machines.now + span / 2);
    world.leader_stays = LeaderStays::default();
    true
}

/// Kills one node for half of the grace period, or more than a third of the nodes for much
/// longer. Returns whether it did.
fn silence_nodes(world: &mut World, rng: &mut Rng) -> bool {
    if world.machines.rings.newest().settings().grace_s > SHORT_GRACE {
        return false;
    }
    // The silence of an earlier fault must be over for all nodes.
    world.run_until(world.machines.now + SECOND);
    let ring = Arc::clone(world.machines.rings.newest());
    let members = ring.members().iter().filter(|(_, state)| *state == State::In);
    let mut silent: Vec<usize> = members.map(|(it, _)| it.node.0 as usize - 1).collect();
    let count = silent.len();
    let may_replace = silent.len() > ring.factor();
    if !may_replace {
        return false;
    }
    // A larger cluster learns of distant nodes by gossip, which outlasts such a grace period.
    let hears_all = world.machines.nodes.len() <= world.options.limits.mesh_nodes;
    let is_third = count / 3 + 1 + ring.factor() <= count && count > 3 && hears_all;
    while silent.len() > if is_third { count / 3 + 1 } else { 1 } {
        silent.swap_remove(rng.index(silent.len()));
    }
    for node in &silent {
        world.stop(*node, Stop::Killed);
    }
    let span = if is_third { grace(world) + 2 * SECOND } else { grace(world) / 2 };
    world.run_until(world.machines.now + span);
    if is_third {
        world.counts.coverage.reach(Situation::ThirdSilent);
    }
    // A late fault of the plan may have started one of them.
    let were_silent = silent.iter().all(|node| !world.machines.nodes[*node].up);
    if let Some(node) =
        restraint::replaced(&ring, world.machines.rings.newest()).filter(|_| were_silent)
    {
        let node = node.0;
        let silent = silent.len();
        let ms = span / 1_000_000;
        let what = format!("node {node} is replaced, with {silent} of {count} silent for {ms} ms");
        world.report_violation(restraint::NOTHING_MOVES, what);
    }
    for node in silent {
        world.start(node);
    }
    true
}

fn grace(world: &World) -> Time {
    u64::from(world.machines.rings.newest().settings().grace_s) * SECOND
}

impl World {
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
}
