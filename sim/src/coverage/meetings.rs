//! Features that meet. A mistake often needs two features at once, so the seeds must bring each
//! pair together on one key. What happened in a run counts, not what its seed has drawn.

use std::collections::BTreeMap;

use driftless_core::{Key, Keyspace};

use crate::hardware::queue::{SECOND, Time};

/// Two features meet on a key if both concern it within this time.
const WITHIN: Time = SECOND;

/// After this number of seeds as `draw` gives them, each pair must have met on a key.
pub const ENOUGH_SEEDS: u64 = 400;

crate::coverage::tally::listed! {
    /// A feature, and when it concerns a key.
    pub enum Feature {
        /// A transaction that names the key has run.
        Transaction,
        /// The key or its fields have a deadline when a command uses it.
        Deadline,
        /// The key has several pages when a command uses it.
        LargeCollection,
        /// A command that names the key has run on another thread.
        LongCommand,
        /// A script that declares the key has run.
        Script,
        /// A leader evicts the key.
        Eviction,
        /// The partition of the key moves when a command uses it.
        Move,
        /// A resharding copies the key when a command uses it.
        Resharding,
    }
}

const FEATURES: usize = Feature::ALL.len();

impl Feature {
    /// Each pair of different features, once.
    pub fn pairs() -> impl Iterator<Item = (Self, Self)> {
        let later = |one| Self::ALL.into_iter().filter(move |other| one < *other);
        Self::ALL.into_iter().flat_map(move |one| later(one).map(move |other| (one, other)))
    }
}

/// For each pair of features, the number of runs in which they have met.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Meetings {
    in_run: [[u64; FEATURES]; FEATURES],
    on_key: [[u64; FEATURES]; FEATURES],
}

impl Meetings {
    /// The number of runs in which both features have occurred.
    pub(crate) fn in_run(&self, one: Feature, other: Feature) -> u64 {
        self.in_run[one as usize][other as usize]
    }

    /// The number of runs in which both have concerned one key within a second.
    pub fn on_key(&self, one: Feature, other: Feature) -> u64 {
        self.on_key[one as usize][other as usize]
    }

    /// The pairs that have never met on a key.
    pub fn never(&self) -> Vec<(Feature, Feature)> {
        Feature::pairs().filter(|&(one, other)| self.on_key(one, other) == 0).collect()
    }

    /// Adds the counts of other runs.
    pub fn add(&mut self, others: &Self) {
        let own = self.in_run.iter_mut().chain(&mut self.on_key).flatten();
        for (own, other) in own.zip(others.in_run.iter().chain(&others.on_key).flatten()) {
            *own += other;
        }
    }
}

impl std::fmt::Display for Meetings {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            formatter,
            "{:<36}{:>12}{:>12}",
            "seeds in which features met", "in a run", "on a key"
        )?;
        for (one, other) in Feature::pairs() {
            let in_run = self.in_run(one, other);
            let on_key = self.on_key(one, other);
            let pair = format!("{one:?} + {other:?}");
            write!(formatter, "\n  {pair:<34}{in_run:>12}{on_key:>12}")?;
        }
        Ok(())
    }
}

/// When each feature has last concerned each key of one run.
#[derive(Debug, Default)]
pub(crate) struct Encounters {
    keys: BTreeMap<(Keyspace, Vec<u8>), [Option<Time>; FEATURES]>,
}

impl Encounters {
    /// A feature concerns a key. `met` has the counts of this run alone.
    pub(crate) fn note(&mut self, now: Time, key: Key<'_>, feature: Feature, met: &mut Meetings) {
        let one = feature as usize;
        let last = self.keys.entry((key.keyspace, key.name.to_vec())).or_default();
        last[one] = Some(now);
        met.in_run[one][one] = 1;
        for (other, last) in last.iter().enumerate() {
            if met.in_run[other][other] > 0 {
                met.in_run[one][other] = 1;
                met.in_run[other][one] = 1;
            }
            if last.is_some_and(|at| now - at <= WITHIN) {
                met.on_key[one][other] = 1;
                met.on_key[other][one] = 1;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Feature::{Deadline, Eviction, Move, Script};
    use super::*;

    #[test]
    fn features_meet_on_a_key_only_at_about_the_same_time() {
        let mut encounters = Encounters::default();
        let mut met = Meetings::default();
        let events =
            [(0, "a", Script), (1, "a", Deadline), (2, "b", Move), (2 * SECOND, "a", Eviction)];
        for (now, name, feature) in events {
            let key = Key { keyspace: Keyspace(0), name: name.as_bytes() };
            encounters.note(now, key, feature, &mut met);
        }
        let mut sum = met;
        sum.add(&met);
        let counts = |one, other| (sum.in_run(one, other), sum.on_key(one, other));
        assert_eq!(counts(Deadline, Script), (2, 2));
        assert_eq!(counts(Script, Move), (2, 0), "other keys");
        assert_eq!(counts(Script, Eviction), (2, 0), "too late");
        assert_eq!(counts(Script, Feature::Resharding), (0, 0));
        assert_eq!((Feature::pairs().count(), sum.never().len()), (28, 27));
    }
}
