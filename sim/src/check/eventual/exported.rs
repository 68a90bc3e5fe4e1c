//! **`ExportFits`**, for eventual keys: an export has each living record of its disks, and none
//! that one of them has removed. If it calls itself complete, that holds for all disks.
//!
//! Finds: `ExportIgnoresStandIns`.

use driftless_core::crdt::Crdt;
use driftless_core::{NodeId, PartitionId};

use super::EventualCheckers;

impl EventualCheckers {
    /// Judges the export of a partition. It answers for some `nodes`, or else for all.
    pub(crate) fn exported(
        &self,
        id: PartitionId,
        records: &Crdt,
        nodes: Option<&[NodeId]>,
    ) -> Result<(), String> {
        let Some(partition) = self.partitions.get(&id) else { return Ok(()) };
        let ledger = &partition.ledger;
        let dots = records.dots();
        let replicas = partition.replicas.iter();
        for replica in replicas.filter(|it| nodes.is_none_or(|nodes| nodes.contains(&it.node))) {
            let disk = replica.on_disk();
            let who = partition.who(replica.node);
            let missing = ledger.living().filter(|it| disk.holds(*it) && !dots.contains(it));
            let mut missing = missing.filter_map(|dot| ledger.get(dot));
            if let Some(lost) = missing.find(|it| !ledger.is_outranked(it)) {
                return Err(format!("an export lacks a record; {who} has synced {lost}"));
            }
            if let Some(dot) = dots.iter().find(|dot| disk.has_removed(**dot)) {
                let what = partition.describe(*dot);
                return Err(format!("an export has a removed record; {who} has removed {what}"));
            }
        }
        Ok(())
    }
}
