//! Keeps an engine that lacks files from beginning, while no cluster runs that could repair it.
//! Until then it writes nothing, so an operator can still put the files back.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use driftless_core::ring::Ring;
use driftless_core::{EngineId, Epoch, Event, NodeId};

use crate::disk::{Disk, Disks, engine_folder, file_name};
use crate::engine::lost_file;
use crate::link::Links;
use crate::log;
use crate::settings::Settings;
use crate::status::NodeStatus;

/// The wait of one engine.
pub(super) struct Repair {
    node: NodeId,
    path: PathBuf,
    has_joined: bool,
    links: Arc<Links>,
    /// The addresses that the data directory has of other nodes.
    kept: Vec<SocketAddr>,
}

impl Repair {
    pub(super) fn new(settings: &Settings, links: &Arc<Links>, disks: &impl Disks) -> Self {
        Self {
            node: settings.node,
            path: settings.own.data_dir.clone(),
            has_joined: settings.membership.joined,
            links: links.clone(),
            kept: disks.addresses().into_values().collect(),
        }
    }

    /// Returns once the engine may begin. `ring` and `events` are those of its recovery.
    pub(super) async fn wait(
        &self,
        engine: EngineId,
        ring: &Ring,
        disk: &mut dyn Disk,
        events: &[Event],
        status: &NodeStatus,
    ) -> Result<(), String> {
        // Recovery has refused a lone node that has lost keys.
        let is_known = ring.epoch() > Epoch(0) || !self.has_joined;
        if is_known && ring.nodes().eq([self.node]) {
            return Ok(());
        }
        let Some(file) = lost_file(disk, events)? else { return Ok(()) };
        let file = format!("{}/{}", engine_folder(engine), file_name(file));
        self.links.await_repairers(&self.kept, || self.explain(&file, status)).await;
        Ok(())
    }

    fn explain(&self, file: &str, status: &NodeStatus) {
        status.loading.wait_for(format!(
            "lacks {file}, and waits for other nodes to repair it: if they lack files too, put the \
             files back and restart, or restart all nodes with --accept-loss"
        ));
        tracing::warn!(
            "data directory {}: {file} is missing or empty, so this node changes nothing and waits \
             for the other nodes to repair it. If they have lost files too, put the files back and \
             restart, or restart all nodes with --accept-loss to go on with what is left. To begin \
             anew, empty all their data directories",
            self.path.display()
        );
        // Scripts start the next node after these first words.
        let node = self.node.0;
        log::say(&format!("driftless node {node} is ready for other nodes, but lacks {file}"));
    }
}
