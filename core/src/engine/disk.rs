//! Watches the disk: measures its syncs, and lets leaders give way to nodes with faster disks.

use alloc::vec::Vec;
use core::hint::cold_path;

use crate::context::Context;
use crate::engine::partitions::{Partition, Partitions};
use crate::engine::peers::heartbeats::Heartbeats;
use crate::event::Event;
use crate::outputs::SyncToken;
use crate::time::{Instant, Span};
use crate::wal::Durable;

/// The time of a sync says nothing about the disk once it is this old.
const REMEMBERED_FOR: Span = Span::millis(10_000);

/// The state of an engine's disk.
#[derive(Debug, Default)]
pub(super) struct Disk {
    /// When the disk counts as stalled, unless the sync on its way returns first.
    pub(super) stalls_at: Option<Instant>,
    /// When that sync began.
    syncs_since: Instant,
    /// When the last sync returned.
    synced_at: Instant,
    /// Reused memory for what a sync made durable.
    pub(super) durable: Vec<Durable>,
}

impl Disk {
    /// Takes note of a sync or report that has returned. Returns its time, if the log has waited.
    pub(super) fn returned(&mut self, token: SyncToken, context: &mut Context<'_>) -> Option<Span> {
        self.stalls_at.take_if(|_| context.wal.awaits(token))?;
        let took = context.now.mono.since(self.syncs_since);
        context.peers.disk.waiting = Span(0);
        if !context.wal.awaits_report() {
            context.peers.disk.last_sync = took;
            self.synced_at = context.now.mono;
        }
        Some(took)
    }

    /// Updates the report for other nodes, and notices whether the disk is stalled.
    pub(super) fn check(
        &self,
        heartbeats: &Heartbeats,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let now = context.now.mono;
        let report = &mut context.peers.disk;
        if self.stalls_at.is_some() {
            report.waiting = now.since(self.syncs_since);
        }
        if now.since(self.synced_at) >= REMEMBERED_FOR.max(report.last_sync) {
            report.last_sync = Span(0);
        }
        let judges = context.peers.stalled || heartbeats.judges_at(now) == now;
        let stalled = judges && self.stalls_at.is_some_and(|at| at <= now);
        if stalled == context.peers.stalled {
            return;
        }
        cold_path();
        context.peers.stalled = stalled;
        context.out.events.push(Event::DiskStalled { stalled });
        Self::give_way(partitions, context);
    }

    /// A stalled disk costs this node the leaderships that faster nodes can take. Their reports
    /// change, so this is repeated at each heartbeat.
    pub(super) fn give_way(partitions: &mut Partitions, context: &mut Context<'_>) {
        if context.peers.stalled {
            partitions.each(context, Partition::disk_stalled);
        }
    }

    /// Writes the new part of the log, and sets the time limit of the disk.
    pub(super) fn flush(&mut self, context: &mut Context<'_>) {
        let now = context.now.mono;
        context.wal.flush(now, &mut context.out.disk);
        match context.wal.in_flight() {
            None => (self.stalls_at, context.peers.disk.waiting) = (None, Span(0)),
            Some(bytes) if self.stalls_at.is_none() => {
                // A large write takes longer, also on a healthy disk.
                let config = context.config;
                let timeout = Span(config.timing.disk_stall.0 + config.way_of(bytes).0);
                self.stalls_at = Some(now.plus(timeout));
                self.syncs_since = now;
            }
            Some(_) => {}
        }
    }
}
