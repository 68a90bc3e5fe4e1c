//! The last entries that may change keys. A read waits for them, and for no later ones.

use alloc::vec;
use alloc::vec::Vec;

use crate::ids::Index;
use crate::store::LockSet;

/// Buckets of keys. A replica remembers for each bucket the last entry that may change one of its
/// keys.
const BUCKETS: usize = 1024;

/// The writes that a leader has taken, or a follower has received, by key.
#[derive(Debug, Default)]
pub(in crate::replica) struct Touched {
    /// For each bucket, the last entry that may change one of its keys. Empty until the first write
    /// here.
    buckets: Vec<Index>,
    /// The last entry that may change any key.
    all: Index,
}

impl Touched {
    /// The entry at `index` may change a key.
    #[inline(always)]
    pub(in crate::replica) fn note(&mut self, name: &[u8], index: Index) {
        if self.buckets.is_empty() {
            self.allocate();
        }
        self.buckets[bucket_of(name)] = index;
    }

    #[cold]
    fn allocate(&mut self) {
        self.buckets = vec![Index(0); BUCKETS];
    }

    /// The entry at `index` may change any key.
    pub(in crate::replica) fn note_all(&mut self, index: Index) {
        self.all = index;
    }

    /// The entry at `index` may change these keys, and ends their locks.
    pub(in crate::replica) fn note_locks(&mut self, keys: LockSet<'_>, index: Index) {
        if keys.covers_all() {
            return self.note_all(index);
        }
        self.buckets.resize(BUCKETS, Index(0));
        keys.hashes().for_each(|hash| self.buckets[hash as usize % BUCKETS] = index);
    }

    /// The last entry that names a key, or another key of its bucket.
    #[inline(always)]
    pub(in crate::replica) fn last_write(&self, name: &[u8]) -> Index {
        self.buckets.get(bucket_of(name)).copied().unwrap_or_default()
    }

    /// The last entry that may change any key.
    pub(in crate::replica) fn last_write_of_all(&self) -> Index {
        self.all
    }

    /// The batch moves from the index `before` to `after`.
    pub(in crate::replica) fn move_writes(&mut self, before: Index, after: Index) {
        for last in self.buckets.iter_mut().chain([&mut self.all]).filter(|last| **last == before) {
            *last = after;
        }
    }
}

/// The bucket of a key.
#[inline(always)]
fn bucket_of(name: &[u8]) -> usize {
    LockSet::hash(name) as usize % BUCKETS
}
