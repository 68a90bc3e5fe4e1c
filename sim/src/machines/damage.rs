//! Damage to disks, and when it counts as repaired.

use driftless_core::{EngineId, FileId, NodeId, PartitionId};

use crate::check::{Checkers, Moment};
use crate::hardware::disk::{Damage, Disk};
use crate::machines::node::{Node, Thread};
use crate::machines::rngs::Concern;
use crate::machines::{Context, Machines};
use crate::options::Options;
use crate::trace::{Kind, Party, tell};

/// The files that damage may hit.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Files {
    Any,
    Segments,
    Snapshots(PartitionId),
}

impl Files {
    fn contain(self, file: FileId) -> bool {
        match (self, file) {
            (Self::Any, _) | (Self::Segments, FileId::Segment(_)) => true,
            (Self::Snapshots(id), FileId::Snapshot { partition, .. }) => partition == id,
            _ => false,
        }
    }
}

impl Context<'_> {
    /// A node may have lost bytes that it had reported as durable.
    pub(crate) fn eventual_disk_lost(&mut self, node: usize) {
        self.findings.eventual.disk_lost(Moment(self.machines.now), NodeId(node as u32 + 1));
    }

    /// Damages a disk of a node whose process does not run.
    pub(crate) fn damage_disk(&mut self, node: usize, how: Damage, files: Files) {
        assert!(!self.machines.nodes[node].up, "disks are read at a start only");
        self.machines.nodes[node].sync_disks(&mut self.machines.pool);
        if Damage::WHOLE.contains(&how) {
            self.lose_disk(node, how);
            return;
        }
        let rng = self.machines.streams.of(Concern::Damage(node));
        let any = rng.up_to(u64::from(self.options.engines) - 1) as usize;
        let thread =
            if let Files::Snapshots(id) = files { self.machines.engine_of(id) } else { any };
        let is_ring = |file| Files::Snapshots(PartitionId::RING_COPY).contain(file);
        let with_ring = how == Damage::RotWithRing;
        if with_ring {
            // The file of an earlier ring may still be there.
            let listing = self.machines.nodes[node].threads[thread].disk.listing();
            for (ring, _) in listing.into_iter().filter(|(file, _)| is_ring(*file)) {
                self.damage_file((node, thread), how, |file| file == ring);
            }
        }
        let is_wanted = |file| files.contain(file) && !(with_ring && is_ring(file));
        self.damage_file((node, thread), how, is_wanted);
    }

    fn damage_file(
        &mut self,
        (node, thread): (usize, usize),
        how: Damage,
        is_wanted: impl Fn(FileId) -> bool,
    ) {
        let rng = self.machines.streams.of(Concern::Damage(node));
        let disk = &mut self.machines.nodes[node].threads[thread].disk;
        let Some((file, at)) = disk.damage_one_of(how, rng, is_wanted) else { return };
        self.findings.disks.iter_mut().for_each(|disks| disks.harmed(node));
        self.machines.nodes[node].damaged = true;
        self.machines.nodes[node].has_lost_disk = true;
        self.checkers.disk_damaged(NodeId(node as u32 + 1));
        self.eventual_disk_lost(node);
        let line = format_args!("disk: {} in {file:?} at {at}", how.name());
        self.trace.tell(self.machines.now, Party::node(node), Kind::Harm, line);
    }

    /// Empties the disks of a node, or restores them from their copy.
    pub(crate) fn lose_disk(&mut self, node: usize, how: Damage) {
        let name = NodeId(node as u32 + 1);
        let disks = self.machines.nodes[node].threads.iter_mut().map(|thread| &mut thread.disk);
        if how == Damage::Wiped {
            disks.for_each(Disk::wipe);
            self.findings.disks.iter_mut().for_each(|disks| disks.harmed(node));
            self.machines.nodes[node].was_founded = false;
            // It may reach no other node before it starts. Only a lone founder has to.
            self.machines.nodes[node].has_grown &= self.options.founders() == 1;
            self.checkers.disk_damaged(name);
            self.checkers.wiped.push(name);
        } else {
            let swaps = how == Damage::Swapped;
            disks.for_each(if swaps { Disk::swap } else { Disk::put_back });
            self.findings.disks.iter_mut().for_each(|disks| disks.put_back(node, swaps));
            self.machines.nodes[node].has_hidden_loss = true;
            self.checkers.put_back(name);
        }
        self.eventual_disk_lost(node);
        self.machines.nodes[node].damaged = true;
        self.machines.nodes[node].has_lost_disk = true;
        tell!(self, Party::node(node), Kind::Harm, "disk: {}", how.name());
    }

    /// Marks nodes as repaired that vote again and have all committed entries.
    pub(crate) fn notice_repairs(&mut self) {
        for node in 0..self.machines.nodes.len() {
            if self.machines.nodes[node].damaged
                && self.machines.nodes[node].up
                && self.machines.caught_up(node, self.options, self.checkers)
            {
                self.machines.nodes[node].damaged = false;
            }
        }
    }
}

impl Machines {
    /// Whether all nodes hold good copies.
    pub(crate) fn may_damage(&self, options: &Options, checkers: &Checkers) -> bool {
        let unfit = |(node, machine): (usize, &Node)| {
            machine.damaged && !self.caught_up(node, options, checkers)
                || machine.abandoned
                || self.seems_sole_voter(node)
        };
        !self.nodes.iter().enumerate().any(unfit)
            && self.all_have_begun()
            && self.has_spare_copies(options)
            && !self.all_partitions().any(|id| has_overruled_voter(id, checkers))
    }

    /// Whether each partition of each ring has an intact voter besides this node. Empty nodes begin
    /// with the first ring, and voters that are all empty would found their partition again.
    pub(crate) fn has_other_copies(&self, node: usize) -> bool {
        let is_intact = |voter: &NodeId| {
            let other = voter.0 as usize - 1;
            other != node && !self.nodes[other].damaged
        };
        let mut rows = self.rings.all().flat_map(|ring| ring.rows());
        rows.all(|(_, row)| row.voters().is_empty() || row.voters().iter().any(is_intact))
    }

    /// Whether each overruled voter in the core has a candidate there that it can vote for.
    pub(crate) fn has_core_candidate(&self, id: PartitionId, checkers: &Checkers) -> bool {
        let Some(partition) = checkers.cluster().partition(id) else { return true };
        let voters = partition.replicas.iter().filter(|it| partition.voters.has(it.node));
        let mut core = voters.filter(|it| self.core().any(|node| node + 1 == it.node.0 as usize));
        let awaited = core.clone().filter_map(|it| partition.forgotten.awaited_term(it)).max();
        awaited.is_none_or(|term| core.any(|it| it.has_reached(term)))
    }

    /// Whether the bytes on the disks of a node hold all committed entries. Only its process knows
    /// whether an old copy has been noticed, so that must report no damage either.
    fn caught_up(&self, node: usize, options: &Options, checkers: &Checkers) -> bool {
        let name = NodeId(node as u32 + 1);
        let own = || self.all_partitions().filter(|id| self.rings.newest().holds(name, *id));
        let votes = |id| self.view(node, id).is_some_and(|view| !view.damaged);
        let has_all = |(thread, state): (usize, &Thread)| {
            let found = self.replicas_on(&state.disk, name, EngineId(thread as u8), options);
            let holds = |id: PartitionId| {
                let commit = checkers.cluster().partition(id).map_or(0, |it| it.commit().0);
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

/// Whether a voter has to drop its log, and has yet to get that of its leader. It is no good copy.
fn has_overruled_voter(id: PartitionId, checkers: &Checkers) -> bool {
    checkers.cluster().partition(id).is_some_and(|partition| {
        let mut voters = partition.replicas.iter().filter(|it| partition.voters.has(it.node));
        voters.any(|it| partition.forgotten.awaited_term(it).is_some())
    })
}
