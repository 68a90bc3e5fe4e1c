//! Copies a disk while faults go on. The world restores it after the heal.

use crate::nemesis::Draw;
use crate::nemesis::action::NodeFault;
use crate::nemesis::steps::FaultStep;

impl Draw<'_> {
    /// Schedules the copy of a disk, if the options ask for it.
    pub(crate) fn schedule_disk_copy(&mut self) {
        if self.target.options().phases.restores_disk {
            let max = self.target.options().phases.faults;
            let pause = self.target.rngs().operator.up_to(max);
            self.later(pause, FaultStep::CopyDisk);
        }
    }

    /// Copies the disks of a node.
    pub(super) fn copy_some_disk(&mut self) {
        let node = self.target.context().machines.any_node();
        // From such a copy, the only voter of a partition would lead again without asking anybody.
        let has_voted_alone = self
            .target
            .machines()
            .rings
            .all()
            .any(|ring| ring.rows().any(|(_, row)| row.voters().len() < 2));
        if !self.target.machines().nodes[node].damaged && !has_voted_alone {
            self.hit(node, NodeFault::CopyDisk);
        }
    }
}
