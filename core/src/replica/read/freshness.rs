//! How fresh a replica is, for clients that accept slightly old replies (READONLY).
//!
//! Invariant: everything that was acknowledged before `as_of` is applied here. To learn this, a
//! replica asks its leader for the last entry that has changed a key. Once that entry is applied
//! here, the replica is as fresh as the moment of its question. Only its own clock counts. It asks
//! as long as clients read, and early enough to stay within the bound.

use crate::ids::Index;
use crate::time::{Instant, Span};

/// The freshness of one replica.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Freshness {
    as_of: Option<Instant>,
    /// The newest answer that is not applied yet: when its question was asked, and its entry.
    told: Option<(Instant, Index)>,
    /// When the last question was asked.
    asked: Option<Instant>,
}

impl Freshness {
    /// How old the state of the replica is at most, if known.
    pub(crate) fn age(&mut self, applied: Index, now: Instant) -> Option<Span> {
        if let Some((asked, _)) = self.told.filter(|(_, needed)| applied >= *needed) {
            self.as_of = self.as_of.max(Some(asked));
            self.told = None;
        }
        self.as_of.map(|as_of| now.since(as_of))
    }

    /// Whether to ask the leader now. Not within `timeout` of an open question, nor while the last
    /// reply may become useful. That ends when it is as old as `max`. Otherwise a replica that
    /// always lags a little would never use a reply.
    pub(crate) fn ask(&mut self, now: Instant, timeout: Span, max: Span) -> bool {
        let waits = self.asked.is_some_and(|asked| now.since(asked) < timeout)
            || self.told.is_some_and(|(asked, _)| now.since(asked) < max);
        if !waits {
            self.asked = Some(now);
        }
        !waits
    }

    /// The leader has answered the question of `asked`: `needed` is the last entry with a change.
    pub(crate) fn take(&mut self, asked: Instant, needed: Index) {
        if self.asked <= Some(asked) {
            self.asked = None;
        }
        if self.told.is_none_or(|(before, _)| before < asked) {
            self.told = Some((asked, needed));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ask(known: &mut Freshness, at: u64) -> bool {
        known.ask(Instant(at), Span(60), Span(200))
    }

    #[test]
    fn a_replica_is_as_fresh_as_its_question_once_it_has_caught_up() {
        let mut known = Freshness::default();
        assert!(ask(&mut known, 100) && !ask(&mut known, 159));
        known.take(Instant(100), Index(7));
        assert!(!ask(&mut known, 299), "the answer may become useful");
        assert_eq!(known.age(Index(6), Instant(200)), None);
        assert_eq!(known.age(Index(7), Instant(200)), Some(Span(100)));
        assert_eq!(known.age(Index(7), Instant(300)), Some(Span(200)));
        assert!(ask(&mut known, 201));
    }

    #[test]
    fn late_replies_make_nothing_fresher() {
        let mut known = Freshness::default();
        assert!(ask(&mut known, 100) && ask(&mut known, 300), "the first one is lost");
        known.take(Instant(300), Index(7));
        known.take(Instant(100), Index(7));
        assert_eq!(known.age(Index(7), Instant(400)), Some(Span(100)));
    }
}
