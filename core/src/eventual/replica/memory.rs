//! What a replica does when its engine has measured the memory of the node.

use crate::context::Context;
use crate::context::portion::{Footprint, Portion};
use crate::eventual::lag::lags;
use crate::eventual::{EventualReplica, Relief};
use crate::headroom::{Occupancy, Policy, Usage};
use crate::store::Pass;

impl EventualReplica {
    /// What it uses in memory, at a node with this policy.
    pub(crate) fn usage(&self, policy: Policy, context: &Context<'_>) -> Usage {
        self.eviction.usage(&self.crdt, policy, context.now.wall)
    }

    /// Whether it is about to learn of writes that it has missed.
    pub(crate) fn is_lagging(&self, context: &Context<'_>) -> bool {
        lags(&self.peers, &self.rounds, context)
    }

    /// Bytes of the replies that wait for the disk or for peers.
    pub(crate) fn reply_bytes(&self) -> usize {
        self.waiters.bytes()
    }

    pub(crate) fn footprint(&self) -> Footprint {
        let log = self.log.unsynced() + self.backlog.bytes();
        Footprint { log, kept: self.crdt.snapshot_memory(), ..Footprint::default() }
    }

    /// The bytes of batches beyond its part of the log. Only a large one gets that far.
    pub(crate) fn excess_bytes(&self) -> usize {
        (self.log.unsynced() + self.backlog.bytes()).saturating_sub(self.open_log)
    }

    /// Takes new limits. Returns whether they let waiting commands or batches go on.
    pub(crate) fn fit(&mut self, portion: Portion) -> bool {
        let before = core::mem::replace(&mut self.open_log, portion.open_log.max(1));
        !self.log.has_headroom(before) && self.log.has_headroom(self.open_log)
    }

    pub(crate) fn defragment(&mut self, pass: &mut Pass) {
        self.crdt.defragment(pass);
    }

    /// Sweeps expired keys and tombstones early. Returns whether there were any.
    pub(crate) fn relieve(&mut self, relief: &mut Relief, context: &mut Context<'_>) -> bool {
        let peers = (&self.peers, &self.rounds);
        self.may_free(context)
            && self.sweeper.relieve((self.id, &mut self.crdt), peers, relief, context)
    }

    /// Follows the policies, and evicts for the excess of a room. Returns whether the partition has
    /// to finish in this turn.
    pub(crate) fn evict(
        &mut self,
        headroom: Option<&Occupancy>,
        context: &mut Context<'_>,
    ) -> bool {
        self.eviction.follow(&self.crdt, &self.peers, context);
        self.eviction.tell(self.id, &self.peers, context);
        if let Some(headroom) = headroom.filter(|_| self.may_free(context)) {
            self.eviction.evict(&mut self.crdt, headroom, context);
        }
        self.crdt.has_open_batch()
    }

    /// A handover frees all memory of a replica, and each removal would void its receipts (R16).
    fn may_free(&self, context: &Context<'_>) -> bool {
        let hands_over = self.standing.is_leaving()
            && self.peers.nodes().any(|node| context.peers.connected(node));
        context.begun
            && !hands_over
            && !self.standing.is_corrupt()
            && self.has_headroom(context.config)
    }
}
