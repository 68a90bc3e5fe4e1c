//! The value of `--until`.

use driftless::{calendar, settings};
use driftless_core::WallTime;

/// A time as an operator gives it.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Moment {
    At(WallTime),
    MillisAgo(u64),
}

impl Moment {
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        match settings::parse_duration(text.trim_end_matches(" ago")) {
            Some(age) => Ok(Self::MillisAgo(age.as_millis() as u64)),
            None => calendar::parse(text)
                .map(Self::At)
                .map_err(|why| format!("{why}. An age such as 5m works too")),
        }
    }

    pub(crate) fn resolve(self, now: WallTime) -> WallTime {
        match self {
            Self::At(time) => time,
            Self::MillisAgo(age) => WallTime(now.0.saturating_sub(age)),
        }
    }
}
