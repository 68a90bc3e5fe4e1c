//! Members that have the settings of this cluster, but belong to another founding.

use std::collections::BTreeSet;
use std::sync::Mutex;

use driftless_core::NodeId;

use super::{NodeStatus, lock, named};

/// The nodes whose last handshake has shown another ring.
#[derive(Debug, Default)]
pub(crate) struct FoundedApart(Mutex<BTreeSet<NodeId>>);

impl FoundedApart {
    /// Takes the outcome of a handshake.
    pub(crate) fn note(&self, node: NodeId, is_apart: bool) {
        let mut nodes = lock(&self.0);
        if is_apart {
            nodes.insert(node);
        } else {
            nodes.remove(&node);
        }
    }

    /// The state and its way out. Any cluster may call an outdated address, so a caller counts only
    /// if this cluster misses the member with its number.
    pub(crate) fn problem(&self, status: &NodeStatus) -> Option<String> {
        let (ring, apart) = (status.ring(), lock(&self.0).clone());
        let outlook = status.outlook(&ring);
        let nodes: Vec<_> =
            ring.nodes().filter(|it| apart.contains(it) && !outlook.is_up(*it)).collect();
        (!nodes.is_empty()).then(|| {
            format!(
                "this node and {} were founded apart, and form two clusters. If they should be \
                 one, stop one side, save its keys with `driftless export`, start it on empty data \
                 directories, and load the keys with `driftless cli --load`",
                named(&nodes)
            )
        })
    }
}
