//! The follower's side of a feed. Its leader may send gigabytes as fast as they are synced, while the
//! follower applies or compacts them more slowly. Its node would then report that it is full, and
//! writes would wait at all nodes. So the follower stops acknowledging, which stops the feed.
//!
//! **Invariant: it waits only for work that ends without further entries.**

use crate::context::Context;
use crate::replica::Replica;

/// Whether a follower keeps its acknowledgement for a later turn.
#[inline]
pub(in crate::replica) fn holds_back(replica: &Replica, context: &Context<'_>) -> bool {
    replica.raft.trails() && (has_much_to_apply(replica, context) || awaits_compaction(context))
}

fn has_much_to_apply(replica: &Replica, context: &Context<'_>) -> bool {
    let (log, most) = (&replica.raft.log, replica.memory.portion.open_log);
    let waiting = log.position(replica.raft.commit()) - log.position(replica.applied);
    // Without its keys, it applies nothing until a copy has come.
    waiting > most.min(context.config.limits.log_bytes) as u64 && !replica.scrub.has_dropped_keys()
}

fn awaits_compaction(context: &Context<'_>) -> bool {
    let room = context.peers.rooms.of(context.config.node);
    room.is_some_and(|room| room.used.log > room.log_limit())
        && context.wal.has_snapshot_under_way()
}
