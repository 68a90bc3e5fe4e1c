//! The old values of the keys that a script changes, so that its writes can be undone.
//!
//! **Invariant: while a journal is open, neither the history of changes nor the events show its
//! write.** The keys do, so nothing may read them meanwhile: see [`Store::has_open_journal`].

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::ids::{Key, Keyspace};
use crate::store::content::Body;
use crate::store::{KeyEvent, Store, Version};
use crate::time::WallTime;

/// The state of a store before one write.
#[derive(Debug)]
pub(super) struct Journal {
    version: Version,
    /// Each key as it was, if it existed.
    saved: BTreeMap<(Keyspace, Vec<u8>), Option<Saved>>,
    /// The events of the write in earlier turns, and where those of this turn begin.
    events: Vec<KeyEvent>,
    events_from: usize,
}

/// A value and its deadline. Large values are shared, not copied.
type Saved = (Body, Option<WallTime>);

const OPEN: &str = "the journal is open";

impl Store {
    /// Whether a write has begun and not ended. The keys may show a part of it.
    #[inline]
    pub fn has_open_journal(&self) -> bool {
        self.journal.is_some()
    }

    /// Begins the journal of a write, or goes on with it in a later turn.
    pub(crate) fn open_journal(&mut self, version: Version) {
        let (saved, events) = (BTreeMap::new(), Vec::new());
        let journal =
            self.journal.get_or_insert(Journal { version, saved, events, events_from: 0 });
        assert_eq!(journal.version, version, "one write ends before the next begins");
        journal.events_from = self.events.noted.len();
        self.changes.hidden = Some(version);
    }

    /// Saves a key that is about to change. Returns whether it was not saved before.
    pub(crate) fn save(&mut self, key: Key<'_>) -> bool {
        let owned = (key.keyspace, key.name.to_vec());
        if self.journal.as_ref().expect(OPEN).saved.contains_key(&owned) {
            return false;
        }
        let old = self.get(key).map(|value| (value.content.to_body(), value.expires_at));
        self.journal.as_mut().expect(OPEN).saved.insert(owned, old);
        true
    }

    /// The write goes on in a later turn. Holds its events back until then.
    pub(crate) fn pause_journal(&mut self) {
        let journal = self.journal.as_mut().expect(OPEN);
        journal.events.extend(self.events.noted.drain(journal.events_from..));
    }

    /// Ends the write. Returns the names of the keys that it may have changed.
    pub(crate) fn close_journal(&mut self) -> impl Iterator<Item = Vec<u8>> + use<> {
        let Journal { saved, events, events_from, .. } = self.journal.take().expect(OPEN);
        self.events.noted.splice(events_from..events_from, events);
        self.changes.hidden = None;
        saved.into_keys().map(|(_, name)| name)
    }

    /// Gives all saved keys their old values. They get the version of the write, because a snapshot
    /// in progress would take a key with its old version twice. Returns their names.
    pub(crate) fn undo_journal(&mut self) -> impl Iterator<Item = Vec<u8>> + use<> {
        let Journal { version, saved, events_from, .. } = self.journal.take().expect(OPEN);
        for ((keyspace, name), old) in &saved {
            let key = Key { keyspace: *keyspace, name };
            match old {
                Some((body, expires_at)) => {
                    self.set_content(key, body.content(), *expires_at, version);
                }
                None => _ = self.remove(key, version),
            }
        }
        self.events.noted.truncate(events_from);
        self.changes.hidden = None;
        if !saved.is_empty() {
            // Watchers must not see the changes, and a gap would make the earlier ones useless.
            self.changes.forget_all(version);
        }
        saved.into_keys().map(|(_, name)| name)
    }
}
