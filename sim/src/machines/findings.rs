//! The violations that are found outside of `Checkers`, and what a power cut excuses in them.

use crate::check::eventual::EventualCheckers;
use crate::check::{
    Checkers, Moment, Violation, cache_is_fresh, delivered, heard, one_holder, one_moment, popped,
    watch_guarantees, whole_answer,
};
use crate::machines::Context;

/// The start of the names of permanent keys.
pub(crate) const PERMANENT_PREFIX: &str = "kept:";
/// Checkers that follow keys of their own, and the start of the names of these keys.
const OWN_KEYS: [(&str, &str); 6] = [
    (cache_is_fresh::NAME, "cached:"),
    (delivered::NAME, delivered::STREAM),
    (one_holder::NAME, "lock"),
    (one_moment::NAME, "account:"),
    (popped::NAME, "{q}"),
    (whole_answer::NAME, PERMANENT_PREFIX),
];

/// The sources of violations beside `Checkers`.
#[derive(Debug, Default)]
pub(crate) struct Findings {
    pub(crate) eventual: EventualCheckers,
    /// The first violation that the simulation itself found.
    pub(crate) own_violation: Option<Violation>,
    /// Whether the setting asks for events of keys.
    pub(crate) has_events: bool,
}

impl Findings {
    /// Keeps the first violation that has no excuse.
    pub(crate) fn report(&mut self, violation: Violation, checkers: &Checkers) {
        if !self.is_excused(violation.checker, checkers) {
            self.own_violation.get_or_insert(violation);
        }
    }

    /// Whether a write that a power cut has really taken explains what a checker has found.
    pub(crate) fn is_excused(&self, checker: &str, checkers: &Checkers) -> bool {
        let losses = checkers.losses();
        // Watchers and events name places in a log, which are given out again after a loss.
        let names_places =
            checker == watch_guarantees::NAME || checker == heard::NAME && self.has_events;
        names_places && losses.has_lost_any()
            || OWN_KEYS.iter().any(|(name, keys)| *name == checker && losses.has_lost(keys))
    }
}

impl Context<'_> {
    /// Reports a violation that the simulation itself found.
    #[cold]
    pub(crate) fn report_violation(&mut self, checker: &'static str, what: String) {
        self.findings
            .report(Violation { checker, at: Moment(self.machines.now), what }, self.checkers);
    }
}
