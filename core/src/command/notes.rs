//! Notes of what a write has touched. An eventual keyspace makes records of them.
//!
//! **Invariant: a write that runs with notes changes nothing in its store without a note.**

use alloc::vec::Vec;

use crate::bytes::{Reader, put_short};
use crate::command::run::Keys;
use crate::ids::{Key, Keyspace};
use crate::store::{Edit, Edited, Type};

/// What a write has touched. The store has the outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Note<'a> {
    /// The string of a key, its deadline, or its existence.
    Key(Key<'a>),
    /// A collection was missing or had ended, and exists now. Notes of its elements follow.
    Creation(Key<'a>),
    /// An element of a collection, even if it is as before.
    Element(Key<'a>, &'a [u8]),
    /// All keys of one keyspace, or of all.
    Flush(Option<Keyspace>),
}

/// The notes of one write, in order. Its memory is reused.
#[derive(Debug, Default)]
pub(crate) struct Notes {
    /// Each has a tag and a keyspace (1 byte each), the key, and the names of its elements.
    bytes: Vec<u8>,
    /// The names that the current edit has touched.
    names: Vec<u8>,
    /// The bytes that are passed on: of whole notes, and of the names of the next one.
    done: usize,
    names_done: usize,
}

const KEY: u8 = 0;
const CREATION: u8 = 1;
const ELEMENTS: u8 = 2;
const FLUSH: u8 = 3;
const FLUSH_ALL: u8 = 4;

/// Bytes of memory that are kept for the next write.
const KEPT: usize = 16 << 10;

impl Notes {
    /// Whether all notes are passed on.
    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    /// Passes the next notes on, at most `max`. Returns how many. If `visit` returns false, it has
    /// not finished with its note, and gets it again in the next call.
    #[inline]
    pub(crate) fn drain(&mut self, max: usize, mut visit: impl FnMut(Note<'_>) -> bool) -> usize {
        let mut reader = Reader::new(&self.bytes[self.done..]);
        let mut count = 0;
        while let (Ok(&[tag, keyspace]), Ok(name)) = (reader.take(2), reader.short()) {
            let key = Key { keyspace: Keyspace(keyspace), name };
            if tag == ELEMENTS {
                let all = reader.short().expect("names follow the key");
                let mut names = Reader::new(&all[self.names_done..]);
                while count < max
                    && let Ok(element) = names.short()
                    && visit(Note::Element(key, element))
                {
                    self.names_done = all.len() - names.len();
                    count += 1;
                }
                if self.names_done < all.len() {
                    return max;
                }
            } else if count < max {
                let is_done = visit(match tag {
                    KEY => Note::Key(key),
                    CREATION => Note::Creation(key),
                    _ => Note::Flush((tag == FLUSH).then_some(key.keyspace)),
                });
                if !is_done {
                    return max;
                }
                count += 1;
            } else {
                return count;
            }
            self.done = self.bytes.len() - reader.len();
            self.names_done = 0;
        }
        self.done = 0;
        for buffer in [&mut self.bytes, &mut self.names] {
            buffer.clear();
            buffer.shrink_to(KEPT);
        }
        count
    }

    #[inline(never)]
    fn add(&mut self, tag: u8, key: Key<'_>) {
        self.bytes.extend_from_slice(&[tag, key.keyspace.0]);
        put_short(&mut self.bytes, key.name);
    }
}

impl Keys<'_> {
    /// Notes a change of the string of a key, its deadline, or its existence.
    #[inline]
    pub(super) fn touch(&mut self, key: Key<'_>) {
        if let Some(notes) = &mut self.notes {
            notes.add(KEY, key);
        }
    }

    /// Removes all keys of one keyspace, or of all.
    pub(super) fn flush(&mut self, keyspace: Option<Keyspace>) {
        if let Some(notes) = &mut self.notes {
            let tag = if keyspace.is_some() { FLUSH } else { FLUSH_ALL };
            notes.add(tag, Key { keyspace: keyspace.unwrap_or_default(), name: b"" });
        }
        self.store.flush(keyspace, self.applying.now, self.applying.version);
    }

    /// Changes a collection, and notes its elements. A key that has ended stays unless the edit
    /// adds something, because another replica may have extended it.
    #[inline(never)]
    pub(super) fn edit_with_notes(
        &mut self,
        key: Key<'_>,
        kind: Type,
        edit: &mut dyn FnMut(&mut Edit<'_>),
    ) -> Edited {
        let notes = self.notes.as_mut().expect("the write runs with notes");
        let now = self.applying.now;
        let version = self.applying.version;
        notes.names.clear();
        let mut run = |items: &mut Edit<'_>| items.with_names(&mut notes.names, edit);
        let mut edited = self.store.edit(key, kind, Some(now), version, &mut run);
        if edited == Edited::Ended {
            let new = self.store.collect(kind, run);
            edited = Edited::Unchanged;
            if !new.items().is_empty() {
                self.store.set_items(key, &new, version);
                edited = Edited::Changed { new: true, expires_at: None };
            }
        }
        if matches!(edited, Edited::Changed { new: true, .. }) {
            notes.add(CREATION, key);
        }
        notes.add(ELEMENTS, key);
        put_short(&mut notes.bytes, &notes.names);
        edited
    }
}
