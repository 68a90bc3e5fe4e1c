//! Checks of a settled cluster. Unlike workloads, they run the loop themselves.

pub(super) mod audience;
pub(super) mod backups;
pub(super) mod caches;
pub(super) mod caught_up;
mod handover;
pub(super) mod indexes;
pub(super) mod journals;
pub(super) mod leaders;
pub(super) mod locks;
pub(super) mod logs;
pub(super) mod memory;
pub(super) mod migration;
pub(super) mod queues;
mod streams;
pub(super) mod subscribers;

use crate::hardware::queue::SECOND;
use crate::world::World;

/// Sends a command, and sends it again if it meets no leader. Over broken links, a node may
/// need longer than its timeout to find one.
fn insist(world: &mut World, client: usize, send: impl Fn(&mut World)) {
    for _ in 0..3 {
        send(world);
        world.run_while(world.machines.now + 2 * SECOND, |world| !world.waits(client));
        if !world.connections[client].met_no_leader || world.connection(client).is_none() {
            return;
        }
    }
}
