//! How far a replica is behind its leader, in time.
//!
//! Every append names the leader's commit index. The replica notes when it heard an index, and when
//! it has that entry applied and on disk. This needs no message of its own, so it works with the
//! leaders of all releases, and costs an idle partition nothing.
//!
//! **Invariant: a replica is close only if it holds the newest commit index that it has heard, or
//! one that it heard less than a failover ago.**

use crate::config::Timing;
use crate::ids::{Index, Term};
use crate::time::{Instant, Span};

/// The commit indexes that a replica has heard and reached. A leader hears its own.
#[derive(Debug, Default)]
pub(crate) struct Lag {
    newest: Option<Mark>,
    /// The mark that it tries to reach. Later ones wait, or a busy replica would never reach any.
    chased: Option<Mark>,
    /// The last mark that it has reached counts until then.
    close_until: Instant,
    /// A copy does not say how much log follows it. The next append does, and an idle leader sends
    /// none. So the replica waits for one until then.
    unsure_until: Instant,
}

/// An entry that a leader has called committed.
#[derive(Clone, Copy, Debug)]
struct Mark {
    term: Term,
    commit: Index,
    /// A replica that reaches it is close until then, whatever it hears meanwhile.
    counts_until: Instant,
}

impl Lag {
    /// The leader of a term has named its commit index.
    #[inline]
    pub(in crate::replica) fn hear(
        &mut self,
        term: Term,
        commit: Index,
        now: Instant,
        timing: &Timing,
    ) {
        // Appends may overtake each other.
        let known = self.newest.filter(|it| it.term == term).map_or(Index(0), |it| it.commit);
        let counts_until = now.plus(failover(timing));
        let mark = Mark { term, commit: commit.max(known), counts_until };
        self.newest = Some(mark);
        self.unsure_until = Instant(0);
        self.chased.get_or_insert(mark);
    }

    /// The leader of a term sends a copy of its keys at this entry.
    pub(in crate::replica) fn hear_of_copy(&mut self, term: Term, index: Index) {
        let known = self.newest.filter(|it| it.term == term).map_or(Index(0), |it| it.commit);
        let mark = Some(Mark { term, commit: index.max(known), counts_until: Instant(0) });
        let unsure_until = Instant(u64::MAX);
        *self = Self { newest: mark, chased: mark, close_until: Instant(0), unsure_until };
    }

    /// The entries up to `held` are applied and on disk.
    #[inline]
    pub(in crate::replica) fn reach(&mut self, held: Index, now: Instant, timing: &Timing) {
        let Some((chased, newest)) = self.chased.zip(self.newest) else { return };
        if newest.commit <= held {
            self.close_until = newest.counts_until;
            self.chased = None;
            self.unsure_until = self.unsure_until.min(now.plus(failover(timing)));
        } else if chased.commit <= held {
            self.close_until = chased.counts_until;
            self.chased = Some(newest);
        }
    }

    /// Whether writes that came to depend on this replica would wait no longer than in a failover.
    pub(crate) fn is_close(&self, now: Instant) -> bool {
        let has_all = self.newest.is_some() && self.chased.is_none();
        let has_enough = has_all || now < self.close_until;
        has_enough && now >= self.unsure_until
    }
}

/// How long an ordinary failover stops writes.
fn failover(timing: &Timing) -> Span {
    Span(timing.election_timeout.0 + timing.election_spread.0)
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;

    fn at(ms: u64) -> Instant {
        Instant(0).plus(Span::millis(ms))
    }

    /// The moments at which a replica is close. Its leader commits an entry each millisecond.
    fn close_at(held: impl Fn(u64) -> u64) -> impl Iterator<Item = u64> {
        let mut lag = Lag::default();
        let timing = Timing::default();
        (10_000..30_000).filter(move |ms| {
            lag.hear(Term(1), Index(*ms), at(*ms), &timing);
            lag.reach(Index(held(*ms)), at(*ms), &timing);
            lag.is_close(at(*ms))
        })
    }

    #[test]
    fn a_replica_that_always_trails_a_little_is_close() {
        assert!(close_at(|ms| ms - 300).eq(10_300..30_000));
        assert_eq!(close_at(|ms| ms - 700).count(), 0);
    }

    #[test]
    fn a_replica_that_catches_up_is_close_only_near_the_end() {
        let held = |ms: u64| (2 * (ms - 10_000)).min(ms);
        let close: Vec<_> = close_at(held).collect();
        assert!(close.iter().all(|ms| ms - held(*ms) < 700), "from {} ms on", close[0]);
        assert!(close.ends_with(&(20_000..30_000).collect::<Vec<_>>()));
    }

    #[test]
    fn after_a_copy_the_next_append_or_its_absence_decides() {
        let timing = Timing::default();
        let copied = || {
            let mut lag = Lag::default();
            lag.hear_of_copy(Term(1), Index(50));
            lag.reach(Index(50), at(1_000), &timing);
            lag
        };
        assert!(!copied().is_close(at(1_699)) && copied().is_close(at(1_700)));
        for (commit, is_close) in [(50, true), (90, false)] {
            let mut lag = copied();
            lag.hear(Term(1), Index(commit), at(1_001), &timing);
            lag.reach(Index(50), at(1_001), &timing);
            assert_eq!([1_002, 9_000].map(|ms| lag.is_close(at(ms))), [is_close; 2]);
        }
    }
}
