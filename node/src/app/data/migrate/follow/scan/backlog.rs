//! The large keys of a shard that are put off, because they changed while they were read.
//!
//! **Invariant: while the target lacks such a key, the checkpoint names some.**

use std::collections::{BTreeMap, BTreeSet};

use crate::app::data::migrate::checkpoint::MAX_NAMED;
use crate::app::data::migrate::follow::write::shown;

/// A key that was put off this often in a row is overdue.
const ATTEMPTS: usize = 3;

#[derive(Debug, Default)]
pub(super) struct Backlog {
    keys: BTreeMap<(u64, Vec<u8>), Delay>,
    /// Whether a pass has seen all keys. Until then, those of an earlier process are unknown.
    is_complete: bool,
}

#[derive(Debug, Default)]
struct Delay {
    attempts: usize,
    /// Whether the target does not even have an older value.
    is_absent: bool,
}

impl Backlog {
    pub(super) fn add(&mut self, keyspace: u64, key: &[u8], is_absent: bool) {
        let delay = self.keys.entry((keyspace, key.to_vec())).or_default();
        *delay = Delay { attempts: delay.attempts + 1, is_absent };
    }

    pub(super) fn remove(&mut self, keyspace: u64, key: &[u8]) {
        self.keys.remove(&(keyspace, key.to_vec()));
    }

    pub(super) fn is_overdue(&self, keyspace: u64, key: &[u8]) -> bool {
        self.keys.get(&(keyspace, key.to_vec())).is_some_and(|it| it.attempts >= ATTEMPTS)
    }

    pub(super) fn note_whole_pass(&mut self) {
        self.is_complete = true;
    }

    /// The first keys that the target lacks, given those that the checkpoint names.
    pub(super) fn uncopied(&self, recorded: &BTreeSet<String>) -> BTreeSet<String> {
        let absent = self.keys.iter().filter(|(_, delay)| delay.is_absent);
        let names =
            absent.map(|((keyspace, key), _)| format!("\"{}\" in keyspace {keyspace}", shown(key)));
        let inherited = recorded.iter().filter(|_| !self.is_complete).cloned();
        inherited.chain(names).take(MAX_NAMED).collect()
    }
}
