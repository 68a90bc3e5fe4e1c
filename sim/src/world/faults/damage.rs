//! Restarts a node with a damaged disk, if the cluster can bear that.

use driftless_core::PartitionId;
use driftless_core::config::Fsync;

use crate::coverage::Situation;
use crate::hardware::disk::Damage;
use crate::hardware::queue::Time;
use crate::options::Elastic;
use crate::world::World;
use crate::world::process::Stop;

/// A repair without any writes has two entries: one of a new leader, and one that completes the
/// repair.
const ENTRIES_OF_REPAIR: u64 = 2;

impl World {
    /// A node loses power, and returns after a pause with damage to acknowledged bytes. Does
    /// nothing unless enough good copies are left.
    pub(super) fn damage(&mut self, node: usize, how: Damage, pause: Time) {
        if self.may_damage_node(node) {
            self.stop(node, Stop::PowerCut);
            self.damage_disk(node, how);
            self.effects.forget_volume(node);
            self.machines.start_in(node, pause);
        }
    }

    /// Unfair faults may take a majority. With `--accept-loss`, that would lose writes at once.
    pub(super) fn may_damage_node(&self, node: usize) -> bool {
        let accepts_loss = self.options.phases.accepts_loss || self.findings.is_stuck;
        let is_unfair = self.options.unfair && !accepts_loss;
        self.machines.may_damage(&self.options, &self.checkers)
            || self.may_damage_second(node)
            || is_unfair && self.machines.has_other_copies(node)
    }

    /// Whether five replicas of each partition can bear a damaged node beside this one.
    fn may_damage_second(&self, node: usize) -> bool {
        let options = &self.options;
        let others = self.machines.nodes.iter().enumerate().filter(|(other, _)| *other != node);
        let ring = self.machines.rings.newest();
        let Elastic { gap, joiners, grace_s, .. } = options.elastic;
        let keeps_its_nodes = gap == 0 && joiners == 0 && grace_s == Elastic::default().grace_s;
        keeps_its_nodes
            && options.fsync == Fsync::Always
            && ring.is_settled()
            && ring.rows().all(|(_, row)| row.voters().len() >= 5)
            && self.corruption.is_empty()
            && others.filter(|(_, machine)| machine.damaged).count() == 1
            && !self.machines.nodes.iter().any(|machine| machine.abandoned)
            && self.machines.all_have_begun()
    }

    /// Counts a completed repair.
    pub(in crate::world) fn repaired(&mut self, node: usize, partition: PartitionId) {
        self.counts.repairs += 1;
        if self.checkers.committed_since_damage(node, partition) > ENTRIES_OF_REPAIR {
            self.counts.coverage.reach(Situation::RepairedDuringWrites);
        }
    }
}
