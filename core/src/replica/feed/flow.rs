//! How fast a leader feeds one follower.

use crate::context::{Context, Shortage};
use crate::ids::NodeId;
use crate::raft::Raft;
use crate::time::{Instant, Span};

/// A window takes at most this part of the bytes that may wait for a node.
const LINK_PART: usize = 4;
/// A feed that waits for room on its link looks again after this part of a period.
const LOOK_PART: u64 = 16;

/// The window and the pace of a feed.
///
/// **Invariant: the bytes in flight are about those that the follower takes in one period**, which
/// is [`resend_every`](crate::config::Timing). So a window grows until it fills any link whose
/// round trip is shorter than that, and nothing else waits longer behind it.
#[derive(Debug)]
pub(super) struct Flow {
    /// The bytes that the follower has taken: in all, in this period, and in the one before.
    taken: u64,
    in_period: u64,
    in_last_period: u64,
    period_ends: Instant,
    /// When it last took any, or the feed began.
    moved_at: Instant,
    /// The bytes of the leader's log at that beginning.
    log_began: u64,
    /// Bytes sent beyond the speed of moves, to outrun the writes.
    unpaced: u64,
    paced_until: Instant,
    /// When the feed needs another turn, if sooner than after a period.
    wake: Option<Instant>,
}

impl Flow {
    pub(super) fn new(raft: &Raft, context: &Context<'_>) -> Self {
        let now = context.now.mono;
        Self {
            taken: 0,
            in_period: 0,
            in_last_period: 0,
            period_ends: now,
            moved_at: now,
            log_began: raft.log.position(raft.log.last()),
            unpaced: 0,
            paced_until: now,
            wake: None,
        }
    }

    pub(super) fn begin_turn(&mut self, context: &Context<'_>) {
        let now = context.now.mono;
        let period = context.config.timing.resend_every;
        self.wake = None;
        if now >= self.period_ends {
            let is_recent = now.since(self.period_ends) < period;
            self.in_last_period = if is_recent { self.in_period } else { 0 };
            self.in_period = 0;
            self.period_ends = now.plus(period);
        }
    }

    /// Whether more may be sent now, beside these bytes in flight. If not, and no acknowledgement
    /// will change that, the feed gets a turn in time.
    pub(super) fn admits(&mut self, to: NodeId, in_flight: u64, context: &Context<'_>) -> bool {
        let now = context.now.mono;
        let min = context.config.limits.snapshot_bytes;
        let max = (context.peer_bytes() / LINK_PART).max(min);
        let window = self.in_period.max(self.in_last_period).clamp(min as u64, max as u64);
        if in_flight >= window.max(1) || !context.peers.connected(to) {
            return false;
        }
        if self.paced_until > now {
            self.wake_at(self.paced_until);
            return false;
        }
        // The feeds of all partitions share the link with commands and heartbeats.
        let is_crowded = context.peers.unsent(to) + context.out.sends.len(to.0) > min
            || context.shortages.has(Shortage::Link);
        if is_crowded {
            self.wake_at(now.plus(Span(context.config.timing.resend_every.0 / LOOK_PART)));
        }
        !is_crowded
    }

    /// Counts bytes that are sent. A learner gets them at the speed of moves, but at least twice as
    /// fast as the log grows.
    pub(super) fn spend(
        &mut self,
        to: NodeId,
        bytes: usize,
        raft: &Raft,
        context: &mut Context<'_>,
    ) {
        let growth = raft.log.position(raft.log.last()) - self.log_began;
        if self.unpaced < 2 * growth {
            self.unpaced += bytes as u64;
        } else if !raft.config().is_voter(to) {
            self.paced_until = context.pace(bytes);
        }
    }

    /// The follower has acknowledged more bytes.
    pub(super) fn note_taken(&mut self, bytes: u64, now: Instant) {
        self.taken += bytes;
        self.in_period += bytes;
        self.moved_at = now;
    }

    pub(super) fn taken_bytes(&self) -> u64 {
        self.taken
    }

    /// Whether the follower has taken anything within a span, or the feed is younger.
    pub(super) fn has_moved(&self, within: Span, context: &Context<'_>) -> bool {
        context.now.mono.since(self.moved_at) < within
    }

    pub(super) fn wake_at(&mut self, at: Instant) {
        self.wake = Instant::earlier(self.wake, Some(at));
    }

    /// When the feed needs its next turn.
    pub(super) fn wake(&self, context: &Context<'_>) -> Instant {
        let now = context.now.mono;
        let latest = now.plus(context.config.timing.resend_every);
        self.wake.map_or(latest, |at| at.clamp(Instant(now.0 + 1), latest.max(Instant(now.0 + 1))))
    }
}
