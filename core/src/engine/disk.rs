//! Watches the disk: if a sync does not return, this node gives up its leaderships.

use alloc::vec::Vec;
use core::hint::cold_path;

use crate::context::Context;
use crate::engine::partitions::{Partition, Partitions};
use crate::engine::peers::heartbeats::Heartbeats;
use crate::event::Event;
use crate::ring::Level;
use crate::time::{Instant, Span};
use crate::wal::Durable;

/// The state of an engine's disk.
#[derive(Debug, Default)]
pub(super) struct Disk {
    /// When the disk counts as stalled, unless the sync on its way returns first.
    pub(super) stalls_at: Option<Instant>,
    /// When that sync began.
    pub(super) syncs_since: Instant,
    /// Reused memory for what a sync made durable.
    pub(super) durable: Vec<Durable>,
}

impl Disk {
    /// A sync that does not return costs this node its leaderships, if other nodes can take them.
    pub(super) fn check(
        &self,
        heartbeats: &Heartbeats,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let now = context.now.mono;
        let judges = context.peers.stalled || heartbeats.judges_at(now) == now;
        let stalled = judges && self.stalls_at.is_some_and(|at| at <= now);
        if stalled == context.peers.stalled {
            return;
        }
        cold_path();
        context.peers.stalled = stalled;
        context.out.events.push(Event::DiskStalled { stalled });
        if !stalled {
            return;
        }
        partitions.each(context, Partition::disk_stalled);
    }

    /// Writes the new part of the log, and sets the time limit of the disk.
    pub(super) fn flush(&mut self, context: &mut Context<'_>) {
        let now = context.now.mono;
        context.wal.allow_early_segments(context.ring.level() >= Level::RELEASE_0_3);
        context.wal.flush(now, &mut context.out.disk);
        match context.wal.in_flight() {
            None => self.stalls_at = None,
            Some(bytes) if self.stalls_at.is_none() => {
                // A large write takes longer, also on a healthy disk.
                let config = context.config;
                let patience = Span(config.timing.disk_stall.0 + config.way_of(bytes).0);
                self.stalls_at = Some(now.plus(patience));
                self.syncs_since = now;
            }
            Some(_) => {}
        }
    }
}
