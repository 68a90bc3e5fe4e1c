//! Where the entries of a partition lie in the segments, so that they can be read again.
//!
//! **Invariant: from the position of a run on, the next records of its partition are the entries of
//! that run, in order.** An entry that was replaced or voided belongs to no run.

use alloc::collections::VecDeque;

use super::record::Position;
use crate::ids::{Index, Term};

/// A run of several entries has at most this many bytes. That bounds the error of
/// [`Places::bytes_after`], by which a leader paces a follower that is short of disk.
const MAX_RUN_BYTES: u64 = 32 << 10;

/// The entries of one partition that the segments hold, without gaps. This takes a few bytes for
/// each run, and none for an entry.
#[derive(Debug, Default)]
pub(super) struct Places {
    runs: VecDeque<Run>,
    last: Index,
    /// Bytes of all entries so far.
    bytes: u64,
}

/// Consecutive entries of one term in one segment.
#[derive(Clone, Copy, Debug)]
pub(super) struct Run {
    first: Index,
    pub(super) term: Term,
    /// The term of the entry before the first.
    previous: Term,
    /// The record of the first entry.
    pub(super) at: Position,
    bytes_before: u64,
}

/// The record of an entry.
#[derive(Clone, Copy, Debug)]
pub(super) struct Placed {
    pub(super) at: Position,
    pub(super) term: Term,
    pub(super) index: Index,
    pub(super) bytes: u64,
}

impl Places {
    /// Adds an entry, which replaces those from its index on. It follows one of term `previous`.
    #[inline]
    pub(super) fn note(&mut self, entry: Placed, previous: Term) {
        let joins = |run: &Run| {
            run.term == entry.term
                && run.at.segment == entry.at.segment
                && self.bytes - run.bytes_before + entry.bytes <= MAX_RUN_BYTES
        };
        if entry.index != self.last.next() || !self.runs.back().is_some_and(joins) {
            self.begin_run(entry, previous);
        }
        self.last = entry.index;
        self.bytes += entry.bytes;
    }

    #[cold]
    fn begin_run(&mut self, Placed { at, term, index, .. }: Placed, previous: Term) {
        if index > self.last.next() {
            self.runs.clear();
        }
        while let Some(replaced) = self.runs.pop_back_if(|run| run.first >= index) {
            self.bytes = replaced.bytes_before;
        }
        assert!(self.runs.back().is_none_or(|run| run.at < at), "records only move forward");
        self.runs.push_back(Run { first: index, term, previous, at, bytes_before: self.bytes });
    }

    /// Forgets the entries in the segments up to this one.
    pub(super) fn forget_through(&mut self, segment: u64) {
        while self.runs.pop_front_if(|run| run.at.segment <= segment).is_some() {}
    }

    /// The run that holds an entry.
    pub(super) fn run_of(&self, index: Index) -> Option<Run> {
        self.place_of(index).map(|place| self.runs[place])
    }

    /// The oldest segment that holds an entry after `index`.
    pub(super) fn segment_after(&self, index: Index) -> Option<u64> {
        let first = self.runs.front()?.first;
        self.run_of(first.max(index.next())).map(|run| run.at.segment)
    }

    /// The term of an entry, if the segments hold all entries after it.
    pub(super) fn term(&self, index: Index) -> Option<Term> {
        let before_first = self.runs.front().filter(|run| run.first == index.next());
        before_first.map(|run| run.previous).or_else(|| Some(self.run_of(index)?.term))
    }

    /// The approximate bytes of the entries after `index`, as far as the segments hold them.
    pub(super) fn bytes_after(&self, index: Index) -> u64 {
        let Some(first) = self.runs.front().filter(|_| index < self.last) else { return 0 };
        let Some(place) = self.place_of(index) else { return self.bytes - first.bytes_before };
        let run = self.runs[place];
        let next = self.runs.get(place + 1).map(|next| (next.first, next.bytes_before));
        let (end, bytes_before_end) = next.unwrap_or((self.last.next(), self.bytes));
        let mean = (bytes_before_end - run.bytes_before) / (end.0 - run.first.0);
        self.bytes - bytes_before_end + mean * (end.0 - index.next().0)
    }

    fn place_of(&self, index: Index) -> Option<usize> {
        let after = self.runs.partition_point(|run| run.first <= index);
        after.checked_sub(1).filter(|_| index <= self.last)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Entries of 100 bytes, each as segment, term and index.
    fn places(entries: &[(u64, u64, u64)]) -> Places {
        let mut places = Places::default();
        for (offset, &(segment, term, index)) in (0..).zip(entries) {
            let at = Position { segment, offset };
            let term = Term(term);
            let index = Index(index);
            let previous = places.term(index.previous()).unwrap_or(Term(1));
            places.note(Placed { at, term, index, bytes: 100 }, previous);
        }
        places
    }

    fn terms(places: &Places) -> [Option<u64>; 7] {
        [3, 4, 5, 6, 7, 8, 9].map(|index| places.term(Index(index)).map(|term| term.0))
    }

    #[test]
    fn a_replaced_entry_belongs_to_no_run() {
        let places = places(&[(1, 2, 5), (1, 2, 6), (2, 2, 7), (2, 2, 8), (3, 4, 6), (3, 4, 7)]);
        assert_eq!(terms(&places), [None, Some(1), Some(2), Some(4), Some(4), None, None]);
        let at = |index| places.run_of(Index(index)).map(|run| (run.at.segment, run.at.offset));
        assert_eq!([5, 6, 7, 8].map(at), [Some((1, 0)), Some((3, 4)), Some((3, 4)), None]);
    }

    #[test]
    fn a_large_entry_is_not_spread_over_its_neighbours() {
        let mut places = Places::default();
        for (index, bytes) in (1..).zip([100, 100, 1_000_000, 100, 100]) {
            let at = Position { segment: 1, offset: index };
            places.note(Placed { at, term: Term(1), index: Index(index), bytes }, Term(1));
        }
        let after = [1, 2, 3, 4].map(|index| places.bytes_after(Index(index)));
        assert_eq!(after, [1_000_300, 1_000_200, 200, 100]);
    }

    #[test]
    fn removed_segments_take_their_entries_along() {
        let mut places = places(&[(1, 2, 5), (1, 2, 6), (2, 3, 7), (2, 3, 8), (4, 3, 9)]);
        let bytes = |places: &Places| [0, 5, 6, 7, 9].map(|it| places.bytes_after(Index(it)));
        assert_eq!(bytes(&places), [500, 400, 300, 200, 0]);
        places.forget_through(1);
        assert_eq!(terms(&places), [None, None, None, Some(2), Some(3), Some(3), Some(3)]);
        assert_eq!(bytes(&places), [300, 300, 300, 200, 0]);
        let segments = [0, 7, 8, 9].map(|index| places.segment_after(Index(index)));
        assert_eq!(segments, [Some(2), Some(2), Some(4), None]);
    }
}
