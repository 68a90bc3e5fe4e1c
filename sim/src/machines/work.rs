//! Long commands, which real nodes run on other threads.

use driftless_core::Work;

use crate::machines::Context;
use crate::machines::chances::Concern;
use crate::machines::event::SimEvent;

/// One in this number of long commands takes much longer than the others, so that messages of all
/// kinds arrive meanwhile.
const SLOW: u64 = 100;

impl Context<'_> {
    /// Another thread begins to run a command.
    pub(crate) fn begin_work(&mut self, node: usize, thread: usize, work: Work) {
        let machine = &mut self.machines.nodes[node];
        machine.threads[thread].work.push_back(work);
        // Work runs in order, so one slow command from before would delay each later one.
        let events = if self.machines.settling { machine.threads[thread].work.len() } else { 1 };
        // The final checks have time limits, which no fault may use up.
        let may_be_slow = !self.options.is_calm() && !self.machines.settling;
        let chance = self.machines.streams.of(Concern::Work(node));
        let slow = if chance.chance(1, SLOW) && may_be_slow { 250 } else { 1 };
        let at = self.machines.now + chance.up_to(self.options.work_takes) * slow;
        let node = node as u8;
        let thread = thread as u8;
        let boot = machine.boot;
        for _ in 0..events {
            self.machines.queue.push(at, SimEvent::Worked { node, thread, boot });
        }
    }
}
