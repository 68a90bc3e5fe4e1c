//! What a running node remembers of its start.

use std::sync::atomic::{AtomicBool, Ordering};

use driftless_core::NodeId;

use super::{NodeStatus, lock};

/// The start of a node.
#[derive(Debug, Default)]
pub(crate) struct Start {
    has_served: AtomicBool,
    founds: AtomicBool,
}

impl Start {
    /// Notes that the node serves keys for the first time.
    pub(crate) fn note_serving(&self) {
        self.has_served.store(true, Ordering::Relaxed);
    }

    pub(crate) fn has_served(&self) -> bool {
        self.has_served.load(Ordering::Relaxed)
    }

    /// Notes that the node founds a cluster by itself, and that its disk shows no earlier one.
    pub(crate) fn note_founding(&self) {
        self.founds.store(true, Ordering::Relaxed);
    }
}

impl NodeStatus {
    /// Whether the node is in a first founding, which waits for a founder that has not answered
    /// yet. A script may start that one only once this one is healthy.
    pub(crate) fn awaits_founder(&self) -> bool {
        if !self.start.founds.load(Ordering::Relaxed)
            || self.start.has_served()
            || self.is_stopping()
        {
            return false;
        }
        let ring = self.ring();
        let members = lock(&self.members);
        let is_unheard = |node: NodeId| node != self.node && !members.contains_key(&node);
        let mut new = ring.rows().filter(|(_, row)| ring.epoch().0 == 0 || row.is_new());
        new.any(|(_, row)| row.nodes().any(is_unheard))
    }
}
