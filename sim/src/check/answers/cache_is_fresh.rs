//! **`CacheIsFresh`**: a tracking client keeps no stale value without being told.
//!
//! The cached keys are counters, so a value is stale once a larger one was acknowledged. The client
//! drops a value only when an invalidation comes behind its answer. Its node has a second for that,
//! while its process runs. An invalidation names its keys, unless some client has asked for a
//! flush.
//!
//! Finds: `NewsOvertakesAnswer`, `SilentFeedTrusted`.

use std::collections::BTreeMap;

use crate::check::Moment;
use crate::check::losses::Flight;

/// The name in violations.
pub const NAME: &str = "CacheIsFresh";

/// The promised second, and room for slow clocks and turns, in nanoseconds.
pub const TOLD_WITHIN: u64 = 1_500_000_000;

/// The counters, and what clients have cached of them.
#[derive(Debug, Default)]
pub struct CacheIsFresh {
    /// By counter: the largest value that was acknowledged.
    acknowledged: BTreeMap<u8, i64>,
    /// By client and counter: the value, and since when it is known to be stale.
    cached: BTreeMap<(usize, u8), (i64, Option<Moment>)>,
    may_be_flushed: bool,
    /// The counter and the result of each acknowledged increment.
    increments: Vec<(u8, i64, Flight)>,
}

impl CacheIsFresh {
    /// Any client sends a command. A script may have a flush in its text or its arguments.
    pub(crate) fn sent(&mut self, words: &[&[u8]]) {
        let is = |part: &[u8], start: &[u8]| part.eq_ignore_ascii_case(start);
        let is_script = words[0].get(..4).is_some_and(|it| is(it, b"eval") || is(it, b"fcal"));
        let mut parts =
            words[..if is_script { words.len() } else { 1 }].iter().flat_map(|it| it.windows(5));
        self.may_be_flushed =
            self.may_be_flushed || parts.any(|it| is(it, b"flush") || is(it, b"swapd"));
    }

    /// Whether an invalidation without keys may have a reason.
    pub(crate) fn may_be_flushed(&self) -> bool {
        self.may_be_flushed
    }

    /// An increment is acknowledged. Its client updates the value if it has cached one.
    pub fn incremented(&mut self, at: Moment, client: usize, counter: u8, value: i64) {
        let largest = self.acknowledged.entry(counter).or_default();
        *largest = value.max(*largest);
        if self.has(client, counter) {
            self.read(at, client, counter, value);
        }
        for ((_, of), (cached, stale_since)) in &mut self.cached {
            if *of == counter && *cached < value {
                stale_since.get_or_insert(at);
            }
        }
    }

    /// The same, for an increment that a power cut may take.
    pub(crate) fn acknowledged(&mut self, flight: Flight, client: usize, counter: u8, value: i64) {
        self.increments.push((counter, value, flight));
        self.incremented(flight.1, client, counter, value);
    }

    /// Forgets the increments that may be lost. Only the others make a value stale.
    pub(crate) fn forget(&mut self, is_lost: impl Fn(Flight) -> bool) {
        self.increments.retain(|(.., flight)| !is_lost(*flight));
        let of = |counter: u8| self.increments.iter().filter(move |it| it.0 == counter);
        for (counter, largest) in &mut self.acknowledged {
            *largest = of(*counter).map(|it| it.1).max().unwrap_or(0);
        }
        for ((_, counter), (value, stale_since)) in &mut self.cached {
            let first = of(*counter).find(|it| it.1 > *value).map(|(.., flight)| flight.1);
            *stale_since = first.and(first.max(*stale_since));
        }
    }

    /// A client gets the answer to a tracked read, and caches it.
    pub fn read(&mut self, at: Moment, client: usize, counter: u8, value: i64) {
        let is_stale = self.acknowledged.get(&counter).is_some_and(|largest| value < *largest);
        self.cached.insert((client, counter), (value, is_stale.then_some(at)));
    }

    /// Whether a client has cached a counter.
    pub fn has(&self, client: usize, counter: u8) -> bool {
        self.cached.contains_key(&(client, counter))
    }

    /// A client drops a counter, or all of them.
    pub fn drop(&mut self, client: usize, counter: Option<u8>) {
        self.cached.retain(|(of, key), _| *of != client || counter.is_some_and(|it| it != *key));
    }

    /// The node of a client does not run, so its time begins anew.
    pub fn excuse(&mut self, at: Moment, client: usize) {
        for (_, (_, stale_since)) in self.cached.range_mut((client, 0)..=(client, u8::MAX)) {
            *stale_since = stale_since.and(Some(at));
        }
    }

    /// A value that a client should have been told of by now.
    pub fn overdue(&self, at: Moment, client: usize) -> Option<String> {
        self.cached.range((client, 0)..=(client, u8::MAX)).find_map(|((_, counter), cached)| {
            let (value, since) = (cached.0, cached.1.filter(|since| at.0 > since.0 + TOLD_WITHIN)?);
            let (largest, since) = (self.acknowledged[counter], since.0 / 1_000);
            Some(format!(
                "client {client} keeps {value} for `GET cached:{counter}`, which is {largest}; it \
                 is stale since {since} us"
            ))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LATER: Moment = Moment(TOLD_WITHIN + 10);

    #[test]
    fn a_value_that_was_invalidated_in_time_is_fine() {
        let mut checker = CacheIsFresh::default();
        checker.read(Moment(1), 0, 7, 1);
        assert_eq!(checker.overdue(LATER, 0), None, "it has not changed");
        checker.incremented(Moment(2), 1, 7, 2);
        assert_eq!(checker.overdue(Moment(3), 0), None, "there is still time");
        checker.drop(0, Some(7));
        assert_eq!(checker.overdue(LATER, 0), None);
    }

    #[test]
    fn an_invalidation_before_the_answer_does_not_count() {
        let mut checker = CacheIsFresh::default();
        checker.incremented(Moment(1), 1, 7, 2);
        checker.drop(0, Some(7));
        checker.read(Moment(2), 0, 7, 1);
        assert!(checker.overdue(LATER, 0).is_some());
        checker.excuse(Moment(20), 0);
        assert_eq!(checker.overdue(LATER, 0), None, "its node was paused");
    }
}
