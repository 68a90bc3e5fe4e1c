//! The keys that a batch of transactions across partitions locks in one partition.

use std::collections::BTreeSet;

use driftless_core::store::Store;
use driftless_core::{Key, Keyspace};
use xxhash_rust::xxh3::xxh3_64;

use super::locks::BatchId;
use super::request::{Operation, Request};

/// The hashes of their names. Without any, all keys are locked.
#[derive(Debug)]
pub(crate) struct LockSet(BTreeSet<u32>);

impl LockSet {
    /// The hidden key with the locks of a store: a batch, a time and the hashes.
    pub(crate) const KEY: Key<'static> = Key { keyspace: Keyspace::SEAL, name: b"locks" };
    /// The hidden key that changes with each batch that asks for locks.
    pub(crate) const LAST_BATCH: Key<'static> =
        Key { keyspace: Keyspace::IMPORTS, name: b"last batch" };

    /// The locks that an operation of a log asks for.
    pub(crate) fn of_operation(operation: &[u8]) -> Option<Self> {
        const LOCK: u8 = 36;
        operation.strip_prefix(&[LOCK])?.get(size_of::<BatchId>()..).map(Self::decode)
    }

    /// Whether an operation of a log ends the locks.
    pub(crate) fn is_ended_by(operation: &[u8]) -> bool {
        const FINISH: u8 = 37;
        operation.starts_with(&[FINISH])
    }

    /// The locks that a replica has applied.
    pub(crate) fn of_store(store: &Store) -> Option<Self> {
        let value = store.get(Self::KEY)?.text().ok()?.whole()?;
        value.get(size_of::<BatchId>() + size_of::<u64>()..).map(Self::decode)
    }

    pub(super) fn decode(hashes: &[u8]) -> Self {
        Self(hashes.as_chunks().0.iter().copied().map(u32::from_be_bytes).collect())
    }

    pub(super) fn covers_all(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn covers(&self, name: &[u8]) -> bool {
        self.covers_all() || self.0.contains(&(xxh3_64(name) as u32))
    }

    /// Whether a write of a log names or watches one of these keys, or may use keys without that.
    pub(crate) fn may_refuse(&self, operation: &[u8]) -> bool {
        let Ok(Operation::Write(work, watched, _)) = Operation::decode(operation) else {
            return false;
        };
        let meets =
            |it: &Request| !it.names_its_keys() || it.keys().iter().any(|name| self.covers(name));
        watched.iter().any(|it| self.covers(&it.key.0.1)) || work.requests.iter().any(meets)
    }
}

#[cfg(test)]
mod tests {
    use driftless_core::command;
    use driftless_core::resp::ArgsBuffer;

    use super::*;

    #[test]
    fn locks_explain_only_the_refusal_of_their_own_keys() {
        let mut buffer = ArgsBuffer::default();
        let mut bytes = Vec::new();
        let mut write = Vec::new();
        let words: [&[u8]; 3] = [b"SET", b"a", b"1"];
        let args = buffer.compose(&mut bytes, &words);
        let Ok(spec) = command::resolve(&args) else { panic!("SET is a command") };
        command::encode(spec, Keyspace(0), &args, &mut write);
        let lock = |name: &[u8]| LockSet::decode(&(xxh3_64(name) as u32).to_be_bytes());
        assert!(lock(b"a").may_refuse(&write) && LockSet::decode(&[]).may_refuse(&write));
        assert!(!lock(b"b").may_refuse(&write));
    }
}
