//! Clients that wait for an element while another client pushes one, and at once looks for it.

use driftless_core::{Boot, PartitionId, Term};

use crate::check::liveness;
use crate::check::waiter_first::{
    self, FROM_AFAR, HANDOVERS, Handover, QUEUE, QUEUE_AT_ONCE, WaiterFirst,
};
use crate::coverage::Situation;
use crate::coverage::excuse::Excuse;
use crate::hardware::queue::{MS, SECOND, Time};
use crate::machines::rngs::Indices as _;
use crate::workload::queues::QueueReply;
use crate::world::World;

/// The leader waits this long for a woken client. Slower handovers prove nothing.
const TIMEOUT: Time = 100 * MS;

/// Plays handovers at random nodes of the settled cluster. Links keep their order meanwhile:
/// a message that is overtaken counts as lost, and the promise ends with a lost message.
pub(super) fn check_handover(world: &mut World) {
    let reordering = std::mem::take(&mut world.machines.network.settings.reordering);
    play_handover(world);
    wait_behind_push(world, "RPUSH {h}7 x", "BLPOP {h}7 0");
    wait_behind_push(world, "ZADD {h}8 1 x", "BZPOPMIN {h}8 0");
    world.machines.network.settings.reordering = reordering;
}

fn play_handover(world: &mut World) {
    let chosen = world.machines.rngs.queues.index(HANDOVERS.len() + 1);
    let Handover { waiters, pipeline } = *HANDOVERS.get(chosen).unwrap_or(&FROM_AFAR);
    let partition = world.machines.partitioning().partition_of(b"{h}");
    let Some((term, before)) = waiting_at_leader(world, partition) else { return };
    let start = Start { term, boots: boots(world) };
    if world.violation().is_some() {
        return;
    }
    world.workloads.queues.waiter_first = WaiterFirst::default();
    let mut clients: Vec<_> = waiters.chunks(1).map(|one| (start_with(world, one), one)).collect();
    let all_wait = Some((term, before + waiters.len()));
    let known = |world: &World| waiting_at_leader(world, partition) == all_wait;
    let are_waiting = world.run_while(world.machines.now + SECOND, known);
    if !Excuse::HandoverDisturbed.count_if(!are_waiting) {
        let pusher = start_with(world, pipeline);
        clients.push((pusher, pipeline));
        let in_time = world.run_while(world.machines.now + TIMEOUT, |world| !world.waits(pusher));
        world.run_while(world.machines.now + SECOND, |world| {
            !clients.iter().any(|(client, _)| world.waits(*client))
        });
        if !Excuse::HandoverDisturbed.count_if(!in_time || !stays(world, partition, &start)) {
            world.counts.coverage.reach(Situation::ElementHandedOver);
            let check =
                |&(client, commands)| world.workloads.queues.waiter_first.check(client, commands);
            if let Err(what) = clients.iter().try_for_each(check) {
                world.report_violation(waiter_first::NAME, what);
            }
        }
    }
    for (client, _) in clients {
        clients!(world).disconnect_client(client);
    }
}

/// A client begins to wait while its element is on the way. No later write or timeout wakes it.
fn wait_behind_push(world: &mut World, push: &str, pop: &str) {
    let partition = world.machines.partitioning().partition_of(b"{h}");
    let Some((term, _)) = waiting_at_leader(world, partition) else { return };
    let start = Start { term, boots: boots(world) };
    if world.violation().is_some() {
        return;
    }
    world.workloads.queues.waiter_first = WaiterFirst::default();
    let commands = [(push, "1")];
    let pusher = start_with(world, &commands);
    let waiter = start_with(world, &[(pop, "")]);
    let has_pushed = world.run_while(world.machines.now + TIMEOUT, |world| !world.waits(pusher))
        && world.connection(pusher).is_some()
        && world.workloads.queues.waiter_first.check(pusher, &commands).is_ok();
    let is_served = world.run_while(world.machines.now + 2 * SECOND, |world| !world.waits(waiter));
    if !is_served
        && world.violation().is_none()
        && !Excuse::HandoverDisturbed.count_if(!has_pushed || !stays(world, partition, &start))
    {
        let what = format!("`{pop}` still waits for the element of `{push}`");
        world.report_violation(liveness::LIVENESS, what);
    }
    for client in [pusher, waiter] {
        clients!(world).disconnect_client(client);
    }
}

/// Lets clients at random nodes of the settled cluster wait for one key, and serves them.
pub(super) fn check_order_of_waiters(world: &mut World) {
    serve_queue(world, &QUEUE);
    let reordering = std::mem::take(&mut world.machines.network.settings.reordering);
    serve_queue(world, &QUEUE_AT_ONCE);
    world.machines.network.settings.reordering = reordering;
}

fn serve_queue(world: &mut World, queue: &Handover) {
    let partition = world.machines.partitioning().partition_of(b"{h}");
    let Some((term, before)) = waiting_at_leader(world, partition) else { return };
    let start = Start { term, boots: boots(world) };
    world.workloads.queues.waiter_first = WaiterFirst::default();
    let mut clients = Vec::new();
    let mut in_time = world.violation().is_none();
    for waiter in queue.waiters.chunks(1) {
        clients.push((start_with(world, waiter), waiter));
        let all_wait = Some((term, before + clients.len()));
        let known = |world: &World| waiting_at_leader(world, partition) == all_wait;
        in_time &= world.run_while(world.machines.now + SECOND, known);
        // A question may be on its way for some time, which its leader cannot know.
        world.run_until(world.machines.now + TIMEOUT);
    }
    for (done, push) in (1..).zip(queue.pipeline.chunks(1)) {
        let served = done * queue.waiters.len() / queue.pipeline.len();
        let pusher = start_with(world, push);
        let are_served = |world: &World| {
            clients.iter().filter(|(client, _)| !world.waits(*client)).count() >= served
        };
        in_time &= world.run_while(world.machines.now + TIMEOUT, are_served);
        clients!(world).disconnect_client(pusher);
    }
    if !Excuse::HandoverDisturbed.count_if(!in_time || !stays(world, partition, &start)) {
        world.counts.coverage.reach(Situation::WaitersServed);
        let check =
            |&(client, commands)| world.workloads.queues.waiter_first.check(client, commands);
        if let Err(what) = clients.iter().try_for_each(check) {
            world.report_violation(waiter_first::IN_ORDER, what);
        }
    }
    for (client, _) in clients {
        clients!(world).disconnect_client(client);
    }
}

/// Connects a new client to any node, and sends its commands.
fn start_with(world: &mut World, commands: &[(&str, &str)]) -> usize {
    let core: Vec<usize> = world.machines.core().collect();
    let node = core[world.machines.rngs.queues.index(core.len())];
    let client = clients!(world).add_client();
    world.connections.start_working(client);
    if world.connect(client, node) {
        for (command, _) in commands {
            let words: Vec<&[u8]> = command.split(' ').map(str::as_bytes).collect();
            clients!(world).send_unrecorded(client, &words, QueueReply::HandedOver);
        }
    }
    client
}

/// What must last for a check to prove anything.
struct Start {
    term: Term,
    /// A node that has lost its disk may learn of its former boot only by its first numbered write.
    /// It then begins another, and disconnects the client of that write.
    boots: Vec<Boot>,
}

fn stays(world: &World, partition: PartitionId, start: &Start) -> bool {
    waiting_at_leader(world, partition).is_some_and(|(term, _)| term == start.term)
        && boots(world) == start.boots
}

fn boots(world: &World) -> Vec<Boot> {
    let threads = world.machines.core().flat_map(|node| &world.machines.nodes[node].threads);
    threads.filter_map(|thread| Some(thread.engine.as_ref()?.boot())).collect()
}

/// The term of the leader of a partition, and the number of clients that wait there.
fn waiting_at_leader(world: &World, partition: PartitionId) -> Option<(Term, usize)> {
    let thread = &world.machines.nodes[world.leader(partition)?].threads
        [world.machines.engine_of(partition)];
    let view = thread.engine.as_ref()?.view(partition)?;
    Some((view.term, view.waiting_clients()))
}
