//! The slot of a key, the partition of a slot, and the replicas of a partition.

mod balance;
mod change;
mod leaders;
mod mix;
mod quota;
mod ring;
mod share;
mod slot;
#[cfg(test)]
mod tests;

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use crate::ids::{EngineId, Key, Keyspace, NodeId, PartitionId};

pub use change::next;
pub use slot::{SLOTS, slot_of, tag_of};

/// The largest weight of a site. It limits the size of the hash ring.
pub const WEIGHT_MAX: u32 = 10_000;

/// A node as placement sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Site {
    /// The node.
    pub node: NodeId,
    /// Its relative share of the load, from 1 to [`WEIGHT_MAX`]; 100 is usual.
    pub weight: u32,
    /// Its zone. The replicas of a partition are spread over zones.
    pub zone: u32,
}

/// The assignment of partitions to nodes. Immutable, and equal on every node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Placement {
    /// The nodes of each partition, partition after partition, the preferred leader first.
    replicas: Vec<NodeId>,
    /// All nodes, in order.
    nodes: Vec<NodeId>,
    factor: usize,
    partitions: u32,
    /// See [`Placement::with_whole`].
    whole: KeyspaceSet,
}

/// A set of keyspaces, one bit each.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct KeyspaceSet(pub u16);

impl KeyspaceSet {
    /// Whether the set has a keyspace.
    #[inline]
    pub fn has(self, keyspace: Keyspace) -> bool {
        u32::from(self.0) >> keyspace.0 & 1 == 1
    }
}

impl Placement {
    /// Assigns `partitions` partitions (ids from 1) to `factor` sites each, by consistent hashing
    /// with virtual nodes. Replicas are spread over zones. Loads differ from the fair share by at
    /// most one partition, if zones allow it. So do the numbers of preferred leaders. The order of
    /// `sites` does not matter.
    ///
    /// Panics if `factor` exceeds the number of sites, if `partitions` exceeds [`SLOTS`], or if
    /// either is 0. Also panics for weights outside of 1 to [`WEIGHT_MAX`], and if a node occurs
    /// twice.
    pub fn first(sites: &[Site], partitions: u32, factor: usize) -> Self {
        assert!(partitions >= 1, "there is at least one partition");
        assert!(partitions <= u32::from(SLOTS), "each partition has at least one slot");
        let sorted = sorted_sites(sites, factor);
        let quota = quota::quotas(&sorted, partitions, factor);
        let mut held = ring::assign(&sorted, &quota, partitions, factor);
        leaders::even_out(&mut held, &quota.sites, factor);
        let replicas = held.iter().map(|&site| sorted[site].node).collect();
        let nodes = sorted.iter().map(|site| site.node).collect();
        Self { replicas, nodes, factor, partitions, whole: KeyspaceSet::default() }
    }

    /// Puts each of these keyspaces into one partition, so that all of its keys can be used
    /// together. The first keyspace is always spread over all partitions.
    #[must_use]
    pub fn with_whole(self, whole: KeyspaceSet) -> Self {
        Self { whole: KeyspaceSet(whole.0 & !1), ..self }
    }

    /// The partition of a keyspace, if all of its keys lie in one.
    #[inline]
    pub fn whole(&self, keyspace: Keyspace) -> Option<PartitionId> {
        if self.partitions == 1 {
            return Some(PartitionId(1));
        }
        let home = PartitionId(u32::from(keyspace.0) % self.partitions + 1);
        self.whole.has(keyspace).then_some(home)
    }

    /// The partition of a key of any keyspace.
    #[inline]
    pub fn home_of(&self, key: Key<'_>) -> PartitionId {
        self.whole(key.keyspace).unwrap_or_else(|| self.partition_of(key.name))
    }

    /// All nodes, in order, including those without replicas.
    pub fn nodes(&self) -> &[NodeId] {
        &self.nodes
    }

    /// The number of partitions. Their ids are `1..=partitions`.
    #[inline]
    pub fn partitions(&self) -> u32 {
        self.partitions
    }

    /// The number of replicas of each partition.
    #[inline]
    pub fn factor(&self) -> usize {
        self.factor
    }

    /// The partition of a slot. Each partition has a contiguous range of slots.
    #[inline]
    pub fn partition_of_slot(&self, slot: u16) -> PartitionId {
        debug_assert!(slot < SLOTS, "the slot exists");
        // At most 16,383 * 16,384, which fits.
        PartitionId(u32::from(slot) * self.partitions / u32::from(SLOTS) + 1)
    }

    /// The partition of a key of the first keyspace.
    #[inline]
    pub fn partition_of(&self, name: &[u8]) -> PartitionId {
        self.partition_of_slot(slot_of(name))
    }

    /// The first and last slot of a partition.
    pub fn slots_of(&self, partition: PartitionId) -> (u16, u16) {
        assert!((1..=self.partitions).contains(&partition.0), "the partition exists");
        let start = |place: u32| (place * u32::from(SLOTS)).div_ceil(self.partitions) as u16;
        (start(partition.0 - 1), start(partition.0) - 1)
    }

    /// The nodes with a replica of a partition, the preferred leader first.
    pub fn replicas(&self, partition: PartitionId) -> &[NodeId] {
        let start = (partition.0 as usize - 1) * self.factor;
        &self.replicas[start..start + self.factor]
    }

    /// Whether a node has a replica of a partition.
    pub fn holds(&self, node: NodeId, partition: PartitionId) -> bool {
        self.replicas(partition).contains(&node)
    }

    /// All partitions, in order.
    pub fn each_partition(&self) -> impl Iterator<Item = PartitionId> + use<> {
        (1..=self.partitions).map(PartitionId)
    }

    /// The engine that has the partition on every node, of `engines` engines.
    #[inline]
    pub fn engine_of(&self, partition: PartitionId, engines: u8) -> EngineId {
        EngineId((partition.0 % u32::from(engines)) as u8)
    }
}

/// Checks the sites and the factor, and returns the sites in the order of their nodes.
fn sorted_sites(sites: &[Site], factor: usize) -> Vec<Site> {
    assert!(factor >= 1, "a partition needs a replica");
    assert!(factor <= sites.len(), "a node holds at most one replica of a partition");
    let in_range = |site: &Site| (1..=WEIGHT_MAX).contains(&site.weight);
    assert!(sites.iter().all(in_range), "weights are between 1 and WEIGHT_MAX");
    let nodes: BTreeSet<NodeId> = sites.iter().map(|site| site.node).collect();
    assert!(nodes.len() == sites.len(), "each node occurs once");

    let mut sorted = sites.to_vec();
    sorted.sort_by_key(|site| site.node);
    sorted
}
