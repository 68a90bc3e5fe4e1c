//! **`UnixTimeKept`**: a key that ends at a Unix time gets the time that is left until then. A
//! clock that was ahead before the command takes nothing from it.
//!
//! The leader shifts such a time by whole tenths of a second. So [`super::as_modelled`] knows
//! these writes by their last two digits, and takes the rest from the log.
//!
//! Finds: `SkewIgnored`.

use std::ops::RangeInclusive;

use driftless_core::{NodeId, WallTime};

use crate::check::observe::Moment;
use crate::check::wall_clocks::Clocks;

/// The name in violations.
pub(crate) const NAME: &str = "UnixTimeKept";

/// Allowance for the rounding of the shift and for drift, in milliseconds.
const ROUNDING_MS: u64 = 200;
/// For this long, a node may still believe an earlier time of another node's clock.
const HEARSAY_MS: u64 = 2_000;

/// By how many milliseconds a leader may take Unix time to be ahead of virtual time, from some
/// moment on.
pub(crate) fn believable_offsets(clocks: &Clocks, since: Moment) -> RangeInclusive<i64> {
    let ahead = clocks.offsets_since(since.minus_ms(HEARSAY_MS));
    ahead.start() - ROUNDING_MS.cast_signed()..=ahead.end() + ROUNDING_MS.cast_signed()
}

/// The wall clocks that a leader may have believed.
#[derive(Debug, Default)]
pub(crate) struct UnixTimeKept {
    clocks: Clocks,
}

impl UnixTimeKept {
    /// An engine has read its wall clock.
    pub(crate) fn clock_shows(&mut self, at: Moment, node: NodeId, wall: WallTime) {
        self.clocks.shows(at, node, wall);
    }

    /// Whether a key that got `left` milliseconds by `now` lives until the `time` that its client
    /// `sent`, by the fastest clock since then.
    pub(crate) fn lasts(&self, (sent, time): (Moment, u64), left: i64, now: Moment) -> bool {
        let from = Moment(sent.0.saturating_sub(HEARSAY_MS * 1_000_000));
        self.clocks.latest(from, now).shifted(left).0 + ROUNDING_MS >= time
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_clock_that_is_still_ahead_may_shorten_a_life() {
        let mut checker = UnixTimeKept::default();
        let at = |ms| Moment(0).plus_ms(ms);
        checker.clock_shows(at(0), NodeId(1), WallTime(60_000));
        checker.clock_shows(at(1_000), NodeId(1), WallTime(1_000));
        assert!(checker.lasts((at(500), 30_000), -30_500, at(500)));
        assert!(checker.lasts((at(9_000), 30_000), 21_000, at(9_000)));
        assert!(!checker.lasts((at(9_000), 30_000), -39_000, at(9_000)));
    }
}
