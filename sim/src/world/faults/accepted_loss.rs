//! A node without others whose disk is damaged, and an operator who accepts the loss.

use std::sync::Arc;

use driftless_core::ring::Ring;
use driftless_core::{FileId, Index, PartitionId};

use crate::check::planted::RECOVERED_STAYS;
use crate::check::{Checkers, Setup};
use crate::disk::Damage;
use crate::machines::setup::{first_rings, setup};
use crate::options::Workload;
use crate::queue::{SECOND, Time};
use crate::world::World;
use crate::world::process::Stop;

/// The longest time until a node has made snapshots of all that it recovered.
const SNAPSHOTS_AFTER: Time = 5 * SECOND;

/// The keys of a partition: the last entry applied, and their digest.
type Keys = (Index, u128);

impl World {
    /// Damages the disk of a node that has no others, and starts it with `--accept-loss`. All that
    /// this start recovers has to be there at the next start, an ordinary one.
    pub(in crate::world) fn accept_loss(&mut self) {
        if self.machines.nodes.len() > 1
            || self.options.may_lose_writes()
            || self.violation().is_some()
        {
            return;
        }
        self.stop(0, Stop::PowerCut);
        // From here on, acknowledged writes may be missing.
        self.options.workload = Workload::none();
        let setup = setup(&self.options, &self.machines.placement);
        self.checkers = Checkers::new(Setup { may_lose_writes: true, ..setup });
        self.checkers.accepts_loss();
        let ring = Arc::clone(self.machines.rings.newest());
        self.machines.rings = first_rings(&self.options, &self.machines.placement);
        let how =
            Damage::ALL[self.machines.chances.plan.up_to(Damage::ALL.len() as u64 - 1) as usize];
        self.damage_disk(0, how);
        self.damage_eventual_snapshot(&ring);
        self.machines.nodes[0].accepts_loss = true;
        self.start(0);
        let most = self.machines.now + self.options.phases.settle;
        if !self.run_while(most, |world| world.unsettled().is_none()) {
            let what = self.unsettled().unwrap_or_default();
            return self.report_violation(RECOVERED_STAYS, what);
        }
        // Until it has made new snapshots, an ordinary start would be refused again.
        self.run_until(self.machines.now + SNAPSHOTS_AFTER);
        let left = self.partitions().map(|id| (id, self.keys_of(id))).collect();
        self.stop(0, Stop::Killed);
        self.machines.nodes[0].accepts_loss = false;
        self.start(0);
        self.await_keys(left);
    }

    /// Damages the snapshot of an eventual partition too, if there is one. Its `seen` then has
    /// the dots of records that are lost.
    fn damage_eventual_snapshot(&mut self, ring: &Ring) {
        let is_wanted = |file| matches!(file, FileId::Snapshot { partition, .. } if ring.is_eventual(partition));
        let disk = &mut self.machines.nodes[0].threads[0].disk;
        if disk.damage_one_of(Damage::Rot, &mut self.machines.chances.eventual, is_wanted).is_some()
        {
            context!(self).eventual_disk_lost(0);
        }
    }

    /// Runs until each partition has the same keys as before a restart.
    fn await_keys(&mut self, mut left: Vec<(PartitionId, Keys)>) {
        let most = self.machines.now + self.options.phases.settle;
        while !left.is_empty() && self.machines.now < most && self.violation().is_none() {
            self.step();
            let mut differs = None;
            left.retain(|&(id, (last, digest))| {
                let (applied, now) = self.keys_of(id);
                // The first entry of the new term changes no key, but the next one may.
                if (last..=last.next()).contains(&applied) && now != digest {
                    differs = Some(id);
                }
                applied < last
            });
            if let Some(partition) = differs {
                let what = format!("partition {} has other keys after a restart", partition.0);
                self.report_violation(RECOVERED_STAYS, what);
            }
        }
        if !left.is_empty() {
            let what = format!("entries are missing after a restart: {left:?}");
            self.report_violation(RECOVERED_STAYS, what);
        }
    }

    fn keys_of(&self, partition: PartitionId) -> Keys {
        let engine =
            self.machines.nodes[0].threads[self.machines.engine_of(partition)].engine.as_ref();
        let view = engine.and_then(|engine| engine.view(partition));
        view.map_or((Index(0), 0), |view| (view.applied, view.digest))
    }
}
