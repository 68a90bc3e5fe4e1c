//! Long commands, which real nodes run on other threads.

use driftless_core::Work;

use super::chances::Concern;
use super::node::Input;
use super::{SimEvent, World};
use crate::coverage::Situation;

/// One in this number of long commands takes much longer than the others, so that messages of all
/// kinds arrive meanwhile.
const SLOW: u64 = 100;

impl World {
    /// Another thread begins to run a command.
    pub(super) fn begin_work(&mut self, node: usize, thread: usize, work: Work) {
        let machine = &mut self.nodes[node];
        machine.threads[thread].work.push_back(work);
        let chance = self.streams.of(Concern::Work(node));
        let slow = if chance.chance(1, SLOW) && !self.options.is_calm() { 250 } else { 1 };
        let at = self.now + chance.up_to(self.options.work_takes) * slow;
        let (node, thread, boot) = (node as u8, thread as u8, machine.boot);
        self.queue.push(at, SimEvent::Worked { node, thread, boot });
    }

    /// One of the commands has run, not necessarily the one for which this event was scheduled.
    pub(super) fn worked(&mut self, node: usize, thread: usize, boot: u32) {
        if self.nodes[node].boot != boot {
            return;
        }
        if let Some(work) = self.nodes[node].threads[thread].work.pop_front() {
            let done = work.run();
            if self.note_work(&done) {
                self.counts.coverage.reach(Situation::CommandRanLong);
            }
            self.input(node, thread, Input::Worked(done));
        }
    }
}
