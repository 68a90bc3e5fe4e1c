//! A string that loses to another type (R7) was a floor too, and may have replaced the tombstone of
//! a DEL. Lower records can still arrive, so a new tombstone takes its place (R20).
//!
//! **Invariant: a string is listed here from its loss until its key has a floor again.** A replay
//! of the log rebuilds the list, so no crash between the two loses the floor.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::crdt::delta::Dots;
use crate::crdt::record::{Cell, Rank};
use crate::crdt::write::Writer;
use crate::ids::{Key, Keyspace};
use crate::time::Stamp;

/// The strings that have lost to another type, by key.
#[derive(Debug, Default)]
pub(super) struct LostFloors(BTreeMap<(Keyspace, Vec<u8>), Rank>);

/// The time of the tombstone that replaces a string. At the time of the string itself, its dot
/// could rank it above the record that has won.
pub(super) fn just_below(string: Stamp) -> Stamp {
    Stamp(string.0.saturating_sub(1))
}

impl LostFloors {
    #[cold]
    pub(super) fn note_lost(&mut self, key: Key<'_>, string: Rank) {
        let highest = self.0.entry((key.keyspace, key.name.to_vec())).or_default();
        *highest = string.max(*highest);
    }

    /// A key has got a floor at this time.
    #[inline]
    pub(super) fn note_floor(&mut self, key: Key<'_>, time: Stamp) {
        if self.0.is_empty() {
            return;
        }
        let key = (key.keyspace, key.name.to_vec());
        if self.0.get(&key).is_some_and(|string| just_below(string.time) <= time) {
            self.0.remove(&key);
        }
    }

    /// Writes their tombstones into the open batch.
    #[inline]
    pub(super) fn restore(writer: &mut Writer<'_>) {
        while let Some(((keyspace, name), string)) = writer.state.lost_floors.0.pop_first() {
            let key = Key { keyspace, name: &name };
            let state = &mut *writer.state;
            state.finish_purges_of(key);
            let floor = state.shelf.head(key).floor().max(state.shelf.floor(keyspace));
            let is_too_low = floor.is_none_or(|floor| floor.time < just_below(string.time));
            if is_too_low {
                // A peer that still held the string would drop the lower tombstone.
                let mut dot = Vec::new();
                string.dot.put(&mut dot);
                writer.retract(Cell::Key(key), Dots(&dot), Some(string.time));
            }
        }
    }
}
