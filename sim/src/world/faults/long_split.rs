//! A split of the cluster that lasts, with some nodes down. Every node that may stand in has to
//! take eventual writes in it.

use driftless_core::ring::{Migration, NodeRole, State};
use driftless_core::{Engine, NodeId, PartitionId};

use crate::check::eventual::KEPT;
use crate::check::names::AVAILABLE;
use crate::coverage::Situation;
use crate::coverage::excuse::Excuse;
use crate::hardware::network::Links;
use crate::hardware::queue::{MS, SECOND, Time};
use crate::trace::{Kind, Party, tell};
use crate::workload::eventual::commands::unique_value;
use crate::world::faults::effects::Effect;
use crate::world::final_checks::migration::end_migration;
use crate::world::process::Stop;
use crate::world::{EVENTUAL_KEYSPACES, World};

/// The time without faults before the split.
const CALM: Time = SECOND;
/// How long the split lasts before the first probe.
const SETTLES: Time = 3 * SECOND;
/// By then, each node has taken a write. One that has restarted waits 6 s for the users first.
const SERVES: Time = 9 * SECOND;

/// Ends all other faults and splits the cluster, if the options ask for it.
pub(in crate::world) fn split_for_long(world: &mut World) {
    if !world.options.phases.long_split || world.violation().is_some() {
        return;
    }
    world.end_faults();
    // Only the clients of eventual keyspaces go on.
    world.machines.quiet_until = Time::MAX;
    for node in world.machines.core().collect::<Vec<_>>() {
        world.heal_node(node);
    }
    world.run_until(world.machines.now + CALM);
    end_migration(world);
    let mut probed: Vec<usize> =
        world.machines.core().filter(|node| knows_users(world, *node)).collect();
    // A node stores the users only once it has an eventual keyspace, and that takes a sync.
    let stores_users: Vec<bool> =
        (0..world.machines.nodes.len()).map(|it| may_stand_in(world, it)).collect();
    world.run_until(world.machines.now + CALM / 4);
    tell!(world, Party::Cluster, Kind::Harm, "a long split begins");
    for _ in 0..2 {
        let links =
            Links::between(world.machines.rngs.eventual.bits() as u8, world.machines.nodes.len());
        world.begin(Effect::Cut(links), Time::MAX / 4);
    }
    for (node, stores_users) in stores_users.into_iter().enumerate() {
        match world.machines.rngs.eventual.up_to(7) {
            0 => {
                world.stop_for(node, Stop::Killed, 100 * MS);
                probed.retain(|other| *other != node || stores_users);
            }
            1 => world.stop(node, Stop::Killed),
            _ => {}
        }
    }
    world.run_until(world.machines.now + SETTLES);
    probed.retain(|node| world.machines.nodes[*node].up);
    for node in probed {
        await_write(world, node);
    }
}

/// Tries to write through a node until that succeeds.
fn await_write(world: &mut World, node: usize) {
    let max = world.machines.now + SERVES;
    while world.violation().is_none() && may_stand_in(world, node) && is_open(world, node) {
        if probe(world, node, max) {
            return world.counts.coverage.reach(Situation::WrittenInSplit);
        }
        if world.machines.now >= max {
            let is_barred = cannot_record_write(world, node, max - SERVES);
            if !Excuse::MigrationUnrecorded.count_if(is_barred) {
                world.report_violation(AVAILABLE, format!("node {} takes no write", node + 1));
            }
            return;
        }
        world.run_until(world.machines.now + 100 * MS);
    }
}

/// Whether no migration forbids writes at a node. A late request may mark one just before the
/// split, which then keeps the operator from ending it.
fn is_open(world: &World, node: usize) -> bool {
    all_engines(world, node, |engine| engine.ring().migration() != Migration::ReadOnly)
}

/// Whether the ring has yet to record the first write of an open migration, and partition 0 is not
/// served on a node's side of the split.
fn cannot_record_write(world: &World, node: usize, since: Time) -> bool {
    let machines = &world.machines;
    let has_ring = machines.side(node, since).is_some_and(|it| it.serves(PartitionId::RING));
    !has_ring && machines.engines_at(node).any(|it| it.ring().migration() == Migration::Open)
}

fn knows_users(world: &World, node: usize) -> bool {
    all_engines(world, node, Engine::serves_eventual)
}

/// Whether a node has the keyspace in a founded ring, and is neither a gateway nor draining.
fn may_stand_in(world: &World, node: usize) -> bool {
    all_engines(world, node, |engine| {
        let ring = engine.ring();
        let stores = ring.member(NodeId(node as u32 + 1)).is_some_and(|(member, state)| {
            member.role != NodeRole::Gateway && matches!(state, State::In | State::Away)
        });
        stores && ring.epoch().0 > 0 && ring.eventual_keyspaces().has(EVENTUAL_KEYSPACES[0])
    })
}

fn all_engines(world: &World, node: usize, holds: impl Fn(&Engine) -> bool) -> bool {
    world.machines.nodes[node]
        .threads
        .iter()
        .all(|thread| thread.engine.as_ref().is_some_and(&holds))
}

/// Sets a key through a node, and waits until `max` for the reply. Returns whether that is
/// OK.
fn probe(world: &mut World, node: usize, max: Time) -> bool {
    let client = world.workloads.eventual.prober();
    clients!(world).disconnect_client(client);
    let is_ready =
        world.connect(client, node) && world.run_while(max, |world| !world.waits(client));
    if !is_ready
        || world.connection(client).is_none()
        || world.workloads.eventual.eventual_client(client).is_spoiled
    {
        return false;
    }
    world.workloads.eventual.eventual_client(client).is_served = false;
    let line = format!("SET {KEPT}{node} {}", unique_value(0, &mut clients!(world)));
    world.workloads.eventual.send_line(client, line, true, &mut clients!(world));
    world.run_while(max, |world| !world.waits(client));
    clients!(world).disconnect_client(client);
    world.workloads.eventual.eventual_client(client).is_served
}
