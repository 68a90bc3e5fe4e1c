//! Decides when a replica sweeps ended keys and old tombstones, and up to which time (R14).
//!
//! **Invariant: unless a limit of memory is reached, a sweep knows every write that any node of the
//! row had taken at the settled time.**

use alloc::vec::Vec;

use crate::context::Context;
use crate::crdt::{Crdt, Keeps, Sweep, Swept};
use crate::dots::Seen;
use crate::event::Event;
use crate::eventual::lag::lags;
use crate::eventual::peers::RowPeers;
use crate::eventual::rounds::Rounds;
use crate::eventual::{is_first, steps_of};
use crate::ids::{Epoch, NodeId, PartitionId};
use crate::ring::State;
use crate::time::{Instant, Span, WallTime};

/// The cells that an engine visits at once to free memory: a few milliseconds.
const RELIEF_STEPS: usize = 8_192;
/// It measures the effect after this many.
const STEPS_BETWEEN_LOOKS: usize = 16;

/// What is left to do for the sweeps of an engine that is short of memory.
#[derive(Debug)]
pub(crate) struct Relief {
    bytes: u64,
    steps: usize,
}

impl Relief {
    /// Asks for this many bytes.
    pub(crate) fn new(bytes: u64) -> Self {
        Self { bytes, steps: RELIEF_STEPS }
    }

    /// Whether its steps have run out before the garbage has.
    pub(crate) fn is_cut_short(&self) -> bool {
        self.steps == 0
    }
}

/// The members that were replaced for their silence. No row names them, but each may return with
/// a later deadline of any key.
#[derive(Debug, Default)]
struct Absentees {
    /// The ring that it has last looked at.
    epoch: Epoch,
    /// Each with the time by which its summary is due, once it has returned.
    list: Vec<(NodeId, Option<Instant>)>,
    /// [`super::log::Log::bytes`] when the latest one went away.
    log_bytes: u64,
}

/// The sweeps of one replica.
#[derive(Debug)]
pub(super) struct Sweeper {
    /// Whether the settled time may have moved, or the last sweep has left something.
    is_due: bool,
    /// The share of this replica in [`crate::config::Limits::tombstones`].
    max_tombstones: u64,
    absentees: Absentees,
    /// The last turn in which it has swept for lack of memory. A turn has one sweep.
    relieved_at: Option<Instant>,
}

impl Default for Sweeper {
    fn default() -> Self {
        Self {
            is_due: false,
            max_tombstones: u64::MAX,
            absentees: Absentees::default(),
            relieved_at: None,
        }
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

    pub(super) fn allow_tombstones(&mut self, max: u64) {
        self.max_tombstones = max;
    }

    /// Follows the members that are away, until they have handed their records over.
    #[inline]
    pub(super) fn follow_ring(&mut self, rounds: &Rounds, log_bytes: u64, context: &Context<'_>) {
        let Absentees { epoch, list, log_bytes: since } = &mut self.absentees;
        let ring = context.ring;
        let now = context.now.mono;
        list.retain(|(node, due)| due.is_none_or(|at| now < at) || rounds.has_summary_of(*node));
        if core::mem::replace(epoch, ring.epoch()) == ring.epoch() {
            return;
        }
        for (node, due) in &mut *list {
            let is_away = matches!(ring.member(*node), Some((_, State::Away)));
            let soon = now.plus(Span(2 * context.config.timing.request_timeout.0));
            *due = (!is_away).then(|| due.unwrap_or(soon));
        }
        for (member, state) in ring.members() {
            if *state == State::Away && !list.iter().any(|(node, _)| *node == member.node) {
                list.push((member.node, None));
                *since = log_bytes;
            }
        }
    }

    /// Sweeps without waiting for any peer, because this node is short of memory. A replica that
    /// lags keeps its expired keys. Returns whether it has removed something.
    pub(super) fn relieve(
        &mut self,
        (id, crdt): (PartitionId, &mut Crdt),
        (peers, rounds): (&RowPeers, &Rounds),
        relief: &mut Relief,
        context: &mut Context<'_>,
    ) -> bool {
        // Batches on their way may still extend a key, or meet a tombstone.
        let now = context.now.wall;
        let digest = crdt.digest();
        let settled =
            WallTime(now.0.saturating_sub(context.config.timing.resend_every.as_millis()));
        let grace = Span(0);
        let max_tombstones = u64::MAX;
        let steps = STEPS_BETWEEN_LOOKS;
        let sweep = Sweep { now, settled, grace, seen_by_peers: &[], max_tombstones, steps };
        let keeps = Keeps { expired: lags(peers, rounds, context), flushes: true };
        let mut more = crdt.has_garbage(settled);
        while more && relief.bytes > 0 && relief.steps > 0 {
            let before = crdt.live_memory();
            let swept = crdt.sweep_except(sweep, keeps);
            count(swept, context);
            let freed = before.saturating_sub(crdt.live_memory());
            relief.bytes = relief.bytes.saturating_sub(freed as u64);
            more = swept.more;
            relief.steps -= if more { steps } else { 0 };
        }
        let has_swept = crdt.digest() != digest;
        if has_swept {
            self.relieved_at = Some(context.now.mono);
        }
        // A full cache sweeps like this all the time. That is news only while a replica is missing.
        let hears_all = peers.nodes().all(|node| context.peers.connected(node));
        if has_swept && !(hears_all && self.absentees.list.is_empty()) {
            context.counts.eventual.early_sweeps += 1;
            context.out.events.push(Event::Swept { partition: id, settled, early: true });
        }
        has_swept
    }

    /// Adds the next part of a sweep to the open batch, if one is due and this node is the one that
    /// sweeps. `log_bytes` is [`super::log::Log::bytes`]. To keep pace with clients, it visits as
    /// many more cells as they have `written` in this turn.
    pub(super) fn sweep(
        &mut self,
        id: PartitionId,
        crdt: &mut Crdt,
        (peers, log_bytes): (&RowPeers, u64),
        written: usize,
        context: &mut Context<'_>,
    ) {
        if self.relieved_at == Some(context.now.mono) {
            return;
        }
        let is_due = core::mem::take(&mut self.is_due) || crdt.tombstones() > self.max_tombstones;
        if !is_due || !crdt.has_sweepable() || !is_first(id, context) {
            return;
        }
        let config = context.config;
        let now = context.now.wall;
        let nothing = Seen::default();
        let mut settled = now;
        let mut seen_by_peers = Vec::new();
        let mut is_early = false;
        for peer in peers.iter() {
            let unsettled = log_bytes - peer.settled_bytes();
            let is_too_much = unsettled > config.limits.unsettled_bytes;
            if is_too_much && !context.peers.connected(peer.node()) {
                is_early = true;
                continue;
            }
            settled = settled.min(peer.merged().map_or(WallTime(0), |merged| merged.wall));
            seen_by_peers.push(peer.merged().map_or(&nothing, |merged| &merged.seen));
        }
        let expired = !self.absentees.list.is_empty()
            && log_bytes - self.absentees.log_bytes <= config.limits.unsettled_bytes;
        let sweep = Sweep {
            now,
            settled,
            grace: Span::millis(u64::from(context.ring.settings().grace_s) * 1_000),
            seen_by_peers: &seen_by_peers,
            max_tombstones: self.max_tombstones,
            steps: config.limits.write_steps + written.min(steps_of(config)),
        };
        let swept = crdt.sweep_except(sweep, Keeps { expired, flushes: false });
        self.is_due = swept.more;
        if crdt.has_open_batch() {
            count(swept, context);
            let early = is_early || swept.early > 0;
            context.counts.eventual.early_sweeps += u64::from(early);
            context.out.events.push(Event::Swept { partition: id, settled, early });
        }
    }
}

fn count(swept: Swept, context: &mut Context<'_>) {
    context.counts.expired += swept.keys;
    context.counts.eventual.swept += swept.tombstones;
}
