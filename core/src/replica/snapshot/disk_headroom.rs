//! Whether a new snapshot fits on the disk. A write that fails would stop the node, and then no
//! client could delete a key.
//!
//! The log shrinks only once all its partitions have a snapshot. On a nearly full disk, these add
//! up until the next one does not fit, and free nothing.
//!
//! **Invariant: the snapshots that the headroom of a node does not count yet fit into its free
//! disk.** Either all of them fit, or each engine has at most one such snapshot.

use crate::context::{Context, Shortage};
use crate::headroom::BESIDE_KEYS;
use crate::ids::PartitionId;

/// The bytes that snapshots leave to the log of each engine: for its zeros, restarts and deletes.
const LOG_MARGIN: u64 = 4 << 20;
/// The margins of a small disk take only this part of it.
const MARGIN_PART: u64 = 32;

/// Whether the disk can hold a new snapshot of a partition with `data` bytes of keys.
pub(crate) fn has_headroom_on_disk(id: PartitionId, data: u64, context: &Context<'_>) -> bool {
    if context.shortages.has(Shortage::Disk) {
        return false;
    }
    let headrooms = &context.peers.headrooms;
    let Some(headroom) = headrooms.of(context.config.node) else { return true };
    // At a start, replicas apply their logs before the headroom counts those keys.
    let is_starting =
        context.peers.uptime(context.now.mono) < context.config.timing.election_timeout;
    if is_starting && context.is_out_of_disk(context.config.node) {
        return false;
    }
    let engines = u64::from(context.config.engines);
    let free = headroom.free_disk();
    let other_data = headroom.used.data.saturating_sub(data);
    // A single snapshot needs no margin, because it frees the log.
    let margin = (engines * LOG_MARGIN).min(headroom.disk / MARGIN_PART).min(other_data);
    if data + other_data + margin < free {
        return true;
    }
    if !context.wal.are_all_settled() || context.wal.snapshot_bytes() > headrooms.counted_snapshots
    {
        return false;
    }
    // No write waits for the snapshots of such a node, so it keeps half of its free disk back.
    if is_spared(context) && data >= free / (2 * engines) {
        return false;
    }
    // Such snapshots do not add up, and after deletes they make room.
    let is_no_larger = data <= context.wal.snapshot_bytes_of(id) + BESIDE_KEYS;
    if is_no_larger && data < free / engines {
        return true;
    }
    data + other_data.min(rivals(context) * headroom.used.largest) + margin < free
}

/// The number of other engines whose next snapshot has to fit beside the one here.
fn rivals(context: &Context<'_>) -> u64 {
    let engines = context.config.engines;
    // With one partition each, a snapshot frees its log. So they may go in order, or none might.
    let have_one_each = context.ring.rows().filter(|(id, _)| *id != PartitionId::RING).count()
        <= usize::from(engines);
    u64::from(if have_one_each { context.config.engine.0 } else { engines - 1 })
}

/// Whether this node is out of disk, and some partition goes on without it.
fn is_spared(context: &Context<'_>) -> bool {
    let me = context.config.node;
    let goes_on = |id| context.ring.keeps(me, id) && context.spares(id, me);
    context.is_out_of_disk(me) && context.ring.partitioning().each_partition().any(goes_on)
}
