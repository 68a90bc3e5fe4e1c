//! The receipts of a leaving replica (R16).
//!
//! **Invariant: a replica is deleted only while the target of its row has all its records on
//! disk.** A receipt counts for one epoch of the row, one actor and one end of the log. So a new
//! target, a restart or a write makes it void.

use alloc::collections::BTreeMap;

use crate::config::{Bug, planted};
use crate::ids::NodeId;
use crate::message::Receipt;

/// The latest receipt of each node.
#[derive(Debug, Default)]
pub(super) struct Receipts(BTreeMap<NodeId, Receipt>);

impl Receipts {
    pub(super) fn take(&mut self, from: NodeId, receipt: Receipt) {
        self.0.insert(from, receipt);
    }

    /// Whether a node has given the receipt that the replica needs now.
    pub(super) fn has(&self, node: NodeId, needed: Receipt, bug: Bug) -> bool {
        self.0.get(&node).is_some_and(|given| {
            given.actor == needed.actor
                && planted!(given.epoch == needed.epoch, bug, ReceiptOfAnyEpoch => true)
                && planted!(given.last == needed.last, bug, ReceiptOutlivesWrite => true)
        })
    }
}
