//! An index at one moment, without the documents that have expired by then.

use alloc::vec::Vec;

use driftless_json::Steps;

use crate::error::{Error, invalid};
use crate::field::FieldId;
use crate::index::entry::Entry;
use crate::index::postings::Remembered;
use crate::index::{Document, Id, Index, Records, SEEK_STEPS, VISIT_STEPS, record};
use crate::limits::STEPS_MAX;
use crate::vector::Scratch;

/// The time of a query.
#[derive(Clone, Copy, Debug)]
pub struct Moment {
    /// Documents that end at or before this time are gone.
    pub settled: u64,
    /// Any other deadline up to this time makes the query [wait](Error::Overdue).
    pub clock: u64,
}

impl Moment {
    /// A moment whose clock is some time `ahead` of what is settled.
    pub fn new(settled: u64, ahead: u64) -> Self {
        Self { settled, clock: settled.saturating_add(ahead) }
    }
}

/// The size of an index.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// The documents that queries can find.
    pub documents: u64,
    /// Those with a value that does not fit its field.
    pub failures: u64,
    /// The words of all documents.
    pub words: u64,
}

impl Counts {
    pub(super) fn add<D>(&mut self, entry: &Entry<D>) {
        self.documents += u64::from(!entry.has_failed());
        self.failures += u64::from(entry.has_failed());
        self.words += u64::from(entry.length);
    }

    pub(super) fn subtract<D>(&mut self, entry: &Entry<D>) {
        self.documents -= u64::from(!entry.has_failed());
        self.failures -= u64::from(entry.has_failed());
        self.words -= u64::from(entry.length);
    }
}

/// A document that no query finds.
#[derive(Clone, Debug)]
pub struct Failure<'a> {
    /// The name of its key.
    pub key: &'a [u8],
    /// Names the field, and what is wrong with its value.
    pub reason: &'a str,
}

/// Answers queries from an index.
#[derive(Debug)]
pub struct Reader<'a, R, D> {
    pub(super) index: &'a Index<R, D>,
    /// The documents that have expired, in order.
    pub(super) expired: Vec<Id>,
    pub(super) counts: Counts,
    pub(super) steps: &'a mut Steps,
    pub(super) remembered: Remembered,
    pub(super) scratch: Scratch,
}

impl<R: Records, D: Document> Index<R, D> {
    /// Begins to read at a moment.
    pub fn reader<'a>(
        &'a self,
        moment: Moment,
        steps: &'a mut Steps,
    ) -> Result<Reader<'a, R, D>, Error> {
        let mut reader = Reader {
            index: self,
            expired: Vec::new(),
            counts: self.counts,
            steps,
            remembered: Remembered::default(),
            scratch: Scratch::default(),
        };
        let first = self.records.rank(&[record::DEADLINE]);
        let end = self.records.rank(&record::after(&record::deadline(moment.clock)));
        reader.spend((end - first) * 2 * VISIT_STEPS)?;
        for id in self.records.walk(first..end).map(record::id_at_end) {
            let entry = self.entry(id);
            if entry.document.last_deadline().is_none_or(|at| at > moment.settled) {
                return Err(Error::Overdue);
            }
            reader.counts.subtract(entry);
            reader.expired.push(id);
        }
        reader.expired.sort_unstable();
        Ok(reader)
    }
}

impl<'a, R: Records, D: Document> Reader<'a, R, D> {
    /// The size of the index.
    pub fn counts(&self) -> Counts {
        self.counts
    }

    /// The count of its steps, for further work on what it has found.
    pub fn steps(&mut self) -> &mut Steps {
        self.steps
    }

    /// The version of a document that queries can find.
    pub fn version_of(&mut self, key: &[u8]) -> Result<Option<u64>, Error> {
        self.spend(SEEK_STEPS)?;
        let entry = self.index.find(key).filter(|id| self.sees(*id)).map(|id| self.index.entry(id));
        Ok(entry.filter(|entry| !entry.has_failed()).map(|entry| entry.document.version()))
    }

    /// The first `count` keys that queries can find, from a name on.
    pub fn keys_from(&mut self, from: &[u8], count: usize) -> Result<Vec<&'a [u8]>, Error> {
        let index = self.index;
        let ids = self.first_ids(record::INDEXED, from, count)?;
        Ok(ids.into_iter().map(|id| &*index.entry(id).key).collect())
    }

    /// The failure with the least key.
    pub fn first_failure(&mut self) -> Result<Option<Failure<'a>>, Error> {
        let index = self.index;
        let Some(&id) = self.first_ids(record::FAILED, b"", 1)?.first() else { return Ok(None) };
        let entry = index.entry(id);
        let reason = entry.failure.as_deref().expect("its record says that it has failed");
        Ok(Some(Failure { key: &entry.key, reason }))
    }

    /// The first documents of a kind in the order of their keys, from a name on.
    pub(super) fn first_ids(
        &mut self,
        kind: u8,
        from: &[u8],
        count: usize,
    ) -> Result<Vec<Id>, Error> {
        let records = &self.index.records;
        let first = records.rank(&record::name(kind, from));
        let end = records.rank(&[kind + 1]);
        self.spend((end - first).min(count.saturating_add(self.expired.len())) * VISIT_STEPS)?;
        let ids = records.walk(first..end).map(record::id_at_end);
        Ok(ids.filter(|id| self.sees(*id)).take(count).collect())
    }

    /// The first value that the entry of a document keeps for a field.
    #[inline]
    pub(super) fn first_kept(&mut self, field: FieldId, id: Id) -> Result<Option<&'a [u8]>, Error> {
        let index = self.index;
        let cell = index.columns.of(field).expect("its values are kept").at(id);
        if !cell.is_cut() {
            return Ok(cell.value());
        }
        let entry = index.entry(id);
        self.spend(4 * VISIT_STEPS + entry.kept_bytes() / 8)?;
        Ok(entry.kept(field).next())
    }

    pub(super) fn sees(&self, id: Id) -> bool {
        self.expired.binary_search(&id).is_err()
    }

    /// Counts steps, before the work is done.
    pub(super) fn spend(&mut self, steps: usize) -> Result<(), Error> {
        spend(self.steps, steps)
    }
}

/// Counts steps of a query, before the work is done.
#[inline]
pub(crate) fn spend(steps: &mut Steps, count: usize) -> Result<(), Error> {
    steps.spend(count)?;
    if steps.taken() > STEPS_MAX {
        return Err(invalid!("The query takes too long: narrow it, or use more partitions"));
    }
    Ok(())
}
