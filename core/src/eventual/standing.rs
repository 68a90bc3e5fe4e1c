//! The life of an eventual replica: it is filling (R15), serves, and leaves (R16).
//!
//! **Invariant: a replica is deleted only while the target of its row has all its records on
//! disk.** A receipt counts for one epoch of the row, one actor and one end of the log. So a new
//! target, a restart or a write makes it void.

use alloc::collections::BTreeMap;

use crate::context::Context;
use crate::event::Event;
use crate::eventual::peers::{RowPeer, RowPeers};
use crate::ids::{NodeId, PartitionId};
use crate::message::Receipt;

/// How far a replica is.
#[derive(Debug)]
pub(crate) struct Standing {
    id: PartitionId,
    /// False until it has the records of a filled replica.
    is_filled: bool,
    /// It takes no batches, and hands its records over.
    is_leaving: bool,
    /// Its records have changed in memory. It leaves, and its node makes a new replica.
    is_corrupt: bool,
    /// The latest receipt of each node.
    receipts: BTreeMap<NodeId, Receipt>,
}

impl Standing {
    pub(super) fn new(id: PartitionId, is_filled: bool) -> Self {
        Self { id, is_filled, is_leaving: false, is_corrupt: false, receipts: BTreeMap::new() }
    }

    pub(crate) fn is_filled(&self) -> bool {
        self.is_filled
    }

    pub(crate) fn is_leaving(&self) -> bool {
        self.is_leaving
    }

    pub(super) fn is_corrupt(&self) -> bool {
        self.is_corrupt
    }

    /// Whether the replica answers for all keys of the partition.
    pub(super) fn serves(&self) -> bool {
        self.is_filled && !self.is_leaving
    }

    /// The replica has all records that it can get. Returns whether that is news.
    pub(super) fn fill(&mut self, context: &mut Context<'_>) -> bool {
        let is_news = !core::mem::replace(&mut self.is_filled, true);
        if is_news {
            context.wal.repaired(self.id);
            context.out.events.push(Event::Filled { partition: self.id });
        }
        is_news
    }

    pub(super) fn note_corrupt(&mut self, context: &mut Context<'_>) {
        self.is_corrupt = true;
        context.out.events.push(Event::Corrupt { partition: self.id });
    }

    /// Returns true if corrupt records have to stay, because no peer can replace them. Of several
    /// corrupt replicas, that of the lowest node stays.
    pub(super) fn keeps_corrupt(&mut self, peers: &RowPeers, context: &mut Context<'_>) -> bool {
        let keeps = self.is_corrupt
            && context.ring.row(self.id).target.iter().min() == Some(&context.config.node)
            && !peers.iter().any(|peer| self.is_heir(peer, context));
        if keeps {
            self.is_corrupt = false;
            context.out.events.push(Event::CorruptionKept { partition: self.id });
        }
        keeps
    }

    /// A replica outside the target leaves once it is not needed. Returns whether that has changed.
    pub(super) fn follow(&mut self, peers: &RowPeers, context: &Context<'_>) -> bool {
        let row = context.ring.row(self.id);
        let me = context.config.node;
        let is_needed = || self.is_filled && row.has(me) && !peers.is_target_filled(row);
        let leaves = self.is_corrupt || !(row.target.contains(&me) || is_needed());
        core::mem::replace(&mut self.is_leaving, leaves) != leaves
    }

    pub(super) fn take_receipt(&mut self, from: NodeId, receipt: Receipt) {
        self.receipts.insert(from, receipt);
    }

    /// Whether a leaving replica still waits for a peer to give this receipt.
    pub(super) fn awaits(&self, peer: &RowPeer, needed: Receipt, context: &Context<'_>) -> bool {
        let counts = |given: &Receipt| {
            given.actor == needed.actor && given.epoch == needed.epoch && given.last == needed.last
        };
        self.is_heir(peer, context) && !self.receipts.get(&peer.node()).is_some_and(counts)
    }

    /// Whether it leaves, and the whole target has given this receipt.
    pub(super) fn is_released(
        &self,
        peers: &RowPeers,
        needed: Receipt,
        context: &Context<'_>,
    ) -> bool {
        let has_receipts = || {
            peers.iter().any(|peer| self.is_heir(peer, context))
                && !peers.iter().any(|peer| self.awaits(peer, needed, context))
        };
        self.is_leaving && has_receipts()
    }

    /// Whether a peer has to take the records over. Corrupt replicas do not wait for each other.
    fn is_heir(&self, peer: &RowPeer, context: &Context<'_>) -> bool {
        let target = context.ring.row(self.id).target;
        target.contains(&peer.node())
            && !(peer.is_leaving() && target.contains(&context.config.node))
    }
}
