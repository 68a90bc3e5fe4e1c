//! The index of some documents, and how it follows their changes.
//!
//! An entry keeps the document that it was made from. So an update finds the old records by reading
//! that document again, and a clone of the index answers a whole query by itself.
//!
//! * `record`: the layout of the sorted records. `paged` and `vectors`: the other storage.
//! * `reader`: one query at one moment. `matching`, `best` and `contents`: its three parts.

mod best;
mod contents;
mod entry;
mod matching;
mod paged;
mod reader;
mod record;
mod sets;
mod vectors;

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Range;

pub use contents::Content;
pub use reader::{Counts, Failure, Moment, Reader};
pub(crate) use record::ordered;

use crate::analysis::{Analysis, have_same_values};
use crate::definition::Definition;
use crate::field::FieldId;
use entry::Entry;
use paged::Paged;
use vectors::Vectors;

/// The number of a document in its index. Numbers are reused, and decide no result.
type Id = u32;

/// The steps for finding, adding or removing a record.
const SEEK_STEPS: usize = 1_024;
/// The steps for passing a record or an entry.
const VISIT_STEPS: usize = 32;

/// A sorted set of byte strings. A clone should share its memory.
pub trait Records: Clone {
    /// The number of records that are less than some bytes.
    fn rank(&self, bytes: &[u8]) -> usize;
    /// The records with these ranks, as far as there are any.
    fn walk(&self, ranks: Range<usize>) -> impl Iterator<Item = &[u8]>;
    /// Adds a record that it lacks.
    fn insert(&mut self, record: &[u8]);
    /// Removes a record that it has.
    fn remove(&mut self, record: &[u8]);
    /// Bytes of memory.
    fn memory(&self) -> usize;
}

/// The value of a key at one time: a hash or a JSON document, as the definition says.
pub trait Document {
    /// Tells the values of one key apart.
    fn version(&self) -> u64;
    /// The value of a field of a hash.
    fn field(&self, name: &[u8]) -> Option<&[u8]>;
    /// The names and values of all fields of a hash.
    fn fields(&self) -> impl Iterator<Item = (&[u8], &[u8])>;
    /// The canonical text of a JSON document.
    fn text(&self) -> &[u8];
    /// The bytes of its contents.
    fn bytes(&self) -> usize;
    /// The bytes of memory that it shares with nobody.
    fn own_memory(&self) -> usize;
    /// When it or one of its fields expires first.
    fn first_deadline(&self) -> Option<u64>;
    /// When all of it is gone.
    fn last_deadline(&self) -> Option<u64>;
}

/// The index of one definition.
#[derive(Debug)]
pub struct Index<R, D> {
    definition: Arc<Definition>,
    records: R,
    entries: Paged<Option<Arc<Entry<D>>>>,
    /// One for each vector field.
    vectors: Vec<(FieldId, Vectors)>,
    /// Of all entries, also those that have expired.
    counts: Counts,
    entry_bytes: usize,
}

impl<R: Clone, D> Clone for Index<R, D> {
    fn clone(&self) -> Self {
        Self {
            definition: Arc::clone(&self.definition),
            records: self.records.clone(),
            entries: self.entries.clone(),
            vectors: self.vectors.clone(),
            ..*self
        }
    }
}

impl<R: Records, D: Document> Index<R, D> {
    /// An index without documents. The `records` are empty.
    pub fn new(definition: Arc<Definition>, records: R) -> Self {
        let of_field = |(id, field): (_, &crate::Field)| {
            Some((id, Vectors::new(field.shape()?.stored_bytes())))
        };
        Self {
            vectors: definition.each_field().filter_map(of_field).collect(),
            definition,
            records,
            entries: Paged::default(),
            counts: Counts::default(),
            entry_bytes: 0,
        }
    }

    /// Its definition.
    pub fn definition(&self) -> &Arc<Definition> {
        &self.definition
    }

    /// The counts of all its documents, also those that have expired.
    pub fn counts(&self) -> Counts {
        self.counts
    }

    /// Bytes of memory. A removed document leaves a few, until another one takes its number.
    pub fn memory(&self) -> usize {
        let vectors: usize = self.vectors.iter().map(|(_, vectors)| vectors.memory()).sum();
        self.records.memory() + self.entries.memory() + self.entry_bytes + vectors
    }

    /// Replaces the document of a key. Returns the steps that this has taken.
    pub fn update(&mut self, key: &[u8], document: Option<D>) -> u64 {
        let mut spent = SEEK_STEPS as u64;
        let known = self.find(key);
        if known.is_none() && document.is_none() {
            return spent;
        }
        let id = known.unwrap_or_else(|| self.unused_id());
        let before;
        let after;
        match document {
            Some(document) if known.is_some() && self.has_values_of(id, &document, &mut spent) => {
                before = record::deadlines_of(id, self.entry(id));
                self.exchange(id, document);
                after = record::deadlines_of(id, self.entry(id));
            }
            Some(document) => {
                before = self.take_out(id, &mut spent);
                after = self.put_in(id, key, document, &mut spent);
            }
            None => {
                before = self.take_out(id, &mut spent);
                after = [record::unused(id)].into();
            }
        }
        let removed = before.iter().filter(|record| after.binary_search(record).is_err());
        let added = after.iter().filter(|record| before.binary_search(record).is_err());
        let changes = removed.map(|record| self.records.remove(record)).count()
            + added.map(|record| self.records.insert(record)).count();
        spent + (changes * SEEK_STEPS) as u64
    }

    /// All that it holds, without the numbers of documents. Two indexes of the same documents have
    /// the same description.
    pub fn describe(&self) -> Vec<String> {
        let key_of = |id| self.entry(id).key.escape_ascii();
        let records = self.records.walk(0..self.records.rank(&record::UNUSED));
        let mut lines: Vec<String> = records.map(|it| record::describe(it, key_of)).collect();
        lines.extend(self.entries.iter().flatten().map(|entry| entry.describe()));
        for (field, vectors) in &self.vectors {
            let line = |(id, vector)| alloc::format!("{}: {field} {vector:?}", key_of(id));
            lines.extend(vectors.iter().map(line));
        }
        lines.push(alloc::format!("{:?}", self.counts));
        lines.sort_unstable();
        lines
    }

    /// Whether a write has left the indexed values as they were, as one of a counter or a TTL does.
    fn has_values_of(&self, id: Id, document: &D, spent: &mut u64) -> bool {
        let entry = self.entry(id);
        !entry.has_failed && have_same_values([&entry.document, document], &self.definition, spent)
    }

    /// Gives an entry another document with the same values.
    fn exchange(&mut self, id: Id, document: D) {
        let old = self.entry(id);
        let new = old.with_document(document);
        self.entry_bytes = self.entry_bytes - old.memory() + new.memory();
        self.entries.replace(id, Some(Arc::new(new)));
    }

    /// Removes the entry and the vectors with a number. Returns its sorted records, which stay.
    fn take_out(&mut self, id: Id, spent: &mut u64) -> Vec<Vec<u8>> {
        if id as usize == self.entries.len() {
            return Vec::new();
        }
        let Some(entry) = self.entries.replace(id, None) else {
            return [record::unused(id)].into();
        };
        self.counts.subtract(&entry);
        self.entry_bytes -= entry.memory();
        for (_, vectors) in &mut self.vectors {
            vectors.remove(id);
        }
        let analysis = Analysis::of(&entry.document, &self.definition, spent);
        record::all_of(id, &entry, analysis.ok(), &self.definition)
    }

    /// Adds the entry and the vectors of a document. Returns its sorted records.
    fn put_in(&mut self, id: Id, key: &[u8], document: D, spent: &mut u64) -> Vec<Vec<u8>> {
        let analysis = Analysis::of(&document, &self.definition, spent).ok();
        let entry = Entry::new(key, document, analysis.as_ref());
        for (field, vector) in analysis.iter().flat_map(|it| &it.vectors) {
            let own = self.vectors.iter_mut().find(|(other, _)| other == field);
            own.expect("each vector field has its vectors").1.insert(id, vector);
        }
        self.counts.add(&entry);
        self.entry_bytes += entry.memory();
        let records = record::all_of(id, &entry, analysis, &self.definition);
        self.entries.replace(id, Some(Arc::new(entry)));
        records
    }

    /// The lowest number without an entry.
    fn unused_id(&self) -> Id {
        let is_dense = self.counts.documents + self.counts.failures == self.entries.len() as u64;
        if is_dense {
            return Id::try_from(self.entries.len()).expect("memory ends before 2^32 documents");
        }
        record::id_at_end(self.first_with(&record::UNUSED).expect("each gap has a record"))
    }

    fn find(&self, key: &[u8]) -> Option<Id> {
        let among_failed = || {
            let has_any = self.counts.failures > 0;
            has_any.then(|| self.first_with(&record::name(record::FAILED, key))).flatten()
        };
        self.first_with(&record::name(record::INDEXED, key))
            .or_else(among_failed)
            .map(record::id_at_end)
    }

    fn entry(&self, id: Id) -> &Entry<D> {
        self.entries.get(id).and_then(Option::as_deref).expect("a record names an entry")
    }

    fn vectors_of(&self, field: FieldId) -> &Vectors {
        let own = self.vectors.iter().find(|(other, _)| *other == field);
        &own.expect("each vector field has its vectors").1
    }

    /// The first record that begins with some bytes.
    fn first_with(&self, prefix: &[u8]) -> Option<&[u8]> {
        let rank = self.records.rank(prefix);
        self.records.walk(rank..rank + 1).next().filter(|record| record.starts_with(prefix))
    }

    /// The ranks of all records that begin with some bytes.
    fn ranks_with(&self, prefix: &[u8]) -> Range<usize> {
        self.records.rank(prefix)..self.records.rank(&record::after(prefix))
    }
}
