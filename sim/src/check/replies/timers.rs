//! The parts of [`TtlBounds`](super::ttl_bounds) and [`UnixTimeKept`](super::unix_time_kept) that
//! compare replies to `PTTL` with true time, however a key was written or read.
//!
//! A *timer* is a key that is written once. That write and each later read confine its end to a
//! span of true time, and these spans must overlap.
//!
//! Finds: `SkewIgnored`, `LogClockJumps`, `LogClockStandsStill`.

use std::ops::RangeInclusive;

use super::ttl_bounds::{self, ROUNDING_MS, SLEW_PPM};
use super::unix_time_kept;
use crate::check::losses::Flight;
use crate::check::wall_clocks::{Clocks, milliseconds};

/// The reply to `PTTL` for a missing key.
pub(crate) const MISSING: i64 = -2;

/// How a write states the end of a timer, in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Expiry {
    After(i64),
    AtUnixTime(i64),
}

/// A timer whose write is acknowledged.
#[derive(Clone, Debug)]
pub(crate) struct Timer {
    pub(crate) expiry: Expiry,
    pub(crate) written: Flight,
    /// When it would end if no clock drifted, in milliseconds of true time.
    end: RangeInclusive<i64>,
}

impl Timer {
    pub(crate) fn new(expiry: Expiry, written: Flight, clocks: &Clocks) -> Self {
        let sent = milliseconds(written.0);
        let replied = milliseconds(written.1);
        let end = match expiry {
            Expiry::After(ttl) => sent + ttl..=replied + ttl,
            Expiry::AtUnixTime(time) => {
                let ahead = unix_time_kept::believable_offsets(clocks, written.0);
                // Until the write is in it, a log may stand still to wait for a wall clock.
                time - ahead.end()..=time - ahead.start() + (replied - sent)
            }
        };
        Self { expiry, written, end }
    }

    /// The checker whose promise it tests.
    pub(crate) fn checker(&self) -> &'static str {
        match self.expiry {
            Expiry::After(_) => ttl_bounds::NAME,
            Expiry::AtUnixTime(_) => unix_time_kept::NAME,
        }
    }

    /// By how many milliseconds a reply to `PTTL` lets it end too late, or too early if that is
    /// negative. `ppm` is the largest error of a monotonic clock.
    pub(crate) fn error(&self, ttl: i64, read: Flight, ppm: u64) -> i64 {
        let sent = milliseconds(read.0);
        let replied = milliseconds(read.1);
        let age = replied.abs_diff(milliseconds(self.written.0));
        let slack = (age * (ppm + SLEW_PPM) / 1_000_000 + ROUNDING_MS).cast_signed();
        let early = (replied + ttl.max(0) + slack - self.end.start()).min(0);
        match ttl {
            MISSING => early,
            0.. => early + (sent + ttl - slack - self.end.end()).max(0),
            _ => i64::MAX,
        }
    }
}

#[cfg(test)]
mod tests {
    use driftless_core::{NodeId, WallTime};

    use super::*;
    use crate::check::Moment;

    #[test]
    fn a_ttl_has_to_fit_the_time_since_its_write() {
        let mut clocks = Clocks::default();
        let at = |ms| Moment(0).plus_ms(ms);
        clocks.shows(at(0), NodeId(1), WallTime(50_000));
        let errors = |expiry| {
            let timer = Timer::new(expiry, (at(100), at(110)), &clocks);
            [600, 900, 300, MISSING, -1].map(|it| timer.error(it, (at(500), at(510)), 0).signum())
        };
        assert_eq!(errors(Expiry::After(1_000)), [0, 1, -1, -1, 1]);
        assert_eq!(errors(Expiry::AtUnixTime(51_100)), [0, 1, -1, -1, 1]);
        assert_eq!(errors(Expiry::After(400)), [1, 1, 1, 0, 1]);
    }
}
