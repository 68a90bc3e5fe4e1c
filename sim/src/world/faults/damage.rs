//! Damage to disks, and when the cluster can bear it.

use driftless_core::config::Fsync;
use driftless_core::{EngineId, NodeId, PartitionId};

use crate::disk::{Damage, Disk};
use crate::queue::Time;
use crate::trace::{Kind, Party};
use crate::world::World;
use crate::world::chances::Concern;
use crate::world::node::{Node, Thread};
use crate::world::process::Stop;

impl World {
    /// A node loses power, and returns after a pause with damage to acknowledged bytes. Does
    /// nothing unless good copies keep their majority.
    pub(super) fn damage(&mut self, node: usize, how: Damage, pause: Time) {
        if self.may_damage() || self.may_damage_second(node) {
            self.stop(node, Stop::PowerCut);
            self.damage_disk(node, how);
            self.start_in(node, pause);
        }
    }

    /// Whether all nodes hold good copies.
    pub(in crate::world) fn may_damage(&self) -> bool {
        let unfit = |(node, machine): (usize, &Node)| {
            machine.damaged && !self.caught_up(node) || machine.abandoned || machine.alone
        };
        !self.nodes.iter().enumerate().any(unfit)
            && self.all_have_begun()
            && self.has_spare_copies()
    }

    /// Whether five replicas of each partition can bear a damaged node beside this one.
    fn may_damage_second(&self, node: usize) -> bool {
        let options = &self.options;
        let others = self.nodes.iter().enumerate().filter(|(other, _)| *other != node);
        let is_plain = options.elastic.is_none() && options.fsync == Fsync::Always;
        is_plain
            && options.factor >= 5
            && self.corrupted.is_empty()
            && others.filter(|(_, machine)| machine.damaged).count() == 1
            && !self.nodes.iter().any(|machine| machine.abandoned || machine.alone)
            && self.all_have_begun()
    }

    /// Damages a disk of a node whose process does not run.
    pub fn damage_disk(&mut self, node: usize, how: Damage) {
        assert!(!self.nodes[node].up, "disks are read at a start only");
        if Damage::WHOLE.contains(&how) {
            self.lose_disk(node, how);
            return;
        }
        let chance = self.streams.of(Concern::Damage(node));
        let thread = chance.up_to(u64::from(self.options.engines) - 1) as usize;
        let disk = &mut self.nodes[node].threads[thread].disk;
        let Some((file, at)) = disk.damage(how, chance) else { return };
        self.nodes[node].damaged = true;
        self.checkers.disk_damaged(NodeId(node as u32 + 1));
        self.eventual_disk_lost(node);
        let line = format_args!("disk: {} in {file:?} at {at}", how.name());
        self.trace.tell(self.now, Party::node(node), Kind::Harm, line);
    }

    /// Empties the disks of a node, or restores them from their copy.
    fn lose_disk(&mut self, node: usize, how: Damage) {
        let name = NodeId(node as u32 + 1);
        let disks = self.nodes[node].threads.iter_mut().map(|thread| &mut thread.disk);
        if how == Damage::Wiped {
            disks.for_each(Disk::wipe);
            // It may reach no other node before it starts. Only a lone founder has to.
            self.nodes[node].joined &= self.options.founders() == 1;
            self.checkers.disk_damaged(name);
        } else {
            disks.for_each(Disk::put_back);
            self.checkers.put_back(name);
        }
        self.eventual_disk_lost(node);
        self.nodes[node].damaged = true;
        self.trace.tell(
            self.now,
            Party::node(node),
            Kind::Harm,
            format_args!("disk: {}", how.name()),
        );
    }

    /// Marks nodes as repaired that vote again and have all committed entries.
    pub(in crate::world) fn notice_repairs(&mut self) {
        for node in 0..self.nodes.len() {
            if self.nodes[node].damaged && self.nodes[node].up && self.caught_up(node) {
                self.nodes[node].damaged = false;
            }
        }
    }

    /// Whether the bytes on the disks of a node hold all committed entries. Only its process knows
    /// whether an old copy has been noticed, so that must report no damage either.
    fn caught_up(&self, node: usize) -> bool {
        let name = NodeId(node as u32 + 1);
        let own = || self.all_partitions().filter(|id| self.rings.newest().holds(name, *id));
        let votes = |id| self.view(node, id).is_some_and(|view| !view.damaged);
        let has_all = |(thread, state): (usize, &Thread)| {
            let found = self.replicas_on(&state.disk, name, EngineId(thread as u8));
            let holds = |id: PartitionId| {
                let commit = self.checkers.cluster().partition(id).map_or(0, |it| it.commit().0);
                let outline = found.as_ref().and_then(|found| found.get(&id));
                outline
                    .is_some_and(|it| !it.damaged && it.before.0 + it.terms.len() as u64 >= commit)
            };
            own().filter(|id| self.engine_of(*id) == thread).all(holds)
        };
        self.knows_ring(node)
            && own().all(votes)
            && self.nodes[node].threads.iter().enumerate().all(has_all)
    }
}
