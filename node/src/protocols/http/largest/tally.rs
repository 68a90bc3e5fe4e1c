//! Sums a weighted sample of keys by prefix, as an estimate for all keys.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use crate::protocols::http::excerpt::start_of;
use crate::reply::bytes_to_json;

/// The number of keys, and of prefixes, in a report.
const TOP: usize = 20;
/// A report has at most this many bytes of a name.
const SHOWN_BYTES: usize = 256;
/// A prefix with fewer keys in the sample is reported as measured. It may have no others.
const MIN_TO_SCALE: u64 = 5;
/// A prefix ends with one of these bytes.
const SEPARATORS: &[u8] = b":/";

/// Keys and their memory.
#[derive(Clone, Copy, Debug, Default)]
struct Sum {
    keys: u64,
    bytes: u64,
}

/// The keys of a sample, and all keys that they stand for.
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
    total: Estimate,
    by_prefix: BTreeMap<Vec<u8>, Estimate>,
    largest: BTreeSet<(Reverse<u64>, Vec<u8>)>,
}

impl Tally {
    pub(super) fn new(shared: usize) -> Self {
        Self { shared, ..Self::default() }
    }

    /// Adds a key that stands for `weight` keys of its size.
    pub(super) fn add(&mut self, name: &[u8], bytes: u64, weight: u64) {
        let of_prefix = self.by_prefix.entry(self.prefix_of(name).to_vec()).or_default();
        for estimate in [of_prefix, &mut self.total] {
            estimate.measured.add(1, bytes);
            estimate.scaled.add(weight, bytes);
        }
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

    /// The largest keys with their bytes, in descending order.
    pub(super) fn largest(&self) -> impl Iterator<Item = (&[u8], u64)> {
        self.largest.iter().map(|(Reverse(bytes), name)| (name.as_slice(), *bytes))
    }

    /// The totals and the largest prefixes.
    pub(super) fn estimates(&self) -> Value {
        let mut prefixes: Vec<_> = self.by_prefix.iter().collect();
        prefixes.sort_by_key(|(_, estimate)| Reverse(estimate.reported().bytes));
        let prefixes = prefixes.into_iter().take(TOP).map(|(prefix, estimate)| {
            let Sum { keys, bytes } = estimate.reported();
            let sampled = estimate.measured.keys;
            json!({"prefix": bytes_to_json(prefix), "keys": keys, "bytes": bytes, "sampled": sampled})
        });
        json!({
            "keys": self.total.scaled.keys,
            "bytes": self.total.scaled.bytes,
            "sampled": self.total.measured.keys,
            "prefixes": prefixes.collect::<Value>(),
        })
    }
}

impl Estimate {
    fn reported(self) -> Sum {
        if self.measured.keys < MIN_TO_SCALE { self.measured } else { self.scaled }
    }
}

impl Sum {
    fn add(&mut self, keys: u64, bytes_each: u64) {
        self.keys = self.keys.saturating_add(keys);
        self.bytes = self.bytes.saturating_add(keys.saturating_mul(bytes_each));
    }
}

/// The start of a name for a report. Text is cut between characters, so that it stays text.
pub(super) fn shown(name: &[u8]) -> &[u8] {
    start_of(name, SHOWN_BYTES)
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
    fn a_rare_prefix_is_scaled_only_in_the_total() {
        let mut tally = Tally::new(0);
        tally.add(b"a:1", 100, 10);
        for number in 0..5 {
            tally.add(&[b'b', b':', number], 6, 20);
        }
        let prefixes = json!([
            {"prefix": "b:", "keys": 100, "bytes": 600, "sampled": 5},
            {"prefix": "a:", "keys": 1, "bytes": 100, "sampled": 1},
        ]);
        let all = json!({"keys": 110, "bytes": 1_600, "sampled": 6, "prefixes": prefixes});
        assert_eq!(tally.estimates(), all);
    }

    #[test]
    fn a_long_name_is_cut_between_characters() {
        assert_eq!(shown("€".repeat(100).as_bytes()), "€".repeat(85).as_bytes());
        assert_eq!(shown(&[0xff; 300]), [0xff; SHOWN_BYTES]);
    }
}
