//! Writes and leader changes during the repair of a replica.

use crate::hardware::queue::{SECOND, Time};
use crate::nemesis::Draw;
use crate::nemesis::action::NodeFault;
use crate::nemesis::steps::FaultStep;

impl Draw<'_> {
    /// A node will return after a pause with a damaged disk. Clients write meanwhile, and leaders
    /// may be killed.
    pub(super) fn schedule_writes_during_repair(&mut self, node: usize, pause: Time) {
        if self.target.machines().now < self.target.machines().quiet_until
            || self.target.rngs().extras.chance(1, 2)
        {
            return;
        }
        for _ in 0..12 {
            let pause = pause + self.target.rngs().extras.up_to(SECOND);
            let host = self.target.context().machines.any_node();
            self.hit_later(pause, host, NodeFault::Visit);
        }
        if self.target.rngs().extras.chance(1, 3) {
            let pause = pause + self.target.rngs().extras.up_to(SECOND / 2);
            self.later(pause, FaultStep::CrashOther { except: node });
        }
    }
}
