//! Permanent loss of nodes, while faults go on among the others.

use crate::hardware::queue::{MS, Time};
use crate::machines::rngs::Indices as _;
use crate::nemesis::Draw;
use crate::nemesis::action::NodeFault;
use crate::nemesis::steps::FaultStep;

/// When to try again if all nodes are still needed.
const TRY_AGAIN: Time = 100 * MS;

impl Draw<'_> {
    /// Schedules the permanent loss of nodes, if the options ask for it.
    pub(crate) fn schedule_node_loss(&mut self) {
        if self.target.options().phases.lost_nodes {
            let max = self.target.options().phases.faults / 2;
            let pause = 1 + self.target.rngs().extras.up_to(max);
            self.later(pause, FaultStep::LoseNodes);
        }
    }

    /// Some nodes lose power and never return. They are a minority, unless faults are unfair.
    pub(super) fn lose_nodes(&mut self) {
        if self.target.machines().now < self.target.machines().quiet_until
            || !self.target.may_damage()
        {
            return self.later(TRY_AGAIN, FaultStep::LoseNodes);
        }
        let nodes = self.target.machines().nodes.len();
        let first = self.target.rngs().extras.index(nodes);
        for node in (first..first + nodes).map(|node| node % nodes) {
            if !self.target.options().unfair && !self.target.can_do_without(node) {
                return;
            }
            self.hit(node, NodeFault::Lost);
            if self.target.rngs().extras.chance(1, 2) {
                return;
            }
        }
    }
}
