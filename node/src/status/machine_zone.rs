//! The zone of this node's machine, which counts only while all nodes with keys have a zone.
//!
//! The nodes without a zone form one zone together. In a rollout, the first node with a zone would
//! be alone in a second one, get a replica of every partition, and run out of memory. The same
//! holds for the last one in a rollback. So each node announces that it knows its zone, and all
//! take their zones, or give them up, at about the same time.

use std::collections::BTreeSet;
use std::sync::{Mutex, OnceLock};

use driftless_core::NodeId;
use driftless_core::cluster::Cluster;
use driftless_core::ring::{Member, NodeRole, PRIMARY_ZONE, Ring, State};

use super::{lock, named, names};

/// The zone of the machine, and whether it counts.
#[derive(Debug, Default)]
pub(crate) struct MachineZone {
    name: OnceLock<String>,
    /// `None` until gossip has begun.
    counts: Mutex<Option<bool>>,
}

impl MachineZone {
    /// Takes the zone that the settings name.
    pub(crate) fn set(&self, name: &str) {
        self.name.get_or_init(|| name.to_owned());
    }

    /// Decides anew whether the zone counts. Returns whether that has changed.
    pub(crate) fn update(&self, me: NodeId, ring: &Ring, cluster: &Cluster) -> bool {
        let Some(zone) = self.name.get() else { return false };
        let zoned = cluster.members().filter(|member| names::announces_zone(&member.about));
        let zoned: BTreeSet<_> = zoned.map(|member| member.node).chain([me]).collect();
        let lacking: Vec<_> = stores_without_zone(ring).filter(|it| !zoned.contains(it)).collect();
        let counts = lacking.is_empty();
        if lock(&self.counts).replace(counts) == Some(counts) {
            return false;
        }
        if counts {
            tracing::info!(zone, "uses the zone of its machine");
        } else {
            tracing::info!(zone, "uses no zone, because none is known for {}", named(&lacking));
        }
        true
    }

    /// The zone that the ring should show for this node. `None`: other settings decide.
    pub(crate) fn wanted(&self) -> Option<String> {
        let name = self.name.get()?;
        let counts = (*lock(&self.counts))?;
        Some(if counts { name.clone() } else { String::new() })
    }
}

/// The nodes that get replicas, and have no zone in the ring. A primary has none of its own.
fn stores_without_zone(ring: &Ring) -> impl Iterator<Item = NodeId> {
    let lacks_zone = |(member, state): &&(Member, State)| {
        let is_store = *state == State::In && member.role != NodeRole::Gateway;
        is_store && (member.zone.is_empty() || member.zone == PRIMARY_ZONE)
    };
    ring.members().iter().filter(lacks_zone).map(|(member, _)| member.node)
}
