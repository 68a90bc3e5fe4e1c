//! A disk is copied while faults go on, and restored from that copy after the heal. It brings back
//! records that were removed long ago, and lacks dots that its node has used since.

use super::action::NodeFault;
use super::triggers::FaultStep;
use crate::coverage::Situation;
use crate::disk::Damage;
use crate::queue::{SECOND, Time};
use crate::world::World;
use crate::world::process::Stop;

/// The longest wait until all nodes hold good copies.
const RECOVERS: Time = 5 * SECOND;

impl World {
    /// Schedules the copy of a disk, if the options ask for it.
    pub(in crate::world) fn schedule_disk_copy(&mut self) {
        if self.options.phases.restores_disk {
            let pause = self.chances.operator.up_to(self.options.phases.faults);
            self.later(pause, FaultStep::CopyDisk);
        }
    }

    /// Copies the disks of a node.
    pub(super) fn copy_some_disk(&mut self) {
        let node = self.any_node();
        // From such a copy, the only voter of a partition would lead again without asking anybody.
        let has_voted_alone =
            self.rings.all().any(|ring| ring.rows().any(|(_, row)| row.voters().len() < 2));
        if !self.nodes[node].damaged && !has_voted_alone {
            self.hit(node, NodeFault::CopyDisk);
        }
    }

    /// Restores that copy. Consensus replicas are safe only if the other nodes know a later life of
    /// the node. So it restarts first, and they all run and hear it.
    pub(in crate::world) fn restore_disk(&mut self) {
        let Some(node) = self.copied.filter(|_| self.options.phases.restores_disk) else { return };
        if self.core().count() < self.nodes.len() || !self.network.cut.is_empty() {
            return;
        }
        self.run_until(self.now + SECOND);
        self.stop(node, Stop::Killed);
        self.start(node);
        self.run_until(self.now + SECOND);
        let is_at_rest =
            self.run_while(self.now + RECOVERS, |world| world.ring_unsettled().is_none());
        if is_at_rest && self.may_damage() {
            self.stop(node, Stop::PowerCut);
            self.damage_disk(node, Damage::PutBack);
            self.start(node);
            self.counts.coverage.reach(Situation::DiskRestored);
        }
    }
}
