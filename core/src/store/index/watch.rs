//! The one hook of indexes. A table reports here each key that it inserts, changes or removes.
//!
//! So no command has to know of indexes, nor do expiry, eviction, imports and rollbacks.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

use driftless_search::{Definition, Records as _};

use crate::store::index::Sorted;
use crate::store::index::scan::Progress;
use crate::store::waste::Waste;

/// Bytes of memory for a noted key, besides its name.
const NOTE_BYTES: usize = 48;

/// What a table does for the indexes of its keyspace.
#[derive(Debug, Default)]
pub(in crate::store) struct Watch {
    /// Those of the search indexes that follow changes.
    pub(super) definitions: Vec<Arc<Definition>>,
    /// The keys that these cover, and that have changed since they were last read.
    noted: BTreeSet<Vec<u8>>,
    noted_bytes: usize,
    /// One more of them, which only some indexes have read.
    pub(super) begun: Option<Note>,
    /// Whether the table was emptied since the search indexes last looked.
    pub(super) was_cleared: bool,
    pub(super) names: Option<Names>,
}

/// A key that indexes have to read again.
#[derive(Debug)]
pub(super) struct Note {
    pub(super) name: Vec<u8>,
    /// The number of first indexes that have done so.
    pub(super) indexes_done: usize,
    /// Whether the next one has begun.
    pub(super) has_begun: bool,
}

impl Note {
    /// The index at this position is next.
    pub(super) fn turn_to(&mut self, position: usize) {
        self.indexes_done = position;
        self.has_begun = false;
    }
}

/// The names of a table in order. They are cheap, so they follow each change at once.
#[derive(Debug)]
pub(super) struct Names {
    pub(super) sorted: Sorted,
    pub(super) progress: Progress,
}

impl Watch {
    #[inline(never)]
    pub(in crate::store) fn note_insert(&mut self, key: &[u8]) {
        self.note_change(key);
        if let Some(names) = &mut self.names
            && !matches!(names.progress, Progress::Starved { .. })
        {
            assert!(names.sorted.add(key), "the name of a removed key goes with it");
        }
    }

    #[inline(never)]
    pub(in crate::store) fn note_change(&mut self, key: &[u8]) {
        if self.definitions.iter().any(|it| it.covers(key)) && !self.noted.contains(key) {
            self.noted_bytes += NOTE_BYTES + key.len();
            self.noted.insert(key.to_vec());
        }
    }

    #[inline(never)]
    pub(in crate::store) fn note_removal(&mut self, key: &[u8]) {
        self.note_change(key);
        if let Some(names) = &mut self.names {
            let was_there = names.sorted.take(key);
            let has_all = matches!(names.progress, Progress::Ready);
            assert!(was_there || !has_all, "each key has its name");
        }
    }

    pub(in crate::store) fn note_clear(&mut self, waste: &mut Waste) {
        self.was_cleared = true;
        if let Some(names) = &mut self.names {
            names.sorted.clear(waste);
        }
    }

    /// Whether the search indexes have yet to follow some change.
    pub(super) fn has_notes(&self) -> bool {
        self.was_cleared || self.begun.is_some() || !self.noted.is_empty()
    }

    pub(super) fn take_note(&mut self) -> Option<Note> {
        self.begun.take().or_else(|| {
            let name = self.noted.pop_first()?;
            self.noted_bytes -= NOTE_BYTES + name.len();
            Some(Note { name, indexes_done: 0, has_begun: false })
        })
    }

    pub(super) fn all_names(&self) -> Option<&Sorted> {
        let names = self.names.as_ref()?;
        matches!(names.progress, Progress::Ready).then_some(&names.sorted)
    }

    pub(super) fn memory(&self) -> usize {
        self.noted_bytes + self.names.as_ref().map_or(0, |names| names.sorted.memory())
    }
}
