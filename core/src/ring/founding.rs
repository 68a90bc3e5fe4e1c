//! The founding: how the ring that founders compute from their settings becomes the first one that
//! partition 0 stores.
//!
//! Founders of several releases must compute the same ring, apart from its preferred leaders. So it
//! has the lowest level possible. The first leader of partition 0 knows what they speak, and adds
//! the rest.
//!
//! **Invariant: the founding changes only rows on which no node has acted, and the partitions only
//! of keys that no node has routed.**

use alloc::vec::Vec;

use super::colocate::default_at;
use super::{Level, Ring, Row};
use crate::ids::Epoch;
use crate::placement::Colocation;

impl Ring {
    /// The first ring of a cluster that begins without keys. With factor 2, its consensus
    /// partitions get a third replica, if all founders know that setting.
    #[must_use]
    pub fn with_third_replica(self) -> Self {
        assert_eq!(self.epoch, Epoch(0), "an existing cluster changes only by command");
        Self { third_replica: true, ..self }
    }

    /// This first ring, at the level that all founders speak.
    pub(crate) fn founded_at(&self, level: Level) -> Self {
        assert_eq!(self.epoch, Epoch(0), "a cluster is founded once");
        let level = level.max(self.level);
        let third_replica = self.third_replica && level >= Level::RELEASE_0_3;
        // A founder of release 0.3 holds only the keys of its own list until it has this ring.
        let colocation = match self.colocation {
            Colocation::QUEUES_0_4 => default_at(level),
            _ if level < Level::RELEASE_0_3 => Colocation::NONE,
            list => list,
        };
        let partitioning = self.partitioning.colocating(colocation);
        let mut ring = Self { partitioning, level, third_replica, colocation, ..self.clone() };
        if ring.consensus_factor() > ring.factor() {
            let ids = || self.partitioning.each_partition();
            let rows: Vec<_> = ids().map(|id| self.row(id)).collect();
            let table = ring.fair_table(&rows, ring.consensus_factor());
            for (id, target) in ids().zip(&table).filter(|(id, _)| !self.is_sure_of(*id)) {
                ring.replace_row(id, Row::new(target));
            }
        }
        ring
    }
}
