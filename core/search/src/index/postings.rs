//! Finds the documents that have a word, a tag or a phrase, by the records of their terms.

use alloc::rc::Rc;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;
use core::iter::repeat_n;
use core::ops::Range;

use crate::analysis::values_of;
use crate::error::Error;
use crate::field::FieldId;
use crate::index::matching::Within;
use crate::index::record::{self, Posting};
use crate::index::sets::{self, Places};
use crate::index::{Document, Id, PASS_STEPS, Reader, Records, SEEK_STEPS, VISIT_STEPS};
use crate::query::{Matching, Phrase, Term};
use crate::stem::{ENDINGS_BEGIN_WITH, root_of, stem};
use crate::text;

/// Passing this many records takes as long as one search.
const PASSES_A_SEEK: usize = SEEK_STEPS / PASS_STEPS;
/// The end of a run is searched if it has more records than this.
const SHORT_RUN: usize = 32;
/// The steps for judging one term of a field, beside those for its bytes.
const TERM_STEPS: usize = 256;
/// The steps for finding the stem of a word, and the further ones for each of its bytes.
const STEM_STEPS: usize = 512;
const STEM_BYTE_STEPS: usize = 8;
/// The steps for trying some edits of a fuzzy word, beside those for its bytes.
const EDIT_STEPS: usize = 8;
/// The steps for counting a position in a posting, and those for matching it in a phrase.
const COUNT_STEPS: usize = 1;
const PHRASE_STEPS: usize = 16;
/// The bytes of positions that a posting is expected to have. A longer one counts its own steps.
const USUAL_BYTES: usize = 8;
/// The terms and the phrases that a reader remembers, and the steps for using an item again.
const REMEMBERED_MAX: usize = 16;
const REMEMBERED_STEPS: usize = 2;
/// The steps for splitting a byte of a text into words.
const TEXT_BYTE_STEPS: usize = 16;

/// The records of one term.
#[derive(Debug)]
struct Run {
    head: Vec<u8>,
    ranks: Range<usize>,
}

/// How often a document has a phrase in a field.
#[derive(Clone, Copy, Debug)]
pub(super) struct Occurrence {
    pub(super) id: Id,
    pub(super) count: u32,
}

/// The records of the first terms, and all occurrences of the first phrases, that a reader has
/// looked for. A query needs them up to three times: for its statistics, its matches and their
/// scores.
#[derive(Debug, Default)]
pub(super) struct Remembered {
    terms: Vec<(Term, FieldId, Rc<[Run]>)>,
    phrases: Vec<(Phrase, FieldId, Rc<Vec<Occurrence>>)>,
}

impl<'a, R: Records, D: Document> Reader<'a, R, D> {
    /// The documents that have a phrase, in any order and with repeats. Some may lie outside of
    /// `within`.
    pub(super) fn match_phrase(
        &mut self,
        phrase: &Phrase,
        within: Within<'_>,
    ) -> Result<Vec<Id>, Error> {
        let mut ids = Vec::new();
        for &field in phrase.fields.iter() {
            ids.extend(self.occurrences(field, phrase, within)?.iter().map(|it| it.id));
        }
        Ok(ids)
    }

    /// The same for a tag.
    pub(super) fn match_tag(
        &mut self,
        field: FieldId,
        term: &Term,
        within: Within<'_>,
    ) -> Result<Vec<Id>, Error> {
        let mut ids = Vec::new();
        let runs = self.runs(field, term)?;
        self.each_posting(&runs, within, 0, |posting| ids.push(posting.id))?;
        Ok(ids)
    }

    /// The number of documents that have a phrase, and have not expired.
    pub(super) fn count_phrase(&mut self, phrase: &Phrase) -> Result<usize, Error> {
        // One run has each of its documents once.
        if let (Some(term), [field], []) = (phrase.word(), &phrase.fields[..], &self.expired[..])
            && let [only] = &self.runs(*field, term)?[..]
        {
            return Ok(only.ranks.len());
        }
        let mut ids = self.match_phrase(phrase, None)?;
        sets::subtract(&mut ids, &self.expired);
        Ok(sets::count(ids))
    }

    /// The documents that have a phrase in a field. The counts of repeats add up, in an order that
    /// the numbers of documents do not decide. Some may lie outside of `within`.
    pub(super) fn occurrences(
        &mut self,
        field: FieldId,
        phrase: &Phrase,
        within: Within<'_>,
    ) -> Result<Rc<Vec<Occurrence>>, Error> {
        let phrases = &self.remembered.phrases;
        let known = phrases.iter().find(|(other, own, _)| *own == field && other == phrase);
        let is_quicker = |all: &&Rc<Vec<_>>| {
            within.is_none_or(|ids| all.len() <= ids.len().saturating_mul(SEEK_STEPS))
        };
        if let Some(all) = known.map(|(.., all)| all).filter(is_quicker).cloned() {
            self.spend(all.len() * REMEMBERED_STEPS)?;
            return Ok(all);
        }
        let found = Rc::new(self.find_occurrences(field, phrase, within)?);
        if within.is_none() && self.remembered.phrases.len() < REMEMBERED_MAX {
            self.remembered.phrases.push((phrase.clone(), field, Rc::clone(&found)));
        }
        Ok(found)
    }

    fn find_occurrences(
        &mut self,
        field: FieldId,
        phrase: &Phrase,
        within: Within<'_>,
    ) -> Result<Vec<Occurrence>, Error> {
        let mut found = Vec::new();
        if let Some(term) = phrase.word() {
            let runs = self.runs(field, term)?;
            self.each_posting(&runs, within, COUNT_STEPS, |posting| {
                found.push(Occurrence { id: posting.id, count: posting.count() });
            })?;
            return Ok(found);
        }
        let starts = self.starts(field, &phrase.terms, within)?;
        for of_one in starts.chunk_by(|(one, _), (other, _)| one == other) {
            let (id, _) = of_one[0];
            let count = match &phrase.with_stop_words {
                Some(all) => self.count_in_texts(id, field, all)?,
                None => of_one.len(),
            };
            found.extend(repeat_n(Occurrence { id, count: 1 }, count));
        }
        Ok(found)
    }

    /// The documents and positions at which some terms follow one another in a field, in order.
    fn starts(
        &mut self,
        field: FieldId,
        terms: &[Term],
        within: Within<'_>,
    ) -> Result<Vec<(Id, u32)>, Error> {
        let mut by_size = Vec::with_capacity(terms.len());
        for (offset, term) in (0_u32..).zip(terms) {
            match self.candidates(field, term)?.len() {
                0 => return Ok(Vec::new()),
                size => by_size.push((size, offset, term)),
            }
        }
        by_size.sort_by_key(|(size, ..)| *size);

        let mut starts: Vec<(Id, u32)> = Vec::new();
        for (size, offset, term) in by_size {
            // The documents so far, and where the starts of each begin.
            let mut ids = Vec::new();
            let mut firsts = vec![0];
            for of_one in starts.chunk_by(|(one, _), (other, _)| one == other) {
                ids.push(of_one[0].0);
                firsts.push(firsts[ids.len() - 1] + of_one.len());
            }
            let is_first = starts.is_empty();
            let within = if is_first { within } else { Some(&ids[..]) };
            let places = within.map(|ids| Places::new(ids, size));
            let runs = self.runs(field, term)?;
            let mut own = Vec::new();
            self.each_posting(&runs, within, PHRASE_STEPS, |posting| {
                let id = posting.id;
                let Some(at) = places.as_ref().map_or(Some(0), |it| it.of(id)) else { return };
                let found =
                    posting.positions().filter_map(|it| Some((id, it.checked_sub(offset)?)));
                if is_first {
                    return own.extend(found);
                }
                let earlier = &starts[firsts[at]..firsts[at + 1]];
                own.extend(
                    found.filter(|it| earlier.binary_search_by_key(&it.1, |it| it.1).is_ok()),
                );
            })?;
            #[expect(clippy::stable_sort_primitive, reason = "it merges the sorted runs")]
            own.sort();
            starts = own;
            if starts.is_empty() {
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

    /// Visits the postings of some runs. Some may lie outside of `within`. A visit takes
    /// `position_steps` for each position.
    #[inline]
    fn each_posting(
        &mut self,
        runs: &[Run],
        within: Within<'_>,
        position_steps: usize,
        mut visit: impl FnMut(Posting<'a>),
    ) -> Result<(), Error> {
        let index = self.index;
        for run in runs {
            let head = run.head.len();
            for ranks in self.parts_of(run, within)? {
                self.spend(ranks.len() * (PASS_STEPS + 2 * position_steps))?;
                for record in index.records.walk(ranks) {
                    let posting = Posting::of(&record[head..]);
                    if position_steps > 0 && posting.bytes() > USUAL_BYTES {
                        self.spend(posting.bytes() * position_steps)?;
                    }
                    visit(posting);
                }
            }
        }
        Ok(())
    }

    /// The whole of a run, or only the records of some documents if to search those is quicker.
    fn parts_of(&mut self, run: &Run, within: Within<'_>) -> Result<Vec<Range<usize>>, Error> {
        let Some(ids) = within.filter(|ids| ids.len() * PASSES_A_SEEK < run.ranks.len()) else {
            return Ok([run.ranks.clone()].into());
        };
        self.spend(ids.len() * (SEEK_STEPS + run.head.len()))?;
        let find = |id: &Id| self.index.find_first(&record::with_id(run.head.clone(), *id));
        Ok(ids.iter().filter_map(find).map(|(rank, _)| rank..rank + 1).collect())
    }

    /// The records of each word or tag that a term stands for.
    fn runs(&mut self, field: FieldId, term: &Term) -> Result<Rc<[Run]>, Error> {
        if self.matching(field, term) == Matching::Exact {
            let ranks = self.candidates(field, term)?;
            return Ok([Run { head: record::term(field, &term.text), ranks }].into());
        }
        let terms = &self.remembered.terms;
        let known = terms.iter().find(|(other, own, _)| *own == field && other == term);
        if let Some(runs) = known.map(|(.., runs)| Rc::clone(runs)) {
            self.spend(runs.len() * REMEMBERED_STEPS)?;
            return Ok(runs);
        }
        let runs: Rc<[Run]> = match term.matching {
            Matching::Stem => self.runs_with_stem(field, &term.text)?.into(),
            _ => self.runs_that_fit(field, term)?.into(),
        };
        if self.remembered.terms.len() < REMEMBERED_MAX {
            self.remembered.terms.push((term.clone(), field, Rc::clone(&runs)));
        }
        Ok(runs)
    }

    /// Skips words whose next byte begins no ending. Otherwise `1` would visit 10, 100 and so on.
    fn runs_with_stem(&mut self, field: FieldId, word: &str) -> Result<Vec<Run>, Error> {
        let own_stem = self.stem(word)?;
        let root = root_of(&own_stem);
        let mut candidates = vec![self.ranks_with(&record::term(field, root))?];
        for (first, last) in ENDINGS_BEGIN_WITH {
            let going_on = |letter: u8| [record::terms_from(field, root), vec![letter]].concat();
            let start = self.ranks_with(&going_on(first))?.start;
            candidates.push(start..self.ranks_with(&going_on(last))?.end);
        }
        let mut runs = Vec::new();
        for mut ranks in candidates {
            while let Some(run) = self.take_run(&mut ranks)? {
                let word = record::term_in(&run.head);
                // "experimental" has the stem "experiment", whose own stem is "experi".
                let fits = word == own_stem || self.stem(word)? == own_stem;
                runs.extend(fits.then_some(run));
            }
        }
        Ok(runs)
    }

    fn runs_that_fit(&mut self, field: FieldId, term: &Term) -> Result<Vec<Run>, Error> {
        let mut ranks = self.candidates(field, term)?;
        let mut runs = Vec::new();
        while let Some(run) = self.take_run(&mut ranks)? {
            let word = record::term_in(&run.head);
            if let Matching::Fuzzy(edits) = term.matching {
                let bytes = word.len().min(term.text.len());
                self.spend(3_usize.pow(edits.into()) * (EDIT_STEPS + bytes))?;
            }
            runs.extend(term.fits(word).then_some(run));
        }
        Ok(runs)
    }

    /// Takes the first run off some records. Most terms are rare, and need no search.
    fn take_run(&mut self, rest: &mut Range<usize>) -> Result<Option<Run>, Error> {
        let index = self.index;
        let mut records = index.records.walk(rest.clone());
        let Some(head) = records.next().map(record::head_of) else { return Ok(None) };
        let more = records.take(SHORT_RUN).take_while(|it| it.starts_with(head)).count();
        self.spend(TERM_STEPS + head.len() + more * VISIT_STEPS)?;
        let ranks = match more {
            SHORT_RUN => self.ranks_with(head)?,
            _ => rest.start..rest.start + 1 + more,
        };
        rest.start = ranks.end;
        Ok(Some(Run { head: head.to_vec(), ranks }))
    }

    /// The records among which those of a term lie.
    pub(super) fn candidates(
        &mut self,
        field: FieldId,
        term: &Term,
    ) -> Result<Range<usize>, Error> {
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
