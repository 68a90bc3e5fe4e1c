//! The locks that a batch of transactions holds in a partition. They are hidden keys, so snapshots
//! and digests cover them.
//!
//! **Invariant: one batch at a time has locks, and no batch has them twice.**

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use xxhash_rust::xxh3::xxh3_64;

use crate::bytes::{Reader, put_u64};
use crate::ids::{BatchId, Key, Keyspace};
use crate::store::removals::hidden;
use crate::store::{Store, Version};
use crate::time::WallTime;

/// `batch | time u64 | set`. Its keyspace is usually empty, which one comparison shows.
pub(super) const LOCKS: Key<'_> = Key { keyspace: Keyspace::SEAL, name: b"locks" };
/// The last batch that has asked for locks.
pub(super) const LAST_BATCH: Key<'_> = hidden(b"last batch");

/// Some keys, by the hashes of their names: big-endian and in order. No hash stands for all keys.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LockSet<'a>(pub(crate) &'a [u8]);

impl<'a> LockSet<'a> {
    /// A batch with more keys in a partition locks all of it.
    const MAX: usize = 2_048;

    /// The lock of a name, in all keyspaces.
    #[inline(always)]
    pub(crate) fn hash(name: &[u8]) -> u32 {
        xxh3_64(name) as u32
    }

    pub(crate) fn encode(hashes: &BTreeSet<u32>) -> Vec<u8> {
        let listed = hashes.iter().filter(|_| hashes.len() <= Self::MAX);
        listed.flat_map(|hash| hash.to_be_bytes()).collect()
    }

    pub(crate) fn is_valid(self) -> bool {
        let (hashes, rest) = self.0.as_chunks::<4>();
        rest.is_empty() && hashes.len() <= Self::MAX && hashes.is_sorted()
    }

    pub(crate) fn covers_all(self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn covers(self, name: &[u8]) -> bool {
        let hash = Self::hash(name).to_be_bytes();
        self.covers_all() || self.0.as_chunks().0.binary_search(&hash).is_ok()
    }

    pub(crate) fn hashes(self) -> impl Iterator<Item = u32> + use<'a> {
        self.0.as_chunks().0.iter().copied().map(u32::from_be_bytes)
    }
}

/// The locks of a store.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Locks<'a> {
    pub(crate) batch: BatchId,
    /// The time of the log and the version at which they were taken.
    pub(crate) at: WallTime,
    pub(crate) version: Version,
    pub(crate) keys: LockSet<'a>,
}

impl Store {
    /// Whether transactions across partitions have locked any keys.
    #[inline]
    pub fn has_locks(&self) -> bool {
        self.locks().is_some()
    }

    #[inline(always)]
    pub(crate) fn locks(&self) -> Option<Locks<'_>> {
        if self.len(LOCKS.keyspace) == 0 { None } else { self.read_locks() }
    }

    #[inline(never)]
    fn read_locks(&self) -> Option<Locks<'_>> {
        let value = self.get(LOCKS)?;
        let mut reader = Reader::new(value.text().ok()?.whole()?);
        let batch = BatchId::take(&mut reader).ok()?;
        let at = WallTime(reader.u64().ok()?);
        Some(Locks { batch, at, version: value.version, keys: LockSet(reader.rest()) })
    }

    /// The last batch that has asked for locks here.
    pub(crate) fn last_batch(&self) -> BatchId {
        let bytes = self.get(LAST_BATCH).and_then(|value| value.text().ok()?.whole());
        bytes.and_then(|bytes| BatchId::take(&mut Reader::new(bytes)).ok()).unwrap_or_default()
    }

    /// Takes locks, unless that would break the invariant or the store is sealed.
    pub(crate) fn lock(&mut self, Locks { batch, at, version, keys }: Locks<'_>) {
        if self.has_locks() || batch <= self.last_batch() {
            return;
        }
        let mut value = Vec::new();
        batch.put(&mut value);
        self.set_unlisted(LAST_BATCH, &value, version);
        if !self.is_sealed() {
            put_u64(&mut value, at.0);
            value.extend_from_slice(keys.0);
            self.set_unlisted(LOCKS, &value, version);
        }
    }

    pub(crate) fn unlock(&mut self) {
        assert!(self.table_mut(LOCKS.keyspace).remove(LOCKS.name), "the store has locks");
    }
}
