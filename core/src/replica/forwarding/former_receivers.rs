//! What deleted replicas have taken of the attempts of other nodes.
//!
//! **Invariant: within a boot, a node never refuses a command that it has taken.** The sender would
//! give the number of that write to another one, which would then count as applied.

use alloc::collections::BTreeMap;

use crate::context::Receiver;
use crate::ids::{NodeId, PartitionId};
use crate::message::Forward;
use crate::replica::Replica;

/// The receivers of the partitions whose replicas this boot has deleted.
#[derive(Debug, Default)]
pub(crate) struct FormerReceivers(BTreeMap<PartitionId, BTreeMap<NodeId, Receiver>>);

impl FormerReceivers {
    /// Keeps those of a replica that is about to be deleted.
    pub(crate) fn keep(&mut self, replica: &mut Replica) {
        if !replica.receivers.is_empty() {
            self.0.insert(replica.base.id, core::mem::take(&mut replica.receivers));
        }
    }

    /// Gives them to the next replica of their partition.
    pub(crate) fn hand_to(&mut self, replica: &mut Replica) {
        replica.receivers = self.0.remove(&replica.base.id).unwrap_or_default();
    }

    /// Whether a deleted replica may have taken this command.
    pub(crate) fn has_passed(&self, from: NodeId, forward: &Forward<'_>) -> bool {
        let receiver = self.0.get(&forward.partition).and_then(|all| all.get(&from));
        receiver.is_some_and(|it| it.has_passed((forward.boot, forward.attempt), forward.place))
    }
}
