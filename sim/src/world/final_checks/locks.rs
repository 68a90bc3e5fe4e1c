//! A settled cluster has no locked keys.

use crate::check::liveness::LIVENESS;
use crate::check::strictly_serializable::Form;
use crate::check::strictly_serializable::step::{KEYS, Step, name};
use crate::hardware::queue::SECOND;
use crate::world::World;

/// Over broken links, a node may need longer than its timeout to find a leader.
const ATTEMPTS: usize = 4;

/// Uses each key that transactions across partitions have used, and judges its whole history.
pub(in crate::world) fn check_locks(world: &mut World) {
    let families = world.connections.serializable.families();
    if families == 0 {
        return;
    }
    let client = clients!(world).add_client();
    world.connections.start_listening(client);
    for family in 0..families {
        if !(0..ATTEMPTS).any(|attempt| use_all(world, (client, family), attempt > 0).is_some()) {
            let first = name(family, 0);
            let last = name(family, KEYS - 1);
            let what = format!("a settled cluster refuses keys; they are among {first} to {last}");
            return world.report_violation(LIVENESS, what);
        }
        clients!(world).check_serial_order(family);
    }
    clients!(world).disconnect_client(client);
}

/// Reads each key of a family, writes all in a transaction, and then writes each. Returns `None`
/// unless all of that succeeds.
fn use_all(world: &mut World, place @ (client, _): (usize, usize), is_retry: bool) -> Option<()> {
    let now = world.machines.now;
    if is_retry && clients!(world).may_be_full(client, now) {
        // A broken link may have lost the report that a node has room. It is repeated each second.
        world.run_until(now + SECOND);
    }
    let node = world.machines.core().find(|node| world.machines.nodes[*node].takes_clients())?;
    world.workloads.crossing.connect(client, node, &mut clients!(world));
    await_success(world, client)?;
    for step in (0..KEYS).map(Step::Read) {
        world.workloads.crossing.send(place, Form::Plain, &[step], &mut clients!(world));
    }
    await_success(world, client)?;
    let watched = [0, KEYS - 1];
    world.workloads.crossing.watch(place, watched, &mut clients!(world));
    await_success(world, client)?;
    let steps: Vec<_> = (0..KEYS).map(|key| world.workloads.crossing.write(key)).collect();
    world.workloads.crossing.send(place, Form::Watched(watched), &steps, &mut clients!(world));
    if is_retry {
        // On a slow network, even its own locks may outlast a short timeout.
        world.run_until(world.machines.now + SECOND);
        world.connection(client)?;
    }
    for key in 0..KEYS {
        let step = world.workloads.crossing.write(key);
        world.workloads.crossing.send(place, Form::Plain, &[step], &mut clients!(world));
    }
    await_success(world, client)
}

fn await_success(world: &mut World, client: usize) -> Option<()> {
    world.run_while(world.machines.now + 20 * SECOND, |world| !world.waits(client));
    let has_reply = world.connection(client).is_some() && !world.waits(client);
    (has_reply && world.workloads.crossing.has_succeeded(client)).then_some(())
}
