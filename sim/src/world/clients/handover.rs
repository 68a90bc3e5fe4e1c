//! Clients that wait for an element while another client pushes one, and at once looks for it.

use driftless_core::{PartitionId, Term};

use super::other_commands::OnAnswer;
use crate::check::waiter_first::{self, HANDOVERS, Handover, QUEUE, WaiterFirst};
use crate::coverage::Situation;
use crate::queue::{MS, SECOND, Time};
use crate::world::World;

/// The leader waits this long for a woken client. Slower handovers prove nothing.
const PATIENCE: Time = 100 * MS;

impl World {
    /// Plays one handover at random nodes of the settled cluster. Links keep their order meanwhile:
    /// a message that is overtaken counts as lost, and the promise ends with a lost message.
    pub(super) fn check_handover(&mut self) {
        let reordering = std::mem::take(&mut self.network.settings.reordering);
        self.play_handover();
        self.network.settings.reordering = reordering;
    }

    fn play_handover(&mut self) {
        let chosen = self.chances.queues.up_to(HANDOVERS.len() as u64 - 1) as usize;
        let Handover { waiters, pipeline } = HANDOVERS[chosen];
        let partition = self.partitioning().partition_of(b"{h}");
        let Some((term, before)) = self.waiting_at_leader(partition) else { return };
        if self.violation().is_some() || self.checkers.keeps_wrong_keys(partition) {
            return;
        }
        self.waiter_first = WaiterFirst::default();
        let mut clients: Vec<_> =
            waiters.chunks(1).map(|one| (self.start_with(one), one)).collect();
        let all_wait = Some((term, before + waiters.len()));
        let known = |world: &Self| world.waiting_at_leader(partition) == all_wait;
        if self.run_while(self.now + SECOND, known) {
            let pusher = self.start_with(pipeline);
            clients.push((pusher, pipeline));
            let in_time = self.run_while(self.now + PATIENCE, |world| !world.waits(pusher));
            self.run_while(self.now + SECOND, |world| {
                !clients.iter().any(|(client, _)| world.waits(*client))
            });
            if in_time && self.waiting_at_leader(partition).is_some_and(|(now, _)| now == term) {
                self.counts.coverage.reach(Situation::ElementHandedOver);
                let check = |&(client, commands)| self.waiter_first.check(client, commands);
                if let Err(what) = clients.iter().try_for_each(check) {
                    self.report_violation(waiter_first::NAME, what);
                }
            }
        }
        for (client, _) in clients {
            self.disconnect_client(client);
        }
    }

    /// Lets clients at random nodes of the settled cluster wait for one key, and serves them.
    pub(super) fn check_order_of_waiters(&mut self) {
        let partition = self.partitioning().partition_of(b"{h}");
        let Some((term, before)) = self.waiting_at_leader(partition) else { return };
        self.waiter_first = WaiterFirst::default();
        let (mut clients, mut in_time) = (Vec::new(), self.violation().is_none());
        for waiter in QUEUE.waiters.chunks(1) {
            clients.push((self.start_with(waiter), waiter));
            let all_wait = Some((term, before + clients.len()));
            let known = |world: &Self| world.waiting_at_leader(partition) == all_wait;
            in_time &= self.run_while(self.now + SECOND, known);
            // A question may be on its way for some time, which its leader cannot know.
            self.run_until(self.now + PATIENCE);
        }
        for (served, push) in QUEUE.pipeline.chunks(1).enumerate() {
            let pusher = self.start_with(push);
            let are_served = |world: &Self| {
                clients.iter().filter(|(client, _)| !world.waits(*client)).count() > served
            };
            in_time &= self.run_while(self.now + PATIENCE, are_served);
            self.disconnect_client(pusher);
        }
        if in_time && self.waiting_at_leader(partition).is_some_and(|(now, _)| now == term) {
            self.counts.coverage.reach(Situation::WaitersServed);
            let check = |&(client, commands)| self.waiter_first.check(client, commands);
            if let Err(what) = clients.iter().try_for_each(check) {
                self.report_violation(waiter_first::IN_ORDER, what);
            }
        }
        for (client, _) in clients {
            self.disconnect_client(client);
        }
    }

    /// Connects a new client to any node, and sends its commands.
    fn start_with(&mut self, commands: &[(&str, &str)]) -> usize {
        let core: Vec<usize> = self.core().collect();
        let node = core[self.chances.queues.up_to(core.len() as u64 - 1) as usize];
        let client = self.add_client();
        self.start_working(client);
        if self.connect(client, node) {
            for (command, _) in commands {
                let words: Vec<&[u8]> = command.split(' ').map(str::as_bytes).collect();
                self.send_unrecorded(client, &words, OnAnswer::HandedOver);
            }
        }
        client
    }

    /// The term of the leader of a partition, and the number of clients that wait there.
    fn waiting_at_leader(&self, partition: PartitionId) -> Option<(Term, usize)> {
        let thread = &self.nodes[self.leader(partition)?].threads[self.engine_of(partition)];
        let view = thread.engine.as_ref()?.view(partition)?;
        Some((view.term, view.waiting_clients()))
    }
}
