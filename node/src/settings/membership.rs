//! What a node knows of its cluster before it has read the ring.

use driftless_core::NodeId;
use driftless_core::placement::KeyspaceSet;
use driftless_core::ring::{Level, Ring};
use serde::{Deserialize, Serialize};

use super::Flags;

/// How a node belongs to its cluster. Its data directory keeps this.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Membership {
    /// Tells apart clusters that one node has founded alone, even before their rings are read. A
    /// later cluster has a higher number, and the low bits are random. Other clusters have 0.
    pub origin: u64,
    /// Whether the cluster existed before this data directory.
    pub joined: bool,
    /// The key of the hashes, which a founder has drawn. Clusters of release 0.1 have none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hash_secret: Option<u64>,
    /// Whether other nodes must prove the secret of the cluster.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub demands_proofs: bool,
}

/// The facts of a ring that a node needs before it joins.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RingSummary {
    /// See [`Ring::id`].
    pub id: u64,
    /// 0 until the cluster is founded.
    pub epoch: u64,
    /// The present replication factor.
    pub factor: u32,
    /// The present number of partitions.
    pub partitions: u32,
    /// The present grace period.
    pub grace_s: u32,
    /// The highest number that a member ever had.
    pub last_node: u32,
    /// Whether node 1 is a member.
    pub has_first: bool,
    /// See [`Ring::level`].
    pub level: Level,
    /// See [`Ring::eventual_keyspaces`].
    pub eventual: KeyspaceSet,
}

impl RingSummary {
    /// The summary of a ring.
    pub fn of(ring: &Ring) -> Self {
        Self {
            id: ring.id(),
            epoch: ring.epoch().0,
            factor: ring.settings().factor.unwrap_or_else(|| ring.factor()) as u32,
            partitions: ring.partitioning().partitions(),
            grace_s: ring.settings().grace_s,
            last_node: ring.members().last().map_or(0, |(member, _)| member.node.0),
            has_first: ring.nodes().next() == Some(NodeId(1)),
            level: ring.level(),
            eventual: ring.eventual_keyspaces(),
        }
    }

    /// The flags that differ from the ring: the name, the given value, and the present one.
    pub fn differences(&self, flags: &Flags) -> Vec<(&'static str, u32, u32)> {
        let all = [
            ("replication-factor", flags.replication_factor, self.factor),
            ("partitions", flags.partitions, self.partitions),
            ("grace-s", flags.grace_s, self.grace_s),
        ];
        let given = all.into_iter().filter_map(|(name, given, now)| Some((name, given?, now)));
        given.filter(|(_, given, now)| given != now).collect()
    }
}

impl Flags {
    /// These flags without the settings that the ring can change.
    #[must_use]
    pub(crate) fn without_ring_settings(&self) -> Self {
        Self {
            replication_factor: None,
            partitions: None,
            grace_s: None,
            eventual: None,
            ..self.clone()
        }
    }
}
