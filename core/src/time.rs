//! Time as data. This crate never reads a clock.

/// Nanoseconds of the node's monotonic clock. They increase with every turn.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Instant(pub u64);

/// A duration in nanoseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Span(pub u64);

/// Milliseconds since the Unix epoch, by the node's wall clock. It may jump or be wrong.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct WallTime(pub u64);

/// Both clocks. The driver reads them once a turn, after it has gathered the inputs.
#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Now {
    /// For timeouts and leases.
    pub mono: Instant,
    /// For the stamps of entries. Safety does not depend on it.
    pub wall: WallTime,
}

/// A timestamp of a hybrid logical clock: milliseconds since the Unix epoch, and 16 bits for their
/// fraction and for counting. It increases along a partition's log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Stamp(pub u64);

impl Span {
    /// A duration in milliseconds.
    #[must_use]
    pub const fn millis(count: u64) -> Self {
        Self(count * 1_000_000)
    }

    /// The duration in whole milliseconds.
    #[must_use]
    pub const fn as_millis(self) -> u64 {
        self.0 / 1_000_000
    }
}

impl Instant {
    /// The earlier one of two deadlines, if there is any.
    #[inline]
    pub(crate) fn earlier(one: Option<Self>, other: Option<Self>) -> Option<Self> {
        match (one, other) {
            (Some(one), Some(other)) => Some(one.min(other)),
            _ => one.or(other),
        }
    }

    /// The instant `span` later.
    #[must_use]
    pub const fn plus(self, span: Span) -> Self {
        Self(self.0.saturating_add(span.0))
    }

    /// The duration since `earlier`; 0 if that is in the future.
    #[must_use]
    pub const fn since(self, earlier: Self) -> Span {
        Span(self.0.saturating_sub(earlier.0))
    }
}

impl WallTime {
    /// The time `millis` later, or earlier if that is negative.
    #[must_use]
    pub const fn shifted(self, millis: i64) -> Self {
        Self(self.0.saturating_add_signed(millis))
    }

    /// The milliseconds by which it is ahead of another time.
    #[must_use]
    pub const fn ahead_of(self, other: Self) -> i64 {
        self.0.wrapping_sub(other.0).cast_signed()
    }
}

impl Stamp {
    /// The first stamp in the millisecond `wall`.
    #[must_use]
    pub const fn at(wall: WallTime) -> Self {
        Self(wall.0 << 16)
    }

    /// The milliseconds of the stamp.
    #[must_use]
    pub const fn wall(self) -> WallTime {
        WallTime(self.0 >> 16)
    }

    /// The stamp `millis` later, or earlier if that is negative.
    pub(crate) const fn shifted(self, millis: i64) -> Self {
        Self(self.0.saturating_add_signed(millis.saturating_mul(1 << 16)))
    }

    /// The next stamp that is at least `span` later.
    #[must_use]
    const fn plus(self, span: Span) -> Self {
        // A millisecond has 2^16 stamps.
        let stamps = span.0.saturating_mul(1 << 10) / (1_000_000 >> 6);
        Self(self.0.saturating_add(1 + stamps))
    }
}

/// The clock of a partition's log. Followers keep it too, so it goes on under a new leader.
///
/// It never goes behind the last stamp in the log, and runs with the monotonic clock. So a time to
/// live does not depend on wall clocks. It approaches a wall clock that is near, by a millisecond a
/// second. It jumps only after a start, when it cannot know how much time has passed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LogClock {
    /// The last stamp in the log.
    last: Stamp,
    /// The time shown at `since`. From there, the monotonic clock counts.
    base: Stamp,
    since: Instant,
    /// Whether this process knows how much time has passed since `last`.
    running: bool,
    /// Whether no leader has told the time since `last` came. This clock may be ahead then, because
    /// the log may have waited for a wall clock meanwhile.
    is_guess: bool,
}

/// The clock does not approach a wall clock that is further off: that would take days.
const NEAR_MS: u64 = 60_000;
/// It gains or loses at most one part in this many.
const SLEW: u64 = 1_000;

impl LogClock {
    /// The clock of a log that ends with the stamp `last`.
    #[must_use]
    pub(crate) const fn new(last: Stamp, now: Instant) -> Self {
        Self { last, base: last, since: now, running: false, is_guess: false }
    }

    /// The last stamp in the log.
    #[must_use]
    pub(crate) const fn last(&self) -> Stamp {
        self.last
    }

    /// The current time of this clock.
    #[must_use]
    pub(crate) fn read(&self, now: Now) -> Stamp {
        let passed = now.mono.since(self.since).0;
        let wall = Stamp::at(now.wall);
        let steady = self.base.plus(Span(passed));
        if !self.running && wall > steady {
            return wall;
        }
        if steady.wall().0.abs_diff(now.wall.0) > NEAR_MS {
            return steady;
        }
        wall.clamp(self.slowest(now.mono), self.base.plus(Span(passed + passed / SLEW)))
    }

    /// The time closest to the wall clock that the next stamp may have. It suits a log in which
    /// nothing has a deadline.
    #[must_use]
    pub(crate) fn nearest(&self, wall: WallTime) -> Stamp {
        Stamp::at(wall).max(self.base)
    }

    /// Whether this process knows how much time has passed since the last stamp.
    #[must_use]
    pub(crate) const fn is_running(&self) -> bool {
        self.running
    }

    /// Takes the stamp of the leader's next entry, when this clock shows `time`.
    pub(crate) fn stamp(&mut self, time: Stamp, now: Instant) -> Stamp {
        let last = time.max(Stamp(self.last.0 + 1));
        *self = Self { last, base: last, since: now, running: true, is_guess: false };
        last
    }

    /// Follows a leader, whose log ends with the stamp `last`, taken `age` ago.
    pub(crate) fn follow(&mut self, last: Stamp, age: Span, now: Instant) {
        let base = last.plus(age);
        // For a new stamp, the leader's clock decides even if this one is ahead; else their drift
        // would accumulate. For a known one, the latest time is that of the fastest message.
        let is_new = last != self.last || self.is_guess;
        if is_new || !self.running || base > self.slowest(now) {
            *self = Self { last, base, since: now, running: true, is_guess: false };
        }
    }

    /// Shows at least this time from now on.
    pub(crate) fn catch_up(&mut self, time: Stamp, now: Instant) {
        if time > self.base {
            self.base = time.max(self.slowest(now));
            self.since = now;
        }
    }

    /// Goes on with another log, which ends with the stamp `last`.
    pub(crate) fn replace(&mut self, last: Stamp, now: Instant) {
        let is_guess = self.is_guess || last != self.last;
        *self = Self { last, base: last.max(self.slowest(now)), since: now, is_guess, ..*self };
    }

    fn slowest(&self, now: Instant) -> Stamp {
        let passed = now.since(self.since).0;
        self.base.plus(Span(passed - passed / SLEW))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn at(mono_ms: u64, wall: u64) -> Now {
        Now { mono: Instant(mono_ms * 1_000_000), wall: WallTime(wall) }
    }

    fn clock_at(wall: u64) -> LogClock {
        LogClock::new(Stamp::at(WallTime(wall)), Instant(0))
    }

    fn shows(clock: &LogClock, now: Now) -> u64 {
        clock.read(now).wall().0
    }

    #[test]
    fn the_log_clock_continues_while_the_wall_clock_is_behind() {
        let clock = clock_at(60_000);
        assert_eq!(shows(&clock, at(0, 100)), 60_000);
        assert_eq!(shows(&clock, at(1_000, 1_100)), 60_999);
        assert_eq!(shows(&clock, at(1_000, 70_000)), 70_000);
    }

    #[test]
    fn frequent_stamps_do_not_slow_the_log_clock() {
        let mut clock = clock_at(60_000);
        for step in 1..=100_000 {
            let now = Now { mono: Instant(step * 10_000), wall: WallTime(0) };
            let before = clock.last();
            assert!(clock.stamp(clock.read(now), now.mono) > before);
        }
        assert!((60_998..=61_001).contains(&shows(&clock, at(1_000, 0))));
    }

    #[test]
    fn the_log_clock_follows_the_last_entry() {
        let mut clock = clock_at(1_000);
        clock.follow(Stamp::at(WallTime(9_000)), Span(0), at(100, 0).mono);
        assert_eq!(shows(&clock, at(1_100, 0)), 9_999);
        // The last entry was truncated.
        clock.follow(Stamp::at(WallTime(2_000)), Span(0), at(1_100, 0).mono);
        assert_eq!(shows(&clock, at(2_100, 0)), 2_999);
        // A message without entries, then one that was slow.
        for age in [3_000, 2_000] {
            clock.follow(Stamp::at(WallTime(2_000)), Span::millis(age), at(2_100, 0).mono);
            assert_eq!(shows(&clock, at(3_100, 0)), 5_999);
        }
    }

    #[test]
    fn after_a_snapshot_the_leader_sets_the_log_clock() {
        let mut clock = clock_at(1_000);
        clock.follow(Stamp::at(WallTime(1_000)), Span(0), Instant(0));
        // The log has waited for 8 s, which this follower has missed.
        let (last, now) = (Stamp::at(WallTime(2_000)), at(10_000, 11_000));
        clock.replace(last, now.mono);
        clock.follow(last, Span::millis(1_000), now.mono);
        assert_eq!(shows(&clock, now), 3_000);
    }

    #[test]
    fn a_new_leader_continues_the_log_clock() {
        let mut clock = clock_at(1_000);
        clock.follow(Stamp::at(WallTime(9_000)), Span::millis(500), at(100, 0).mono);
        assert_eq!(shows(&clock, at(1_100, 40_000)), 9_500 + 1_001);
        // A snapshot does not change the time.
        clock.replace(Stamp::at(WallTime(9_100)), at(1_100, 0).mono);
        assert_eq!(shows(&clock, at(1_100, 40_000)), 9_500 + 999);
        // After a start, the wall clock decides.
        assert_eq!(shows(&clock_at(9_100), at(1_100, 40_000)), 40_000);
    }

    #[test]
    fn the_log_clock_is_not_ahead_of_the_leaders_clock() {
        let mut clock = clock_at(60_000);
        for second in 1..=100 {
            // The leader's monotonic clock is 10 % slower.
            let stamp = Stamp::at(WallTime(60_000 + second * 810));
            clock.follow(stamp, Span(0), at(second * 1_000, 0).mono);
            clock.follow(stamp, Span::millis(405), at(second * 1_000 + 500, 0).mono);
        }
        assert_eq!(shows(&clock, at(101_000, 0)), 60_000 + 81_000 + 1_000);
    }

    #[test]
    fn a_leaders_clock_makes_up_for_lost_time_gradually() {
        let mut clock = clock_at(1_000);
        // After a start, the clock takes the time of the wall clock at once.
        assert_eq!(clock.stamp(clock.read(at(0, 30_000)), Instant(0)).wall().0, 30_000);
        for step in 1..=100_000 {
            let now = at(step, 50_000 + step);
            let shown = clock.stamp(clock.read(now), now.mono).wall().0;
            let exact = (30_000 + step + step / SLEW).min(50_000 + step);
            assert!((exact..=exact + 2).contains(&shown), "{shown} instead of {exact}");
        }
    }

    #[test]
    fn a_wall_clock_that_is_set_changes_no_span() {
        let mut clock = clock_at(0);
        clock.stamp(clock.read(at(0, 9_000_000)), Instant(0));
        for wall in [0, 5_400_000, 12_600_000, u64::MAX >> 17] {
            assert_eq!(shows(&clock, at(10_000, wall)), 9_010_000);
        }
        assert_eq!(shows(&clock, at(10_000, 9_040_000)), 9_010_010);
        assert_eq!(shows(&clock, at(10_000, 8_980_000)), 9_009_990);
        assert_eq!(clock.nearest(WallTime(0)).wall().0, 9_000_000);
        assert_eq!(clock.nearest(WallTime(12_600_000)).wall().0, 12_600_000);
    }

    #[test]
    fn a_clock_that_has_caught_up_does_not_wait_at_an_earlier_time() {
        let mut clock = clock_at(5_000);
        clock.catch_up(Stamp::at(WallTime(5_500)), at(1_000, 0).mono);
        assert!(clock.nearest(WallTime(0)).wall() >= WallTime(5_500));
    }

    #[test]
    fn stamps_increase_even_if_the_clock_goes_back() {
        let mut clock = clock_at(0);
        let first = clock.stamp(Stamp::at(WallTime(1_000)), Instant(0));
        assert_eq!(first.wall(), WallTime(1_000));
        let second = clock.stamp(Stamp::at(WallTime(5)), Instant(0));
        assert!(second > first);
        assert_eq!(second.wall(), WallTime(1_000));
    }

    #[test]
    fn the_latest_stamp_does_not_overflow() {
        let mut clock = clock_at(0);
        clock.follow(Stamp(u64::MAX), Span(u64::MAX), Instant(0));
        assert_eq!(clock.read(at(1_000, 1_000)), Stamp(u64::MAX));
    }
}
