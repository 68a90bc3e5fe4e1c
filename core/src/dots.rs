//! Dots name the writes of eventual keyspaces, and [`Seen`] is a set of them.
//!
//! The terms are those of "Delta State Replicated Data Types" (Almeida, Shoker and Baquero, 2018),
//! where [`Seen`] is the causal context.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::bytes::{Malformed, Reader, put_u32, put_u64};

pub use crate::ids::Actor;

/// The name of one record. No two records have the same.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Dot {
    /// The writer.
    pub actor: Actor,
    /// The writer counts its dots from 1.
    pub sequence: u64,
}

impl Dot {
    /// The highest sequence number. It leaves room, so that counting on never overflows.
    pub const MAX: u64 = 1 << 62;

    /// Appends `actor u64 | sequence u64`.
    pub fn put(self, out: &mut Vec<u8>) {
        put_u64(out, self.actor.0);
        put_u64(out, self.sequence);
    }

    /// Reads what [`Dot::put`] wrote.
    pub fn take(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        let dot = Self { actor: Actor(reader.u64()?), sequence: reader.u64()? };
        if (1..=Self::MAX).contains(&dot.sequence) { Ok(dot) } else { Err(Malformed) }
    }
}

/// A set of dots, stored as runs of consecutive ones. With one run for each actor, it is a version
/// vector.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Seen {
    /// The first dot of each run, and its last sequence number. Runs neither overlap nor touch.
    runs: BTreeMap<Dot, u64>,
}

impl Seen {
    /// Whether it has no dot.
    pub fn is_empty(&self) -> bool {
        self.runs.is_empty()
    }

    /// Whether it has this dot.
    pub fn contains(&self, dot: Dot) -> bool {
        self.contains_run(dot, dot.sequence)
    }

    /// Whether it has all dots of an actor from `first` to the sequence number `last`.
    pub(crate) fn contains_run(&self, first: Dot, last: u64) -> bool {
        self.run_from(first).is_some_and(|(_, end)| end >= last)
    }

    /// Whether it has all dots of `other`.
    pub fn is_superset(&self, other: &Self) -> bool {
        other.runs().all(|(first, last)| self.contains_run(first, last))
    }

    /// The highest `n` for which it has the dots 1 to `n` of this actor.
    pub(crate) fn without_gap(&self, actor: Actor) -> u64 {
        self.runs.get(&Dot { actor, sequence: 1 }).copied().unwrap_or(0)
    }

    /// The highest sequence number of this actor; 0 if it has none.
    pub fn last_of(&self, actor: Actor) -> u64 {
        self.run_from(Dot { actor, sequence: u64::MAX }).map_or(0, |(_, last)| last)
    }

    /// The runs in order: the first dot of each, and its last sequence number.
    pub fn runs(&self) -> impl ExactSizeIterator<Item = (Dot, u64)> {
        self.runs.iter().map(|(first, last)| (*first, *last))
    }

    /// Adds a dot.
    pub fn insert(&mut self, dot: Dot) {
        self.insert_run(dot, dot.sequence);
    }

    /// Adds the dots of an actor from `first` to the sequence number `last`.
    pub(crate) fn insert_run(&mut self, first: Dot, mut last: u64) {
        assert!((1..=last).contains(&first.sequence), "a run has a dot, and sequences begin at 1");
        let start = match self.run_from(first) {
            Some((_, end)) if end >= last => return,
            Some((start, end)) if end + 1 >= first.sequence => start,
            _ => first,
        };
        // The runs that begin within the new one, or right behind it, become a part of it.
        let behind = Dot { sequence: last.saturating_add(1), ..first };
        while let Some((inner, end)) = self.run_from(behind).filter(|(inner, _)| *inner > start) {
            last = last.max(end);
            self.runs.remove(&inner);
        }
        self.runs.insert(start, last);
    }

    /// Adds all dots of `other`.
    pub fn add(&mut self, other: &Self) {
        for (first, last) in other.runs() {
            self.insert_run(first, last);
        }
    }

    /// Appends the number of runs (u32), then `actor u64 | first u64 | last u64` for each.
    pub fn put(&self, out: &mut Vec<u8>) {
        put_u32(out, u32::try_from(self.runs.len()).expect("memory ends before 2^32 runs"));
        for (first, last) in self.runs() {
            first.put(out);
            put_u64(out, last);
        }
    }

    /// Bytes that [`Seen::put`] appends.
    pub fn encoded_len(&self) -> usize {
        4 + 24 * self.runs.len()
    }

    /// Reads what [`Seen::put`] wrote. Refuses runs that are out of order, overlap or touch.
    pub fn take(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        let mut runs = BTreeMap::new();
        let mut min = Dot::default();
        for _ in 0..reader.u32()? {
            let first = Dot::take(reader)?;
            let last = reader.u64()?;
            if first < min || !(first.sequence..=Dot::MAX).contains(&last) {
                return Err(Malformed);
            }
            min = Dot { sequence: last + 2, ..first };
            runs.insert(first, last);
        }
        Ok(Self { runs })
    }

    /// The last run of the same actor that begins at or before `dot`.
    fn run_from(&self, dot: Dot) -> Option<(Dot, u64)> {
        let (first, last) = self.runs.range(..=dot).next_back()?;
        (first.actor == dot.actor).then_some((*first, *last))
    }
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeSet;

    use super::*;

    fn dot(actor: u64, sequence: u64) -> Dot {
        Dot { actor: Actor(actor), sequence }
    }

    fn encoded(runs: &[[u64; 3]]) -> Vec<u8> {
        let mut bytes = Vec::new();
        put_u32(&mut bytes, runs.len() as u32);
        runs.as_flattened().iter().for_each(|number| put_u64(&mut bytes, *number));
        bytes
    }

    #[test]
    fn seen_behaves_like_a_set_of_dots() {
        let all = || (0..3).flat_map(|actor| (1..50).map(move |at| dot(actor, at)));
        for seed in 0..200_u64 {
            let mut seen = Seen::default();
            let mut model = BTreeSet::new();
            for step in 0..30_u64 {
                let rng = xxhash_rust::xxh3::xxh3_64_with_seed(&step.to_le_bytes(), seed);
                let first = dot(rng % 3, 1 + (rng >> 8) % 40);
                let last = first.sequence + (rng >> 16) % 6;
                let before = seen.clone();
                seen.insert_run(first, last);
                model.extend((first.sequence..=last).map(|at| dot(first.actor.0, at)));
                assert!(all().all(|dot| seen.contains(dot) == model.contains(&dot)));
                assert!(seen.is_superset(&before));
                assert_eq!(before.is_superset(&seen), before == seen);
                let gap = (1..50).find(|at| !model.contains(&dot(1, *at))).expect("a gap");
                assert_eq!(seen.without_gap(Actor(1)), gap - 1);
                let mut bytes = Vec::new();
                seen.put(&mut bytes);
                assert_eq!(Seen::take(&mut Reader::new(&bytes)).as_ref(), Ok(&seen));
            }
        }
    }

    #[test]
    fn wrong_runs_are_refused() {
        let take = |runs: &[[u64; 3]]| Seen::take(&mut Reader::new(&encoded(runs)));
        assert!(take(&[[1, 1, 5], [1, 7, 7], [2, 1, 1]]).is_ok());
        for wrong in [
            &[[1, 1, 5], [1, 5, 7]][..],
            &[[1, 1, 5], [1, 6, 7]],
            &[[2, 1, 5], [1, 1, 5]],
            &[[1, 0, 5]],
            &[[1, 5, 4]],
            &[[1, 1, u64::MAX]],
        ] {
            assert_eq!(take(wrong), Err(Malformed), "{wrong:?}");
        }
    }
}
