//! How many bytes background work may have on their way: imports of a resharding, pages of a
//! backup, and chunks of a comparison.
//!
//! A fixed window is too small between regions, or makes clients wait behind it on a thin link. So
//! a window follows the rate of delivery and the shortest round trip, as in BBR (Cardwell and
//! others, *BBR: congestion-based congestion control*, 2016). It begins empty, and grows with each
//! round trip until bytes begin to wait. Its user sends one chunk at a time even if it is empty.
//!
//! **Invariant: a window holds what arrives within the shortest round trip and a bounded delay, and
//! at most half of the bytes that may wait for a node.**

use crate::context::Context;
use crate::time::{Instant, Span};

/// Bytes may wait for this many round trips. A commit alone takes up to one more than the shortest,
/// because it waits for the sync in flight.
const DELAY_IN_ROUND_TRIPS: u64 = 2;
/// They never wait longer than this, since commands of clients wait behind them.
const LONGEST_DELAY: Span = Span::millis(150);
/// All windows of an engine begin anew this often, because their paths may have changed. They do so
/// together, so that none takes the queue of another for the length of its path.
const PERIOD: Span = Span::millis(10_000);

/// The window of one path.
#[derive(Debug, Default)]
pub(crate) struct Window {
    /// Bytes that have arrived so far.
    delivered: u64,
    estimate: Option<Estimate>,
}

/// What the round trips of one period have shown.
#[derive(Clone, Copy, Debug)]
struct Estimate {
    period: u64,
    shortest: Span,
    bytes: u64,
}

/// The beginning of a round trip.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Departure {
    at: Instant,
    delivered: u64,
}

impl Window {
    /// A round trip begins.
    pub(crate) fn depart(&self, now: Instant) -> Departure {
        Departure { at: now, delivered: self.delivered }
    }

    /// A round trip has delivered some bytes.
    pub(crate) fn arrive(&mut self, departure: Departure, bytes: usize, now: Instant) {
        assert!(departure.delivered <= self.delivered, "it has begun in this window");
        self.delivered += bytes as u64;
        if period_of(departure.at) != period_of(now) {
            return;
        }
        let took = Span(now.since(departure.at).0.max(1));
        let shortest = self.estimate(now).map_or(took, |known| known.shortest.min(took));
        let allowed = shortest.0 + (DELAY_IN_ROUND_TRIPS * shortest.0).min(LONGEST_DELAY.0);
        let bytes = (self.delivered - departure.delivered).saturating_mul(allowed) / took.0;
        self.estimate = Some(Estimate { period: period_of(now), shortest, bytes });
    }

    /// Something is lost or late, so the window begins empty again.
    pub(crate) fn close(&mut self) {
        self.estimate.iter_mut().for_each(|estimate| estimate.bytes = 0);
    }

    /// Its size, in bytes.
    pub(crate) fn bytes(&self, context: &Context<'_>) -> usize {
        let bytes = self.estimate(context.now.mono).map_or(0, |estimate| estimate.bytes);
        bytes.min(max_bytes(context) as u64) as usize
    }

    /// Its size, in chunks of some bytes: at least one.
    pub(crate) fn chunks(&self, each: usize, context: &Context<'_>) -> usize {
        self.bytes(context).div_ceil(each.max(1)).max(1)
    }

    /// When a question of this turn is repeated, unless its reply has come.
    pub(crate) fn resend_at(&self, context: &Context<'_>) -> Instant {
        let usual = context.config.timing.resend_every;
        let way = self.estimate.map_or(Span(0), |estimate| estimate.shortest.min(usual));
        context.now.mono.plus(usual).plus(way)
    }

    fn estimate(&self, now: Instant) -> Option<Estimate> {
        self.estimate.filter(|estimate| estimate.period == period_of(now))
    }
}

/// The bytes that all windows of one resharding or backup may hold together.
pub(crate) fn max_bytes(context: &Context<'_>) -> usize {
    context.peer_bytes() / 2
}

fn period_of(time: Instant) -> u64 {
    time.0 / PERIOD.0
}

#[cfg(test)]
mod tests {
    use alloc::collections::VecDeque;

    use super::*;

    const CHUNK: u64 = 64 << 10;

    /// Sends chunks over a link for 9 s. Returns the share of the link that they have used, in
    /// percent, and their longest round trip, in milliseconds.
    fn send(round_trip: Span, bytes_a_ms: u64) -> (u64, u64) {
        let mut window = Window::default();
        let mut flying = VecDeque::new();
        let mut now = Instant(0);
        let mut free_at = Instant(0);
        let mut longest = Span(0);
        while now.0 < Span::millis(9_000).0 {
            let bytes = window.estimate(now).map_or(0, |estimate| estimate.bytes);
            while flying.is_empty() || flying.len() as u64 * CHUNK < bytes {
                free_at = free_at.max(now).plus(Span(Span::millis(CHUNK).0 / bytes_a_ms));
                flying.push_back((window.depart(now), free_at.plus(round_trip)));
            }
            let departure;
            (departure, now) = flying.pop_front().expect("one is always on its way");
            window.arrive(departure, CHUNK as usize, now);
            longest = longest.max(now.since(departure.at));
        }
        (window.delivered / bytes_a_ms / 90, longest.as_millis())
    }

    #[test]
    fn a_window_fills_its_link_and_keeps_the_queue_short() {
        // Milliseconds of a round trip, bytes in a millisecond, and the longest round trip.
        for (round_trip, speed, max) in [(70, 125_000, 220), (1, 125_000, 6), (70, 1_250, 380)] {
            let (used, longest) = send(Span::millis(round_trip), speed);
            assert!(used >= 90 && longest <= max, "{round_trip} ms: {used} %, {longest} ms");
        }
    }
}
