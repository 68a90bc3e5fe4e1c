//! Faults that stay after the heal. The cluster has to converge in spite of them.

use crate::hardware::network::Links;
use crate::machines::rngs::Indices as _;
use crate::trace::{Kind, Party};
use crate::world::World;
use crate::world::process::Stop;

/// Breaks a minority permanently: stopped, cut off, paused, or able to send but not to receive.
pub(in crate::world) fn abandon_some(world: &mut World) {
    let nodes = world.machines.nodes.len();
    // A replica that waits for a snapshot may wait for ever.
    let first = world.machines.receiver_of_snapshot().unwrap_or_else(|| world.machines.any_node());
    for step in 0..nodes {
        let node = (first + step) % nodes;
        if !world.can_do_without(node) {
            return;
        }
        world.abandon(node);
        break_for_good(world, node);
    }
}

fn break_for_good(world: &mut World, node: usize) {
    let nodes = world.machines.nodes.len();
    let mut deaf = Links::of(node, nodes);
    deaf.remove(world.machines.links_from(node));
    match world.machines.rngs.plan.up_to(3) {
        0 => world.stop(node, Stop::PowerCut),
        1 => world.machines.network.cut.add(Links::of(node, nodes)),
        2 => world.machines.network.cut.add(deaf),
        _ => world.pause(node),
    }
}

/// Breaks links within the core permanently, in one direction or both. One node keeps all of
/// its links. Through it the others still reach each other, so they must work as before.
pub(in crate::world) fn leave_links_broken(world: &mut World) {
    let core: Vec<usize> = world.machines.core().collect();
    let rng = &mut world.machines.rngs.plan;
    let middle = core[rng.index(core.len())];
    let ends: Vec<usize> = core.into_iter().filter(|&node| node != middle).collect();
    let all = rng.chance(1, 4);
    for (at, &one) in ends.iter().enumerate() {
        for &other in &ends[at + 1..] {
            let links = match rng.up_to(5) {
                _ if all => Links::both(one, other),
                0 => Links::one(one, other),
                1 => Links::one(other, one),
                2 | 3 => Links::both(one, other),
                _ => continue,
            };
            world.machines.network.cut.add(links);
            let one = one + 1;
            let other = other + 1;
            let what = format_args!("the link between n{one} and n{other} stays broken");
            world.trace.tell(world.machines.now, Party::Cluster, Kind::Harm, what);
        }
    }
}

/// Once all nodes know their addresses and trust their own health, drops datagrams between two
/// nodes in one direction.
pub(in crate::world) fn lose_datagrams(world: &mut World) {
    let period = world.options.gossip.probe_every.0;
    let healthy = |world: &World| {
        let mut machines =
            world.machines.nodes.iter().filter_map(|node| node.gossip.machine.as_ref());
        machines.all(|machine| machine.health() == 0) && world.machines.address_book.are_announced()
    };
    let nodes = world.machines.nodes.len();
    if !world.run_while(world.machines.now + 60 * period, healthy)
        || world.checkers.members_apart().is_some()
    {
        return;
    }
    world.run_until(world.machines.now + 2 * period);
    let from = world.machines.any_node();
    let to = (from + 1 + world.machines.rngs.plan.up_to(nodes as u64 - 2) as usize) % nodes;
    let what = format_args!("-> n{} loses datagrams", to + 1);
    world.trace.tell_of(world.machines.now, Party::node(from), Kind::Harm, Party::node(to), what);
    world.machines.network.without_datagrams.add(Links::one(from, to));
    world.checkers.false_suspicion.well = true;
    // Each member is probed once a round.
    world.run_until(world.machines.now + 2 * nodes as u64 * period);
    // Keys that expire meanwhile are removed by one more entry.
    world.run_while(world.now() + world.options.phases.settle, |it| it.unsettled().is_none());
}
