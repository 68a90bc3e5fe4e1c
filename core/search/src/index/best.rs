//! Finds the hits of one index that may reach a page.
//!
//! Scores and columns rule most matches out. Only the others become hits, which need their entries.

use alloc::borrow::Cow;
use alloc::collections::BinaryHeap;
use alloc::vec;
use alloc::vec::Vec;
use core::cmp::Ordering;

use crate::analysis::{sort_text, values_of};
use crate::error::Error;
use crate::index::nearest::Neighbour;
use crate::index::sets::{self, Places};
use crate::index::{Document, Id, PASS_STEPS, Reader, Records, VISIT_STEPS, ordered, record};
use crate::limits::HITS_MAX;
use crate::query::{Knn, Node, Query, SortBy};
use crate::ranking::{Hit, Ranking, Statistics, check_hits, keep_first, order_of};

/// The steps for ranking a document, whose entry is rarely in a cache.
const HIT_STEPS: usize = 4 * VISIT_STEPS;
/// The names in order that are passed for each match, before the matches are compared instead.
const NAMES_A_MATCH: usize = HIT_STEPS / PASS_STEPS / 2;
/// A list of the best grows by at least this many between two selections.
const SPARE: usize = 32;

impl<'a, R: Records, D: Document> Reader<'a, R, D> {
    /// The statistics of this index for a query.
    pub fn statistics(&mut self, query: &Query<'_>) -> Result<Statistics, Error> {
        let mut matches = Vec::new();
        for scored in query.scored() {
            matches.push(self.count_phrase(scored.phrase)? as u64);
        }
        Ok(Statistics { documents: self.counts.documents, words: self.counts.words, matches })
    }

    /// The best hits up to the end of the page, or the neighbours of KNN. The statistics are those
    /// of all indexes that the query asks.
    pub fn rank(
        &mut self,
        query: &Query<'_>,
        statistics: &Statistics,
    ) -> Result<Ranking<'a>, Error> {
        if let Some(knn) = query.knn {
            return self.rank_neighbours(query, knn, statistics);
        }
        let end = query.request.end();
        let total;
        let mut ids;
        if matches!(query.filter, Node::All) && (query.sort_by.is_none() || end == 0) {
            // All scores are equal, so the first keys are the best.
            total = self.counts.documents;
            check_hits(end.min(total as usize))?;
            ids = self.first_ids(record::INDEXED, b"", end)?;
            ids.sort_unstable();
        } else {
            ids = self.filtered(query)?;
            total = ids.len() as u64;
            check_hits(end.min(ids.len()))?;
            ids.truncate(if end == 0 { 0 } else { usize::MAX });
        }

        let scored = self.shortlist(query, statistics, &ids)?;
        self.spend(scored.len() * HIT_STEPS)?;
        let order = order_of(query.request, false);
        let mut hits = Vec::new();
        for (id, score) in scored {
            hits.push(self.hit(query, id, score)?);
            if hits.len() / 2 > end.max(SPARE) {
                keep_first(&mut hits, end, order);
            }
        }
        keep_first(&mut hits, end, order);
        Ok(Ranking { total, neighbours: None, hits })
    }

    /// The documents that match the filter, in order.
    pub(super) fn filtered(&mut self, query: &Query<'_>) -> Result<Vec<Id>, Error> {
        let mut ids = self.matches(&query.filter, &query.probes, None)?;
        sets::subtract(&mut ids, &self.expired);
        Ok(ids)
    }

    fn rank_neighbours(
        &mut self,
        query: &Query<'_>,
        knn: Knn,
        statistics: &Statistics,
    ) -> Result<Ranking<'a>, Error> {
        let has_filter = !matches!(query.filter, Node::All);
        let filtered = has_filter.then(|| self.filtered(query)).transpose()?;
        let count = knn.neighbours.min(HITS_MAX + 1);
        let mut nearest = self.nearest(&query.probes[knn.probe], count, filtered.as_deref())?;
        check_hits(nearest.len())?;
        self.spend(nearest.len() * HIT_STEPS)?;
        nearest.sort_unstable_by_key(|it| it.id);
        let ids: Vec<Id> = nearest.iter().map(|it| it.id).collect();
        let scores = self.scores(query, statistics, &ids)?;
        let mut hits = Vec::with_capacity(ids.len());
        for (Neighbour { id, distance }, score) in nearest.into_iter().zip(scores) {
            hits.push(Hit { distance, ..self.hit(query, id, score)? });
        }
        Ok(Ranking { total: hits.len() as u64, neighbours: Some(knn.neighbours), hits })
    }

    /// Those of some matches that may reach the page, with their scores.
    fn shortlist(
        &mut self,
        query: &Query<'_>,
        statistics: &Statistics,
        ids: &[Id],
    ) -> Result<Vec<(Id, f64)>, Error> {
        let end = query.request.end();
        let column = match query.sort_by {
            None => {
                let scores = self.scores(query, statistics, ids)?;
                let best = self.first(ids, end, |at| !ordered(scores[at]), |_| true)?;
                return Ok(best.into_iter().map(|at| (ids[at], scores[at])).collect());
            }
            Some(SortBy::Field(field)) => self.index.columns.of(field),
            Some(SortBy::Distance(_)) => None,
        };
        let ids = match column {
            Some(cells) => {
                let flip = if query.request.is_descending { u128::MAX } else { 0 };
                let grade = |at: usize| cells.at(ids[at]).order().map_or(u128::MAX, |it| it ^ flip);
                let best = self.first(ids, end, grade, |at| !cells.at(ids[at]).is_cut())?;
                Cow::Owned(best.into_iter().map(|at| ids[at]).collect())
            }
            None => Cow::Borrowed(ids),
        };
        Ok(ids.iter().copied().zip(self.scores(query, statistics, &ids)?).collect())
    }

    /// The places of those documents that may be among the first `count` by their grades, in order.
    /// Keys decide among those with one grade, if that `is_final`.
    fn first<G: Ord + Copy>(
        &mut self,
        ids: &[Id],
        count: usize,
        grade: impl Fn(usize) -> G,
        is_final: impl Fn(usize) -> bool,
    ) -> Result<Vec<usize>, Error> {
        if ids.len() <= count {
            return Ok((0..ids.len()).collect());
        }
        self.spend(ids.len() * PASS_STEPS)?;
        let mut best: BinaryHeap<G> = (0..count).map(&grade).collect();
        let mut last = *best.peek().expect("a page without hits has no matches");
        let mut places: Vec<usize> = (0..count).collect();
        for at in count..ids.len() {
            let own = grade(at);
            if own <= last {
                places.push(at);
            }
            if own < last {
                self.spend(VISIT_STEPS)?;
                *best.peek_mut().expect("it keeps its size") = own;
                last = *best.peek().expect("it keeps its size");
            }
        }
        let mut ties = Vec::new();
        places.retain(|at| {
            let order = grade(*at).cmp(&last);
            if order == Ordering::Equal {
                ties.push(*at);
            }
            order == Ordering::Less
        });
        if is_final(ties[0]) {
            self.keep_first_keys(ids, &mut ties, count - places.len())?;
        }
        places.append(&mut ties);
        places.sort_unstable();
        Ok(places)
    }

    /// Keeps those `count` places whose documents have the first keys, if a walk over the names in
    /// order meets them soon.
    fn keep_first_keys(
        &mut self,
        ids: &[Id],
        places: &mut Vec<usize>,
        count: usize,
    ) -> Result<(), Error> {
        let documents = self.index.counts.documents as usize;
        let max = documents.min(places.len() * NAMES_A_MATCH);
        let likely = count.saturating_mul(documents) / places.len();
        if likely >= max {
            return Ok(());
        }
        let own: Vec<Id> = places.iter().map(|at| ids[*at]).collect();
        let among = Places::new(&own, likely);
        let mut found = Vec::with_capacity(count);
        // The records of names come before all others.
        for record in self.index.records.walk(0..max) {
            self.spend(PASS_STEPS)?;
            found.extend(among.of(record::id_at_end(record)).map(|at| places[at]));
            if found.len() == count {
                *places = found;
                break;
            }
        }
        Ok(())
    }

    /// The score of each of some documents, which are in order.
    pub(super) fn scores(
        &mut self,
        query: &Query<'_>,
        statistics: &Statistics,
        ids: &[Id],
    ) -> Result<Vec<f64>, Error> {
        let index = self.index;
        let mut scores = vec![0.0; ids.len()];
        let phrases = query.scored();
        if phrases.is_empty() || ids.is_empty() {
            return Ok(scores);
        }
        self.spend(ids.len() * PASS_STEPS)?;
        let postings = statistics.matches.iter().map(|count| *count as usize);
        let places =
            Places::new(ids, postings.fold(0, usize::saturating_add).min(ids.len() * VISIT_STEPS));
        // How often each document has the present phrase, times the weights of the fields.
        let mut frequencies = vec![0.0; ids.len()];
        let mut found = Vec::new();
        for (number, scored) in phrases.into_iter().enumerate() {
            for &field in scored.phrase.fields.iter() {
                let weight = index.definition.field(field).weight().expect("it is a text field");
                for it in self.occurrences(field, scored.phrase, Some(ids))?.iter() {
                    if let Some(at) = places.of(it.id) {
                        frequencies[at] += weight * f64::from(it.count);
                        found.push(at as u32);
                    }
                }
            }
            self.spend(found.len() * PASS_STEPS)?;
            let factor = index.definition.score * scored.weight * statistics.rarity(number);
            for at in found.drain(..).map(|at| at as usize) {
                // A repeat finds nothing left, and adds 0.
                let frequency = core::mem::take(&mut frequencies[at]);
                scores[at] +=
                    factor * statistics.relevance(frequency, index.columns.length(ids[at]));
            }
        }
        Ok(scores)
    }

    fn hit(&mut self, query: &Query<'_>, id: Id, score: f64) -> Result<Hit<'a>, Error> {
        let entry = self.index.entry(id);
        let sort_value = self.sort_value(query, id)?;
        let version = entry.document.version();
        Ok(Hit { key: &entry.key, version, score, distance: 0.0, sort_value })
    }

    fn sort_value(&mut self, query: &Query<'_>, id: Id) -> Result<Option<Cow<'a, [u8]>>, Error> {
        let index = self.index;
        let entry = index.entry(id);
        let field = match query.sort_by {
            None => return Ok(None),
            Some(SortBy::Distance(probe)) => {
                let distance = self.distance(&query.probes[probe], id)?;
                return Ok(distance.map(|it| ordered(it).to_be_bytes().to_vec().into()));
            }
            Some(SortBy::Field(field)) => field,
        };
        if index.columns.of(field).is_some() {
            return Ok(self.first_kept(field, id)?.map(Cow::Borrowed));
        }
        let defined = index.definition.field(field);
        self.spend(HIT_STEPS)?;
        let values = values_of(defined, &entry.document, self.steps)?;
        Ok(values.and_then(|values| sort_text(defined, &values)))
    }
}
