//! Nodes start before their volumes are mounted, and run on empty disks. Then the real disks
//! return.

use driftless_core::rng::{Rng, Seed};

use crate::coverage::rare::Rare;
use crate::draw::stream;
use crate::hardware::disk::Damage;
use crate::hardware::queue::{MS, SECOND, Time};
use crate::machines::rngs::Indices as _;
use crate::world::World;
use crate::world::process::Stop;

/// The longest time on empty disks.
const LATE_BY: Time = 2 * SECOND;

/// Mounts volumes of a settled cluster late, in some runs. A single empty disk is repaired, so the
/// real one is an old copy. With a majority, none is, and the real disks have to serve again.
pub(in crate::world) fn mount_late(world: &mut World) {
    let rng = &mut Rng::new(Seed::from_number(world.options.seed), stream::LATE_VOLUMES);
    if !rng.chance(1, 3) || !is_possible(world) {
        return;
    }
    let nodes = world.machines.nodes.len();
    // A majority that has also lost writes may not return: see `docs/known-issues.md`.
    let is_alone = rng.chance(1, 3) || world.options.may_lose_writes();
    let count = if is_alone { 1 } else { nodes / 2 + 1 };
    let first = rng.index(nodes);
    let late: Vec<usize> = (first..first + count).map(|node| node % nodes).collect();
    // If all voters of the first ring are empty, they found it again. In a node, the machines of
    // `start` prevent that, and those have a world of their own.
    if (0..world.options.founders().min(3)).all(|founder| late.contains(&founder)) {
        return;
    }
    // An empty node needs its peers.
    world.machines.address_book.name_all_peers();
    stop_amid_writes(world, &late, rng);
    for &node in &late {
        world.copy_disk(node);
        world.damage_disk(node, Damage::Wiped);
    }
    // Operators try a restart, before they look at the volume.
    for _ in 0..=rng.up_to(1) {
        start_one_by_one(world, &late, rng);
        // A boot that no node has heard may have been one on the real disk.
        let heard_within = 3 * world.options.timing.heartbeat_every.0;
        world.run_until(world.machines.now + heard_within + rng.up_to(LATE_BY));
        for &node in &late {
            world.stop(node, Stop::PowerCut);
        }
    }
    for &node in &late {
        world.damage_disk(node, Damage::PutBack);
    }
    start_one_by_one(world, &late, rng);
    world.settle_after("late volumes");
    context!(world).notice_repairs();
    Rare::MostVolumesWereLate.count_if(count > 1);
}

/// Each node has to vote in every partition, and their number is odd. Otherwise the empty disks
/// would be repaired in some partitions, and begin others anew.
fn is_possible(world: &World) -> bool {
    let ring = world.machines.rings.newest();
    let nodes = world.machines.nodes.len();
    let has_all = |(_, row): (_, driftless_core::ring::Row<'_>)| {
        row.target.is_empty() || row.voters().len() == nodes
    };
    nodes >= 3
        && nodes % 2 == 1
        && ring.rows().all(has_all)
        && !world.options.phases.accepts_loss
        // After a loss of datagrams, `FalseSuspicion` allows no further fault.
        && !world.options.phases.datagram_loss
        && world.machines.is_whole()
        && world.machines.may_damage(&world.options, &world.checkers)
}

/// Cuts the power of the nodes one by one, so that the logs end differently.
fn stop_amid_writes(world: &mut World, late: &[usize], rng: &mut Rng) {
    let client = world.named_client("writer before the power cut");
    world.connections[client].read_only = false;
    let at = rng.index(world.machines.nodes.len());
    for &node in late {
        for number in 0..rng.up_to(3) {
            if world.connect(client, at) {
                let key = format!("late{node}.{number}");
                clients!(world).send_untagged(client, &[b"SET", key.as_bytes(), b"1"]);
            }
            world.run_until(world.machines.now + rng.up_to(3 * MS));
        }
        world.stop(node, Stop::PowerCut);
    }
    clients!(world).disconnect_client(client);
}

fn start_one_by_one(world: &mut World, late: &[usize], rng: &mut Rng) {
    for &node in late {
        world.start(node);
        world.run_until(world.machines.now + rng.up_to(300 * MS));
    }
}
