//! The keyspaces that a consensus partition has closed, because they are eventual or about to be.
//!
//! They are noted in a hidden key, so snapshots and digests cover them.
//!
//! **Invariant: a closed keyspace is empty.**

use crate::bytes::Reader;
use crate::ids::{Epoch, Key, Keyspace};
use crate::placement::KeyspaceSet;
use crate::store::{INDEXED_KEYSPACE, INDEXES, Store, Version};

/// The key with `epoch u64 | keyspaces u16`. Writes look into the other hidden keyspaces once those
/// have a key, but never into this one.
pub(crate) const CLOSED: Key<'_> = Key { keyspace: Keyspace::IMPORTS, name: b"closed" };

impl Store {
    /// Whether any keyspace may be closed. This takes one comparison.
    #[inline]
    pub(crate) fn may_have_closed(&self) -> bool {
        self.table(CLOSED.keyspace).is_some()
    }

    /// The epoch of the last [`Store::close`], and the keyspaces that are closed.
    #[cold]
    pub fn closed(&self) -> (Epoch, KeyspaceSet) {
        let read = || {
            let mut reader = Reader::new(self.get(CLOSED)?.text().ok()?.whole()?);
            Some((Epoch(reader.u64().ok()?), KeyspaceSet(reader.u16().ok()?)))
        };
        read().unwrap_or_default()
    }

    /// Closes those of some keyspaces that have neither keys nor indexes, and opens all others,
    /// unless the ring of a later epoch has decided that.
    pub fn close(&mut self, epoch: Epoch, wanted: KeyspaceSet, version: Version) {
        if epoch > self.closed().0 {
            let has_index = |keyspace| keyspace == INDEXED_KEYSPACE && self.get(INDEXES).is_some();
            let empty = wanted.iter().filter(|it| self.len(*it) == 0 && !has_index(*it));
            let closed = empty.fold(KeyspaceSet::default(), KeyspaceSet::with);
            let value = [&epoch.0.to_le_bytes()[..], &closed.0.to_le_bytes()].concat();
            self.set(CLOSED, &value, None, version);
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;

    #[test]
    fn a_keyspace_with_an_index_stays_open() {
        let mut store = Store::new(1);
        store.set(INDEXES, b"a catalog", None, Version(1));
        store.close(Epoch(5), KeyspaceSet(0b11), Version(2));
        assert_eq!(store.closed(), (Epoch(5), KeyspaceSet(0b10)));
    }

    #[test]
    fn empty_keyspaces_close_and_only_a_later_epoch_opens_them() {
        let [mut store, mut successor] = [(); 2].map(|()| Store::new(1));
        store.set(Key { keyspace: Keyspace(1), name: b"a" }, b"1", None, Version(1));
        store.close(Epoch(5), KeyspaceSet(0b110), Version(2));
        store.close(Epoch(4), KeyspaceSet(0), Version(3));
        assert_eq!(store.closed(), (Epoch(5), KeyspaceSet(0b100)));
        assert!(!store.has_event_setting() && !store.is_sealed());

        let mut records = Vec::new();
        store.export(CLOSED, 0, usize::MAX, &mut records);
        assert_eq!(successor.import(&records, Version(1)), Ok(1));
        assert_eq!(successor.closed(), store.closed());
        successor.close(Epoch(6), KeyspaceSet(0), Version(2));
        assert!(successor.closed().1.is_empty());
    }
}
