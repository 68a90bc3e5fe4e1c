//! Most nodes lose their disks, and an operator has started all with `--accept-loss`.

use driftless_core::PartitionId;
use driftless_core::rng::{Rng, Seed};

use crate::check::cluster_view::Partition;
use crate::draw::stream;
use crate::hardware::disk::Damage;
use crate::hardware::network::Links;
use crate::hardware::queue::{MS, SECOND, Time};
use crate::machines::rngs::Indices as _;
use crate::trace::{Kind, Party, tell};
use crate::world::World;
use crate::world::process::Stop;

/// The writes after which the copies differ.
const LAST_WRITES: u64 = 12;
/// How long the checkers watch a stuck cluster recover.
const RECOVERY: Time = 15 * SECOND;

/// Lets the copies of a settled cluster differ, and takes most disks. The nodes come back one
/// by one, and some crash again. Then every partition has to serve.
pub(in crate::world) fn lose_majority(world: &mut World) {
    let nodes = world.machines.nodes.len();
    if !world.options.phases.accepts_loss || !world.machines.is_whole() {
        return;
    }
    let rng = &mut Rng::new(Seed::from_number(world.options.seed), stream::LOST_DISKS);
    // If all first keepers of the ring were empty, they might found another cluster.
    let founders = world.machines.rings.first().row(PartitionId::RING).target;
    let survivor = founders[rng.index(founders.len())].0 as usize - 1;
    world.checkers.false_suspicion.well = false;
    write_while_nodes_drop_out(world, rng);
    let mut lost = Vec::new();
    for node in 0..nodes {
        world.stop(node, Stop::PowerCut);
        if node != survivor && rng.chance(3, 4) && !has_last_copy(world, node, &lost) {
            world.damage_disk(node, Damage::Wiped);
            lost.push(node);
        }
    }
    world.heal_links();
    restart_all(world, survivor, rng);
    world.settle_after("an accepted loss");
}

/// Unfair faults have left a cluster stuck, perhaps amid a move or a resharding. An operator
/// replaces the broken nodes, and restarts all with `--accept-loss`.
pub(in crate::world) fn recover_by_force(world: &mut World) {
    // The checkers know one ring for each epoch, and a lost ring would free its number.
    let commit = world.checkers.cluster().partition(PartitionId::RING).map(Partition::commit);
    let has_ring =
        |node| world.machines.view(node, PartitionId::RING).map(|it| it.commit) >= commit;
    if !world.machines.core().any(has_ring) {
        return;
    }
    tell!(world, Party::Cluster, Kind::Harm, "an operator accepts the loss");
    world.machines.network.heal();
    world.machines.address_book.name_all_peers();
    for node in 0..world.machines.nodes.len() {
        world.stop(node, Stop::Killed);
        world.machines.nodes[node].accepts_loss = true;
        let was_broken = std::mem::take(&mut world.machines.nodes[node].abandoned);
        if was_broken && world.machines.has_other_copies(node) {
            world.damage_disk(node, Damage::Wiped);
        }
    }
    let rng = &mut Rng::new(Seed::from_number(world.options.seed), stream::LOST_DISKS);
    restart_all(world, rng.index(world.machines.nodes.len()), rng);
    world.run_while(world.machines.now + RECOVERY, |world| {
        world.machines.unsettled_consensus(&world.checkers).is_none()
    });
}

/// Starts the nodes one by one, and lets some crash again.
fn restart_all(world: &mut World, first: usize, rng: &mut Rng) {
    let nodes = world.machines.nodes.len();
    for node in (first..first + nodes).map(|node| node % nodes) {
        world.start(node);
        world.run_until(world.machines.now + rng.up_to(SECOND));
    }
    for _ in 0..rng.up_to(3) {
        let node = rng.index(nodes);
        world.run_until(world.machines.now + rng.up_to(SECOND));
        world.stop(node, Stop::PowerCut);
        world.start(node);
    }
}

/// Whether a node is the only voter of some partition, beside those that are `lost`. Without
/// any copy, a partition begins anew, and its terms and entries repeat the old numbers.
fn has_last_copy(world: &World, node: usize, lost: &[usize]) -> bool {
    let ring = world.machines.rings.newest();
    world.partitions().any(|id| {
        let voters = ring.row(id).voters().iter().map(|voter| voter.0 as usize - 1);
        voters.filter(|voter| !lost.contains(voter)).eq([node])
    })
}

fn write_while_nodes_drop_out(world: &mut World, rng: &mut Rng) {
    let nodes = world.machines.nodes.len();
    let client = world.named_client("last writer");
    world.connections[client].read_only = false;
    let at = rng.index(nodes);
    for number in 0..LAST_WRITES {
        if world.connect(client, at) {
            let key = format!("last{number}");
            clients!(world).send_untagged(client, &[b"SET", key.as_bytes(), b"1"]);
        }
        world.run_until(world.machines.now + rng.up_to(20 * MS));
        if rng.chance(1, 6) {
            world.cut(Links::of(rng.index(nodes), nodes));
        }
    }
    clients!(world).disconnect_client(client);
}
