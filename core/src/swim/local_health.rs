//! The local health of a node (Lifeguard, section 4). A node is probably slow itself if its probes
//! fail without nacks, if it misses its own timers, or if others suspect it. It then gives all
//! other members more time.

use crate::time::Span;

/// The local health multiplier: 0 is healthy.
#[derive(Debug)]
pub(crate) struct LocalHealth {
    score: u32,
    max: u32,
}

impl LocalHealth {
    pub(crate) fn new(max: u32) -> Self {
        Self { score: 0, max }
    }

    /// Increases the multiplier after an event that suggests this node is slow.
    pub(crate) fn increment(&mut self, by: u32) {
        self.score = self.score.saturating_add(by).min(self.max);
    }

    /// Decreases the multiplier after a successful probe.
    pub(crate) fn decrement(&mut self) {
        self.score = self.score.saturating_sub(1);
    }

    /// A timeout, scaled by the multiplier.
    pub(crate) fn scale(&self, span: Span) -> Span {
        Span(span.0.saturating_mul(u64::from(self.score) + 1))
    }

    pub(crate) fn score(&self) -> u32 {
        self.score
    }

    pub(crate) fn check(&self) {
        assert!(self.score <= self.max, "the multiplier is limited");
    }
}
