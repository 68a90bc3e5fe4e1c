//! Advances the [snapshots](super) and the [feeds](crate::replica::feed) of a replica in each turn,
//! and lends them the parts of the replica that they need.

use crate::context::Context;
use crate::ids::{Index, NodeId};
use crate::replica::Replica;
use crate::replica::base::Base;
use crate::replica::feed::Leader;
use crate::replica::snapshot::{Contents, has_headroom_on_disk};
use crate::wal::Block;

impl Replica {
    /// Requests a snapshot for the disk, so that the old part of the log can be deleted. Returns
    /// whether it can begin now.
    pub(crate) fn want_snapshot(&mut self) -> bool {
        self.snapshot.want(self.settled().0);
        // It begins between two entries.
        self.snapshot.may_begin() && !self.is_within_entry() && !self.base.is_corrupt()
    }

    /// Begins, continues or gives up snapshots and feeds. Each turn does a small part.
    #[inline]
    pub(crate) fn continue_snapshot(&mut self, context: &mut Context<'_>) {
        if self.snapshot.are_due() || self.feeds.are_due(&self.base.raft, context.peers) {
            advance(self, context);
        }
    }

    /// Takes the bytes that were read for a follower.
    pub(crate) fn on_read(&mut self, node: NodeId, block: &Block<'_>, context: &mut Context<'_>) {
        let is_intact = self.feeds.on_read(node, block, &mut self.base.raft, context);
        // The next start would need the bad file, unless a snapshot replaces it.
        let data = self.base.store.live_memory() as u64;
        if !is_intact && has_headroom_on_disk(self.base.id, data, context) {
            self.snapshot.want_again();
        }
    }
}

/// One turn of the snapshot on its way in, of the feeds, and of the snapshot for the disk here.
#[cold]
fn advance(replica: &mut Replica, context: &mut Context<'_>) {
    // A snapshot stands for the log up to an index, so it needs whole entries and all keys.
    let is_within_entry = replica.is_within_entry();
    let settled =
        (!is_within_entry && !replica.scrub.has_dropped_keys()).then(|| replica.settled());
    // After a loss, the next start needs the entries behind the damage until a snapshot has them.
    let min = replica.loss.map(|loss| loss.last);
    let is_corrupt = replica.base.is_corrupt();
    let Replica { base, replies, snapshot, feeds, memory, .. } = replica;
    let Base { id, raft, store, .. } = base;
    snapshot.review_taking(raft, context);
    let keeps_lineage = context.wal.keeps_lineage(context.ring.level());
    let contents = Contents { partition: *id, store, replies, settled, keeps_lineage };
    let replicas = memory.portion.replicas;
    let mut leader = Leader { raft, contents, replicas, wants_snapshot: false };
    feeds.advance(&mut leader, context);
    let Leader { raft, mut contents, wants_snapshot, .. } = leader;
    if wants_snapshot {
        snapshot.want_again();
    }
    // Wrong keys must not replace the snapshot and the log on disk.
    if !is_corrupt {
        snapshot.begin_saving(min.unwrap_or(Index(0)), &mut contents, raft, context);
    }
    snapshot.save(&mut contents, context);
}
