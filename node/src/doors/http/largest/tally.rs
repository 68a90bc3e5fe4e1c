//! Sums a sample of keys by prefix, and scales it to an estimate for all keys.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use crate::answer::bytes_to_json;

/// The number of keys, and of prefixes, in a report.
const TOP: usize = 20;
/// A report has at most this many bytes of a name.
const SHOWN_BYTES: usize = 256;
/// A prefix with fewer keys in the sample is reported as measured. One large key would otherwise
/// stand for many.
const LEAST_TO_SCALE: u64 = 5;
/// A prefix ends with one of these bytes.
const SEPARATORS: &[u8] = b":/";

/// How much of a partition a sample has visited.
#[derive(Clone, Copy, Debug)]
pub(super) enum Coverage {
    Whole,
    Part { visited: u64, of: u64 },
}

/// Keys and their memory.
#[derive(Clone, Copy, Debug, Default)]
struct Sum {
    keys: u64,
    bytes: u64,
}

/// The keys of a sample in some partitions, and the estimate for all keys there.
#[derive(Clone, Copy, Debug, Default)]
struct Estimate {
    measured: Sum,
    scaled: Sum,
}

/// The keys of a sample.
#[derive(Debug, Default)]
pub(super) struct Tally {
    /// The length of the prefix that all keys share.
    shared: usize,
    /// The sums in the present partition, by prefix.
    measured: BTreeMap<Vec<u8>, Sum>,
    /// The estimates for the partitions before it, by prefix.
    estimated: BTreeMap<Vec<u8>, Estimate>,
    partitions: usize,
    has_gaps: bool,
    largest: BTreeSet<(Reverse<u64>, Vec<u8>)>,
}

impl Tally {
    pub(super) fn new(shared: usize) -> Self {
        Self { shared, ..Self::default() }
    }

    /// Adds a key of the present partition.
    pub(super) fn add(&mut self, name: &[u8], bytes: u64) {
        let sum = self.measured.entry(self.prefix_of(name).to_vec()).or_default();
        *sum = sum.plus(Sum { keys: 1, bytes });
        self.largest.insert((Reverse(bytes), name.to_vec()));
        if self.largest.len() > TOP {
            self.largest.pop_last();
        }
    }

    /// The name up to the first separator after the shared prefix, or else only the shared prefix.
    fn prefix_of<'a>(&self, name: &'a [u8]) -> &'a [u8] {
        let mut rest = name.iter().skip(self.shared).take(SHOWN_BYTES);
        let own = rest.position(|byte| SEPARATORS.contains(byte)).map_or(0, |at| at + 1);
        &name[..name.len().min(self.shared + own)]
    }

    /// Scales the keys of the present partition to all its keys.
    pub(super) fn end_partition(&mut self, coverage: Coverage) {
        for (prefix, measured) in std::mem::take(&mut self.measured) {
            let scaled = match coverage {
                Coverage::Whole => measured,
                Coverage::Part { visited, of } => measured.scaled(of, visited),
            };
            let estimate = self.estimated.entry(prefix).or_default();
            *estimate = estimate.plus(Estimate { measured, scaled });
        }
        self.partitions += 1;
        self.has_gaps |= matches!(coverage, Coverage::Part { .. });
    }

    /// The largest keys with their bytes, in descending order.
    pub(super) fn largest(&self) -> impl Iterator<Item = (&[u8], u64)> {
        self.largest.iter().map(|(Reverse(bytes), name)| (name.as_slice(), *bytes))
    }

    /// The totals and the largest prefixes of a keyspace with this number of partitions.
    pub(super) fn estimates(&self, partitions: usize) -> Value {
        let extend = |Estimate { measured, scaled }| match measured.keys {
            ..LEAST_TO_SCALE => (measured, measured.keys),
            sampled => (scaled.scaled(partitions as u64, self.partitions as u64), sampled),
        };
        let mut prefixes: Vec<_> =
            self.estimated.iter().map(|(prefix, estimate)| (prefix, extend(*estimate))).collect();
        prefixes.sort_by_key(|(_, (sum, _))| Reverse(sum.bytes));
        let prefixes = prefixes.into_iter().take(TOP).map(|(prefix, (Sum { keys, bytes }, sampled))| {
            json!({"prefix": bytes_to_json(prefix), "keys": keys, "bytes": bytes, "sampled": sampled})
        });
        // Rare prefixes are scaled together, except for the largest few.
        let is_rare = |it: &Estimate| it.measured.keys < LEAST_TO_SCALE;
        let (mut rare, mut parts): (Vec<_>, Vec<_>) =
            self.estimated.values().copied().partition(is_rare);
        rare.sort_by_key(|it| Reverse(it.measured.bytes));
        let pooled = rare.split_off(rare.len().min(LEAST_TO_SCALE as usize));
        parts.extend(rare.into_iter().chain(pooled.into_iter().reduce(Estimate::plus)));
        let add = |(sum, count): (Sum, u64), (more, sampled)| (sum.plus(more), count + sampled);
        let (Sum { keys, bytes }, sampled) =
            parts.into_iter().map(extend).fold(Default::default(), add);
        json!({
            "keys": keys,
            "bytes": bytes,
            "sampled": sampled,
            "exact": !self.has_gaps && self.partitions == partitions,
            "prefixes": prefixes.collect::<Value>(),
        })
    }
}

impl Estimate {
    fn plus(self, other: Self) -> Self {
        Self {
            measured: self.measured.plus(other.measured),
            scaled: self.scaled.plus(other.scaled),
        }
    }
}

impl Sum {
    fn plus(self, other: Self) -> Self {
        Self {
            keys: self.keys.saturating_add(other.keys),
            bytes: self.bytes.saturating_add(other.bytes),
        }
    }

    /// Multiplies by a fraction, and rounds to the nearest integer.
    fn scaled(self, numerator: u64, denominator: u64) -> Self {
        let (numerator, denominator) = (u128::from(numerator), u128::from(denominator));
        let scale = |number: u64| {
            let scaled = (u128::from(number) * numerator + denominator / 2) / denominator;
            u64::try_from(scaled).unwrap_or(u64::MAX)
        };
        Self { keys: scale(self.keys), bytes: scale(self.bytes) }
    }
}

/// The start of a name for a report. Text is cut between characters, so that it stays text.
pub(super) fn shown(name: &[u8]) -> &[u8] {
    let start = &name[..name.len().min(SHOWN_BYTES)];
    match (str::from_utf8(name), str::from_utf8(start)) {
        (Ok(_), Err(cut)) => &start[..cut.valid_up_to()],
        _ => start,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_ends_at_the_next_separator() {
        for (shared, name, prefix) in [
            ("", "user:1:cart", "user:"),
            ("user:", "user:1:cart", "user:1:"),
            ("user:", "user:1", "user:"),
            ("", "logs/today", "logs/"),
            ("", "plain", ""),
        ] {
            assert_eq!(Tally::new(shared.len()).prefix_of(name.as_bytes()), prefix.as_bytes());
        }
    }

    #[test]
    fn each_partition_is_scaled_by_its_own_coverage() {
        let mut tally = Tally::new(0);
        tally.add(b"a:1", 100);
        tally.end_partition(Coverage::Whole);
        assert_eq!(tally.estimates(1)["exact"], true);
        assert_eq!(tally.estimates(2)["exact"], false, "a partition was skipped");
        for number in 0..5 {
            tally.add(&[b'b', b':', number], 6);
        }
        tally.end_partition(Coverage::Part { visited: 1, of: 10 });
        let prefixes = json!([
            {"prefix": "b:", "keys": 100, "bytes": 600, "sampled": 5},
            {"prefix": "a:", "keys": 1, "bytes": 100, "sampled": 1},
        ]);
        let all =
            json!({"keys": 101, "bytes": 700, "sampled": 6, "exact": false, "prefixes": prefixes});
        assert_eq!(tally.estimates(4), all);
    }

    #[test]
    fn the_total_scales_many_rare_prefixes_but_no_single_large_key() {
        let mut tally = Tally::new(0);
        tally.add(b"large:1", 1_000_000);
        for number in 0..24 {
            tally.add(&[b'a' + number, b':'], 1);
        }
        tally.end_partition(Coverage::Part { visited: 1, of: 10 });
        assert_eq!(tally.estimates(1)["bytes"], 1_000_000 + 4 + 200);
    }

    #[test]
    fn a_long_name_is_cut_between_characters() {
        assert_eq!(shown("€".repeat(100).as_bytes()), "€".repeat(85).as_bytes());
        assert_eq!(shown(&[0xff; 300]), [0xff; SHOWN_BYTES]);
    }
}
