//! An operator stops all nodes, and starts them with another number of engines.

use crate::coverage::rare::Rare;
use crate::hardware::queue::Time;
use crate::trace::{Kind, Party, tell};
use crate::world::World;
use crate::world::process::Stop;

/// If a node refuses the change, all start with the old number.
pub(super) fn change_engines(world: &mut World, engines: u8, pause: Time) {
    if engines == world.options.engines || world.options.older_node {
        return;
    }
    for node in 0..world.options.nodes {
        world.stop_for(node, Stop::Killed, pause);
        // The clients of a node without power would not notice.
        clients!(world).server_stopped(node, true);
    }
    if !context!(world).spread_logs(engines) {
        return;
    }
    tell!(world, Party::Cluster, Kind::Harm, "the number of engines is now {engines}");
    Rare::EnginesChanged.count();
    world.options.engines = engines;
    world.effects.copied = None;
    (0..world.options.nodes).for_each(|node| world.effects.forget_volume(node));
    for (number, client) in world.connections.clients.iter_mut().enumerate() {
        client.thread = number % usize::from(engines);
    }
}
