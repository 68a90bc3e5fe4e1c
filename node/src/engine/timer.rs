//! The one timer of a driver. It may fire early, which is harmless, but never late.
//!
//! To start a timer, or to bring it forward, tokio wakes its own reactor by two system calls. To
//! postpone one takes none. So a timer that would soon fire in vain is postponed, but only so far
//! that the next write need not bring it forward.

use std::future::Future as _;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use driftless_core::{Instant, Span};
use tokio::time::Sleep;

use crate::system::clock::Clock;

/// After each write, an engine plans a turn at least this much later: for the mark in its log, and
/// to tell followers of the commit. The next write usually makes that turn needless.
const AFTER_WRITE: Span = Span::millis(5);
/// A timer that fires within this time is postponed.
const SOON: Span = Span(AFTER_WRITE.0 / 2);

pub(super) struct Timer {
    sleep: Pin<Box<Sleep>>,
    /// When it fires.
    armed: Option<Instant>,
}

impl Timer {
    pub(super) fn new() -> Self {
        Self { sleep: Box::pin(tokio::time::sleep(Duration::ZERO)), armed: None }
    }

    /// Lets the timer fire no later than at `due`.
    pub(super) fn arm(&mut self, due: Instant, now: Instant, clock: &Clock) {
        let at = next_time(self.armed, due, now);
        if self.armed.replace(at) != Some(at) {
            self.sleep.as_mut().reset(clock.system(at).into());
        }
    }

    /// Is ready once for each time that the timer fires.
    pub(super) fn poll(&mut self, context: &mut Context<'_>) -> Poll<()> {
        if self.armed.is_none() {
            return Poll::Pending;
        }
        ready!(self.sleep.as_mut().poll(context));
        self.armed = None;
        Poll::Ready(())
    }
}

fn next_time(armed: Option<Instant>, due: Instant, now: Instant) -> Instant {
    match armed {
        None => due,
        Some(armed) if armed < now.plus(SOON) => due.min(now.plus(AFTER_WRITE)),
        Some(armed) => due.min(armed),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steady_writes_neither_fire_the_timer_nor_bring_it_forward() {
        let mut armed = Instant(0).plus(AFTER_WRITE);
        for turn in 0..100 {
            let now = Instant(0).plus(Span::millis(turn));
            assert!(now < armed, "it has fired before turn {turn}");
            // During a sync, only the next heartbeat is planned.
            let due = now.plus(if turn % 2 == 0 { Span::millis(100) } else { AFTER_WRITE });
            let at = next_time(Some(armed), due, now);
            assert!((armed..=due).contains(&at), "turn {turn} moves it from {armed:?} to {at:?}");
            armed = at;
        }
    }

    #[test]
    fn the_timer_is_never_late() {
        let at = |millis| Instant(0).plus(Span::millis(millis));
        for armed in [None, Some(at(9)), Some(at(12)), Some(at(100))] {
            assert_eq!(next_time(armed, at(11), at(10)), at(11), "{armed:?}");
        }
    }
}
