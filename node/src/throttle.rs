//! A limit on log lines that remote clients can cause.

use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

/// Least time between two lines.
const APART: Duration = Duration::from_secs(10);

/// Time of the last line, and the events since then that were not logged.
#[derive(Debug, Default)]
pub(crate) struct Throttle(Mutex<(Option<Instant>, u64)>);

impl Throttle {
    pub(crate) const fn new() -> Self {
        Self(Mutex::new((None, 0)))
    }

    /// Counts an event. Returns the number of earlier unlogged events if this one should be logged.
    pub(crate) fn now(&self) -> Option<u64> {
        let mut state = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let (logged, missed) = &mut *state;
        if logged.is_some_and(|at| at.elapsed() < APART) {
            *missed += 1;
            return None;
        }
        *logged = Some(Instant::now());
        Some(std::mem::take(missed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frequent_events_are_logged_once() {
        let throttle = Throttle::default();
        assert_eq!((throttle.now(), throttle.now(), throttle.now()), (Some(0), None, None));
    }
}
