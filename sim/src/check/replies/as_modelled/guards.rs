//! The guards of operations in a log. An operation that is handed back has no effect, and neither
//! have the later ones that follow it under its guard.

use std::collections::BTreeMap;

use driftless_core::bytes::Reader;

/// The guard of one operation.
#[derive(Clone, Copy, Debug)]
pub(super) struct Guard {
    key: [u8; 6],
    generation: u64,
    follows: bool,
    /// Whether its transaction stands for one command.
    pub(super) is_single: bool,
    /// Whether its scripts are refused under any lock.
    pub(super) awaits_locks: bool,
}

impl Guard {
    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let (key, rest) = bytes.split_first_chunk()?;
        let mut reader = Reader::new(rest);
        let generation = reader.u64().ok()?;
        let flags = reader.u8().ok()?;
        let [follows, is_single, awaits_locks] = [1, 2, 4].map(|bit| flags & bit != 0);
        Some(Self { key: *key, generation, follows, is_single, awaits_locks })
    }
}

/// The highest broken generation under each hidden key.
#[derive(Clone, Debug, Default)]
pub(super) struct Broken(BTreeMap<[u8; 6], u64>);

impl Broken {
    pub(super) fn add(&mut self, guard: Guard) {
        let highest = self.0.entry(guard.key).or_default();
        *highest = guard.generation.max(*highest);
    }

    /// Whether an operation follows one that was handed back.
    pub(super) fn stops(&self, guard: Guard) -> bool {
        guard.follows && self.0.get(&guard.key) >= Some(&guard.generation)
    }
}
