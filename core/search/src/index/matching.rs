//! Finds the documents that match a filter.
//!
//! An AND begins with its smallest part, and looks for the others only `within` the result so far.
//! So a query that names one user costs that user's documents, whatever else it asks.

use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;
use core::ops::{Range, RangeInclusive};

use crate::analysis::values_of;
use crate::error::Error;
use crate::field::FieldId;
use crate::globe::{Circle, Point};
use crate::index::record::{self, Posting};
use crate::index::{Document, Id, Reader, Records, SEEK_STEPS, VISIT_STEPS, sets};
use crate::query::{Matching, Node, Phrase, Probe, Term};
use crate::stem::{root_of, stem};
use crate::text;

/// Passing this many records takes as long as one search.
const VISITS_A_SEEK: usize = SEEK_STEPS / VISIT_STEPS;
/// The steps for judging one term of a field, beside those for its bytes.
const TERM_STEPS: usize = 256;
/// The steps for finding the stem of a word, and the further ones for each of its bytes.
const STEM_STEPS: usize = 512;
const STEM_BYTE_STEPS: usize = 8;
/// The steps for trying some edits of a fuzzy word, beside those for its bytes.
const EDIT_STEPS: usize = 8;
/// The steps for counting a position in a posting, and those for matching it in a phrase.
const COUNT_STEPS: usize = 2;
const PHRASE_STEPS: usize = 64;
/// The steps for splitting a byte of a text into words.
const TEXT_BYTE_STEPS: usize = 16;
/// The steps for the distance of two points on the Earth.
const POINT_STEPS: usize = 128;
/// A distance takes a step for this many bytes of a vector.
const VECTOR_BYTES_A_STEP: usize = 8;

/// The documents among which to look, in order. `None`: all.
pub(super) type Within<'w> = Option<&'w [Id]>;

/// The records of one term.
#[derive(Debug)]
struct Run {
    head: Vec<u8>,
    ranks: Range<usize>,
}

/// How often a document has a phrase, times the weights of the fields.
#[derive(Clone, Copy, Debug)]
pub(super) struct Frequency {
    pub(super) id: Id,
    pub(super) weighted: f64,
}

impl<'a, R: Records, D: Document> Reader<'a, R, D> {
    /// The documents that match, in order. Some may have expired.
    pub(super) fn matches(
        &mut self,
        node: &Node,
        probes: &[Probe],
        within: Within<'_>,
    ) -> Result<Vec<Id>, Error> {
        let mut ids = Vec::new();
        match node {
            Node::All | Node::Optional(_) => return self.all(within),
            Node::Weighted(_, part) => return self.matches(part, probes, within),
            Node::And(parts) => return self.match_all(parts, probes, within),
            Node::Not(part) => {
                let unwanted = self.matches(part, probes, within)?;
                ids = self.all(within)?;
                sets::subtract(&mut ids, &unwanted);
                return Ok(ids);
            }
            Node::Or(parts) => {
                for part in parts {
                    ids.append(&mut self.matches(part, probes, within)?);
                    if ids.len() > 2 * self.index.entries.len() {
                        sets::normalize(&mut ids);
                    }
                }
            }
            Node::Phrase(phrase) => {
                ids.extend(self.frequencies(phrase, within)?.iter().map(|it| it.id));
            }
            Node::Tag(field, term) => {
                self.each_posting(*field, term, within, 0, |it| ids.push(it.id))?;
            }
            Node::Range(field, range) => ids = self.match_range(*field, range, within)?,
            Node::Around(field, circle) => ids = self.match_circle(*field, *circle, within)?,
            Node::Missing(field) => {
                ids = self.ids_at(self.index.ranks_with(&record::missing(*field)))?;
            }
            Node::Near(probe) => {
                let probe = &probes[*probe];
                self.each_distance(probe, within, |id, distance| {
                    ids.extend((distance <= probe.radius).then_some(id));
                })?;
            }
        }
        sets::normalize(&mut ids);
        within.inspect(|within| sets::intersect(&mut ids, within));
        Ok(ids)
    }

    /// The documents that have a phrase, in order. Some may lie outside of `within`.
    pub(super) fn frequencies(
        &mut self,
        phrase: &Phrase,
        within: Within<'_>,
    ) -> Result<Vec<Frequency>, Error> {
        let mut found = Vec::new();
        for &field in phrase.fields.iter() {
            let weight = self.index.definition.field(field).weight().expect("it is a text field");
            if let Some(all) = &phrase.with_stop_words {
                let starts = self.starts(field, &phrase.terms, within)?;
                for of_one in starts.chunk_by(|(one, _), (other, _)| one == other) {
                    let (id, _) = of_one[0];
                    let count = self.count_in_texts(id, field, all)?;
                    found.extend(vec![Frequency { id, weighted: weight }; count]);
                }
            } else if let [term] = &phrase.terms[..] {
                self.each_posting(field, term, within, COUNT_STEPS, |posting| {
                    let count = posting.positions().count() as u32;
                    found.push(Frequency { id: posting.id, weighted: weight * f64::from(count) });
                })?;
            } else {
                let starts = self.starts(field, &phrase.terms, within)?;
                found.extend(starts.iter().map(|(id, _)| Frequency { id: *id, weighted: weight }));
            }
        }
        // The sort is stable, so each sum has its terms in an order that numbers do not decide.
        found.sort_by_key(|it| it.id);
        found.dedup_by(|later, first| {
            first.weighted += if later.id == first.id { later.weighted } else { 0.0 };
            later.id == first.id
        });
        Ok(found)
    }

    /// Visits the distance of each document that has a vector.
    pub(super) fn each_distance(
        &mut self,
        probe: &Probe,
        within: Within<'_>,
        mut visit: impl FnMut(Id, f64),
    ) -> Result<(), Error> {
        let index = self.index;
        let vectors = index.vectors_of(probe.field);
        let shape = index.definition.field(probe.field).shape().expect("it is a vector field");
        let count = within.map_or(vectors.len(), <[Id]>::len);
        self.spend(count * (VISIT_STEPS + probe.vector.len() / VECTOR_BYTES_A_STEP))?;
        let measure = |(id, vector)| visit(id, shape.distance(&probe.vector, vector));
        match within {
            None => vectors.iter().for_each(measure),
            Some(ids) => {
                ids.iter().filter_map(|id| Some((*id, vectors.get(*id)?))).for_each(measure);
            }
        }
        Ok(())
    }

    fn all(&mut self, within: Within<'_>) -> Result<Vec<Id>, Error> {
        let entries = &self.index.entries;
        self.spend(within.map_or(entries.len(), <[Id]>::len) * VISIT_STEPS)?;
        if let Some(within) = within {
            return Ok(within.to_vec());
        }
        let has_failures = self.index.counts.failures > 0;
        let found = (0..).zip(entries.iter()).filter(|(_, entry)| {
            entry.as_ref().is_some_and(|entry| !(has_failures && entry.has_failed()))
        });
        Ok(found.map(|(id, _)| id).collect())
    }

    fn match_all(
        &mut self,
        parts: &[Node],
        probes: &[Probe],
        within: Within<'_>,
    ) -> Result<Vec<Id>, Error> {
        let mut by_size = Vec::with_capacity(parts.len());
        for part in parts {
            by_size.push((self.estimate(part)?, part));
        }
        by_size.sort_by_key(|(size, _)| *size);
        let mut ids = None;
        for (_, part) in by_size {
            let found = self.matches(part, probes, ids.as_deref().or(within))?;
            if ids.insert(found).is_empty() {
                break;
            }
        }
        Ok(ids.expect("an AND has parts"))
    }

    /// About how many documents match at most. It only decides the order of work.
    fn estimate(&mut self, node: &Node) -> Result<usize, Error> {
        let mut size = 0_usize;
        match node {
            Node::And(parts) => {
                size = usize::MAX;
                for part in parts {
                    size = size.min(self.estimate(part)?);
                }
            }
            Node::Or(parts) => {
                for part in parts {
                    size = size.saturating_add(self.estimate(part)?);
                }
            }
            Node::Weighted(_, part) => size = self.estimate(part)?,
            Node::Phrase(Phrase { fields, terms, .. }) => {
                for field in fields.iter() {
                    size += self.candidates(*field, &terms[0])?.len();
                }
            }
            Node::Tag(field, term) => size = self.candidates(*field, term)?.len(),
            Node::Range(field, range) => size = self.ranks_of_range(*field, range)?.len(),
            Node::Around(field, it) => size = self.ranks_of_range(*field, &it.codes())?.len(),
            Node::Missing(field) => size = self.ranks_with(&record::missing(*field))?.len(),
            Node::All | Node::Not(_) | Node::Optional(_) => size = usize::MAX - 1,
            // Distances cost most, so they come last.
            Node::Near(_) => size = usize::MAX,
        }
        Ok(size)
    }

    fn match_range(
        &mut self,
        field: FieldId,
        range: &RangeInclusive<u64>,
        within: Within<'_>,
    ) -> Result<Vec<Id>, Error> {
        let ranks = self.ranks_of_range(field, range)?;
        let Some(within) = within.filter(|it| 4 * it.len() < ranks.len()) else {
            return self.ids_at(ranks);
        };
        let bounds = range.start().to_be_bytes()..=range.end().to_be_bytes();
        let mut ids = Vec::new();
        for &id in within {
            let entry = self.index.entry(id);
            self.spend(4 * VISIT_STEPS + entry.kept_bytes())?;
            let is_inside =
                |bytes: &[u8]| bytes.try_into().is_ok_and(|it: [u8; 8]| bounds.contains(&it));
            ids.extend(entry.kept(field).any(is_inside).then_some(id));
        }
        Ok(ids)
    }

    /// Passes the points at the latitudes of a circle, and measures those of the candidates.
    fn match_circle(
        &mut self,
        field: FieldId,
        circle: Circle,
        within: Within<'_>,
    ) -> Result<Vec<Id>, Error> {
        let ranks = self.ranks_of_range(field, &circle.codes())?;
        self.spend(ranks.len() * (VISIT_STEPS + POINT_STEPS))?;
        let is_candidate =
            |id: Id| within.is_none_or(|candidates| candidates.binary_search(&id).is_ok());
        let found = self.index.records.walk(ranks).filter(|record| {
            is_candidate(record::id_at_end(record))
                && circle.contains(Point::of_code(record::number_in(record)))
        });
        Ok(found.map(record::id_at_end).collect())
    }

    fn ranks_of_range(
        &mut self,
        field: FieldId,
        range: &RangeInclusive<u64>,
    ) -> Result<Range<usize>, Error> {
        self.spend(2 * SEEK_STEPS)?;
        let records = &self.index.records;
        let first = records.rank(&record::number(field, *range.start()));
        let end = records.rank(&record::after(&record::number(field, *range.end())));
        Ok(first..end.max(first))
    }

    fn ranks_with(&mut self, prefix: &[u8]) -> Result<Range<usize>, Error> {
        self.spend(2 * SEEK_STEPS + prefix.len())?;
        Ok(self.index.ranks_with(prefix))
    }

    fn ids_at(&mut self, ranks: Range<usize>) -> Result<Vec<Id>, Error> {
        self.spend(ranks.len() * VISIT_STEPS)?;
        Ok(self.index.records.walk(ranks).map(record::id_at_end).collect())
    }

    /// The documents and positions at which some terms follow one another in a field.
    fn starts(
        &mut self,
        field: FieldId,
        terms: &[Term],
        within: Within<'_>,
    ) -> Result<Vec<(Id, u32)>, Error> {
        let mut starts = Vec::new();
        let mut ids: Option<Vec<Id>> = None;
        for (offset, term) in (0..).zip(terms) {
            let mut own = Vec::new();
            self.each_posting(field, term, ids.as_deref().or(within), PHRASE_STEPS, |posting| {
                let positions = posting.positions().filter_map(|it| it.checked_sub(offset));
                own.extend(positions.map(|start| (posting.id, start)));
            })?;
            sets::normalize(&mut own);
            if offset > 0 {
                sets::intersect(&mut own, &starts);
            }
            starts = own;
            let ids = ids.insert(starts.iter().map(|(id, _)| *id).collect());
            ids.dedup();
            if ids.is_empty() {
                break;
            }
        }
        Ok(starts)
    }

    /// How often some terms follow one another in a field of a document, with its stop words.
    fn count_in_texts(&mut self, id: Id, field: FieldId, terms: &[Term]) -> Result<usize, Error> {
        let index = self.index;
        let field = index.definition.field(field);
        let document = &index.entry(id).document;
        self.steps.allow(document.bytes());
        let mut count = 0;
        for value in values_of(field, document, self.steps)?.unwrap_or_default() {
            let bytes = value.text(field)?;
            self.spend(bytes.len() * (TEXT_BYTE_STEPS + terms.len()))?;
            let has_terms = |words: &&[String]| terms.iter().zip(*words).all(|(a, b)| a.fits(b));
            let words = text::words(&text::decode(&bytes));
            count += words.windows(terms.len()).filter(has_terms).count();
        }
        Ok(count)
    }

    /// Visits the postings of all words or tags that a term stands for. Some may lie outside of
    /// `within`. A visit takes `position_steps` for each position.
    fn each_posting(
        &mut self,
        field: FieldId,
        term: &Term,
        within: Within<'_>,
        position_steps: usize,
        mut visit: impl FnMut(Posting<'a>),
    ) -> Result<(), Error> {
        let index = self.index;
        for Run { head, ranks } in self.runs(field, term)? {
            let mut visit = |reader: &mut Self, record: &'a [u8]| {
                let posting = Posting::of(&record[head.len()..]);
                reader.spend(posting.bytes() * position_steps).map(|()| visit(posting))
            };
            if let Some(ids) = within.filter(|it| it.len() * VISITS_A_SEEK < ranks.len()) {
                self.spend(ids.len() * (SEEK_STEPS + head.len()))?;
                let find = |id: &Id| index.first_with(&record::with_id(head.clone(), *id));
                ids.iter().filter_map(find).try_for_each(|record| visit(self, record))?;
            } else {
                self.spend(ranks.len() * VISIT_STEPS)?;
                index.records.walk(ranks).try_for_each(|record| visit(self, record))?;
            }
        }
        Ok(())
    }

    /// The records of each word or tag that a term stands for.
    fn runs(&mut self, field: FieldId, term: &Term) -> Result<Vec<Run>, Error> {
        let mut ranks = self.candidates(field, term)?;
        let matching = self.matching(field, term);
        let text = term.text.as_str();
        if matching == Matching::Exact {
            return Ok(vec![Run { head: record::term(field, text), ranks }]);
        }
        let own_stem = if matching == Matching::Stem { self.stem(text)? } else { String::new() };
        let mut runs = Vec::new();
        while !ranks.is_empty() {
            let run = self.first_run(ranks.clone())?;
            ranks.start = run.ranks.end;
            let word = record::term_in(&run.head);
            if let Matching::Fuzzy(edits) = matching {
                self.spend(3_usize.pow(edits.into()) * (EDIT_STEPS + word.len().min(text.len())))?;
            }
            let fits = match matching {
                Matching::Stem => self.stem(word)? == own_stem,
                _ => term.fits(word),
            };
            runs.extend(fits.then_some(run));
        }
        Ok(runs)
    }

    /// The run at the beginning of some records. Most terms are rare, and need no search.
    fn first_run(&mut self, ranks: Range<usize>) -> Result<Run, Error> {
        let index = self.index;
        let mut records = index.records.walk(ranks.clone());
        let head = record::head_of(records.next().expect("there are records"));
        let more = records.take(VISITS_A_SEEK).take_while(|it| it.starts_with(head)).count();
        self.spend(TERM_STEPS + head.len() + more * VISIT_STEPS)?;
        let ranks = match more {
            VISITS_A_SEEK => self.ranks_with(head)?,
            _ => ranks.start..ranks.start + 1 + more,
        };
        Ok(Run { head: head.to_vec(), ranks })
    }

    /// The records among which those of a term lie.
    fn candidates(&mut self, field: FieldId, term: &Term) -> Result<Range<usize>, Error> {
        let prefix = match self.matching(field, term) {
            Matching::Exact => record::term(field, &term.text),
            Matching::Stem => record::terms_from(field, root_of(&self.stem(&term.text)?)),
            Matching::Prefix => record::terms_from(field, &term.text),
            Matching::Suffix | Matching::Infix | Matching::Fuzzy(_) => {
                record::terms_from(field, "")
            }
        };
        self.ranks_with(&prefix)
    }

    fn stem(&mut self, word: &str) -> Result<String, Error> {
        self.spend(STEM_STEPS + word.len() * STEM_BYTE_STEPS)?;
        Ok(stem(word))
    }

    fn matching(&self, field: FieldId, term: &Term) -> Matching {
        match term.matching {
            Matching::Stem if self.index.definition.field(field).flags.no_stem => Matching::Exact,
            other => other,
        }
    }
}
