//! The wall clock of a node. Some promises hold only while it behaves.

use driftless_core::WallTime;

use crate::check::Moment;

/// A clock that is further behind its own past may write below a tombstone that is swept. This is
/// half of the shortest grace period.
const FAR_BACK_MS: u64 = 500;
/// Both clocks count whole milliseconds, so their difference varies by this much.
const ROUNDING_MS: i64 = 2;

/// What the engines of a node have read.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Clock {
    pub(super) now: WallTime,
    /// The latest time that it has ever shown.
    pub(super) latest: WallTime,
    /// The most by which it was ever ahead of virtual time.
    max_ahead_ms: i64,
}

impl Clock {
    pub(super) fn shows(&mut self, at: Moment, wall: WallTime) {
        self.now = wall;
        self.latest = self.latest.max(wall);
        self.max_ahead_ms = self.max_ahead_ms.max(self.ahead_ms(at));
    }

    pub(super) fn has_gone_far_back(self) -> bool {
        self.now.0 + FAR_BACK_MS < self.latest.0
    }

    /// The most time that it may have lost by going back, standing still or running slow.
    pub(super) fn fallen_behind_ms(self, at: Moment) -> Option<u64> {
        let behind = self.max_ahead_ms - self.ahead_ms(at);
        (behind > ROUNDING_MS).then_some((behind + ROUNDING_MS) as u64)
    }

    fn ahead_ms(self, at: Moment) -> i64 {
        self.now.0 as i64 - (at.0 / 1_000_000) as i64
    }
}
