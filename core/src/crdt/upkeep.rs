//! Background work on the memory of a replica: defragmentation, and the search for corruption.

use crate::crdt::rules::State;
use crate::crdt::{Crdt, Verified};
use crate::ids::Key;
use crate::store::{Pass, Store};

impl Crdt {
    /// Moves the next parts of its stores.
    pub(crate) fn defragment(&mut self, pass: &mut Pass) {
        self.record_patches();
        let State { shelf, view, .. } = &mut self.state;
        let mut stores = shelf.stores_mut();
        pass.each(stores.len() + 1, |at, pass| {
            if let Some(store) = stores.get_mut(at) {
                return store.defragment(None, pass);
            }
            let [long, ..] = &mut stores;
            view.store.defragment(Some(long), pass);
        });
    }

    /// Compares about `bytes` of memory with its hashes, and leaves the rest of them. Rebuilds a
    /// corrupt view.
    pub fn verify(&mut self, bytes: &mut usize) -> Verified {
        let State { shelf, view, .. } = &mut self.state;
        while let Some(store) = shelf.stores_mut().into_iter().nth(self.verifying) {
            let Some(is_intact) = store.verify(bytes) else { return Verified::Going };
            if !is_intact {
                self.verifying = 0;
                return Verified::CorruptRecords;
            }
            self.verifying += 1;
        }
        let Some(is_intact) = view.store.verify(bytes) else { return Verified::Going };
        if !is_intact {
            self.finish_change();
            self.state.view.rebuild(&self.state.shelf);
        }
        self.verifying = 0;
        Verified::Round
    }

    /// Takes corrupt records as they are, because no other replica can replace them.
    pub(crate) fn accept_records(&mut self) {
        self.state.shelf.stores_mut().into_iter().for_each(Store::accept_keys);
    }

    /// Corrupts the value of a key as failing memory does: in the view, or else the string in the
    /// records. Returns whether there was a byte to corrupt. For tests and simulations.
    pub fn spoil(&mut self, key: Key<'_>, in_view: bool) -> bool {
        if in_view { self.state.view.store.spoil(key, false) } else { self.state.shelf.spoil(key) }
    }
}
