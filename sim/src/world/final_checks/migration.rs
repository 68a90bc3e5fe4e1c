//! A healed cluster lets its operator end a migration.

use driftless_core::ring::Migration;

use crate::check::liveness::LIVENESS;
use crate::nemesis::operator::MIGRATOR;
use crate::queue::SECOND;
use crate::world::World;

/// Removes the marker, so that all clients can be served. A request of the faulty time may set it
/// late, so the marker has to stay away for a while.
pub(in crate::world) fn end_migration(world: &mut World) {
    let clients = &world.connections.clients;
    let Some(client) = clients.iter().position(|it| it.name() == Some(MIGRATOR)) else { return };
    let deadline = world.machines.now + world.options.phases.settle;
    let is_marked = |world: &World| world.machines.rings.newest().migration() != Migration::None;
    let mut is_confirmed = false;
    while world.violation().is_none() && (is_marked(world) || !is_confirmed) {
        if world.machines.now >= deadline {
            return world.report_violation(LIVENESS, "a migration cannot be ended".into());
        }
        let node = world.machines.core().find(|it| world.machines.nodes[*it].takes_clients());
        if node.is_some_and(|node| world.connect(client, node)) && !world.waits(client) {
            world.connections[client].last_answer = None;
            world.send_words(client, &["RING", "SET", "migration", "none"]);
        }
        world.run_until(world.machines.now + SECOND / 2);
        is_confirmed = world.last_answer(client).is_some_and(|it| it.parse::<u64>().is_ok());
    }
}
