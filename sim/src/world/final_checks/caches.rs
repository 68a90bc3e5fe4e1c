//! No cache stays stale.

use crate::check::{Moment, cache_is_fresh};
use crate::connections::Connections;
use crate::hardware::queue::MS;
use crate::workload::observers::check_cache;
use crate::world::World;

/// Once the cluster has settled, no cache has a stale value.
pub(in crate::world) fn check_caches(world: &mut World) {
    let is_fresh = |world: &World| {
        let Connections { observed, model, .. } = &world.connections;
        observed.caches.values().all(|cache| cache.check(Moment(u64::MAX), model).is_ok())
    };
    if is_fresh(world) {
        return;
    }
    world.run_until(world.machines.now + cache_is_fresh::TOLD_WITHIN + MS);
    (0..world.connections.clients.len())
        .for_each(|client| check_cache(client, &mut clients!(world)));
}
