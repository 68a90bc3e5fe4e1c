//! **`WholeReply`**: a reply about several keys, or about all, includes every key that must
//! exist and none that cannot. If a partition cannot answer, the whole reply is an error.
//!
//! Some keys are written and never deleted. A client that counts them must find its own earlier
//! writes, and those known to be written when it asked. It must not find more than clients have
//! tried to write.
//!
//! Finds: `MissingPartIsEmpty`, `FirstKeyDecides`.

use crate::check::Moment;
use crate::check::losses::{Flight, Losses};

/// The name in violations.
pub(crate) const NAME: &str = "WholeReply";

/// Number of permanent keys.
pub(crate) const KEYS: u64 = 24;

/// A set of permanent keys, one bit each.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct KeySet(pub(crate) u64);

impl KeySet {
    /// All permanent keys.
    pub(crate) const ALL: Self = Self((1 << KEYS) - 1);

    /// The intersection of two sets.
    #[must_use]
    pub(crate) fn and(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }

    /// The union of two sets.
    #[must_use]
    pub(crate) fn or(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    /// Number of keys in the set.
    pub(crate) fn count(self) -> u64 {
        u64::from(self.0.count_ones())
    }
}

/// The state of the permanent keys.
#[derive(Debug, Default)]
pub(crate) struct WholeReply {
    tried: KeySet,
    written: KeySet,
    writes: Vec<(KeySet, Flight)>,
}

impl WholeReply {
    /// A client tries to write these keys.
    pub(crate) fn tries(&mut self, keys: KeySet) {
        self.tried = self.tried.or(keys);
    }

    /// These keys were written.
    pub(crate) fn wrote(&mut self, keys: KeySet) {
        self.written = self.written.or(keys);
    }

    /// The same, for a write that a power cut may take.
    pub(crate) fn acknowledged(&mut self, keys: KeySet, flight: Flight) {
        self.wrote(keys);
        self.writes.push((keys, flight));
    }

    /// The keys that have lost no write, or have kept one from before a read was `sent`.
    pub(crate) fn kept(&self, prefix: &str, sent: Moment, losses: &Losses) -> KeySet {
        let mut lost = 0;
        let mut kept = 0;
        for &(keys, (from, until)) in &self.writes {
            if losses.has_lost_between(prefix, from, until) {
                lost |= keys.0;
            } else if until < sent {
                kept |= keys.0;
            }
        }
        KeySet(kept | !lost)
    }

    /// The keys that are known to be written.
    pub(crate) fn written(&self) -> KeySet {
        self.written
    }

    /// Checks the number of keys in a reply, out of `keys`. `before`: the keys that must have
    /// existed. Returns what is wrong, if anything.
    pub(crate) fn judge(&self, keys: KeySet, before: KeySet, count: u64) -> Option<String> {
        let min = keys.and(before).count();
        let max = keys.and(self.tried).count();
        let right = (min..=max).contains(&count);
        (!right).then(|| format!("the answer has {count} keys, but there are {min} to {max}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_that_certainly_exist_are_counted() {
        let mut whole = WholeReply::default();
        whole.tries(KeySet(0b111));
        whole.wrote(KeySet(0b011));
        let before = whole.written();
        let judge = |keys, count| whole.judge(KeySet(keys), before, count).is_none();
        assert!(judge(0b1111, 2) && judge(0b1111, 3), "one may be there");
        assert!(!judge(0b1111, 1), "one was left out");
        assert!(!judge(0b1111, 4), "no client has written it");
        assert!(judge(0b1100, 0) && judge(0b0001, 1));
    }
}
