//! What an eviction or a power cut excuses in the checks that the world makes itself.

use super::World;
use super::clients::permanent_keys;
use crate::check::{
    cache_is_fresh, delivered, heard, one_holder, one_moment, popped, watch_guarantees,
    whole_answer,
};
use crate::coverage::Situation;

/// Checkers that follow keys of their own, and the start of the names of these keys.
const OWN_KEYS: [(&str, &str); 6] = [
    (cache_is_fresh::NAME, "cached:"),
    (delivered::NAME, delivered::STREAM),
    (one_holder::NAME, "lock"),
    (one_moment::NAME, "account:"),
    (popped::NAME, "{q}"),
    (whole_answer::NAME, permanent_keys::PREFIX),
];

impl World {
    /// Counts the losses that a turn has brought.
    pub(super) fn note_losses(&mut self) {
        if self.options.pressure.is_some() {
            self.note_evictions();
        }
        if self.checkers.losses().has_lost_any() {
            self.counts.coverage.reach_once(Situation::WritesLost);
        }
    }

    /// Whether a write that a power cut has really taken explains what a checker has found.
    pub(super) fn is_excused(&self, checker: &str) -> bool {
        let losses = self.checkers.losses();
        // Watchers and events name places in a log, which are given out again after a loss.
        let names_places =
            checker == watch_guarantees::NAME || checker == heard::NAME && self.has_events;
        names_places && losses.has_lost_any()
            || OWN_KEYS.iter().any(|(name, keys)| *name == checker && losses.has_lost(keys))
    }
}
