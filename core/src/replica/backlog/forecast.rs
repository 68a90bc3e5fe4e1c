//! Predicts the time that a write will take, from the latest ones of its [`Likeness`].
//!
//! A prediction can be wrong, so each class also has a *window*, as in TCP: the number of its
//! writes that may be in the log at once. It starts small, and stays wide only while it is used.

use alloc::collections::BTreeMap;

use super::BUDGET;
use crate::command::Likeness;
use crate::time::{Instant, Span};

/// The window of a class before its first write has run.
const FIRST_WINDOW: usize = 2;
/// Then it is this many times the writes that were in the log together, for this long.
const GROWTH: usize = 8;
const WINDOW_LASTS: Span = Span::millis(10_000);
/// The least time that is expected of a new class.
const LEAST_NEW: Span = Span(BUDGET.0 / 32);
/// Beyond this many classes, those without a write in the log are forgotten.
const MOST_CLASSES: usize = 256;

/// What a leader has learned in its term.
#[derive(Debug, Default)]
pub(super) struct Forecast {
    classes: BTreeMap<Likeness, Class>,
    /// What the first writes of the latest classes have taken.
    of_new: Span,
}

#[derive(Debug, Default)]
struct Class {
    /// `None` until one of its writes has run.
    time: Option<Span>,
    /// Its writes in the log.
    open: usize,
    window: usize,
    window_until: Instant,
}

impl Forecast {
    /// A write joins the log. Returns its part of the budget: all of it, if it fills its window.
    pub(super) fn begin(&mut self, likeness: Likeness, now: Instant) -> Span {
        if self.classes.len() >= MOST_CLASSES && !self.classes.contains_key(&likeness) {
            self.classes.retain(|_, class| class.open > 0);
        }
        let class = self.classes.entry(likeness).or_default();
        if class.window_until <= now {
            class.window = if class.time.is_some() { GROWTH } else { FIRST_WINDOW };
        }
        class.open += 1;
        let expected = class.time.unwrap_or(self.of_new.max(LEAST_NEW));
        if class.open < class.window { expected } else { BUDGET }
    }

    /// That write has run.
    pub(super) fn end(&mut self, likeness: Likeness, took: Span, now: Instant) {
        let class = self.classes.get_mut(&likeness).expect("a class stays while it has writes");
        if class.time.is_none() {
            self.of_new = follow(self.of_new, took);
        }
        class.time = Some(follow(class.time.unwrap_or_default(), took));
        if GROWTH * class.open >= class.window {
            (class.window, class.window_until) = (GROWTH * class.open, now.plus(WINDOW_LASTS));
        }
        class.open -= 1;
    }
}

/// An estimate rises at once, and falls slowly. Its cap lets cheap writes recover soon.
fn follow(estimate: Span, took: Span) -> Span {
    took.clamp(Span(estimate.0 - estimate.0 / 8), BUDGET)
}
