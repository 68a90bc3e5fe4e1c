//! Suspended machines: their processes are paused and unreachable, and both of their clocks go on.

use driftless_core::config::Bug;

use super::action::NodeFault;
use super::effects::Effect;
use crate::coverage::Situation;
use crate::network::Links;
use crate::queue::{MS, Time};
use crate::trace::{Kind, Party};
use crate::world::World;

impl World {
    /// Suspends the machine of a leader until it has been replaced. Clients on the machine ask it
    /// as soon as it wakes, before its connections work again.
    pub(super) fn suspend(&mut self, span: Time) {
        let partition = self.any_partition();
        let Some(node) = self.leader(partition).filter(|&node| self.nodes[node].runs()) else {
            return;
        };
        self.counts.coverage.reach(Situation::MachineSuspended);
        let timing = &self.options.timing;
        let (timeout, lease) = (timing.election_timeout.0, timing.lease.0);
        let (replaced, key) = (3 * timeout, self.contended_key(partition));
        let awake = replaced + span;
        self.schedule_contention(node, key, true, (2, 0, timeout / 10));
        let slept = timeout / 10;
        self.hit_later(slept, node, NodeFault::Suspend(awake));
        self.hold_later(slept, Links::of(node, self.nodes.len()), awake + lease);
        self.schedule_contention_elsewhere(node, key, (slept + replaced, slept + awake));
        self.schedule_contention(node, key, false, (4, slept + awake - MS, slept + awake + lease));
    }

    pub(super) fn suspend_machine(&mut self, node: usize, span: Time) {
        if self.nodes[node].runs() {
            self.trace.tell(self.now, Party::node(node), Kind::Harm, format_args!("is suspended"));
            self.pause(node);
            self.begin(Effect::Suspended(node, self.now), span);
        }
    }

    pub(super) fn resume_machine(&mut self, node: usize, since: Time) {
        if Bug::SleepLeftOut.active(self.options.bug) && self.nodes[node].paused {
            let now = self.now;
            self.nodes[node].clock.leave_out(now, now - since);
        }
        self.resume(node);
    }
}
