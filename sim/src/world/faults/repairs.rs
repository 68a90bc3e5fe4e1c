//! Writes and leader changes during the repair of a replica.

use driftless_core::PartitionId;

use super::action::NodeFault;
use super::triggers::FaultStep;
use crate::coverage::Situation;
use crate::queue::{SECOND, Time};
use crate::world::World;

/// A repair without any writes has two entries: one of a new leader, and one that completes the
/// repair.
const ENTRIES_OF_REPAIR: u64 = 2;

impl World {
    /// A node will return after a pause with a damaged disk. Clients write meanwhile, and leaders
    /// may be killed.
    pub(super) fn schedule_writes_during_repair(&mut self, node: usize, pause: Time) {
        if self.now < self.quiet_until || self.chances.extras.chance(1, 2) {
            return;
        }
        for _ in 0..12 {
            let (pause, host) = (pause + self.chances.extras.up_to(SECOND), self.any_node());
            self.hit_later(pause, host, NodeFault::Visit);
        }
        if self.chances.extras.chance(1, 3) {
            let pause = pause + self.chances.extras.up_to(SECOND / 2);
            self.later(pause, FaultStep::CrashOther { except: node });
        }
    }

    /// Counts a completed repair.
    pub(in crate::world) fn repaired(&mut self, node: usize, partition: PartitionId) {
        self.counts.repairs += 1;
        if self.checkers.committed_since_damage(node, partition) > ENTRIES_OF_REPAIR {
            self.counts.coverage.reach(Situation::RepairedDuringWrites);
        }
    }
}
