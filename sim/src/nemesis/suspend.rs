//! Suspended machines: their processes are paused and unreachable, and both of their clocks go on.

use crate::coverage::Situation;
use crate::hardware::network::Links;
use crate::hardware::queue::{MS, Time};
use crate::nemesis::Draw;
use crate::nemesis::action::NodeFault;

impl Draw<'_> {
    /// Suspends the machine of a leader until it has been replaced. Clients on the machine ask it
    /// as soon as it wakes, before its connections work again.
    pub(super) fn suspend(&mut self, span: Time) {
        let partition = self.any_partition();
        let Some(node) = self
            .target
            .machines()
            .leader(partition)
            .filter(|&node| self.target.machines().nodes[node].runs())
        else {
            return;
        };
        self.target.context().counts.coverage.reach(Situation::MachineSuspended);
        let timing = &self.target.options().timing;
        let timeout = timing.election_timeout.0;
        let lease = timing.lease.0;
        let replaced = 3 * timeout;
        let key = self.contended_key(partition);
        let awake = replaced + span;
        self.schedule_contention(node, key, true, (2, 0, timeout / 10));
        let slept = timeout / 10;
        self.hit_later(slept, node, NodeFault::Suspend(awake));
        self.hold_later(slept, Links::of(node, self.target.machines().nodes.len()), awake + lease);
        self.schedule_contention_elsewhere(node, key, (slept + replaced, slept + awake));
        self.schedule_contention(node, key, false, (4, slept + awake - MS, slept + awake + lease));
    }
}
