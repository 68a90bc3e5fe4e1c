//! How far the log of a new partition is ahead of that of an old one. After a clock step they can
//! be hours apart, so each import names the *shift* that its deadlines need.
//!
//! The reply to an import has the time of the new log, which lies between the times of the old one
//! at sending and at the reply (Cristian, *Probabilistic clock synchronization*, 1989).
//!
//! **Invariant: the shift is within [`TOLERANCE_MS`] of what the last reply allows. Keys that were
//! sent with another one are sent again, unless the drift of clocks explains the difference.**

use crate::time::WallTime;

/// A shift stays while it is wrong by at most this much. So it is 0 while clocks agree, and keys
/// keep their Unix times too.
const TOLERANCE_MS: u64 = 50;
/// How fast a log approaches a wall clock, in parts per million.
const SLEW_PPM: u64 = 1_000;

/// The shift from one old partition to one new one.
#[derive(Debug, Default)]
pub(super) struct Shift {
    millis: i64,
    /// The time of the old log when it was chosen.
    chosen_at: Option<WallTime>,
}

impl Shift {
    pub(super) fn millis(&self) -> i64 {
        self.millis
    }

    /// The new log showed `there` between two times of the old one. Returns whether the keys that
    /// were sent so far have wrong times.
    pub(super) fn measure(
        &mut self,
        [sent, replied]: [WallTime; 2],
        there: WallTime,
        drift_ppm: u64,
    ) -> bool {
        let min = there.ahead_of(replied.max(sent));
        let max = there.ahead_of(sent);
        let error = |shift: i64| shift.abs_diff(shift.clamp(min, max));
        if self.chosen_at.is_some() && error(self.millis) <= TOLERANCE_MS {
            return false;
        }
        let age = self.chosen_at.replace(sent).map_or(0, |at| replied.0.saturating_sub(at.0));
        if error(self.millis) <= age.saturating_mul(2 * (SLEW_PPM + drift_ppm)) / 1_000_000 {
            self.millis = self.millis.clamp(min, max);
            return false;
        }
        // The highest possible shift ends no key early.
        let new = if error(0) <= TOLERANCE_MS / 2 { 0 } else { max };
        core::mem::replace(&mut self.millis, new) != new
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each import has its three times, the shift after it, and whether keys are sent again.
    fn check(imports: &[([u64; 3], i64, bool)]) {
        let mut shift = Shift::default();
        for &(times, millis, repeats) in imports {
            let [sent, there, replied] = times.map(WallTime);
            assert_eq!(
                (shift.measure([sent, replied], there, 1_000), shift.millis()),
                (repeats, millis)
            );
        }
    }

    #[test]
    fn delays_shift_nothing_while_clocks_agree() {
        check(&[([0, 2_000, 2_001], 0, false), ([3_000, 2_990, 3_002], 0, false)]);
    }

    #[test]
    fn a_quick_answer_corrects_a_slow_one() {
        check(&[([9_000, 2_000, 11_000], -7_000, true), ([11_000, 2_001, 11_002], -8_999, true)]);
    }

    #[test]
    fn drift_repeats_no_keys() {
        check(&[([0, 5_000, 1], 5_000, true), ([60_000, 64_940, 60_001], 4_940, false)]);
    }
}
