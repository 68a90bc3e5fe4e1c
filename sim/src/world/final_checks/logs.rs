//! Logs are truncated in the end.

use driftless_core::FileId;

use crate::draw::CHECKPOINTS;
use crate::hardware::queue::{SECOND, Time};
use crate::world::World;

/// How long a log may exceed its limit after the last write.
const CUT_WITHIN: Time = 10 * SECOND;
/// After writes of this size, the manual allows a log of three times the keys.
const LARGE_WRITE: usize = 1 << 10;

/// Waits for unfinished snapshots, and checks that logs are truncated then.
pub(in crate::world) fn await_truncation(world: &mut World) -> Option<String> {
    untruncated_log(world)?;
    world.run_while(world.machines.now + CUT_WITHIN, |world| untruncated_log(world).is_none());
    // Expired keys are removed by one more entry, and a node may have been suspected for a
    // moment. Such entries may also begin a segment before an old one is removed.
    world.run_while(world.machines.now + CUT_WITHIN, |world| {
        world.unsettled().is_none()
            && world.checkers.members_apart().is_none()
            && untruncated_log(world).is_none()
    });
    untruncated_log(world)
}

/// A log that is too long, though all running replicas have its entries. Lost nodes are no
/// reason to keep it.
fn untruncated_log(world: &World) -> Option<String> {
    let limits = &world.options.limits;
    for node in world.machines.core() {
        for thread in &world.machines.nodes[node].threads {
            let Some(engine) = &thread.engine else { continue };
            for view in engine.partitions().filter_map(|partition| engine.view(partition)) {
                if view.log_bytes > limits.log_bytes as u64 {
                    let partition = view.partition.0;
                    let bytes = view.log_bytes;
                    let name = node + 1;
                    return Some(format!(
                        "node {name} keeps {bytes} bytes of partition {partition}"
                    ));
                }
            }
            let files = thread.disk.listing();
            let snapshots = files.iter().filter(|(file, _)| !matches!(file, FileId::Segment(_)));
            let snapshots: u64 = snapshots.map(|(_, bytes)| bytes).sum();
            let views = engine.partitions().filter_map(|partition| engine.view(partition));
            let keys: usize = views.map(|view| view.store().live_memory()).sum();
            let cheap = if world.counts.longest_command < LARGE_WRITE { 0 } else { 3 * keys };
            let log = (2 * limits.wal_bytes.max(snapshots)).max(cheap as u64);
            let max = log + 2 * (limits.segment_bytes + CHECKPOINTS);
            if engine.log_bytes() > max {
                let name = node + 1;
                let bytes = engine.log_bytes();
                return Some(format!(
                    "node {name} has a log of {bytes} bytes on disk; the limit is {max}"
                ));
            }
        }
    }
    None
}
