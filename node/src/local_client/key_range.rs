//! Range queries, for the listeners that have their own form of bounds.

use std::ops::Bound;

use super::Session;
use super::commands::{Outcome, unexpected};
use crate::reply::Reply;

const DEFAULT_LIMIT: u32 = 100;

/// The arguments of KEYRANGE.
#[derive(Debug)]
pub(crate) struct KeyRange {
    pub(crate) min: Bound<Vec<u8>>,
    pub(crate) max: Bound<Vec<u8>>,
    pub(crate) limit: Option<u32>,
}

/// The first keys of a range, in byte order.
#[derive(Debug)]
pub(crate) struct Page {
    pub(crate) keys: Vec<Vec<u8>>,
    /// The next page begins after this key. `None` on the last page.
    pub(crate) next: Option<Vec<u8>>,
}

impl Session {
    pub(crate) async fn key_range(&mut self, range: KeyRange) -> Outcome<Page> {
        let limit = range.limit.unwrap_or(DEFAULT_LIMIT);
        let min = word(range.min, b"-");
        let max = word(range.max, b"+");
        let count = limit.to_string();
        let command: [&[u8]; 5] = [b"KEYRANGE", &min, &max, b"LIMIT", count.as_bytes()];
        let reply = self.run(&command).await?;
        let Reply::Array(names) = reply else { return Err(unexpected(&reply)) };
        let key = |name| match name {
            Reply::Bulk(key) => Ok(key),
            other => Err(unexpected(&other)),
        };
        let keys: Vec<_> = names.into_iter().map(key).collect::<Outcome<_>>()?;
        let next = keys.last().filter(|_| keys.len() == limit as usize).cloned();
        Ok(Page { keys, next })
    }
}

fn word(bound: Bound<Vec<u8>>, unbounded: &[u8]) -> Vec<u8> {
    match bound {
        Bound::Included(key) => [b"[", &key[..]].concat(),
        Bound::Excluded(key) => [b"(", &key[..]].concat(),
        Bound::Unbounded => unbounded.to_vec(),
    }
}
