//! Decides when a replica sweeps ended keys and old tombstones, and up to which time (R14).
//!
//! **Invariant: unless a limit of memory is reached, a sweep knows every write that any node of the
//! row had taken at the settled time.**

use alloc::vec::Vec;

use crate::config::planted;
use crate::context::Context;
use crate::crdt::{Crdt, Sweep};
use crate::dots::Seen;
use crate::event::Event;
use crate::eventual::is_first;
use crate::eventual::peers::RowPeers;
use crate::ids::PartitionId;
use crate::time::{Span, WallTime};

/// The sweeps of one replica.
#[derive(Debug)]
pub(super) struct Sweeper {
    /// Whether the settled time may have moved, or the last sweep has left something.
    is_due: bool,
    /// The share of this replica in [`crate::config::Limits::tombstones`].
    most_tombstones: u64,
}

impl Default for Sweeper {
    fn default() -> Self {
        Self { is_due: false, most_tombstones: u64::MAX }
    }
}

impl Sweeper {
    pub(super) fn is_due(&self) -> bool {
        self.is_due
    }

    pub(super) fn make_due(&mut self) {
        self.is_due = true;
    }

    pub(super) fn cancel(&mut self) {
        self.is_due = false;
    }

    pub(super) fn allow_tombstones(&mut self, most: u64) {
        self.most_tombstones = most;
    }

    /// Adds the next part of a sweep to the open batch, if one is due and this node is the one that
    /// sweeps. `log_bytes` is [`super::log::Log::bytes`].
    pub(super) fn sweep(
        &mut self,
        id: PartitionId,
        crdt: &mut Crdt,
        (peers, log_bytes): (&RowPeers, u64),
        context: &mut Context<'_>,
    ) {
        let is_due = core::mem::take(&mut self.is_due) || crdt.tombstones() > self.most_tombstones;
        if !is_due || !crdt.has_sweepable() || !is_first(id, context) {
            return;
        }
        let (config, now, nothing) = (context.config, context.now.wall, Seen::default());
        let (mut settled, mut seen_by_peers, mut is_early) = (now, Vec::new(), false);
        for peer in peers.iter() {
            let unsettled = log_bytes - peer.merged().map_or(0, |merged| merged.log_bytes);
            if unsettled > config.limits.unsettled_bytes && !context.peers.connected(peer.node()) {
                is_early = true;
                continue;
            }
            settled = settled.min(peer.merged().map_or(WallTime(0), |merged| merged.wall));
            seen_by_peers.push(peer.merged().map_or(&nothing, |merged| &merged.seen));
        }
        let settled = planted!(settled, config.bug, SweptUnsettled => now);
        let swept = crdt.sweep(Sweep {
            now,
            settled,
            grace: Span::millis(u64::from(context.ring.settings().grace_s) * 1_000),
            seen_by_peers: &seen_by_peers,
            most_tombstones: self.most_tombstones,
            steps: config.limits.write_steps,
        });
        self.is_due = swept.more;
        if crdt.has_open_batch() {
            let counts = &mut *context.counts;
            counts.expired += swept.keys;
            counts.eventual.swept += swept.tombstones;
            let early = is_early || swept.early > 0;
            counts.eventual.early_sweeps += u64::from(early);
            context.out.events.push(Event::Swept { partition: id, settled, early });
        }
    }
}
