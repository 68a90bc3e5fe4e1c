//! TIME in scripts. It stands still during a script, and rises from each script to the next.
//!
//! Many scripts share the stamp of one entry. So a hidden key holds the last time that a script of
//! the log has seen, and the next one sees at least a microsecond more. Scripts that only read
//! cannot change that key, so their leader remembers their time.
//!
//! It follows the median clock. If that falls back by less than a second, TIME slows down instead.

use crate::command::scripts::calls::Access;
use crate::ring::Level;
use crate::store::{SCRIPT_TIME, Store};
use crate::time::{Stamp, WallTime};

/// The time of a log, in microseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Micros(u64);

impl Micros {
    /// The microsecond of a stamp.
    pub(crate) fn of(stamp: Stamp) -> Self {
        Self(stamp.wall().0 * 1_000 + (((stamp.0 & 0xFFFF) * 1_000) >> 16))
    }

    /// The first stamp in this microsecond.
    pub(crate) fn stamp(self) -> Stamp {
        Stamp(((self.0 / 1_000) << 16) + ((self.0 % 1_000) << 16).div_ceil(1_000))
    }

    /// The later of this time and a clock, unless the clock was set back by more than a second.
    pub(crate) fn follow(self, clock: Self) -> Self {
        if self.0.abs_diff(clock.0) > 1_000_000 { clock } else { self.max(clock) }
    }

    pub(crate) fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}

/// The clock of one run.
#[derive(Clone, Copy, Debug)]
pub(super) struct Clock {
    earliest: Micros,
    seen: Option<Micros>,
}

impl Clock {
    /// A clock that shows this time or a later one.
    pub(super) fn new(earliest: Micros) -> Self {
        Self { earliest, seen: None }
    }

    /// The time that the script has seen, if it has asked.
    pub(super) fn seen(self) -> Option<Micros> {
        self.seen
    }

    /// The time for monitors, which the script does not see.
    pub(super) fn unix_time(self, access: &Access<'_>) -> WallTime {
        access.now().max(WallTime(self.earliest.0 / 1_000)).shifted(-access.store().skew())
    }

    /// Microseconds since the Unix epoch. Scripts of earlier levels see whole milliseconds.
    pub(super) fn read(&mut self, level: Level, access: &mut Access<'_>) -> u64 {
        let mut time = Micros(access.now().0.saturating_mul(1_000));
        if level >= Level::RELEASE_0_3 {
            time = *self.seen.get_or_insert_with(|| advance(time.max(self.earliest), access));
        }
        let store = access.store();
        (time.0 + slew_left(time, store) / 2).saturating_add_signed(-store.skew() * 1_000)
    }
}

/// For how many microseconds after `time` the clock runs at half speed.
fn slew_left(time: Micros, store: &Store) -> u64 {
    store.offset().map_or(0, |offset| (offset.slews_until().0 * 1_000).saturating_sub(time.0))
}

/// The first time from `earliest` on that follows all which scripts of the log have seen.
fn advance(earliest: Micros, access: &mut Access<'_>) -> Micros {
    let time = last_seen(access.store()).map_or(earliest, |last| earliest.max(last.next()));
    // At half speed, only every second microsecond shows a new time.
    let time = Micros(time.0 + slew_left(time, access.store()) % 2);
    if let Access::Write { store, applying, .. } = access {
        store.set_unlisted(SCRIPT_TIME, &time.0.to_le_bytes(), applying.version);
    }
    time
}

fn last_seen(store: &Store) -> Option<Micros> {
    let bytes = store.get(SCRIPT_TIME)?.text().ok()?.whole()?;
    Some(Micros(u64::from_le_bytes(bytes.try_into().ok()?)))
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;
    use core::cell::Cell;

    use super::*;
    use crate::command::{Applying, Budget, Grant};
    use crate::store::Version;

    #[test]
    fn scripts_in_entries_of_earlier_levels_see_milliseconds_and_store_nothing() {
        for (level, times) in [(Level::BACKUPS, [7_000; 2]), (Level::RELEASE_0_3, [7_500, 7_501])] {
            let store = &mut Store::new(1);
            let budget = &Budget::new(1, Grant::ADMITTED);
            let visited = &Cell::new(0);
            let now = WallTime(7);
            let version = Version(1);
            let applying = Applying { now, version, steps: 1, visited };
            let access = &mut Access::Write {
                store,
                applying,
                budget,
                published: &mut Vec::new(),
                originals: None,
            };
            assert_eq!([(); 2].map(|()| Clock::new(Micros(7_500)).read(level, access)), times);
            assert_eq!(access.store().is_empty(), level == Level::BACKUPS);
        }
    }
}
