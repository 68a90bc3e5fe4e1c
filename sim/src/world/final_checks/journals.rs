//! The last read of all journals.

use crate::check::appended_once::JOURNALS;
use crate::coverage::excuse::Excuse;
use crate::hardware::queue::SECOND;
use crate::workload::mixed::journals::read_journal;
use crate::world::World;

/// Once the cluster has settled, a last read checks all writes.
pub(in crate::world) fn check_journals(world: &mut World) {
    if world.options.workload.journals == 0 {
        return;
    }
    let client = clients!(world).add_client();
    let node = world.machines.core().next().expect("a core is left");
    world.connections.start_listening(client);
    if world.connect(client, node) {
        (0..JOURNALS.len()).for_each(|journal| read_journal(client, journal, &mut clients!(world)));
        world.run_while(world.machines.now + 5 * SECOND, |world| !world.waits(client));
    }
    Excuse::FinalProbeFailed.count_if(world.connection(client).is_none() || world.waits(client));
    clients!(world).disconnect_client(client);
}
