//! Clients that contend for one key, at the nodes and moments that a fault chooses.

use driftless_core::PartitionId;

use crate::hardware::queue::Time;
use crate::nemesis::Draw;
use crate::nemesis::action::NodeFault;

impl Draw<'_> {
    /// Schedules reads or writes of a key at a node, `times` of them between two moments from now
    /// on.
    pub(super) fn schedule_contention(
        &mut self,
        node: usize,
        key: u8,
        writes: bool,
        (times, from, until): (u32, Time, Time),
    ) {
        for _ in 0..times {
            let pause = self.target.rngs().lease_ends.between(from.max(1), until.max(from + 1));
            self.hit_later(pause, node, NodeFault::Contend { key, writes });
        }
    }

    /// A contended key of a partition.
    pub(super) fn contended_key(&mut self, partition: PartitionId) -> u8 {
        let max = self.target.options().workload.keys - 1;
        let first = self.target.rngs().lease_ends.up_to(max) as u8;
        (first..=u8::MAX).find(|key| self.partition_of_key(*key) == partition).unwrap_or(first)
    }

    /// A key of a partition, far from the contended ones.
    pub(super) fn spare_key(&self, partition: PartitionId) -> u8 {
        (0..=u8::MAX).rfind(|key| self.partition_of_key(*key) == partition).unwrap_or(u8::MAX)
    }

    fn partition_of_key(&self, key: u8) -> PartitionId {
        self.target.machines().partitioning().partition_of(format!("s{key}").as_bytes())
    }
}
