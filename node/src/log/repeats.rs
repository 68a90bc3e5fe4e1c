//! Counts the lines that repeat too often, so that nothing floods the log.
//!
//! Each kind of line may have a burst, and then one line in ten seconds. The latest line that came
//! too early is kept, and goes out when it is due, even if no other one follows.
//!
//! **Invariant: each line is written, or counted in a later line of its kind.**

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// Time between two lines of a kind, after its burst.
const APART: Duration = Duration::from_secs(10);
/// The log counts this many kinds separately. After that, new kinds of one site share a count.
const MAX_KINDS: usize = 16_384;

/// The lines that count as repeats of each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Kind {
    /// A hash of the place in the source.
    pub(super) site: u64,
    /// A hash of the message, and of the parts of the cluster that it is about.
    pub(super) subject: u64,
    /// The lines that may come at once.
    pub(super) burst: u32,
}

/// What becomes of a line.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Verdict<L> {
    Write(L),
    /// It is the first that has to wait, until this time.
    Waits(Instant),
    /// It takes the place of one that waits.
    Counted,
}

/// The latest line of a kind that has not been written.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Summary<L> {
    pub(super) line: L,
    /// The lines before it that were left out.
    pub(super) others: u64,
}

/// The kinds of lines that have come lately.
#[derive(Debug)]
pub(super) struct Repeats<L> {
    kinds: BTreeMap<Kind, Rate<L>>,
    pruned_at: Option<Instant>,
}

#[derive(Debug)]
struct Rate<L> {
    /// When the kind has its whole burst again.
    rested_at: Instant,
    waiting: Option<Summary<L>>,
}

impl<L> Repeats<L> {
    pub(super) const fn new() -> Self {
        Self { kinds: BTreeMap::new(), pruned_at: None }
    }

    pub(super) fn judge(&mut self, mut kind: Kind, line: L, now: Instant) -> Verdict<L> {
        if self.pruned_at.is_none_or(|at| now >= at + APART) {
            self.kinds.retain(|_, rate| rate.waiting.is_some() || rate.rested_at > now);
            self.pruned_at = Some(now);
        }
        if self.kinds.len() >= MAX_KINDS && !self.kinds.contains_key(&kind) {
            kind.subject = 0;
        }
        let rate = self.kinds.entry(kind).or_insert(Rate { rested_at: now, waiting: None });
        if let Some(summary) = &mut rate.waiting {
            summary.line = line;
            summary.others += 1;
            return Verdict::Counted;
        }
        let wait = rate.wait(kind, now);
        if wait.is_zero() {
            rate.spend(now);
            return Verdict::Write(line);
        }
        rate.waiting = Some(Summary { line, others: 0 });
        Verdict::Waits(now + wait)
    }

    /// Takes the waiting lines whose time has come.
    pub(super) fn take_due(&mut self, now: Instant) -> Vec<Summary<L>> {
        let mut due = Vec::new();
        for (kind, rate) in &mut self.kinds {
            if rate.waiting.is_some() && rate.wait(*kind, now).is_zero() {
                rate.spend(now);
                due.extend(rate.waiting.take());
            }
        }
        due
    }

    /// Takes all waiting lines.
    pub(super) fn take_all(&mut self) -> Vec<Summary<L>> {
        self.kinds.values_mut().filter_map(|rate| rate.waiting.take()).collect()
    }

    /// When the next waiting line is due.
    pub(super) fn next_due(&self, now: Instant) -> Option<Instant> {
        let waiting = self.kinds.iter().filter(|(_, rate)| rate.waiting.is_some());
        waiting.map(|(kind, rate)| now + rate.wait(*kind, now)).min()
    }
}

impl<L> Rate<L> {
    /// The time until the next line may be written.
    fn wait(&self, kind: Kind, now: Instant) -> Duration {
        self.rested_at.saturating_duration_since(now).saturating_sub(APART * (kind.burst - 1))
    }

    fn spend(&mut self, now: Instant) {
        self.rested_at = self.rested_at.max(now) + APART;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KIND: Kind = Kind { site: 1, subject: 1, burst: 2 };

    #[test]
    fn a_flood_gets_a_burst_and_then_one_summary_at_a_time() {
        let mut repeats = Repeats::new();
        let start = Instant::now();
        let verdicts = [1, 2, 3, 4, 5].map(|line| repeats.judge(KIND, line, start));
        let due = start + APART;
        assert_eq!(verdicts[..3], [Verdict::Write(1), Verdict::Write(2), Verdict::Waits(due)]);
        assert_eq!(repeats.next_due(start), Some(due));
        assert_eq!(repeats.take_due(start + APART / 2), []);
        assert_eq!(repeats.take_due(due), [Summary { line: 5, others: 2 }]);
        assert_eq!(repeats.next_due(due), None);
        assert_eq!(repeats.judge(KIND, 6, due), Verdict::Waits(due + APART));
        assert_eq!(repeats.take_all(), [Summary { line: 6, others: 0 }]);
        let rested = due + 2 * APART;
        let verdicts = [7, 8].map(|line| repeats.judge(KIND, line, rested));
        assert_eq!(verdicts, [Verdict::Write(7), Verdict::Write(8)]);
    }

    #[test]
    fn subjects_have_their_own_bursts_while_there_is_room() {
        let mut repeats = Repeats::new();
        let now = Instant::now();
        let subjects = 1..=MAX_KINDS as u64 + 100;
        let verdicts = subjects.map(|subject| repeats.judge(Kind { subject, ..KIND }, (), now));
        assert_eq!(verdicts.filter(|it| *it == Verdict::Write(())).count(), MAX_KINDS + 2);
        assert_eq!(repeats.take_all(), [Summary { line: (), others: 97 }]);
        repeats.judge(KIND, (), now + 2 * APART);
        assert_eq!(repeats.kinds.len(), 1, "kinds that have rested are forgotten");
    }
}
