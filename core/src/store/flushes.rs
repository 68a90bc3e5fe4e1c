//! What a store remembers of FLUSHALL and FLUSHDB, so that they can be undone.
//!
//! **Invariant: no command can tell that a rescue runs.** So a replay takes the course that the
//! replicas took, and the rescue gets exactly the keys that they lost.

use alloc::boxed::Box;
use core::mem::swap;

use crate::ids::{Key, Keyspace};
use crate::placement::KeyspaceSet;
use crate::store::{Catalog, INDEXED_KEYSPACE, INDEXES, Store, Version};
use crate::time::WallTime;

#[derive(Debug, Default)]
pub(super) struct Flushes {
    /// The time of the log at the latest one, until that is taken.
    latest: Option<WallTime>,
    /// During a rescue: the keys that flushes have removed.
    rescued: Option<Box<Store>>,
}

impl Store {
    /// [`Store::clear`] for a client.
    pub(crate) fn flush(&mut self, keyspace: Option<Keyspace>, now: WallTime, version: Version) {
        self.flushes.latest = Some(now);
        if let Some(rescued) = &mut self.flushes.rescued {
            // An expired value must not hide the next one of its key.
            rescued.expire(now, u32::MAX, version);
        }
        self.clear(keyspace, version);
        if keyspace.is_none_or(|only| only == INDEXED_KEYSPACE) && self.get(INDEXES).is_some() {
            self.drop_indexes(version);
        }
    }

    /// As in Redis, the indexes go with the keys.
    fn drop_indexes(&mut self, version: Version) {
        let flushed = Catalog::of(self);
        if let Some(rescued) = &mut self.flushes.rescued {
            // Of an index or an alias that is flushed twice, the first counts, as for a key.
            let mut catalog = Catalog::of(rescued);
            catalog.complete(flushed);
            catalog.save(rescued, version);
        }
        self.remove(INDEXES, version);
    }

    /// The time of the latest flush since the last call.
    #[inline]
    pub(crate) fn take_flush(&mut self) -> Option<WallTime> {
        self.flushes.latest.take()
    }

    /// From now on, sets aside the keys that flushes remove.
    pub(crate) fn begin_rescue(&mut self) {
        assert!(!self.snapshot_in_progress(), "a snapshot would leave with its table");
        let rescued = Self::sized(self.tables[0].segment_entries, self.tables[0].layout);
        self.flushes = Flushes { latest: None, rescued: Some(rescued.into()) };
    }

    /// Replaces the keys and indexes of some keyspaces by the rescued ones. Returns whether there
    /// was a flush.
    pub(crate) fn end_rescue(&mut self, keyspaces: KeyspaceSet) -> bool {
        let Some(mut rescued) = self.flushes.rescued.take() else { return false };
        for keyspace in keyspaces.iter() {
            swap(self.table_mut(keyspace), rescued.table_mut(keyspace));
        }
        if keyspaces.has(INDEXED_KEYSPACE) {
            self.remove_entry(INDEXES);
            self.share_key(INDEXES, &rescued);
        }
        self.take_flush().is_some()
    }

    /// Empties a table. Of a key that is flushed twice, a rescue keeps the first value.
    pub(super) fn clear_table(&mut self, keyspace: Keyspace) {
        if let Some(mut rescued) = self.flushes.rescued.take() {
            if rescued.len(keyspace) == 0 {
                swap(self.table_mut(keyspace), rescued.table_mut(keyspace));
            } else {
                self.scan(keyspace, 0, usize::MAX, &mut |name, _| {
                    rescued.borrow_key(Key { keyspace, name }, self);
                });
            }
            self.flushes.rescued = Some(rescued);
        }
        self.table_mut(keyspace).clear();
    }
}
