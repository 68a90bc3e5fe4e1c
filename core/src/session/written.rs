//! The partitions that a client has written. WAIT asks each of them.

use alloc::vec::Vec;

use crate::ids::PartitionId;
use crate::ring::Ring;

/// The partitions that one client has written, one bit each.
#[derive(Debug, Default)]
pub(crate) struct WrittenPartitions {
    bits: Vec<u64>,
    /// The number of the first former writer of an eventual partition that has run its writes.
    pub(crate) first_former: Option<u64>,
}

impl WrittenPartitions {
    /// The client has written in a partition.
    pub(crate) fn add(&mut self, partition: PartitionId) {
        let at = partition.0 as usize / 64;
        if at >= self.bits.len() {
            self.bits.resize(at + 1, 0);
        }
        self.bits[at] |= 1 << (partition.0 % 64);
    }

    pub(crate) fn has(&self, partition: PartitionId) -> bool {
        let bits = self.bits.get(partition.0 as usize / 64);
        bits.is_some_and(|bits| bits >> (partition.0 % 64) & 1 == 1)
    }

    /// After a resharding, the keys that it has written may be in any of the new partitions.
    pub(crate) fn switch(&mut self, ring: &Ring) {
        let (kept, replaced): (Vec<_>, Vec<_>) = self.iter().partition(|id| ring.is_eventual(*id));
        self.bits.clear();
        let new = ring.partitioning().each_partition().filter(|_| !replaced.is_empty());
        new.chain(kept).for_each(|partition| self.add(partition));
    }

    /// The partitions, in order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = PartitionId> {
        let bits = self.bits.iter().enumerate();
        bits.flat_map(|(at, bits)| {
            let set = (0..64).filter(move |bit| bits & (1 << bit) != 0);
            set.map(move |bit| PartitionId(at as u32 * 64 + bit))
        })
    }
}
