//! The former checker of tracking clients, which knew only counters.

use std::collections::BTreeMap;

use crate::check::Moment;
use crate::check::cache_is_fresh::TOLD_WITHIN;

/// The counters, and what clients have cached of them.
#[derive(Debug, Default)]
pub struct CacheIsFresh {
    /// By counter: the largest value that was acknowledged.
    acknowledged: BTreeMap<u8, i64>,
    /// By client and counter: the value, and since when it is known to be stale.
    cached: BTreeMap<(usize, u8), (i64, Option<Moment>)>,
}

impl CacheIsFresh {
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
            let value = cached.0;
            let since = cached.1.filter(|since| at.0 > since.0 + TOLD_WITHIN)?;
            let largest = self.acknowledged[counter];
            let since = since.0 / 1_000;
            Some(format!(
                "client {client} keeps {value} of counter {counter}, which is {largest}; it is \
                 stale since {since} us"
            ))
        })
    }
}
