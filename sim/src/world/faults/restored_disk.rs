//! A disk is copied while faults go on, and restored from that copy after the heal. It brings back
//! records that were removed long ago, and lacks dots that its node has used since.

use crate::coverage::Situation;
use crate::disk::Damage;
use crate::queue::{SECOND, Time};
use crate::world::World;
use crate::world::process::Stop;

/// The longest wait until all nodes hold good copies.
const RECOVERS: Time = 5 * SECOND;

impl World {
    /// Restores that copy. Consensus replicas are safe only if the other nodes know a later life of
    /// the node. So it restarts first, and they all run and hear it.
    pub(in crate::world) fn restore_disk(&mut self) {
        let Some(node) = self.effects.copied.filter(|_| self.options.phases.restores_disk) else {
            return;
        };
        if self.machines.core().count() < self.machines.nodes.len()
            || !self.machines.network.cut.is_empty()
        {
            return;
        }
        self.run_until(self.machines.now + SECOND);
        self.stop(node, Stop::Killed);
        self.start(node);
        self.run_until(self.machines.now + SECOND);
        let is_at_rest = self.run_while(self.machines.now + RECOVERS, |world| {
            world.machines.ring_unsettled(&world.options).is_none()
        });
        if is_at_rest && self.machines.may_damage(&self.options, &self.checkers) {
            self.stop(node, Stop::PowerCut);
            self.damage_disk(node, Damage::PutBack);
            self.start(node);
            self.counts.coverage.reach(Situation::DiskRestored);
        }
    }
}
