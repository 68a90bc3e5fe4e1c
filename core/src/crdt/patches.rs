//! APPEND and SETRANGE on long strings. A record holds the whole string, so all such writes to a
//! key in one batch share one record.
//!
//! **Invariant: the view is ahead of the records only in the listed keys, and they get their
//! records before anything else changes them, the view is lent, or the batch closes.**

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::command::{CommandId, Merging, Note, Queued, keys_of, names_its_keys};
use crate::crdt::Crdt;
use crate::crdt::record::MAX_SHORT;
use crate::crdt::write::Writer;
use crate::ids::{Key, Keyspace};

const PATCHES: [CommandId; 2] = [CommandId::named("append"), CommandId::named("setrange")];

/// The strings whose records are postponed.
#[derive(Debug, Default)]
pub(super) struct Patched {
    lengths: BTreeMap<(Keyspace, Vec<u8>), usize>,
    total: usize,
    longest: usize,
}

impl Patched {
    #[inline]
    pub(super) fn is_empty(&self) -> bool {
        self.lengths.is_empty()
    }

    /// Their bytes without the longest one, by which a batch may exceed its limit. Otherwise that
    /// string would end each batch after one write.
    pub(super) fn further_bytes(&self) -> usize {
        self.total - self.longest
    }

    /// Whether a write needs the records of a listed string.
    #[inline]
    pub(super) fn concerns(&self, &Queued { spec, keyspace, ref args }: &Queued<'_>) -> bool {
        let is_listed =
            |key: Key<'_>| self.lengths.contains_key(&(key.keyspace, key.name.to_vec()));
        !self.is_empty()
            && !PATCHES.contains(&spec.id)
            && (!names_its_keys(spec, args) || keys_of(spec, args, keyspace).any(is_listed))
    }

    fn note(&mut self, key: Key<'_>, length: usize) {
        let noted = self.lengths.entry((key.keyspace, key.name.to_vec())).or_default();
        self.total += length.saturating_sub(*noted);
        *noted = length.max(*noted);
        self.longest = self.longest.max(length);
    }
}

impl Crdt {
    /// Takes the note of a write that has just run, if it has patched a long string.
    #[inline]
    pub(super) fn postpone_patch(&mut self, write: &Queued<'_>) {
        if !PATCHES.contains(&write.spec.id) || self.notes.is_empty() {
            return;
        }
        let key = Key { keyspace: write.keyspace, name: write.args.at(1) };
        let bytes = self.view().get(key).map_or(0, |value| value.content.bytes());
        // Over an expired collection, the record may begin a purge, for which commands must wait.
        if bytes > MAX_SHORT && self.state.shelf.head(key).elements.tally.records == 0 {
            self.notes.drain(usize::MAX, |note| note == Note::Key(key));
            assert!(self.notes.is_empty(), "a patch touches only its string");
            self.patched.note(key, bytes);
        }
    }

    /// Comes before each read. A new record changes the view, so none may be due while it is lent.
    #[inline]
    pub(crate) fn prepare_read(&mut self, read: &Queued<'_>) {
        if !self.patched.is_empty() && read.borrows() {
            self.record_patches();
        }
    }

    /// Writes the postponed records into the open batch.
    #[inline]
    pub(super) fn record_patches(&mut self) {
        if self.patched.is_empty() {
            return;
        }
        let Self { state, batch, removed, noted, patched, .. } = self;
        let mut writer = Writer { state, batch, removed, now: noted.now, steps: 0 };
        for (keyspace, name) in core::mem::take(patched).lengths.into_keys() {
            let note = Note::Key(Key { keyspace, name: &name });
            assert!(writer.record(note, Merging::Assign, 0), "an assignment takes no steps");
        }
    }
}
