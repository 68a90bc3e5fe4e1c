//! **`HealthIsTrue`**: no verdict of a node stays wrong for longer than it takes to notice a fault.
//!
//! The verdicts are its readiness, the role that a load balancer checks, whether it is caught up,
//! and the partitions that it reports as leaderless or under-replicated.
//!
//! Finds: `MinorityStaysReady`.

mod verdicts;

use driftless_core::rng::{Rng, Seed};

use crate::check::members_converged;
use crate::draw::stream;
use crate::hardware::network::Links;
use crate::hardware::queue::{MS, SECOND, Time};
use crate::world::World;
use verdicts::{Mistake, mistakes};

/// Time between two probes of all nodes.
const PROBE_EVERY: Time = 500 * MS;

/// What the probes have found so far.
#[derive(Debug, Default)]
pub(super) struct Probes {
    last_at: Time,
    /// The starts of all processes until then.
    starts: u32,
    /// The mistakes of that moment, each with the time since which all probes have found it.
    mistakes: Vec<(Mistake, Time)>,
}

/// Probes all nodes, if that is due.
#[inline]
pub(super) fn watch_health(world: &mut World) {
    if world.machines.now >= world.probes.last_at + PROBE_EVERY {
        probe(world);
    }
}

/// Waits until the verdicts of a settled cluster are right. Few faults outlast gossip, so some runs
/// then split the cluster for as long as it takes.
pub(super) fn check_health(world: &mut World) {
    await_truth(world);
    let World { machines, options, .. } = &*world;
    let rng = &mut Rng::new(Seed::from_number(options.seed), stream::HEALTH);
    // After a loss of datagrams, `FalseSuspicion` allows no further fault.
    let is_whole = machines.is_whole() && !options.phases.datagram_loss;
    if !rng.chance(1, 8) || !is_whole || options.nodes == 1 || world.violation().is_some() {
        return;
    }
    let links = Links::between(rng.between(1, (1 << options.nodes) - 2) as u8, options.nodes);
    world.trace.note(world.machines.now, format_args!("a split tests the health verdicts"));
    world.cut(links);
    world.run_until(world.machines.now + 2 * PROBE_EVERY);
    await_truth(world);
    world.heal_links();
    world.machines.join_islands(&world.options);
    world.run_until(world.machines.now + 2 * PROBE_EVERY);
    await_truth(world);
    let max = world.machines.now + grace(world, true);
    world.run_while(max, |world| world.checkers.members_apart().is_none());
    if let Some(what) = world.checkers.members_apart() {
        world.report_violation(members_converged::NAME, format!("after a split: {what}"));
    }
}

/// Gives each mistake the time to end, or to become a violation. The gossip of a node that stays
/// broken is too slow for that.
fn await_truth(world: &mut World) {
    probe(world);
    world.run_while(world.machines.now + 2 * grace(world, true), |world| {
        let is_slow = |it: &Mistake| it.needs_gossip && world.machines.nodes[it.node].abandoned;
        world.probes.mistakes.iter().all(|(mistake, _)| is_slow(mistake))
    });
}

fn probe(world: &mut World) {
    let World { machines, options, probes, .. } = &*world;
    let now = machines.now;
    let starts = machines.nodes.iter().map(|node| node.boot).sum();
    let dated = |mistake: Mistake| {
        let known =
            probes.mistakes.iter().find(|(it, _)| *it == mistake && probes.starts == starts);
        (mistake, known.map_or(now, |(_, since)| *since))
    };
    let found =
        (0..options.nodes).filter_map(|node| mistakes(node, probes.last_at, machines, options));
    world.probes = Probes { last_at: now, starts, mistakes: found.flatten().map(dated).collect() };
    let mut all = world.probes.mistakes.iter();
    if let Some((it, since)) = all.find(|(it, since)| now - since > grace(world, it.needs_gossip)) {
        let what = format!(
            "for {} ms, node {} has said that {}",
            (now - since) / MS,
            it.node + 1,
            it.claim
        );
        world.report_violation("HealthIsTrue", what);
    }
}

/// How long a verdict may be wrong.
fn grace(World { machines, options, .. }: &World, needs_gossip: bool) -> Time {
    // A leader times out, and then its follower. Nodes may double their timeouts.
    let by_heartbeats = 4 * options.timing.election_timeout.0 + SECOND;
    // Timeouts allow for large values that are on their way.
    if !needs_gossip && options.workload.large_bytes == 0 {
        return by_heartbeats;
    }
    let all_compared = 2 * options.nodes as u64 * options.gossip.digest_every.0;
    by_heartbeats + machines.all_detected(options) + all_compared
}
