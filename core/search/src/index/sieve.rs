//! Keeps the documents that may be among the nearest, by the bounds of their distances.

use alloc::vec::Vec;

use crate::index::Id;
use crate::sketch::Bounds;

/// A document whose bounds do not rule it out.
#[derive(Clone, Copy, Debug)]
pub(super) struct Candidate {
    pub(super) id: Id,
    pub(super) bounds: Bounds,
}

/// The candidates of a scan so far.
#[derive(Debug)]
pub(super) struct Sieve<'a> {
    /// The documents that do not count, in order.
    hidden: &'a [Id],
    /// The number of neighbours that are wanted.
    count: usize,
    limit: f64,
    /// The number of candidates at which the limit is lowered next.
    headroom: usize,
    candidates: Vec<Candidate>,
}

impl<'a> Sieve<'a> {
    /// Keeps the documents that may be among the `count` nearest within a radius.
    pub(super) fn new(count: usize, radius: f64, hidden: &'a [Id]) -> Self {
        assert!(count > 0, "a scan wants something");
        Self {
            hidden,
            count,
            limit: radius,
            headroom: count.saturating_mul(2),
            candidates: Vec::new(),
        }
    }

    /// No wanted document is farther away than this.
    #[inline]
    pub(super) fn limit(&self) -> f64 {
        self.limit
    }

    pub(super) fn add(&mut self, id: Id, bounds: Bounds) {
        if self.hidden.binary_search(&id).is_ok() {
            return;
        }
        self.candidates.push(Candidate { id, bounds });
        if self.candidates.len() >= self.headroom {
            self.lower_limit();
        }
    }

    /// The candidates, with the `count` most likely ones first.
    pub(super) fn finish(mut self) -> Vec<Candidate> {
        self.lower_limit();
        // Documents mostly lie in memory in the order of their numbers.
        if let Some(others) = self.candidates.get_mut(self.count..) {
            others.sort_unstable_by_key(|candidate| candidate.id);
        }
        self.candidates
    }

    /// Finds a distance within which enough candidates are certain to lie.
    fn lower_limit(&mut self) {
        if self.candidates.len() <= self.count {
            return;
        }
        let by_most = |a: &Candidate, b: &Candidate| a.bounds.max.total_cmp(&b.bounds.max);
        let (_, last, _) = self.candidates.select_nth_unstable_by(self.count - 1, by_most);
        self.limit = self.limit.min(last.bounds.max);
        self.candidates.retain(|candidate| candidate.bounds.min <= self.limit);
        self.headroom = 2 * self.candidates.len();
    }
}
