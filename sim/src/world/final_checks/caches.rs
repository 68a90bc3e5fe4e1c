//! No cache stays stale.

use crate::check::{Moment, cache_is_fresh};
use crate::queue::MS;
use crate::workload::caches::check_cache;
use crate::world::World;

/// Once the cluster has settled, no cache has a stale value.
pub(in crate::world) fn check_caches(world: &mut World) {
    if world.options.workload.caches == 0 || world.violation().is_some() {
        return;
    }
    for client in 0..world.connections.clients.len() {
        world.connections.caches.excuse(Moment(world.machines.now), client);
    }
    world.run_until(world.machines.now + cache_is_fresh::TOLD_WITHIN + MS);
    (0..world.connections.clients.len())
        .for_each(|client| check_cache(client, &mut clients!(world)));
}
