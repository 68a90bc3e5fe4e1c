//! Some keys of a store in a store of their own, so that another thread can work on them.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use crate::ids::{Key, Keyspace};
use crate::store::changes::Changes;
use crate::store::content::{Body, Content};
use crate::store::deadline::Deadline;
use crate::store::events::EVENTS_SETTING;
use crate::store::locks::LOCKS;
use crate::store::offset::OFFSET;
use crate::store::record::MAX_INLINE;
use crate::store::removals::{TRACING, hidden, witnesses};
use crate::store::retention::RETENTION;
use crate::store::segment::Entry;
use crate::store::{BUILT, CLOSED, Store, Text, Version};
use crate::time::WallTime;

impl Store {
    /// A store with only these keys. Large values are shared, not copied.
    #[must_use]
    pub fn part<'k>(&self, keys: impl Iterator<Item = Key<'k>>) -> Self {
        let mut part = Self::sized(self.tables[0].segment_entries, self.tables[0].layout);
        part.changes = Changes::begin(self.changes.max(), self.changes.last());
        let traces = self.traces_removals();
        // The setting decides which writes leave events, and the offset translates Unix times.
        for key in keys.chain([EVENTS_SETTING, OFFSET, TRACING, BUILT, RETENTION]) {
            part.share_key(key, self);
            if traces {
                part.take_traces(key, self);
            }
        }
        part
    }

    /// A snapshot in one chunk of all that a draft of these keys reads, if it fits in `max` bytes.
    pub(crate) fn excerpt(&self, keys: &[Key<'_>], max: usize) -> Option<Vec<u8>> {
        let values = keys.iter().filter_map(|key| self.get(*key));
        if values.map(|value| value.content.bytes()).sum::<usize>() > max {
            return None;
        }
        let mut part = self.part(keys.iter().copied().chain([LOCKS, CLOSED]));
        let mut chunk = Vec::new();
        part.begin_snapshot(Version(u64::MAX));
        part.snapshot_chunk(&mut chunk, max).then_some(chunk)
    }

    /// Adds a key of another store to a part that lacks it.
    pub(crate) fn share_key(&mut self, key: Key<'_>, from: &Self) {
        match from.entry(key) {
            Some(entry @ Entry { content: Content::Text(Text::Whole(text)), .. })
                if text.len() > MAX_INLINE =>
            {
                let content = from.shared_content(key);
                self.table_mut(key.keyspace).set(Entry { key: key.name, content, ..entry });
            }
            Some(entry) => self.put_entry(key, entry),
            None => {}
        }
    }

    /// Lets a part read all keys of a keyspace. Until [`Store::end_loan`], a write here would have
    /// to copy them all.
    pub(crate) fn lend(&self, keyspace: Keyspace, part: &mut Self) {
        let empty = || Self::sized(self.tables[0].segment_entries, self.tables[0].layout).into();
        let borrowed = part.borrowed.get_or_insert_with(empty);
        if let Some(table) = self.table(keyspace).filter(|_| borrowed.len(keyspace) == 0) {
            let copy = borrowed.table_mut(keyspace);
            copy.directory = table.directory.clone();
            copy.len = table.len;
        }
    }

    /// Lets the borrower of a keyspace use [`Store::len_ended`] up to `now`. This takes as long as
    /// that function.
    pub(crate) fn lend_deadlines(&self, keyspace: Keyspace, now: WallTime, part: &mut Self) {
        let Some(table) = self.table(keyspace) else { return };
        let copy = part.borrowed.as_mut().expect("the keyspace is lent").table_mut(keyspace);
        let ended = ..=(Deadline::new(Some(now)), u64::MAX);
        copy.deadlines = table.deadlines.each_ref().map(|all| all.range(ended).copied().collect());
        copy.len_expiring = table.len_expiring;
    }

    /// The store in which a command finds keys that it has not named.
    pub(crate) fn whole(&self) -> &Self {
        self.borrowed.as_deref().unwrap_or(self)
    }

    pub(crate) fn has_loan(&self) -> bool {
        self.borrowed.is_some()
    }

    pub(crate) fn end_loan(&mut self) {
        self.borrowed = None;
    }

    /// Takes over what a write of this version has done to these keys in a part of this store. The
    /// keys here must not have changed since.
    pub fn rejoin<'k>(
        &mut self,
        part: &mut Self,
        version: Version,
        keys: impl Iterator<Item = Key<'k>>,
    ) {
        let traces = self.traces_removals();
        for key in keys {
            if traces {
                self.take_traces(key, part);
            }
            match part.entry(key) {
                Some(entry) if entry.version == version => self.put_entry(key, entry),
                None if self.remove_entry(key) => {}
                // A missing key may belong to another partition.
                Some(_) | None => continue,
            }
            // The history of the part may have no room for all changes.
            self.changes.note_dirty(key);
        }
        if let Some(built) = part.entry(BUILT).filter(|entry| entry.version == version) {
            self.put_entry(BUILT, built);
        }
        self.changes.append(&part.changes);
        self.events.append(&mut part.events);
    }

    /// A store with the settings of this one, but with neither keys nor a history of changes.
    pub(crate) fn scratch(&self) -> Self {
        Self { changes: Changes::default(), ..self.part(core::iter::empty()) }
    }

    /// Adds a key of another store to a scratch store that has not used it yet.
    pub(crate) fn borrow_key(&mut self, key: Key<'_>, from: &Self) {
        let witnesses = self.traces_removals().then(|| witnesses(key));
        for key in witnesses.iter().flatten().map(|name| hidden(name)).chain([key]) {
            if let Some(entry) = from.entry(key).filter(|_| self.entry(key).is_none()) {
                self.put_entry(key, entry);
            }
        }
    }

    /// Drops a borrowed key that has not changed, without a trace.
    pub(crate) fn give_back(&mut self, key: Key<'_>) {
        self.remove_entry(key);
    }

    /// Takes over what a write has done to some keys of a scratch store, and their events. Unlike
    /// [`Store::rejoin`], it leaves no trace of the other keys there.
    pub(crate) fn take_over(
        &mut self,
        keys: &BTreeSet<Key<'_>>,
        scratch: &mut Self,
        version: Version,
    ) {
        for &key in keys {
            match scratch.get(key) {
                Some(value) if value.version == version => {
                    self.set_content(key, value.content, value.expires_at, version);
                }
                Some(_) => {}
                None => _ = self.remove(key, version),
            }
        }
        for event in scratch.take_events() {
            if keys.contains(&Key { keyspace: event.keyspace, name: &event.name }) {
                self.events.push(event);
            }
        }
    }

    /// Sets a key to the string that it has in another store. A long one shares its blocks, even if
    /// it has only one.
    pub(crate) fn share(
        &mut self,
        key: Key<'_>,
        from: &Self,
        expires_at: Option<WallTime>,
        version: Version,
    ) {
        self.set_content(key, from.shared_content(key), expires_at, version);
    }

    /// The value of a key, in a form that another store does not copy.
    fn shared_content(&self, key: Key<'_>) -> Content<'_> {
        match self.table(key.keyspace).and_then(|table| table.large_body(key.name)) {
            Some(Body::Text(blocks)) => Content::Text(Text::Blocks(blocks)),
            _ => self.get(key).expect("the store has the key").content,
        }
    }

    /// Takes over what another store knows of the removal of a key.
    fn take_traces(&mut self, key: Key<'_>, from: &Self) {
        for name in &witnesses(key) {
            let witness = hidden(name);
            if let Some(entry) = from.entry(witness)
                && self.get(witness) != from.get(witness)
            {
                if self.has_open_journal() {
                    // A rollback must undo the traces of a call, wherever that has run.
                    self.save(witness);
                }
                self.put_entry(witness, entry);
            }
        }
    }

    fn entry(&self, key: Key<'_>) -> Option<Entry<'_>> {
        self.table(key.keyspace)?.get(key.name)
    }

    fn put_entry(&mut self, key: Key<'_>, entry: Entry<'_>) {
        // Blocks and pages that another thread uses are not changed in place.
        let body = entry.content.to_body();
        self.table_mut(key.keyspace).set(Entry { key: key.name, content: body.content(), ..entry });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::Rollback;

    #[test]
    fn a_rollback_undoes_a_removal_in_a_part_like_one_in_place() {
        let key = Key { keyspace: Keyspace(0), name: b"key" };
        let version = Version(3);
        for rollback in [Rollback::Exact, Rollback::Rewrite] {
            let [in_place, apart] = [false, true].map(|is_apart| {
                let mut store = Store::new(7);
                store.begin_tracing_removals(Version(1));
                store.set(key, b"value", None, Version(2));
                store.open_journal(version);
                store.save(key);
                if is_apart {
                    let mut part = store.part([key].into_iter());
                    part.remove(key, version);
                    store.rejoin(&mut part, version, [key].into_iter());
                } else {
                    store.remove(key, version);
                }
                store.undo_journal(rollback);
                store.digest()
            });
            assert_eq!(in_place, apart, "{rollback:?}");
        }
    }
}
