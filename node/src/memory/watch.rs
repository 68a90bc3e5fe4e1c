//! Measures what the process really holds, more often the nearer it is to its limit.

use driftless_core::budget::{Heap, Held};
use driftless_core::{Instant, Span};

use crate::system::Bound;
use crate::system::usage::held_bytes;

/// A process grows by at most about this many bytes in a millisecond.
const FASTEST_GROWTH: usize = 2 << 20;
/// The least and the most milliseconds between two measurements.
const APART_MS: (usize, usize) = (5, 1_000);
/// Measuring takes at most this part of an engine's time.
const TIME_PART: u32 = 10;

/// The measurements of one engine.
#[derive(Debug, Default)]
pub(crate) struct HeapWatch {
    due: Instant,
    was_short: bool,
}

impl HeapWatch {
    /// Whether the last measurement has reached into the reserve.
    #[inline]
    pub(crate) fn is_short(&self) -> bool {
        self.was_short
    }

    /// Measures if that is due.
    pub(crate) fn measure(&mut self, now: Instant, bound: Bound, accounted: Held) -> Option<Heap> {
        if now < self.due {
            return None;
        }
        let limit = usize::try_from(bound.bytes).unwrap_or(usize::MAX);
        let begun = std::time::Instant::now();
        let heap = self.measure_now(bound, accounted);
        // Without a file left to open, the engine keeps the last result.
        let headroom = heap.map_or(usize::MAX, |heap| heap.headroom());
        let pause = Span::millis((headroom / FASTEST_GROWTH).clamp(APART_MS.0, APART_MS.1) as u64);
        let cost = Span((TIME_PART * begun.elapsed()).as_nanos() as u64);
        // A busy machine makes a measurement look costly, so a small process does not rely on it.
        let max = Span::millis((limit / 32 / FASTEST_GROWTH) as u64);
        self.due = now.plus(pause.max(cost.min(max)));
        let heap = heap?;
        if heap.is_critical() {
            tracing::warn!(
                limit,
                held = heap.held,
                unaccounted = heap.unaccounted(),
                others = tracing::field::Empty,
                "is nearly out of memory: admits only small commands, and closes the largest clients"
            );
        }
        Some(heap)
    }

    /// Measures at once. A short heap first returns its free pages.
    pub(crate) fn measure_now(&mut self, bound: Bound, accounted: Held) -> Option<Heap> {
        let limit = usize::try_from(bound.bytes).unwrap_or(usize::MAX);
        let measure =
            |settles| Some(Heap::new(limit, held_bytes(bound.counts, settles)?, accounted));
        let mut heap = measure(self.was_short)?;
        if !self.was_short && heap.headroom() == 0 {
            heap = measure(true)?;
        }
        self.was_short = heap.headroom() == 0;
        Some(heap)
    }
}
