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
/// This many cheap new classes fit into the budget, until their common window is wider.
const NEW_CLASSES: usize = 32;
/// After this many classes, those without a write in the log are forgotten.
const MAX_CLASSES: usize = 256;

/// What a leader has learned in its term.
#[derive(Debug, Default)]
pub(super) struct Forecast {
    classes: BTreeMap<Likeness, Class>,
    /// The first writes of all classes. Scripts with values in their text have no others.
    firsts: Class,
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
        if !self.classes.contains_key(&likeness) {
            if self.classes.len().is_multiple_of(MAX_CLASSES) {
                self.classes.retain(|_, class| class.open > 0);
            }
            self.firsts.begin(now);
        }
        let class = self.classes.entry(likeness).or_default();
        class.begin(now);
        let min = Span(BUDGET.0 / self.firsts.window.max(NEW_CLASSES) as u64);
        let expected = class.time.unwrap_or(self.firsts.time.unwrap_or_default().max(min));
        if class.open < class.window { expected } else { BUDGET }
    }

    /// That write has run.
    pub(super) fn end(&mut self, likeness: Likeness, took: Span, now: Instant) {
        let class = self.classes.get_mut(&likeness).expect("a class stays while it has writes");
        if class.time.is_none() {
            self.firsts.end(took, now);
        }
        class.end(took, now);
    }
}

impl Class {
    fn begin(&mut self, now: Instant) {
        if self.window_until <= now {
            let used = (GROWTH * self.open).min(self.window).max(GROWTH);
            self.window = if self.time.is_some() { used } else { FIRST_WINDOW };
        }
        self.open += 1;
    }

    fn end(&mut self, took: Span, now: Instant) {
        self.time = Some(follow(self.time.unwrap_or_default(), took));
        if GROWTH * self.open >= self.window {
            self.window = GROWTH * self.open;
            self.window_until = now.plus(WINDOW_LASTS);
        }
        self.open -= 1;
    }
}

/// An estimate rises at once, and falls slowly. Its cap lets cheap writes recover soon.
fn follow(estimate: Span, took: Span) -> Span {
    took.clamp(Span(estimate.0 - estimate.0 / 8), BUDGET)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_window_grows_with_its_use_and_shrinks_to_it() {
        let mut class = Class::default();
        (0..100).for_each(|_| class.begin(Instant(0)));
        (0..90).for_each(|_| class.end(Span(1), Instant(0)));
        assert_eq!(class.window, 800);
        class.begin(Instant(WINDOW_LASTS.0));
        assert_eq!(class.window, 80);
    }
}
