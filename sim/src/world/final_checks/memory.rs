//! All memory of clients returns once they leave.

use crate::check::within_budget;
use crate::hardware::queue::{SECOND, Time};
use crate::world::World;

/// A cursor outlives its connection by at most this long: see `docs/aggregations.md`.
const CURSOR_IDLE_MAX: Time = 300 * SECOND;

/// Disconnects all clients of a whole cluster, and waits until no engine holds anything for them.
pub(in crate::world) fn check_memory(world: &mut World) {
    let applies = within_budget::applies(&world.options.limits) && world.machines.is_whole();
    if !applies {
        return;
    }
    for client in 0..world.connections.clients.len() {
        clients!(world).disconnect_client(client);
    }
    world.run_until(world.machines.now + SECOND);
    let cursors = if world.options.workload.search { CURSOR_IDLE_MAX } else { 0 };
    let deadline = world.machines.now + 20 * SECOND + cursors;
    world.run_while(deadline, |world| first_leak(world).is_none());
    if let Some(what) = first_leak(world) {
        world.report_violation(within_budget::RETURNED, what);
    }
}

fn first_leak(world: &World) -> Option<String> {
    world.machines.core().find_map(|node| {
        let engines = world.machines.nodes[node].threads.iter().filter_map(|it| it.engine.as_ref());
        engines.filter(|it| it.clients() == 0).find_map(|it| within_budget::leak(node, it))
    })
}
