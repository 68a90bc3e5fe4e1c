//! Whether a key still has a version that an eviction or a transaction names.
//!
//! A write that changes a key gives it a new version. One that only names it may do so or not.

use std::collections::BTreeMap;

use super::request::{Watched, Work};
use crate::check::model::database::{Bytes, Database, Place, Value};

/// The versions of the latest writes.
#[derive(Debug, Default)]
pub(super) struct Versions {
    /// By key: the last write that has changed it.
    changed: BTreeMap<Place, u64>,
    /// By key: the last write that may have touched it.
    touched: BTreeMap<Place, u64>,
    /// The last write that may have touched any key.
    all_touched: u64,
    /// By word: the last write that had it. It may have created and removed a key of that name.
    named: BTreeMap<Bytes, u64>,
    /// The last SWAPDB, which may have done so with any key.
    swapped: u64,
}

impl Versions {
    /// `None` if either reply is possible. A missing key has the version 0.
    pub(super) fn has(&self, database: &Database, (place, version): &(Place, u64)) -> Option<bool> {
        let is_later = |last: Option<&u64>| last.is_some_and(|last| last > version);
        if database.get(place).is_none() || *version == 0 {
            return Some(database.get(place).is_none() == (*version == 0));
        }
        if is_later(self.changed.get(place)) {
            return Some(false);
        }
        (!is_later(self.touched.get(place)) && self.all_touched <= *version).then_some(true)
    }

    /// The same for a watched key. A missing one has changed if it has existed meanwhile.
    pub(super) fn is_unchanged(&self, database: &Database, watched: &Watched) -> Option<bool> {
        let Some(since) = watched.missing_after else { return self.has(database, &watched.key) };
        let place = &watched.key.0;
        if database.get(place).is_some() || self.changed.get(place) > Some(&since) {
            return Some(false);
        }
        let named = self.named.get(&place.1).copied().unwrap_or(0);
        (named.max(self.swapped).max(self.all_touched) <= since).then_some(true)
    }

    /// Whether a write of this version or a later one may have touched a key.
    pub(super) fn may_be_written_from(&self, place: &Place, first: u64) -> bool {
        let last = self.named.get(&place.1).max(self.touched.get(place)).copied().unwrap_or(0);
        last.max(self.swapped) >= first || self.all_touched > first
    }

    pub(super) fn wrote(&mut self, version: u64, work: &Work, [before, after]: [&Database; 2]) {
        for request in &work.requests {
            for word in &request.words {
                let last = self.named.entry(word.clone()).or_default();
                *last = version.max(*last);
            }
            if request.spec.name == "swapdb" {
                self.swapped = version;
            }
        }
        for (place, item) in after.iter() {
            if before.get(place) != Some(item) {
                self.changed.insert(place.clone(), version);
            }
            let mut requests = work.requests.iter();
            if requests.any(|it| it.spec.name == "swapdb" || it.words.contains(&place.1)) {
                let last = self.touched.entry(place.clone()).or_default();
                *last = version.max(*last);
            }
        }
    }

    /// Time has removed fields. A later operation removes them from the store, at any version.
    pub(super) fn expired(&mut self, [before, after]: [&Database; 2]) {
        for (place, _) in after.iter().filter(|(place, item)| before.get(place) != Some(item)) {
            self.touched.insert(place.clone(), u64::MAX);
        }
        for (place, item) in before.iter() {
            if matches!(item.value, Value::Hash(_)) && after.get(place).is_none() {
                self.named.insert(place.1.clone(), u64::MAX);
            }
        }
    }

    /// The model has not followed the writes up to a version.
    pub(super) fn forget(&mut self, version: u64) {
        self.changed.clear();
        self.all_touched = version;
    }
}
