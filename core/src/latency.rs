//! Histograms of durations.

use crate::time::Span;

/// The number of buckets: up to 1 µs, up to 2 µs, up to 4 µs, and so on. The last one has no bound.
pub const BUCKETS: usize = 25;

/// The bound of the first bucket: 1 µs.
const SHORTEST: u64 = 1_000;

/// Statistics of the calls of one command.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Times {
    /// The total duration of all calls: from the turn of the request to the end of that of the
    /// reply.
    pub spent: Span,
    /// The number of calls that failed with an error.
    pub failed: u64,
    /// The number of calls that were rejected before execution, because of wrong arguments or
    /// missing permissions.
    pub rejected: u64,
}

/// A histogram of durations, with buckets by powers of two.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Histogram {
    counts: [u64; BUCKETS],
    sum: u64,
}

impl Histogram {
    /// Adds a duration.
    #[inline]
    pub fn note(&mut self, span: Span) {
        self.note_many(span, 1);
    }

    /// Adds a duration several times.
    #[inline]
    pub(crate) fn note_many(&mut self, span: Span, count: u64) {
        let units = span.0.saturating_sub(1) / SHORTEST;
        let bucket = units.bit_width() as usize;
        self.fill(bucket, count);
        self.sum += span.0 * count;
    }

    /// Adds to the count of a bucket, but not to the sum.
    #[inline]
    pub(crate) fn fill(&mut self, bucket: usize, count: u64) {
        self.counts[bucket.min(BUCKETS - 1)] += count;
    }

    /// For each bucket with durations: its bound in microseconds, and the number of all durations
    /// up to it. The last bucket counts as if it had a bound.
    pub(crate) fn cumulative(&self) -> impl Iterator<Item = (u64, u64)> {
        let filled = self.counts.iter().enumerate().filter(|(_, count)| **count > 0);
        filled.scan(0, |below, (bucket, count)| {
            *below += count;
            Some((1 << bucket, *below))
        })
    }

    /// The least bound in microseconds that `share` of 1,000 durations do not exceed.
    pub(crate) fn quantile_micros(&self, share: u64) -> u64 {
        let wanted = (self.count() * share).div_ceil(1_000);
        self.cumulative().find(|(_, below)| *below >= wanted).map_or(0, |(micros, _)| micros)
    }

    /// The upper bound and count of each bucket. The last one has no bound.
    pub fn counts(&self) -> impl Iterator<Item = (Option<Span>, u64)> {
        let bound = |bucket: usize| (bucket < BUCKETS - 1).then(|| Span(SHORTEST << bucket));
        self.counts.iter().enumerate().map(move |(bucket, count)| (bound(bucket), *count))
    }

    /// The number of durations.
    pub fn count(&self) -> u64 {
        self.counts.iter().sum()
    }

    /// The sum of all durations.
    pub fn sum(&self) -> Span {
        Span(self.sum)
    }

    /// Adds all durations of another histogram.
    pub fn add(&mut self, other: &Self) {
        for (count, more) in self.counts.iter_mut().zip(other.counts) {
            *count += more;
        }
        self.sum += other.sum;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quantile_is_the_bound_of_its_bucket() {
        let mut histogram = Histogram::default();
        histogram.note_many(Span(3_000), 990);
        histogram.note_many(Span::millis(1), 10);
        assert_eq!([500, 990, 999].map(|share| histogram.quantile_micros(share)), [4, 4, 1_024]);
    }

    #[test]
    fn each_duration_is_in_the_first_bucket_that_fits() {
        for (nanoseconds, bound) in [
            (0, Some(1_000)),
            (1_000, Some(1_000)),
            (1_001, Some(2_000)),
            (2_000, Some(2_000)),
            (2_001, Some(4_000)),
            (1_000 << 23, Some(1_000 << 23)),
            ((1_000 << 23) + 1, None),
            (u64::MAX / 2, None),
        ] {
            let mut histogram = Histogram::default();
            histogram.note(Span(nanoseconds));
            let found = histogram.counts().find(|(_, count)| *count > 0).unwrap();
            assert_eq!(found.0.map(|span| span.0), bound, "{nanoseconds}");
            assert_eq!((histogram.count(), histogram.sum()), (1, Span(nanoseconds)));
        }
    }
}
