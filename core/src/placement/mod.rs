//! The slot of a key, the partition of a slot, and the replicas of a partition.

mod balance;
mod change;
mod leaders;
mod mix;
mod partitioning;
mod quota;
mod ring;
mod share;
#[cfg(test)]
mod tests;

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use crate::ids::{NodeId, PartitionId};

pub use change::next;
pub(crate) use change::rehash;
pub(crate) use driftless_keys::shared_prefix;
pub use driftless_keys::{Colocation, SLOTS, slot_of, tag_of};
pub use partitioning::{KeyspaceSet, Partitioning};
pub(crate) use partitioning::{put_colocation, take_colocation};
pub(crate) use ring::DEFAULT_VIRTUAL_NODES;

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

/// The assignment of partitions to nodes when a cluster is founded. Equal on every node.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Placement {
    /// The nodes of each partition, partition after partition, the preferred leader first.
    replicas: Vec<NodeId>,
    /// All nodes, in order.
    nodes: Vec<NodeId>,
    factor: usize,
    partitioning: Partitioning,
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
        let partitioning = Partitioning::new(PartitionId(1), partitions, KeyspaceSet::default());
        let partitioning =
            partitioning.expect("there is at least one partition, and each has at least one slot");
        let sorted = sorted_sites(sites, factor);
        let quota = quota::quotas(&sorted, partitions, factor);
        let mut held = ring::assign(&sorted, &quota, partitions, factor, DEFAULT_VIRTUAL_NODES);
        leaders::even_out(&mut held, &quota.sites, factor);
        let replicas = held.iter().map(|&site| sorted[site].node).collect();
        let nodes = sorted.iter().map(|site| site.node).collect();
        Self { replicas, nodes, factor, partitioning }
    }

    /// Keeps some keyspaces whole: see [`Partitioning::new`].
    #[must_use]
    pub fn with_whole(self, whole: KeyspaceSet) -> Self {
        let partitioning = Partitioning::new(PartitionId(1), self.partitions(), whole);
        Self { partitioning: partitioning.expect("the partitions are the same"), ..self }
    }

    /// Prefers the lowest node as the leader of a sole partition: most clients connect to that one.
    #[must_use]
    pub fn with_first_node_leading(mut self) -> Self {
        if self.partitions() == 1 {
            self.replicas.sort_unstable();
        }
        self
    }

    /// The partitions.
    pub fn partitioning(&self) -> &Partitioning {
        &self.partitioning
    }

    /// All nodes, in order, including those without replicas.
    pub fn nodes(&self) -> &[NodeId] {
        &self.nodes
    }

    /// The number of partitions. Their ids are `1..=partitions`.
    #[inline]
    pub fn partitions(&self) -> u32 {
        self.partitioning.partitions()
    }

    /// The number of replicas of each partition.
    #[inline]
    pub fn factor(&self) -> usize {
        self.factor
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
        self.partitioning.each_partition()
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
