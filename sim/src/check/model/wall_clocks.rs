//! The wall clocks of all nodes over time. They bound when a key may expire.

use std::ops::RangeInclusive;

use driftless_core::{NodeId, WallTime};

use crate::check::observe::Moment;
use crate::hardware::network::MAX_NODES;

/// A clock has changed only if its offset from virtual time moved by more than this.
const TOLERANCE_MS: i64 = 2;

/// The wall clocks of all nodes, as their engines read them.
#[derive(Debug, Default)]
pub(crate) struct Clocks {
    /// By node: each offset from virtual time, and since when it was valid. The oldest comes first.
    ahead: [Vec<(Moment, i64)>; MAX_NODES],
}

impl Clocks {
    /// An engine has read its clock.
    pub(crate) fn shows(&mut self, at: Moment, node: NodeId, wall: WallTime) {
        let ahead = wall.0.cast_signed() - milliseconds(at);
        let known = &mut self.ahead[node.0 as usize - 1];
        let moved = known.last().map_or(i64::MAX, |(_, before)| (ahead - before).abs());
        if moved > TOLERANCE_MS {
            known.push((at, ahead));
        }
    }

    /// By how many milliseconds clocks have ever differed, from each other or from themselves.
    pub(crate) fn spread(&self) -> u64 {
        let offsets = || self.ahead.iter().flatten().map(|(_, ahead)| *ahead);
        let min = offsets().min();
        let max = offsets().max();
        max.zip(min).map_or(0, |(max, min)| max.abs_diff(min))
    }

    /// The latest time that the log can show at `to`, if it followed the wall clocks since `from`.
    /// Log time never stands still: after a clock is put back, it goes on from the latest time
    /// shown.
    pub(crate) fn latest(&self, from: Moment, to: Moment) -> WallTime {
        WallTime((milliseconds(to) + self.offsets_since(from).end()).cast_unsigned())
    }

    /// By how many milliseconds any clock may have been ahead of virtual time since some moment.
    pub(crate) fn offsets_since(&self, from: Moment) -> RangeInclusive<i64> {
        offsets(&self.ahead, from).unwrap_or(-TOLERANCE_MS..=TOLERANCE_MS)
    }

    /// The times that the clock of a node may have shown between two moments, if it has ever run.
    pub(crate) fn shown_by(
        &self,
        node: NodeId,
        (from, to): (Moment, Moment),
    ) -> Option<RangeInclusive<WallTime>> {
        let ahead = offsets(std::slice::from_ref(&self.ahead[node.0 as usize - 1]), from)?;
        let time = |at, ahead: i64| WallTime((milliseconds(at) + ahead).max(0).cast_unsigned());
        Some(time(from, *ahead.start())..=time(to, *ahead.end()))
    }
}

/// The range of the offsets that some clocks have had since a moment.
fn offsets(clocks: &[Vec<(Moment, i64)>], from: Moment) -> Option<RangeInclusive<i64>> {
    let all = clocks.iter().flat_map(|known| {
        let before = known.iter().rposition(|(since, _)| *since <= from).unwrap_or(0);
        known[before..].iter().map(|(_, ahead)| *ahead)
    });
    Some(all.clone().min()? - TOLERANCE_MS..=all.max()? + TOLERANCE_MS)
}

pub(crate) fn milliseconds(at: Moment) -> i64 {
    (at.0 / 1_000_000).cast_signed()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(ms: u64) -> Moment {
        Moment(0).plus_ms(ms)
    }

    #[test]
    fn the_latest_time_is_that_of_the_fastest_clock_since() {
        let mut clocks = Clocks::default();
        for (ms, one, two) in [(0, 1_000, 990), (10, 1_010, 1_000), (20, 9_000, 1_010)] {
            clocks.shows(at(ms), NodeId(1), WallTime(one));
            clocks.shows(at(ms), NodeId(2), WallTime(two));
        }
        assert_eq!(clocks.spread(), 7_990);
        clocks.shows(at(30), NodeId(1), WallTime(1_030));
        clocks.shows(at(99), NodeId(2), WallTime(1_089));
        assert_eq!(clocks.latest(at(0), at(15)).0, 9_000 + TOLERANCE_MS as u64 - 5);
        assert_eq!(clocks.latest(at(25), at(100)).0, 9_080 + TOLERANCE_MS as u64);
        assert_eq!(clocks.latest(at(30), at(100)).0, 1_100 + TOLERANCE_MS as u64);
    }
}
