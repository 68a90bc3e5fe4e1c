//! Damage to disks, and when the cluster can bear it.

use driftless_core::NodeId;

use crate::disk::{Damage, Disk};
use crate::queue::Time;
use crate::trace::{Kind, Party};
use crate::world::World;
use crate::world::chances::Concern;
use crate::world::node::Node;
use crate::world::process::Stop;

impl World {
    /// A node loses power, and returns after a pause with damage to acknowledged bytes. Does
    /// nothing unless all nodes hold good copies.
    pub(super) fn damage(&mut self, node: usize, how: Damage, pause: Time) {
        if self.may_damage() {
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

    fn caught_up(&self, node: usize) -> bool {
        self.knows_ring(node)
            && self.all_partitions().all(|partition| {
                let view = |node: usize| self.view(node, partition);
                let holds = self.rings.newest().holds(NodeId(node as u32 + 1), partition);
                let Some(leader) = self.leader(partition).and_then(view) else { return false };
                !holds || view(node).is_some_and(|own| !own.damaged && own.durable >= leader.commit)
            })
    }
}
