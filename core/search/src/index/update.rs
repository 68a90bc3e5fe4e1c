//! Replaces the document of a key. That may take longer than a turn, so an update can pause.
//!
//! It reads both documents field by field, and gathers the records of the fields that differ. Then
//! it swaps the entry, and changes those records one by one. In a large JSON document, it does not
//! even read a field whose text a write has left alone.
//!
//! **Invariant: at each pause, the counts, names and deadlines agree with the entries.** Only the
//! records of values do not, so the index can describe itself, but not answer a query.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::analysis::{Analysis, is_unchanged};
use crate::error::{Error, invalid, quoted};
use crate::field::FieldId;
use crate::index::entry::Entry;
use crate::index::gathering::Gathering;
use crate::index::{Document, Id, Index, Records, SEEK_STEPS, VISIT_STEPS, record};
use crate::limits::INDEXED_BYTES_MAX;
use crate::vector::Vector;

/// The steps for finding that a record stays.
const COMPARE_STEPS: usize = 8 * VISIT_STEPS;

/// An update that has begun.
#[derive(Debug)]
pub(super) struct Update<D> {
    id: Id,
    phase: Phase<D>,
    /// The records of the old and the new values.
    before: Gathering,
    after: Gathering,
}

#[derive(Debug)]
enum Phase<D> {
    Reading(Reading<D>),
    Gathering(Swap<D>),
    Changing,
}

/// The values of the fields before `next`.
#[derive(Debug)]
struct Reading<D> {
    key: Box<[u8]>,
    /// `None` if the key is removed.
    document: Option<D>,
    next: usize,
    before: Analysis,
    after: Result<Analysis, Error>,
    /// Whether it may leave out the fields that are unchanged.
    may_skip: bool,
}

impl<D> Reading<D> {
    fn new(key: Box<[u8]>, document: Option<D>, may_skip: bool) -> Self {
        let before = Analysis::repeated();
        Self { key, document, next: 0, before, after: Ok(Analysis::default()), may_skip }
    }

    /// What all values of the new document count, unless it has failed.
    fn indexed_bytes(&self, old: Option<&Entry<D>>) -> Option<usize> {
        let unchanged = old.map_or(0, |old| old.indexed_bytes as usize) - self.before.indexed_bytes;
        let all = unchanged + self.after.as_ref().ok()?.indexed_bytes;
        (all <= INDEXED_BYTES_MAX).then_some(all)
    }
}

/// What takes the place of an entry and its vectors.
#[derive(Debug)]
struct Swap<D> {
    entry: Option<Entry<D>>,
    vectors: Vec<(FieldId, Vector)>,
    /// The fields that keep their vectors.
    unchanged: Vec<FieldId>,
}

impl<D> Update<D> {
    pub(super) fn memory(&self) -> usize {
        let read = match &self.phase {
            Phase::Reading(Reading { before, after, .. }) => {
                before.indexed_bytes + after.as_ref().map_or(0, |it| it.indexed_bytes)
            }
            Phase::Gathering(_) | Phase::Changing => 0,
        };
        read + self.before.memory() + self.after.memory()
    }

    fn has_ended(&self) -> bool {
        let has_records = !self.before.found.is_empty() || !self.after.found.is_empty();
        matches!(self.phase, Phase::Changing) && !has_records
    }
}

impl<R: Records, D: Document> Index<R, D> {
    /// Replaces the document of a key at once. Returns the steps that this has taken.
    pub fn update(&mut self, key: &[u8], document: Option<D>) -> u64 {
        self.begin_update(key, document) + self.continue_update(u64::MAX)
    }

    /// Begins to replace the document of a key. Returns the steps that this has taken.
    ///
    /// # Panics
    ///
    /// If the last update has not ended.
    pub fn begin_update(&mut self, key: &[u8], document: Option<D>) -> u64 {
        assert!(!self.is_updating(), "one update follows another");
        if let Some(id) = self.find(key).or_else(|| document.as_ref().map(|_| self.unused_id())) {
            self.update = Some(Box::new(Update {
                id,
                phase: Phase::Reading(Reading::new(key.into(), document, true)),
                before: Gathering::default(),
                after: Gathering::default(),
            }));
        }
        SEEK_STEPS as u64
    }

    /// Whether an update has yet to end. Until then, no query may read the index or a clone of it.
    pub fn is_updating(&self) -> bool {
        self.update.is_some()
    }

    /// Goes on with the update, until it ends or has taken more than `steps`. Returns its steps.
    pub fn continue_update(&mut self, steps: u64) -> u64 {
        let Some(mut update) = self.update.take() else { return 0 };
        let mut spent = 0;
        while spent <= steps && !update.has_ended() {
            spent += self.advance(&mut update);
        }
        self.update = (!update.has_ended()).then_some(update);
        spent
    }

    /// Fails while a document is left out because of a [limit](crate::limits). A query might miss
    /// that one, although all its values fit their fields.
    pub fn check_complete(&self) -> Result<(), Error> {
        let has_failures = self.counts.failures > 0;
        let first = has_failures.then(|| self.first_with(&[record::OVER_LIMIT])).flatten();
        let Some(record) = first else { return Ok(()) };
        let Entry { key, failure, .. } = self.entry(record::id_at_end(record));
        let why = failure.as_deref().expect("a document beyond a limit has failed");
        Err(invalid!("The index cannot hold the key `{}`: {why}. Change or delete it", quoted(key)))
    }

    /// The bytes of the keys and the documents that it has read.
    pub fn source_bytes(&self) -> usize {
        self.source_bytes
    }

    /// Does the next small part of an update. Returns its steps.
    fn advance(&mut self, update: &mut Update<D>) -> u64 {
        let definition = &self.definition;
        match &mut update.phase {
            Phase::Reading(reading) if reading.next < definition.fields.len() => {
                self.read_field(update.id, reading)
            }
            Phase::Reading(_) => self.end_phase(update),
            Phase::Gathering(_) => {
                let read = update.before.advance(definition);
                let read = read.or_else(|| update.after.advance(definition));
                read.map_or_else(|| self.end_phase(update), |steps| steps as u64)
            }
            Phase::Changing => self.change_record(update) as u64,
        }
    }

    fn read_field(&self, id: Id, reading: &mut Reading<D>) -> u64 {
        let field = &self.definition.fields[reading.next];
        reading.next += 1;
        let mut spent = 0;
        if let Some(old) = self.indexed_entry(id) {
            if let (Some(new), Ok(after)) = (&reading.document, &mut reading.after)
                && reading.may_skip
                && is_unchanged(field, [&old.document, new], old.path_steps, &mut spent)
            {
                reading.before.skip();
                after.skip();
                return spent;
            }
            let outcome = reading.before.read(field, &old.document, &mut spent);
            outcome.expect("an analysis can be repeated");
        }
        if let (Some(document), Ok(after)) = (&reading.document, &mut reading.after)
            && let Err(why) = after.read(field, document, &mut spent)
        {
            reading.after = Err(why);
        }
        spent
    }

    fn end_phase(&mut self, update: &mut Update<D>) -> u64 {
        match core::mem::replace(&mut update.phase, Phase::Changing) {
            Phase::Reading(reading) => {
                let old = self.indexed_entry(update.id);
                let indexed_bytes = reading.indexed_bytes(old);
                let Reading { key, document, mut before, after, .. } = reading;
                if indexed_bytes.is_none() && !before.unchanged.is_empty() {
                    // The document fails, so the records of all its fields have to go.
                    update.phase = Phase::Reading(Reading::new(key, document, false));
                    return 0;
                }
                let entry = document.map(|document| match &after {
                    Ok(analysis) => {
                        let mut entry = Entry::new(key, document, analysis, old);
                        entry.indexed_bytes = indexed_bytes.expect("it has not failed") as u32;
                        entry
                    }
                    Err(why) => Entry::failed(key, document, why),
                });
                let mut after = after.unwrap_or_default();
                before.drop_common(&mut after);
                let vectors = core::mem::take(&mut after.vectors);
                let unchanged = core::mem::take(&mut after.unchanged);
                update.phase = Phase::Gathering(Swap { entry, vectors, unchanged });
                update.before = Gathering::of(before);
                update.after = Gathering::of(after);
                0
            }
            Phase::Gathering(Swap { mut entry, vectors, unchanged }) => {
                // The fields that have not changed keep their words.
                let earlier = self.indexed_entry(update.id).map_or(0, |old| old.length);
                if let Some(entry) = &mut entry {
                    entry.length = earlier - update.before.length + update.after.length;
                }
                self.replace_vectors(update.id, &vectors, &unchanged);
                self.replace_entry(update.id, entry)
            }
            Phase::Changing => unreachable!("it ends with its last record"),
        }
    }

    fn replace_vectors(&mut self, id: Id, new: &[(FieldId, Vector)], unchanged: &[FieldId]) {
        for (field, own) in self.vectors.iter_mut().filter(|(it, _)| !unchanged.contains(it)) {
            own.replace(id, new.iter().find(|(other, _)| other == field).map(|(_, it)| it));
        }
    }

    /// Changes an entry, with its counts and its own records. Returns the steps of that.
    fn replace_entry(&mut self, id: Id, new: Option<Entry<D>>) -> u64 {
        let records_of = |entry: Option<&Entry<D>>| {
            entry.map_or_else(|| [record::unused(id)].into(), |it| record::of_entry(id, it))
        };
        let after = records_of(new.as_ref());
        let before = self.entries.get(id).map_or_else(Vec::new, |it| records_of(it.as_deref()));
        if let Some(new) = &new {
            self.counts.add(new);
            self.entry_bytes += new.memory();
            self.source_bytes += new.source_bytes();
        }
        self.columns.replace(id, new.as_ref());
        if let Some(old) = self.entries.replace(id, new.map(Arc::new)) {
            self.counts.subtract(&old);
            self.entry_bytes -= old.memory();
            self.source_bytes -= old.source_bytes();
        }
        let removed = before.iter().filter(|record| !after.contains(record));
        let added = after.iter().filter(|record| !before.contains(record));
        let changes = removed.map(|record| self.records.remove(record)).count()
            + added.map(|record| self.records.insert(record)).count();
        (changes * SEEK_STEPS) as u64
    }

    /// Removes one of the old records, or else adds a new one. A record that is among both stays.
    fn change_record(&mut self, update: &mut Update<D>) -> usize {
        let Update { id, before, after, .. } = update;
        let Some((head, positions)) = before.found.pop_first() else {
            let (head, positions) = after.found.pop_first().expect("some record is left");
            self.records.insert(&positions.after(head, *id));
            return SEEK_STEPS;
        };
        if after.found.get(&head) == Some(&positions) {
            after.found.remove(&head);
            return COMPARE_STEPS;
        }
        self.records.remove(&positions.after(head, *id));
        SEEK_STEPS
    }

    /// The entry with a number, if its values are in the index.
    fn indexed_entry(&self, id: Id) -> Option<&Entry<D>> {
        self.entries.get(id)?.as_deref().filter(|entry| !entry.has_failed())
    }

    /// The lowest number without an entry.
    fn unused_id(&self) -> Id {
        let is_dense = self.counts.documents + self.counts.failures == self.entries.len() as u64;
        if is_dense {
            return Id::try_from(self.entries.len()).expect("memory ends before 2^32 documents");
        }
        record::id_at_end(self.first_with(&record::UNUSED).expect("each gap has a record"))
    }
}
