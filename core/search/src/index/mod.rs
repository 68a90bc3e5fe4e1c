//! The index of some documents, and how it follows their changes.
//!
//! An entry keeps the document that it was made from. So an update finds the old records by reading
//! that document again, and a clone of the index answers a whole query by itself.
//!
//! * `record`: the layout of the sorted records. `paged`, `columns`, `vectors`: the other storage.
//! * `update`: the change of one document. `gathering`: the records of its values.
//! * `reader`: one query at one moment. `matching`, `best` and `contents`: its three parts.
//! * `postings`: the documents with a word or a phrase. `nearest` and `sieve`: those near a vector.
//! * `rows`: its matches as the rows of an aggregation.
//! * `size`: the statistics of FT.INFO.

mod best;
mod columns;
mod contents;
mod entry;
mod gathering;
mod matching;
mod nearest;
mod paged;
mod postings;
mod reader;
mod record;
mod rows;
mod sets;
mod sieve;
mod size;
mod update;
mod vectors;

use alloc::boxed::Box;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Range;

pub use contents::Content;
pub(crate) use reader::spend;
pub use reader::{Counts, Failure, Moment, Reader};
pub(crate) use record::ordered;
pub use size::{FieldFailures, Size};

use crate::definition::Definition;
use crate::field::FieldId;
use columns::Columns;
use entry::Entry;
use paged::Paged;
use update::Update;
use vectors::Vectors;

/// The number of a document in its index. Numbers are reused, and decide no result.
type Id = u32;

/// The steps for finding, adding or removing a record.
const SEEK_STEPS: usize = 1_024;
/// The steps for visiting an entry, or any other small task for one document.
const VISIT_STEPS: usize = 32;
/// The steps for passing a record or a cell, which lie side by side.
const PASS_STEPS: usize = 6;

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
    /// The whole of a JSON document.
    fn root(&self) -> driftless_json::Value<'_>;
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
    columns: Columns,
    /// One for each vector field.
    vectors: Vec<(FieldId, Vectors)>,
    /// Of all entries, also those that have expired.
    counts: Counts,
    entry_bytes: usize,
    /// The bytes of the keys and the documents of all entries.
    source_bytes: usize,
    /// The update that has paused. A clone lacks it.
    update: Option<Box<Update<D>>>,
}

impl<R: Clone, D> Clone for Index<R, D> {
    fn clone(&self) -> Self {
        Self {
            definition: Arc::clone(&self.definition),
            records: self.records.clone(),
            entries: self.entries.clone(),
            columns: self.columns.clone(),
            vectors: self.vectors.clone(),
            update: None,
            ..*self
        }
    }
}

impl<R: Records, D: Document> Index<R, D> {
    /// An index without documents. The `records` are empty.
    pub fn new(definition: Arc<Definition>, records: R) -> Self {
        let of_field = |(id, field): (_, &crate::Field)| {
            Some((id, Vectors::new(field.shape()?, definition.is_on_json)))
        };
        Self {
            vectors: definition.each_field().filter_map(of_field).collect(),
            columns: Columns::new(&definition),
            definition,
            records,
            entries: Paged::default(),
            counts: Counts::default(),
            entry_bytes: 0,
            source_bytes: 0,
            update: None,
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
        let update = self.update.as_deref().map_or(0, Update::memory);
        self.records.memory() + self.document_memory() + vectors + update
    }

    /// All that it holds, without the numbers of documents. Two indexes of the same documents have
    /// the same description.
    pub fn describe(&self) -> Vec<String> {
        let key_of = |id| self.entry(id).key.escape_ascii();
        let records = self.records.walk(0..self.records.rank(&record::UNUSED));
        let mut lines: Vec<String> = records.map(|it| record::describe(it, key_of)).collect();
        for (id, entry) in (0..).zip(self.entries.iter()) {
            let line =
                |it: &Entry<D>| alloc::format!("{} {}", it.describe(), self.columns.describe(id));
            lines.extend(entry.as_deref().map(line));
        }
        for (field, vectors) in &self.vectors {
            let line = |(id, vector)| alloc::format!("{}: {field} {vector}", key_of(id));
            lines.extend(vectors.describe().map(line));
        }
        lines.push(alloc::format!("{:?}", self.counts));
        lines.sort_unstable();
        lines
    }

    /// The bytes of the entries and the columns.
    fn document_memory(&self) -> usize {
        self.entries.memory() + self.entry_bytes + self.columns.memory()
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
        self.find_first(prefix).map(|(_, record)| record)
    }

    /// The same with its rank.
    fn find_first(&self, prefix: &[u8]) -> Option<(usize, &[u8])> {
        let rank = self.records.rank(prefix);
        let record = self.records.walk(rank..rank + 1).next()?;
        record.starts_with(prefix).then_some((rank, record))
    }

    /// The ranks of all records that begin with some bytes.
    fn ranks_with(&self, prefix: &[u8]) -> Range<usize> {
        self.records.rank(prefix)..self.records.rank(&record::after(prefix))
    }
}
