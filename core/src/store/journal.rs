//! The old values of the keys that an operation with scripts changes, so that its writes can be
//! undone: those of one script, or all of them.
//!
//! **Invariant: a saved value stays as it was saved, whatever happens to its key.** It shares the
//! blocks or pages of the key, which a write copies before it changes them. Only a few small edits
//! of a collection change them in place, and note how to take that back: see [`Earlier`].
//!
//! **Invariant: while a journal is open, neither the history of changes nor the events show its
//! write.** The keys do, so nothing may read them meanwhile: see [`Store::has_open_journal`].
//!
//! **Invariant: an [exact](Rollback::Exact) rollback restores the digest.** So it leaves neither a
//! version nor a trace of a removal that WATCH could notice.

use alloc::collections::btree_map::{BTreeMap, Entry};
use alloc::vec::Vec;

use crate::ids::{Key, Keyspace};
use crate::store::collection::Earlier;
use crate::store::deadline::Deadline;
use crate::store::segment;
use crate::store::{Blocks, Content, Edit, Edited, KeyEvent, Layout, Store, Text, Type, Version};
use crate::time::WallTime;

/// The patches of one write may cost as much as this many pages. That bounds the time of its undo.
const PATCH_PAGES: usize = 4;

/// How a write is undone. Versions are replicated, so its entry decides.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rollback {
    /// The keys get their old values and versions back.
    Exact,
    /// Before release 0.5: the write sets the old values again, with its own version.
    Rewrite,
}

/// The state of a store before one write.
#[derive(Debug, Default)]
pub(super) struct Journal {
    version: Version,
    /// What the write has done before its last savepoint, and since.
    earlier: Section,
    present: Section,
    /// Where the events begin that are in neither yet.
    events_from: usize,
    /// The cost that further patches may have.
    headroom: usize,
}

/// A part of a write.
#[derive(Debug, Default)]
struct Section {
    /// Each key as it was, if it existed.
    saved: BTreeMap<(Keyspace, Vec<u8>), Option<Saved>>,
    events: Vec<KeyEvent>,
}

/// A key as it was.
#[derive(Debug)]
struct Saved {
    value: Old,
    deadline: Deadline,
    version: Version,
}

/// A value as it was. Large ones are shared, not copied.
#[derive(Debug)]
enum Old {
    Bytes(Vec<u8>),
    Blocks(Blocks),
    Items(Earlier),
}

impl Old {
    fn of(content: Content<'_>) -> Self {
        match content {
            Content::Text(Text::Whole(bytes)) => Self::Bytes(bytes.to_vec()),
            Content::Text(Text::Blocks(blocks)) => Self::Blocks(blocks.clone()),
            Content::Items(items) => Self::Items(Earlier::of(items)),
        }
    }

    fn content(&mut self, layout: Layout) -> Content<'_> {
        match self {
            Self::Bytes(bytes) => Content::Text(Text::Whole(bytes)),
            Self::Blocks(blocks) => Content::Text(blocks.text()),
            Self::Items(earlier) => Content::Items(earlier.rewind(layout)),
        }
    }
}

const OPEN: &str = "the journal is open";

impl Store {
    /// Whether a write has begun and not ended. The keys may show a part of it.
    #[inline]
    pub(crate) fn has_open_journal(&self) -> bool {
        self.journal.is_some()
    }

    /// Begins the journal of a write, or goes on with it in a later turn.
    pub(crate) fn open_journal(&mut self, version: Version) {
        let headroom = PATCH_PAGES * self.tables[0].layout.page;
        let journal =
            self.journal.get_or_insert(Journal { version, headroom, ..Journal::default() });
        assert_eq!(journal.version, version, "one write ends before the next begins");
        journal.events_from = self.events.noted.len();
        self.changes.hidden = Some(version);
    }

    /// Saves a key that is about to change. Returns whether that is new since the savepoint.
    pub(crate) fn save(&mut self, key: Key<'_>) -> bool {
        let saved = &mut self.journal.as_mut().expect(OPEN).present.saved;
        let Entry::Vacant(place) = saved.entry((key.keyspace, key.name.to_vec())) else {
            return false;
        };
        let old = self.tables.get(usize::from(key.keyspace.0)).and_then(|it| it.get(key.name));
        place.insert(old.map(|old| Saved {
            value: Old::of(old.content),
            deadline: old.deadline,
            version: old.version,
        }));
        true
    }

    /// Changes a collection that may be saved, for [`Store::edit`].
    #[inline(never)]
    pub(super) fn edit_in_journal(
        &mut self,
        key: Key<'_>,
        kind: Type,
        now: Option<WallTime>,
        version: Version,
        edit: &mut dyn FnMut(&mut Edit<'_>),
    ) -> Edited {
        let mut journal = self.journal.take().expect(OPEN);
        let table = self.table_mut(key.keyspace);
        let edited = table.edit_items(key.name, kind, now, version, &mut |items| {
            if items.items().packed().is_none()
                && let Some(Some(Saved { value: Old::Items(earlier), .. })) =
                    journal.present.saved.get_mut(&(key.keyspace, key.name.to_vec()))
            {
                items.keeping(earlier, &mut journal.headroom, edit);
            } else {
                edit(items);
            }
        });
        self.journal = Some(journal);
        edited
    }

    /// Lets all edits of this write copy their pages.
    #[cfg(test)]
    pub(super) fn forbid_patches(&mut self) {
        self.journal.as_mut().expect(OPEN).headroom = 0;
    }

    /// The write goes on in a later turn. Holds its events back until then.
    pub(crate) fn pause_journal(&mut self) {
        let journal = self.journal.as_mut().expect(OPEN);
        journal.present.events.extend(self.events.noted.drain(journal.events_from..));
    }

    /// Sets the savepoint to which [`Store::undo_journal`] goes back.
    pub(crate) fn set_savepoint(&mut self) {
        self.pause_journal();
        let Journal { earlier, present, .. } = self.journal.as_mut().expect(OPEN);
        earlier.events.append(&mut present.events);
        for (key, old) in core::mem::take(&mut present.saved) {
            earlier.saved.entry(key).or_insert(old);
        }
    }

    /// Ends the write. Returns the names of the keys that it has saved.
    pub(crate) fn close_journal(&mut self) -> impl Iterator<Item = Vec<u8>> + use<> {
        let Journal { earlier, present, events_from, .. } = self.journal.take().expect(OPEN);
        let held = earlier.events.into_iter().chain(present.events);
        self.events.noted.splice(events_from..events_from, held);
        self.changes.hidden = None;
        earlier.saved.into_keys().chain(present.saved.into_keys()).map(|(_, name)| name)
    }

    /// Undoes the write since its savepoint.
    pub(crate) fn undo_journal(&mut self, rollback: Rollback) {
        let mut journal = self.journal.take().expect(OPEN);
        for ((keyspace, name), old) in &mut journal.present.saved {
            let key = Key { keyspace: *keyspace, name };
            self.restore(key, old.as_mut(), rollback, journal.version);
        }
        journal.present.events.clear();
        self.events.noted.truncate(journal.events_from);
        if !journal.present.saved.is_empty() {
            // Watchers must not see the changes, and a gap would make the earlier ones useless.
            self.changes.forget_all(journal.version);
        }
        self.journal = Some(journal);
    }

    /// Undoes the whole write, which must have saved all that it has changed. This is routine, so
    /// the history of changes stays.
    pub(crate) fn withdraw_journal(&mut self, rollback: Rollback) {
        self.set_savepoint();
        let mut journal = self.journal.take().expect(OPEN);
        self.changes.drop_latest(journal.version);
        for ((keyspace, name), old) in &mut journal.earlier.saved {
            let key = Key { keyspace: *keyspace, name };
            if self.get(key).is_none_or(|value| value.version == journal.version) {
                self.restore(key, old.as_mut(), rollback, journal.version);
            }
        }
        journal.earlier.events.clear();
        self.journal = Some(journal);
    }

    fn restore(&mut self, key: Key<'_>, old: Option<&mut Saved>, how: Rollback, write: Version) {
        let layout = self.tables[0].layout;
        let old = old.map(|old| segment::Entry {
            key: key.name,
            content: old.value.content(layout),
            deadline: old.deadline,
            version: old.version,
        });
        self.changes.note_dirty(key);
        match (how, old) {
            (Rollback::Exact, Some(old)) => {
                let table = self.table_mut(key.keyspace);
                table.set(old);
                let hash = table.hasher.hash_key(key.name);
                table.snapshots.iter_mut().for_each(|it| it.note_restored(hash, &old));
            }
            (Rollback::Exact, None) => _ = self.remove_entry(key),
            // The traces of removals stay.
            (Rollback::Rewrite, _) if key.keyspace == Keyspace::IMPORTS => {}
            (Rollback::Rewrite, Some(old)) => {
                self.set_content(key, old.content, old.deadline.time(), write);
            }
            (Rollback::Rewrite, None) => _ = self.remove(key, write),
        }
    }
}
