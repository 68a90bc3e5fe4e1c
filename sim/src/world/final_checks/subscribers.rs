//! Subscribers get all messages.

use crate::check::as_modelled::observers::Gap;
use crate::check::{Moment, heard};
use crate::coverage::excuse::Excuse;
use crate::hardware::queue::SECOND;
use crate::world::World;

/// Once the cluster has settled, subscribers have every message.
pub(in crate::world) fn check_subscribers(world: &mut World) {
    let has_gap = !gaps(world).is_empty();
    if world.options.workload.subscribers == 0 && !has_gap {
        return;
    }
    // A node learns of lost messages by the next heartbeat.
    world.run_until(world.machines.now + SECOND);
    let lost: Vec<usize> = (0..world.machines.nodes.len())
        .filter(|node| world.machines.nodes[*node].abandoned)
        .collect();
    for node in lost {
        world.connections.heard.crashed(Moment(world.machines.now), node);
    }
    world.connections.heard.forget_lost(world.checkers.losses());
    let messages = &world.connections.heard;
    if let Some(what) = messages.missing().or_else(|| messages.swapped()) {
        world.report_violation(heard::NAME, what);
    }
    for (client, gap) in gaps(world) {
        let has_crashed = world.connections.heard.has_leader_crashed(gap.partition, gap.during);
        if !Excuse::LeaderCrashed.count_if(has_crashed) {
            world.report_violation(heard::NOTIFIED, format!("client {client} {}", gap.what));
        }
    }
}

/// The keyspace notifications that connected clients lack.
fn gaps(world: &World) -> Vec<(usize, Gap)> {
    let at = Moment(world.machines.now);
    let observed = &world.connections.observed;
    let all = observed.subscriptions.iter();
    all.flat_map(|(client, it)| it.gaps(at, &observed.timelines).map(|gap| (*client, gap)))
        .collect()
}
