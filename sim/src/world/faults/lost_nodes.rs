//! Permanent loss of nodes, while faults go on among the others.

use driftless_core::FileId;

use super::action::NodeFault;
use super::triggers::FaultStep;
use crate::draw::CHECKPOINTS;
use crate::queue::{MS, SECOND, Time};
use crate::world::World;

/// When to try again if all nodes are still needed.
const TRY_AGAIN: Time = 100 * MS;
/// How long a log may exceed its limit after the last write.
const CUT_WITHIN: Time = 10 * SECOND;
/// After writes of this size, the manual allows a log of three times the keys.
const LARGE_WRITE: usize = 1 << 10;

impl World {
    /// Schedules the permanent loss of nodes, if the options ask for it.
    pub(in crate::world) fn schedule_node_loss(&mut self) {
        if self.options.phases.lost_nodes {
            let pause = 1 + self.chances.extras.up_to(self.options.phases.faults / 2);
            self.later(pause, FaultStep::LoseNodes);
        }
    }

    /// A minority of the nodes loses power and never returns.
    pub(super) fn lose_nodes(&mut self) {
        if self.now < self.quiet_until || !self.may_damage() {
            return self.later(TRY_AGAIN, FaultStep::LoseNodes);
        }
        let nodes = self.nodes.len();
        let first = self.chances.extras.up_to(nodes as u64 - 1) as usize;
        for node in (first..first + nodes).map(|node| node % nodes) {
            if !self.can_do_without(node) {
                return;
            }
            self.hit(node, NodeFault::Lost);
            if self.chances.extras.chance(1, 2) {
                return;
            }
        }
    }

    /// Waits for unfinished snapshots, and checks that logs are truncated then.
    pub(in crate::world) fn await_truncation(&mut self) -> Option<String> {
        self.untruncated_log()?;
        self.run_while(self.now + CUT_WITHIN, |world| world.untruncated_log().is_none());
        // Expired keys are removed by one more entry, and a node may have been suspected for a
        // moment. Such entries may also begin a segment before an old one is removed.
        self.run_while(self.now + CUT_WITHIN, |world| {
            world.unsettled().is_none()
                && world.checkers.members_apart().is_none()
                && world.untruncated_log().is_none()
        });
        self.untruncated_log()
    }

    /// A log that is too long, though all running replicas have its entries. Lost nodes are no
    /// reason to keep it.
    fn untruncated_log(&self) -> Option<String> {
        let limits = &self.options.limits;
        for node in self.core() {
            for thread in &self.nodes[node].threads {
                let Some(engine) = &thread.engine else { continue };
                for view in engine.partitions().filter_map(|partition| engine.view(partition)) {
                    if view.log_bytes > limits.log_bytes as u64 {
                        let (partition, bytes) = (view.partition.0, view.log_bytes);
                        let name = node + 1;
                        return Some(format!(
                            "node {name} keeps {bytes} bytes of partition {partition}"
                        ));
                    }
                }
                let files = thread.disk.listing();
                let snapshots =
                    files.iter().filter(|(file, _)| !matches!(file, FileId::Segment(_)));
                let snapshots: u64 = snapshots.map(|(_, bytes)| bytes).sum();
                let views = engine.partitions().filter_map(|partition| engine.view(partition));
                let keys: usize = views.map(|view| view.store().live_memory()).sum();
                let cheap = if self.counts.longest_command < LARGE_WRITE { 0 } else { 3 * keys };
                let log = (2 * limits.wal_bytes.max(snapshots)).max(cheap as u64);
                let most = log + 2 * (limits.segment_bytes + CHECKPOINTS);
                if engine.log_bytes() > most {
                    let (name, bytes) = (node + 1, engine.log_bytes());
                    return Some(format!(
                        "node {name} has a log of {bytes} bytes on disk; the limit is {most}"
                    ));
                }
            }
        }
        None
    }
}
