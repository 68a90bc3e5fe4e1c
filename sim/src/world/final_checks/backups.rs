//! A settled cluster makes a backup.

use crate::check::liveness::LIVENESS;
use crate::hardware::queue::SECOND;
use crate::world::World;

/// Once a whole cluster has settled, a backup can take its moment.
pub(in crate::world) fn check_backups(world: &mut World) {
    let Some(client) = world.workloads.backups.first_reader() else { return };
    if !world.machines.is_whole() {
        return;
    }
    let client = world.named_client(&format!("reader {client}"));
    for _ in 0..5 {
        world.connect(client, 0);
        world.send_words(client, &["BACKUP", "BEGIN"]);
        world.run_while(world.machines.now + 20 * SECOND, |world| !world.waits(client));
        if world.connections[client].last_reply.as_ref().is_some_and(|it| it.starts_with('[')) {
            return clients!(world).disconnect_client(client);
        }
        world.run_until(world.machines.now + 5 * SECOND);
    }
    let reply = world.take_reply(client).unwrap_or_default();
    world.report_violation(LIVENESS, format!("a settled cluster makes no backup: {reply}"));
}
