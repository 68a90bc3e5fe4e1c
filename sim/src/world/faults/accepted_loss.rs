//! A node without others whose disk is damaged, and an operator who accepts the loss.

use std::sync::Arc;

use driftless_core::ring::Ring;
use driftless_core::{FileId, Index, PartitionId};

use crate::check::names::RECOVERED_STAYS;
use crate::check::{Checkers, Setup};
use crate::hardware::disk::Damage;
use crate::hardware::queue::{SECOND, Time};
use crate::machines::rngs::Indices as _;
use crate::machines::setup::{first_rings, setup};
use crate::options::Workload;
use crate::world::World;
use crate::world::process::Stop;

/// The longest time until a node has made snapshots of all that it recovered.
const SNAPSHOTS_AFTER: Time = 5 * SECOND;

/// The keys of a partition: the last entry applied, and their digest.
type Keys = (Index, u128);

/// Damages the disk of a node that has no others, and starts it with `--accept-loss`. All that
/// this start recovers has to be there at the next start, an ordinary one.
pub(in crate::world) fn accept_loss(world: &mut World) {
    if world.machines.nodes.len() > 1 || world.options.may_lose_writes() {
        return;
    }
    world.stop(0, Stop::PowerCut);
    // From here on, acknowledged writes may be missing.
    world.options.workload = Workload::none();
    let setup = setup(&world.options, &world.machines.placement);
    world.checkers = Checkers::new(Setup { may_lose_writes: true, ..setup });
    if world.options.unfair {
        world.checkers.skip_bounds();
    }
    world.checkers.accepts_loss();
    let ring = Arc::clone(world.machines.rings.newest());
    world.machines.rings = first_rings(&world.options, &world.machines.placement);
    let how = Damage::ALL[world.machines.rngs.plan.index(Damage::ALL.len())];
    world.damage_disk(0, if how == Damage::Rot { Damage::RotWithRing } else { how });
    damage_eventual_snapshot(world, &ring);
    world.machines.nodes[0].accepts_loss = true;
    world.start(0);
    let max = world.machines.now + world.options.phases.settle;
    if !world.run_while(max, |world| world.unsettled().is_none()) {
        let what = world.unsettled().unwrap_or_default();
        return world.report_violation(RECOVERED_STAYS, what);
    }
    // Until it has made new snapshots, an ordinary start would be refused again.
    world.run_until(world.machines.now + SNAPSHOTS_AFTER);
    let left = world.partitions().map(|id| (id, keys_of(world, id))).collect();
    world.stop(0, Stop::Killed);
    world.machines.nodes[0].accepts_loss = false;
    world.start(0);
    await_keys(world, left);
}

/// Damages the snapshot of an eventual partition too, if there is one. Its `seen` then has
/// the dots of records that are lost.
fn damage_eventual_snapshot(world: &mut World, ring: &Ring) {
    let is_wanted =
        |file| matches!(file, FileId::Snapshot { partition, .. } if ring.is_eventual(partition));
    let disk = &mut world.machines.nodes[0].threads[0].disk;
    if disk.damage_one_of(Damage::Rot, &mut world.machines.rngs.eventual, is_wanted).is_some() {
        context!(world).eventual_disk_lost(0);
    }
}

/// Runs until each partition has the same keys as before a restart.
fn await_keys(world: &mut World, mut left: Vec<(PartitionId, Keys)>) {
    let max = world.machines.now + world.options.phases.settle;
    while !left.is_empty() && world.machines.now < max && world.violation().is_none() {
        world.step();
        let mut differs = None;
        left.retain(|&(id, (last, digest))| {
            let (applied, now) = keys_of(world, id);
            // The first entry of the new term changes no key, but the next one may.
            if (last..=last.next()).contains(&applied) && now != digest {
                differs = Some(id);
            }
            applied < last
        });
        if let Some(partition) = differs {
            let what = format!("partition {} has other keys after a restart", partition.0);
            world.report_violation(RECOVERED_STAYS, what);
        }
    }
    if let Some((id, (last, _))) = left.first() {
        let what = format!("partition {} lacks index {} after a restart", id.0, last.0);
        world.report_violation(RECOVERED_STAYS, what);
    }
}

fn keys_of(world: &World, partition: PartitionId) -> Keys {
    let engine =
        world.machines.nodes[0].threads[world.machines.engine_of(partition)].engine.as_ref();
    let view = engine.and_then(|engine| engine.view(partition));
    view.map_or((Index(0), 0), |view| (view.applied, view.digest))
}
