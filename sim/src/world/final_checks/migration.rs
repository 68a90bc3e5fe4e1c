//! A healed cluster lets its operator end a migration.

use driftless_core::ring::Migration;

use crate::check::liveness::LIVENESS;
use crate::hardware::queue::SECOND;
use crate::nemesis::operator::MIGRATOR;
use crate::world::World;

/// The client that has marked a migration, if the marker is still there.
pub(in crate::world) fn migrator(world: &World) -> Option<usize> {
    let is_marked = world.machines.rings.newest().migration() != Migration::None;
    world.connections.clients.iter().position(|it| is_marked && it.name() == Some(MIGRATOR))
}

/// Removes the marker, so that all clients can be served. A request of the faulty time may arrive
/// late, so each phase that needs writes calls this.
pub(in crate::world) fn end_migration(world: &mut World) {
    let deadline = world.machines.now + world.options.phases.settle;
    while let Some(client) = migrator(world).filter(|_| world.violation().is_none()) {
        if world.machines.now >= deadline || world.is_beyond_help() {
            return world.report_violation(LIVENESS, "a migration cannot be ended".into());
        }
        let node = world.machines.core().find(|it| world.machines.nodes[*it].takes_clients());
        if node.is_some_and(|node| world.connect(client, node)) && !world.waits(client) {
            world.send_words(client, &["RING", "SET", "migration", "none"]);
        }
        world.run_until(world.machines.now + SECOND);
    }
}
