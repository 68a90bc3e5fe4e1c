//! Decides when an engine defragments its stores, by the driver's measurements of the heap.
//!
//! **Invariant: a round that brings no relief is repeated ever more rarely**, unless the gap
//! between the heap and the accounts widens again.

use crate::budget::{Heap, Holder};
use crate::config::{Limits, Size};
use crate::engine::partitions::Partitions;
use crate::store::Pass;
use crate::time::{Instant, Span};

/// Bytes that a turn moves: about a millisecond of work.
const STEP_BYTES: Size = Size::new(1 << 20, 4 << 10);
/// The least time between two steps: while the heap has room, and once it is short.
const PAUSE: Span = Span::millis(10);
const SHORT_PAUSE: Span = Span(500_000);
/// A short heap gets another round after this time, which then doubles. The last one may have met
/// values that a snapshot shared.
const FIRST_REST: Span = Span::millis(2_000);

/// The defragmentation of one engine.
#[derive(Debug, Default)]
pub(super) struct Defrag {
    round: Option<Round>,
    /// The fewest unaccounted bytes since the last round, while the heap has stayed sparse.
    min_unaccounted: Option<usize>,
    ended_at: Instant,
    rest: Span,
}

#[derive(Debug)]
struct Round {
    pass: Pass,
    passes_left: u8,
    step_at: Instant,
    hurries: bool,
}

impl Defrag {
    #[inline]
    pub(super) fn is_running(&self) -> bool {
        self.round.is_some()
    }

    /// Takes a measurement, which may begin a round.
    pub(super) fn note(&mut self, heap: &Heap, now: Instant) {
        let is_short = heap.headroom() == 0;
        let unaccounted = heap.unaccounted();
        if let Some(round) = &mut self.round {
            round.hurries = is_short;
        }
        if !heap.may_be_fragmented() {
            self.min_unaccounted = None;
            return;
        }
        let margin = if is_short { heap.margin() } else { heap.accounted.by(Holder::Keys) / 4 };
        let has_widened = self.min_unaccounted.is_none_or(|min| unaccounted > min + margin);
        let is_due = has_widened || is_short && now.since(self.ended_at) >= self.rest;
        if is_due && self.round.is_none() {
            self.rest = if has_widened { FIRST_REST } else { Span(self.rest.0.saturating_mul(2)) };
            let pass = Pass::default();
            let passes_left = Pass::A_ROUND;
            self.round = Some(Round { pass, passes_left, step_at: now, hurries: is_short });
        }
        let earlier = self.min_unaccounted.filter(|_| self.round.is_none());
        self.min_unaccounted = Some(earlier.map_or(unaccounted, |min| min.min(unaccounted)));
    }

    /// Takes the next step, if it is due.
    #[cold]
    pub(super) fn go_on(&mut self, partitions: &mut Partitions, limits: &Limits, now: Instant) {
        let Some(round) = self.round.as_mut().filter(|round| round.step_at <= now) else { return };
        round.step_at = now.plus(if round.hurries { SHORT_PAUSE } else { PAUSE });
        if round.pass.step(STEP_BYTES.within(limits), |pass| partitions.defragment(pass)) {
            round.passes_left -= 1;
        }
        if round.passes_left == 0 {
            self.round = None;
            self.ended_at = now;
        }
    }

    /// When the next step needs a turn. While the heap has room, steps wait for other turns.
    #[inline]
    pub(super) fn wake(&self) -> Option<Instant> {
        self.round.as_ref().filter(|round| round.hurries).map(|round| round.step_at)
    }
}
