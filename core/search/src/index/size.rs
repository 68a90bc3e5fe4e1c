//! The statistics of an index. Their work does not grow with the documents that it finds.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::error::{Error, quoted};
use crate::field::Field;
use crate::index::{Document, Failure, Reader, Records, SEEK_STEPS, VISIT_STEPS, record};

/// Terms are counted in this many runs of records, which lie evenly among all.
const RUNS: usize = 64;
/// The records of a run.
const RUN: usize = 64;

/// The parts of an index, also for the documents that have expired.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Size {
    /// The numbers that it has given to documents. Those of removed ones are used again.
    pub ids: u64,
    /// The different words and tags of each field. Beyond 4,096 records of those, an estimate.
    pub terms: u64,
    /// One for each word, tag or number by which queries find a document.
    pub records: u64,
    /// The positions of words in those.
    pub positions: u64,
    /// Bytes of memory of the records.
    pub record_bytes: u64,
    /// The same of the vectors.
    pub vector_bytes: u64,
    /// The same of all that it keeps for each document.
    pub document_bytes: u64,
}

/// The documents that are left out because of one field.
#[derive(Clone, Debug, Default)]
pub struct FieldFailures<'a> {
    /// Their number.
    pub count: u64,
    /// The one with the least key.
    pub first: Option<Failure<'a>>,
}

impl<'a, R: Records, D: Document> Reader<'a, R, D> {
    /// The parts of the index.
    pub fn size(&mut self) -> Result<Size, Error> {
        let index = self.index;
        let first = index.records.rank(&[record::DEADLINE + 1]);
        let vectors = index.vectors.iter().map(|(_, vectors)| vectors.memory());
        Ok(Size {
            ids: index.entries.len() as u64,
            terms: self.count_terms()?,
            records: (index.records.rank(&record::UNUSED) - first) as u64,
            positions: index.counts.words,
            record_bytes: index.records.memory() as u64,
            vector_bytes: vectors.sum::<usize>() as u64,
            document_bytes: index.document_memory() as u64,
        })
    }

    /// The failures of each field, in the order of the schema.
    pub fn failures_by_field(&mut self) -> Result<Vec<FieldFailures<'a>>, Error> {
        let index = self.index;
        let fields = &index.definition.fields;
        let blame = |field: &Field| format!("field `{}`: ", quoted(&field.name));
        let blames: Vec<String> = fields.iter().map(blame).collect();
        let mut all = alloc::vec![FieldFailures::default(); fields.len()];
        let ids = self.first_ids(record::FAILED, b"", usize::MAX)?;
        self.spend(ids.len() * (VISIT_STEPS + fields.len()))?;
        for entry in ids.into_iter().map(|id| index.entry(id)) {
            let reason = entry.failure.as_deref().expect("its record says that it has failed");
            if let Some(at) = blames.iter().position(|blame| reason.starts_with(blame)) {
                all[at].count += 1;
                all[at].first.get_or_insert(Failure { key: &entry.key, reason });
            }
        }
        Ok(all)
    }

    /// A term begins at each record whose head differs from that of the record before it.
    fn count_terms(&mut self) -> Result<u64, Error> {
        let records = &self.index.records;
        let all = self.index.ranks_with(&record::terms_from(0, "")[..1]);
        let stride = all.len().div_ceil(RUNS).max(RUN);
        let mut seen = 0;
        let mut begun = 0;
        for first in (all.start + 1..all.end).step_by(stride) {
            self.spend(SEEK_STEPS + RUN * VISIT_STEPS)?;
            let run = records.walk(first - 1..all.end.min(first + RUN));
            let heads: Vec<_> = run.map(record::head_of).collect();
            seen += heads.len() as u64 - 1;
            begun += heads.array_windows().filter(|[one, next]| one != next).count() as u64;
        }
        let later = begun * all.len().saturating_sub(1) as u64 / seen.max(1);
        Ok(u64::from(!all.is_empty()) + later)
    }
}
