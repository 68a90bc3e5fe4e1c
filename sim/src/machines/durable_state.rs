//! Recovers replicas from durable bytes, as if a node lost power at this moment.

use std::collections::BTreeMap;

use driftless_core::config::EngineConfig;
use driftless_core::ring::Member;
use driftless_core::rng::Seed;
use driftless_core::{EngineId, FileId, NodeId, Outline, PartitionId, Recovery, Scans, Term};

use crate::check::rings::Rings;
use crate::check::{DiskProbe, Moment};
use crate::hardware::disk::Disk;
use crate::machines::{Context, Machines};
use crate::options::Options;

impl Context<'_> {
    /// Reads the disks that the checkers ask for.
    pub(crate) fn reply_to_probes(&mut self) {
        while let Some(probe) = self.checkers.next_disk_probe() {
            std::hint::cold_path();
            let at = Moment(self.machines.now);
            match probe {
                DiskProbe::Replicas(node, thread) => {
                    let found = self.recover_replicas(node, thread);
                    self.checkers.probed_replicas(at, node, found.as_ref());
                }
                DiskProbe::HardState(node, thread, partition) => {
                    let hard_state = self.recover_hard_state(node, thread, partition);
                    self.checkers.probed_hard_state(at, node, hard_state);
                }
            }
        }
    }

    /// The replicas that an engine would recover from its durable bytes. `None` if recovery fails,
    /// which may only happen after a fault has damaged the disk.
    fn recover_replicas(
        &mut self,
        node: NodeId,
        thread: EngineId,
    ) -> Option<BTreeMap<PartitionId, Outline>> {
        let (found, scans) = self.read_durable(node, thread, false)?.outlines();
        *self.machines.scans(node, thread) = scans;
        Some(self.machines.with_empty_replicas(found, node, thread))
    }

    /// The term and vote that a partition would recover from durable bytes. `None` if recovery
    /// fails.
    fn recover_hard_state(
        &mut self,
        node: NodeId,
        thread: EngineId,
        partition: PartitionId,
    ) -> Option<(Term, Option<NodeId>)> {
        let (hard_states, scans) = self.read_durable(node, thread, true)?.hard_states();
        *self.machines.scans(node, thread) = scans;
        Some(hard_states.get(&partition).copied().unwrap_or_default())
    }

    /// Reads the durable bytes of a disk.
    fn read_durable(
        &mut self,
        node: NodeId,
        thread: EngineId,
        hard_states_only: bool,
    ) -> Option<Recovery> {
        let at = node.0 as usize - 1;
        let mut config = self.machines.engine_config(at, thread.0 as usize, self.options);
        // Most of the log is unchanged since it was last read. A real start reads all of it.
        let mut known = std::mem::take(self.machines.scans(node, thread));
        let disk = &mut self.machines.nodes[at].threads[thread.0 as usize].disk;
        config.synced_end = disk.synced_end;
        if disk.has_changed() {
            known = Scans::default();
        }
        let mut listing = disk.durable_listing();
        if hard_states_only {
            listing.retain(|(file, _)| matches!(file, FileId::Segment(_)));
        }
        let recovery = reader(&self.machines.rings, config, &listing);
        let mut recovery = if hard_states_only {
            recovery.hard_states_only(known)
        } else {
            recovery.outlines_only(known)
        };
        while let Some(file) = recovery.wants() {
            recovery.feed(disk.durable(file)).ok()?;
        }
        Some(recovery)
    }
}

impl Machines {
    /// The same from another disk.
    pub(super) fn replicas_on(
        &self,
        disk: &Disk,
        node: NodeId,
        thread: EngineId,
        options: &Options,
    ) -> Option<BTreeMap<PartitionId, Outline>> {
        let mut config = self.engine_config(node.0 as usize - 1, thread.0 as usize, options);
        config.synced_end = disk.synced_end;
        let recovery = reader(&self.rings, config, &disk.listing());
        let mut recovery = recovery.outlines_only(Scans::default());
        while let Some(file) = recovery.wants() {
            recovery.feed(disk.read(file)).ok()?;
        }
        Some(self.with_empty_replicas(recovery.outlines().0, node, thread))
    }

    /// Adds the empty replicas, which the log does not mention.
    fn with_empty_replicas(
        &self,
        mut found: BTreeMap<PartitionId, Outline>,
        node: NodeId,
        thread: EngineId,
    ) -> BTreeMap<PartitionId, Outline> {
        for partition in self.partitions() {
            let replicas = self.rings.newest().row(partition).voters();
            if self.engine_of(partition) == thread.0 as usize && replicas.contains(&node) {
                found.entry(partition).or_default();
            }
        }
        found
    }

    fn scans(&mut self, node: NodeId, thread: EngineId) -> &mut Scans {
        &mut self.nodes[node.0 as usize - 1].threads[thread.0 as usize].scans
    }
}

/// A recovery that only looks at files, and makes no engine.
fn reader(rings: &Rings, config: EngineConfig, listing: &[(FileId, u64)]) -> Recovery {
    let first = (rings.first().clone(), Member::new(config.node));
    Recovery::new(config, first, Seed::from_number(1), listing)
}
