//! The key prefixes that cause most transactions across partitions, so that operators learn what to
//! colocate.
//!
//! The count is that of Misra and Gries: it keeps a few prefixes, never counts one too often, and
//! misses at most one in [`MAX_PREFIXES`] of all transactions of a minute.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

use crate::command::Collected;
use crate::placement::{Partitioning, shared_prefix};
use crate::time::{Instant, Span};

const MAX_PREFIXES: usize = 16;
const MINUTE: Span = Span::millis(60_000);

/// The transactions that one engine has submitted, by the prefix of their keys.
#[derive(Debug, Default)]
pub(crate) struct Crossings {
    /// The number of the minute that `latest` counts.
    minute: u64,
    latest: BTreeMap<String, u64>,
    /// The counts of the minute before.
    earlier: BTreeMap<String, u64>,
}

impl Crossings {
    /// Counts a transaction, if a colocated prefix would bring all its named keys together.
    pub(crate) fn note(&mut self, commands: &Collected, partitioning: &Partitioning, now: Instant) {
        commands.with_named_keys(|keys| {
            let mut homes = keys.iter().map(|key| partitioning.home_of(*key));
            // Named keys of one partition say nothing about the undeclared keys of a script.
            let are_apart = homes.next().is_some_and(|first| homes.any(|home| home != first));
            if are_apart
                && keys.iter().all(|key| partitioning.whole(key.keyspace).is_none())
                && let Some(prefix) = shared_prefix(keys.iter().map(|key| key.name))
            {
                self.count(prefix, now);
            }
        });
    }

    /// The count of each prefix in this minute or the one before, whichever is higher.
    pub(crate) fn per_minute(&self, now: Instant) -> Vec<(String, u64)> {
        let recent = 2_u64.saturating_sub(minute_of(now) - self.minute) as usize;
        let mut max: BTreeMap<&String, u64> = BTreeMap::new();
        for (prefix, count) in [&self.latest, &self.earlier].into_iter().take(recent).flatten() {
            let known = max.entry(prefix).or_default();
            *known = (*known).max(*count);
        }
        max.into_iter().map(|(prefix, count)| (prefix.clone(), count)).collect()
    }

    fn count(&mut self, prefix: &str, now: Instant) {
        let passed = minute_of(now) - self.minute;
        if passed > 0 {
            let latest = core::mem::take(&mut self.latest);
            self.earlier = if passed == 1 { latest } else { BTreeMap::new() };
            self.minute += passed;
        }
        if let Some(count) = self.latest.get_mut(prefix) {
            *count += 1;
        } else if self.latest.len() < MAX_PREFIXES {
            self.latest.insert(prefix.into(), 1);
        } else {
            self.latest.retain(|_, count| {
                *count -= 1;
                *count > 0
            });
        }
    }
}

fn minute_of(now: Instant) -> u64 {
    now.0 / MINUTE.0
}

#[cfg(test)]
mod tests {
    use alloc::format;

    use super::*;

    fn at(seconds: u64) -> Instant {
        Instant(Span::millis(1_000 * seconds).0)
    }

    #[test]
    fn a_frequent_prefix_outlasts_many_rare_ones() {
        let mut crossings = Crossings::default();
        for number in 0..8_000 {
            let prefix = if number % 4 == 3 { "jobs:".into() } else { format!("user{number}:") };
            crossings.count(&prefix, at(1));
            assert!(crossings.latest.len() <= MAX_PREFIXES);
        }
        let max = crossings.per_minute(at(1)).into_iter().max_by_key(|(_, count)| *count);
        let (prefix, count) = max.unwrap();
        assert!(prefix == "jobs:" && (1_500..=2_000).contains(&count), "{prefix} {count}");
    }

    #[test]
    fn a_count_ends_with_the_next_minute() {
        let mut crossings = Crossings::default();
        for seconds in [10, 20, 30, 70] {
            crossings.count("jobs:", at(seconds));
        }
        let counts = [119, 120, 180].map(|it| crossings.per_minute(at(it)).pop().map(|it| it.1));
        assert_eq!(counts, [Some(3), Some(1), None]);
        crossings.count("mail:", at(180));
        assert_eq!(crossings.per_minute(at(180)), [("mail:".into(), 1)]);
    }
}
