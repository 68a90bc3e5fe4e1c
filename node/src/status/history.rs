//! The last hour of a node in samples of ten seconds. Samples of several nodes can be added.

use std::collections::VecDeque;
use std::time::Duration;

use driftless_core::engine::Kind;
use driftless_core::latency::{BUCKETS, Histogram};
use serde::{Deserialize, Serialize};

use crate::status::{self, EngineFacts};

/// Length of a sample.
pub(crate) const SPAN: Duration = Duration::from_secs(10);

/// Largest number of samples: an hour.
const MAX: usize = 360;

/// The work of ten seconds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Sample {
    /// End of the sample, in milliseconds since 1970. A multiple of [`SPAN`], so that samples of
    /// all nodes match.
    pub at: u64,
    /// Commands taken from clients.
    pub commands: u64,
    /// Errors sent to clients.
    pub errors: u64,
    /// Keys at the end, as far as the node counted them.
    pub keys: u64,
    /// Reads by their duration, in the buckets of a [`Histogram`].
    pub read: [u64; BUCKETS],
    /// Writes by their duration.
    pub write: [u64; BUCKETS],
}

/// The samples of the last hour.
#[derive(Debug, Default)]
pub(crate) struct History {
    samples: VecDeque<Sample>,
    /// Totals at the end of the last sample.
    before: Option<Sample>,
}

impl History {
    /// Ends a sample at `at`.
    pub(crate) fn note(&mut self, at: u64, engines: &[EngineFacts]) {
        let totals = Sample {
            at,
            commands: engines.iter().map(|engine| engine.counts.commands).sum(),
            errors: engines.iter().map(EngineFacts::all_errors).sum(),
            keys: status::counted_keys(engines).all,
            read: counts(engines, Kind::Read),
            write: counts(engines, Kind::Write),
        };
        // The first call only sets the totals to count from.
        if let Some(before) = &self.before {
            if self.samples.len() == MAX {
                self.samples.pop_front();
            }
            self.samples.push_back(totals.since(before));
        }
        self.before = Some(totals);
    }

    /// Samples that ended after `at`.
    pub(crate) fn after(&self, at: u64) -> Vec<Sample> {
        self.samples.iter().filter(|sample| sample.at > at).cloned().collect()
    }
}

impl Sample {
    fn since(&self, before: &Self) -> Self {
        let less = |now: &[u64; BUCKETS], before: &[u64; BUCKETS]| {
            std::array::from_fn(|bucket| now[bucket].saturating_sub(before[bucket]))
        };
        Self {
            at: self.at,
            commands: self.commands.saturating_sub(before.commands),
            errors: self.errors.saturating_sub(before.errors),
            keys: self.keys,
            read: less(&self.read, &before.read),
            write: less(&self.write, &before.write),
        }
    }

    /// Adds the sample of another node for the same time.
    pub(crate) fn add(&mut self, other: &Self) {
        self.commands += other.commands;
        self.errors += other.errors;
        self.keys += other.keys;
        for (count, more) in self.read.iter_mut().zip(&other.read) {
            *count += more;
        }
        for (count, more) in self.write.iter_mut().zip(&other.write) {
            *count += more;
        }
    }
}

fn counts(engines: &[EngineFacts], kind: Kind) -> [u64; BUCKETS] {
    let times: Histogram = status::times(engines, |engine| &engine.latency[kind as usize]);
    let mut counts = [0; BUCKETS];
    for (count, (_, found)) in counts.iter_mut().zip(times.counts()) {
        *count = found;
    }
    counts
}

#[cfg(test)]
mod tests {
    use super::*;

    fn engines(commands: u64) -> Vec<EngineFacts> {
        let mut facts = EngineFacts::default();
        facts.counts.commands = commands;
        vec![facts]
    }

    #[test]
    fn a_sample_is_the_difference_of_totals() {
        let mut history = History::default();
        for (at, commands) in [(1, 100), (2, 130), (3, 130), (4, 5)] {
            history.note(at, &engines(commands));
        }
        let samples: Vec<_> = history.after(0).iter().map(|it| (it.at, it.commands)).collect();
        assert_eq!(samples, [(2, 30), (3, 0), (4, 0)], "no difference is negative after a restart");
        assert_eq!(history.after(3).len(), 1);
    }

    #[test]
    fn an_hour_is_kept() {
        let mut history = History::default();
        for at in 0..2_000 {
            history.note(at, &engines(at));
        }
        let kept = history.after(0);
        assert_eq!((kept.len(), kept[0].at, kept[MAX - 1].at), (MAX, 2_000 - MAX as u64, 1_999));
    }
}
