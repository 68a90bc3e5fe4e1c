//! A disk is copied while faults go on, and restored from that copy after the heal. It brings back
//! records that were removed long ago, and lacks dots that its node has used since.

use crate::coverage::Situation;
use crate::hardware::disk::Damage;
use crate::hardware::queue::{SECOND, Time};
use crate::world::World;
use crate::world::process::Stop;

/// The longest wait until all nodes hold good copies.
const RECOVERS: Time = 5 * SECOND;

/// Restores that copy. Consensus replicas are safe only if the other nodes know a later boot of
/// the node. So it restarts first, and they all run and hear it.
pub(in crate::world) fn restore_disk(world: &mut World) {
    let Some(node) = world.effects.copied.filter(|_| world.options.phases.restores_disk) else {
        return;
    };
    if !world.machines.is_whole() {
        return;
    }
    world.run_until(world.machines.now + SECOND);
    // It may be the last node that knows the address of one that resolves no name.
    world.machines.address_book.name_all_peers();
    world.stop(node, Stop::Killed);
    world.start(node);
    world.run_until(world.machines.now + SECOND);
    let is_at_rest = world.run_while(world.machines.now + RECOVERS, |world| {
        world.machines.ring_unsettled().is_none()
    });
    if is_at_rest && world.machines.may_damage(&world.options, &world.checkers) {
        world.stop(node, Stop::PowerCut);
        world.damage_disk(node, Damage::PutBack);
        world.start(node);
        world.counts.coverage.reach(Situation::DiskRestored);
    }
}
