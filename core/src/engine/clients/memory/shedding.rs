//! Paces the search for old values that only waiting reads still hold.
//!
//! A search compares every key of every waiting read, so it can outlast the rest of a turn.
//! Old values take additional memory only as new ones are written. So a long search is repeated
//! early only if the log has grown.

use super::POLL_EVERY;
use crate::time::{Instant, Span};

/// The pause after a search, for each value. It keeps searches below a tenth of the CPU time.
const PAUSE_A_VALUE: Span = Span(10_000);

/// The last search.
#[derive(Debug, Default)]
pub(super) struct Shedding {
    /// No search begins before this time.
    earliest: Instant,
    /// From this time on, one begins even without writes.
    due: Instant,
    log_bytes: u64,
}

impl Shedding {
    /// Whether to search now. `tolerated`: the log may grow by this many bytes without a search.
    pub(super) fn is_due(&self, now: Instant, log_bytes: u64, tolerated: usize) -> bool {
        // A log that has dropped a segment hides its growth, so that counts too.
        let has_grown = log_bytes < self.log_bytes || log_bytes - self.log_bytes > tolerated as u64;
        now >= self.earliest && (now >= self.due || has_grown)
    }

    /// A search has compared this many values.
    pub(super) fn note_search(&mut self, now: Instant, log_bytes: u64, compared: usize) {
        self.earliest = now.plus(POLL_EVERY);
        self.due = now.plus(Span(PAUSE_A_VALUE.0.saturating_mul(compared as u64)));
        self.log_bytes = log_bytes;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_search_is_repeated_early_only_after_writes() {
        for (compared, millis, log_bytes, is_due) in [
            (1, 9, 9_000, false),
            (1, 10, 1_000, true),
            (30_000, 299, 1_100, false),
            (30_000, 300, 1_000, true),
            (30_000, 10, 1_101, true),
            (30_000, 10, 999, true),
        ] {
            let mut shedding = Shedding::default();
            shedding.note_search(Instant(0), 1_000, compared);
            let now = Instant(Span::millis(millis).0);
            assert_eq!(shedding.is_due(now, log_bytes, 100), is_due, "{compared} at {millis} ms");
        }
    }
}
