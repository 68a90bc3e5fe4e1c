//! No element of a queue is lost, and no waiting client is forgotten.

use std::collections::BTreeSet;

use driftless_core::store::{Content, Type};
use driftless_core::{Key, Keyspace};

use crate::check::{OperationId, liveness, popped};
use crate::coverage::excuse::Excuse;
use crate::hardware::queue::SECOND;
use crate::workload::mixed::scripts::send_in_script;
use crate::workload::queues::{LAST, LISTS, waits_until_end};
use crate::world::World;
use crate::world::final_checks::handover::{check_handover, check_order_of_waiters};
use crate::world::final_checks::insist;
use crate::world::final_checks::streams::check_stream;

/// A list that may become [`LAST`].
const OTHER: &str = "{q}3";

/// Each client that still waits gets an element now, however many messages were lost while it
/// waited.
fn wake_workers(world: &mut World, pusher: usize, node: usize) {
    let waiting: Vec<usize> = (0..world.connections.clients.len())
        .filter(|client| waits_until_end(*client, &world.machines, &world.connections))
        .collect();
    if waiting.is_empty() || Excuse::FinalProbeFailed.count_if(!world.connect(pusher, node)) {
        return;
    }
    let renames = world.machines.rngs.queues.chance(1, 2);
    let list = if renames { OTHER } else { LAST }.as_bytes();
    let last = LAST.as_bytes();
    let mut parts: Vec<&[u8]> = vec![b"RPUSH", list];
    parts.extend(waiting.iter().map(|_| b"x".as_slice()));
    insist(world, pusher, |world| {
        if world.options.workload.scripts > 0 {
            send_in_script(pusher, &parts, (OperationId(0), 0), &mut clients!(world));
        } else {
            clients!(world).send_untagged(pusher, &parts);
        }
    });
    if renames && world.connection(pusher).is_some() {
        clients!(world).send_untagged(pusher, &[b"RENAME", list, last]);
    }
    let forgotten = |world: &World| {
        waiting.iter().find(|client| waits_until_end(**client, &world.machines, &world.connections))
    };
    world.run_while(world.machines.now + 2 * SECOND, |world| forgotten(world).is_none());
    // A node that begins a new boot closes its connections, so the push may be lost.
    let has_pushed = world.violation().is_none() && world.connection(pusher).is_some();
    if let Some(client) = forgotten(world)
        && !Excuse::FinalProbeFailed.count_if(!has_pushed)
    {
        let what = format!("client {client} waits for an element, and its leader has forgotten");
        world.report_violation(liveness::LIVENESS, what);
    }
}

/// Once the cluster has settled, no element is missing, and a waiting client still gets one.
pub(in crate::world) fn check_queues(world: &mut World) {
    if world.options.workload.stream {
        return check_stream(world);
    }
    let workers: Vec<usize> = (0..world.connections.clients.len())
        .filter(|client| world.connections[*client].works)
        .collect();
    let Some(&worker) = workers.first() else { return };
    let partition = world.machines.partitioning().partition_of(LISTS[0].as_bytes());
    // Elements that were taken for disconnected clients may still return to their lists.
    world.run_until(world.machines.now + SECOND / 2);
    world.workloads.queues.forget_lost_elements(world.checkers.losses());
    world.run_while(world.machines.now + 5 * SECOND, |world| missing_element(world).is_none());
    if let Some(what) = missing_element(world) {
        return world.report_violation(popped::NAME, what);
    }
    world.workloads.queues.popped.count_excuses(&elements_left(world));
    let core: Vec<usize> = world.machines.core().collect();
    let waits = core[0];
    let pushes = core[core.len() - 1];
    // A large write that was lost before the heal is repeated late, though its client is gone.
    let thread = world.machines.engine_of(partition);
    world.run_while(world.machines.now + world.options.phases.settle, |world| {
        let engine = |node: usize| world.machines.nodes[node].threads[thread].engine.as_ref();
        !world.machines.core().filter_map(engine).any(|engine| engine.forwards(partition))
    });
    let other = clients!(world).add_client();
    world.connections.start_working(other);
    wake_workers(world, other, pushes);
    world.connections[worker].done = false;
    if !world.connect(worker, waits) || !world.connect(other, pushes) {
        return Excuse::FinalProbeFailed.count();
    }
    clients!(world).send_untagged(other, &[b"DEL", LISTS[0].as_bytes(), LISTS[1].as_bytes()]);
    world.run_while(world.machines.now + SECOND, |world| !world.waits(other));
    // A node with a `timeout` may have closed the client that was idle.
    world.connect(worker, waits);
    clients!(world).send_untagged(worker, &[b"BLPOP", LISTS[0].as_bytes(), b"0"]);
    world.run_until(world.machines.now + SECOND / 10);
    world.connect(other, pushes);
    clients!(world).send_untagged(other, &[b"RPUSH", LISTS[0].as_bytes(), b"x"]);
    let served = world.run_while(world.machines.now + 2 * SECOND, |world| !world.waits(worker));
    if !served && world.violation().is_none() {
        let what = "a client waits for an element that is there".to_string();
        world.report_violation(liveness::LIVENESS, what);
    }
    check_order_of_waiters(world);
    check_handover(world);
}

/// Describes an element that is neither in its list nor with a client.
fn missing_element(world: &World) -> Option<String> {
    world.workloads.queues.popped.missing(&elements_left(world), |node, run| {
        let machine = &world.machines.nodes[node];
        machine.boot == run && machine.up && !machine.abandoned
    })
}

/// The elements in the lists, at a replica with all writes.
fn elements_left(world: &World) -> BTreeSet<usize> {
    let partition = world.machines.partitioning().partition_of(LISTS[0].as_bytes());
    let thread = world.machines.engine_of(partition);
    let view = world.leader(partition).and_then(|node| {
        world.machines.nodes[node].threads[thread].engine.as_ref()?.view(partition)
    });
    let mut left = BTreeSet::new();
    for name in LISTS {
        let key = Key { keyspace: Keyspace(0), name: name.as_bytes() };
        let value = view.as_ref().and_then(|view| view.store().get(key));
        let Some(Content::Items(items)) = value.map(|value| value.content) else { continue };
        assert_eq!(items.value_type(), Type::List);
        let numbers =
            items.iter().filter_map(|item| str::from_utf8(item).ok()?.parse::<usize>().ok());
        left.extend(numbers);
    }
    left
}
