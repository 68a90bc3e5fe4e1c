//! All entries of the stream are delivered.

use crate::check::delivered::{self, STREAM};
use crate::check::liveness;
use crate::hardware::queue::SECOND;
use crate::workload::queues::streams::LAST;
use crate::workload::queues::waits_until_end;
use crate::world::World;
use crate::world::final_checks::insist;

/// Tries to read the rest of the stream at the end.
const TRIES: usize = 20;

/// Once the cluster has settled, the group gets all entries, and waiting clients get new ones.
pub(super) fn check_stream(world: &mut World) {
    world.workloads.queues.forget_lost_entries(&mut clients!(world));
    if world.violation().is_some() || !world.workloads.queues.delivered.has_group() {
        return;
    }
    world.run_until(world.machines.now + 2 * SECOND);
    let core: Vec<usize> = world.machines.core().collect();
    let [reader, writer] = [core[0], core[core.len() - 1]].map(|node| {
        let client = clients!(world).add_client();
        world.connections.start_working(client);
        world.connect(client, node);
        client
    });
    let read = |id: &str| format!("XREADGROUP GROUP g last BLOCK 0 STREAMS {STREAM} {id}");
    for _ in 0..TRIES {
        if world.workloads.queues.delivered.missing().is_some() && !world.waits(reader) {
            // A node closes a connection whose reply it has lost.
            world.connect(reader, core[0]);
            world.workloads.queues.send_to_stream(
                reader,
                &format!("XREADGROUP GROUP g last STREAMS {STREAM} >"),
                &mut clients!(world),
            );
            world.workloads.queues.send_to_stream(
                reader,
                &format!("XAUTOCLAIM {STREAM} g last 0 0 COUNT 100000"),
                &mut clients!(world),
            );
        }
        world.run_while(world.machines.now + 3 * SECOND, |world| !world.waits(reader));
    }
    if let Some(id) =
        world.workloads.queues.delivered.missing().filter(|_| world.violation().is_none())
    {
        return world.report_violation(delivered::NAME, format!("entry {id} is never delivered"));
    }
    world.workloads.queues.send_to_stream(reader, &read(">"), &mut clients!(world));
    world.run_until(world.machines.now + SECOND / 10);
    for stream in [STREAM, LAST] {
        let add = format!("XADD {stream} * n last");
        // A client hangs up if the outcome is unknown, as at a node whose disk was restored.
        for _ in 0..TRIES {
            world.connect(writer, core[core.len() - 1]);
            insist(world, writer, |world| {
                world.workloads.queues.send_to_stream(writer, &add, &mut clients!(world));
            });
            if world.connection(writer).is_some() {
                break;
            }
        }
    }
    let forgotten = |world: &World| {
        let mut clients = 0..world.connections.clients.len();
        clients.find(|it| {
            waits_until_end(*it, &world.machines, &world.connections)
                || *it == reader && world.waits(reader)
        })
    };
    world.run_while(world.machines.now + 5 * SECOND, |world| forgotten(world).is_none());
    if let Some(client) = forgotten(world).filter(|_| world.violation().is_none()) {
        let what = format!("client {client} waits for an entry that is there");
        world.report_violation(liveness::LIVENESS, what);
    }
}
