//! The clocks of the machine, in the units of the core.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use driftless_core::{Instant as Moment, Now, WallTime};

/// Reads the monotonic clock and the wall clock.
///
/// Each reading of the monotonic clock is greater than the last. It includes the time in
/// suspension: a leader that wakes up must not rely on its old lease.
#[derive(Debug)]
pub(crate) struct Clock {
    origin: Origin,
    last: u64,
}

impl Clock {
    /// A clock that starts now. Moments of different clocks cannot be compared.
    pub(crate) fn new() -> Self {
        Self { origin: Origin::now(), last: 0 }
    }

    /// Reads both clocks.
    pub(crate) fn now(&mut self) -> Now {
        let elapsed = self.elapsed();
        self.last = elapsed.max(self.last + 1);
        Now { mono: Moment(self.last), wall: wall() }
    }

    /// Converts a moment to the operating system's clock, for timers.
    pub(crate) fn system(&self, moment: Moment) -> Instant {
        Instant::now() + Duration::from_nanos(moment.0.saturating_sub(self.elapsed()))
    }

    /// Nanoseconds.
    fn elapsed(&self) -> u64 {
        u64::try_from(self.origin.elapsed().as_nanos()).unwrap_or(u64::MAX)
    }
}

/// The start of a clock that includes time in suspension. [`Instant`] does not include it.
#[cfg(not(madsim))]
#[derive(Clone, Copy, Debug)]
struct Origin(Duration);

#[cfg(not(madsim))]
impl Origin {
    fn now() -> Self {
        Self(crate::system::time_since_boot())
    }

    fn elapsed(self) -> Duration {
        Self::now().0.saturating_sub(self.0)
    }
}

/// A simulated machine is never suspended.
#[cfg(madsim)]
use Instant as Origin;

impl Default for Clock {
    fn default() -> Self {
        Self::new()
    }
}

/// Milliseconds since the Unix epoch by this machine's clock. All other code calls this function.
#[expect(clippy::disallowed_methods, reason = "all other code calls this function")]
pub fn wall() -> WallTime {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    WallTime(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn monotonic_readings_rise_strictly() {
        let mut clock = Clock::new();
        let mut last = clock.now().mono;
        for _ in 0..1_000 {
            let next = clock.now().mono;
            assert!(next > last);
            last = next;
        }
    }

    #[test]
    fn a_moment_is_as_far_away_on_both_clocks() {
        let mut clock = Clock::new();
        let ahead = Duration::from_secs(100);
        let before = Instant::now();
        let moment = Moment(clock.now().mono.0 + ahead.as_nanos() as u64);
        let there = clock.system(moment);
        assert!(there >= before + ahead.mul_f32(0.99) && there <= Instant::now() + ahead);
        assert!(clock.system(Moment(0)) <= Instant::now());
    }
}
