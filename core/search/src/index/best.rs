//! Finds the hits of one index that may reach a page.

use alloc::borrow::Cow;
use alloc::vec;
use alloc::vec::Vec;

use crate::analysis::{sort_text, values_of};
use crate::error::Error;
use crate::field::Kind;
use crate::index::matching::Within;
use crate::index::{Document, Id, Reader, Records, VISIT_STEPS, ordered, record, sets};
use crate::limits::HITS_MAX;
use crate::query::{Knn, Node, Probe, Query, SortBy};
use crate::ranking::{Hit, Ranking, Statistics, check_hits, keep_first, order_of};

/// The steps for ranking a document, whose entry is rarely in a cache.
const HIT_STEPS: usize = 4 * VISIT_STEPS;
/// A list of the best grows by at least this many between two selections.
const SPARE: usize = 32;

#[derive(Clone, Copy, Debug)]
struct Neighbour {
    id: Id,
    distance: f64,
}

impl<'a, R: Records, D: Document> Reader<'a, R, D> {
    /// The statistics of this index for a query.
    pub fn statistics(&mut self, query: &Query<'_>) -> Result<Statistics, Error> {
        let mut matches = Vec::new();
        for scored in query.scored() {
            let found = self.frequencies(scored.phrase, None)?;
            matches.push(found.iter().filter(|it| self.sees(it.id)).count() as u64);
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

        self.spend(ids.len() * HIT_STEPS)?;
        let scores = self.scores(query, statistics, &ids)?;
        let order = order_of(query.request, false);
        let mut hits = Vec::new();
        for (id, score) in ids.into_iter().zip(scores) {
            hits.push(self.hit(query, id, score)?);
            if hits.len() / 2 > end.max(SPARE) {
                keep_first(&mut hits, end, order);
            }
        }
        keep_first(&mut hits, end, order);
        Ok(Ranking { total, neighbours: None, hits })
    }

    /// The distance of a document from a probe, if it lies within the radius.
    pub(super) fn distance(&mut self, probe: &Probe, id: Id) -> Result<Option<f64>, Error> {
        let mut found = None;
        self.each_distance(probe, Some(&[id]), |_, distance| found = Some(distance))?;
        Ok(found.filter(|distance| *distance <= probe.radius))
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

    /// The `count` nearest documents, in any order.
    fn nearest(
        &mut self,
        probe: &Probe,
        count: usize,
        within: Within<'_>,
    ) -> Result<Vec<Neighbour>, Error> {
        let index = self.index;
        let order = |one: &Neighbour, other: &Neighbour| {
            let by_key = || index.entry(one.id).key.cmp(&index.entry(other.id).key);
            one.distance.total_cmp(&other.distance).then_with(by_key)
        };
        let expired = core::mem::take(&mut self.expired);
        let mut nearest = Vec::new();
        // At least `count` documents are this near already.
        let mut bound = f64::INFINITY;
        let outcome = self.each_distance(probe, within, |id, distance| {
            if distance > bound || expired.binary_search(&id).is_ok() {
                return;
            }
            nearest.push(Neighbour { id, distance });
            if nearest.len() / 2 > count.max(SPARE) {
                keep_first(&mut nearest, count, order);
                bound = nearest.iter().map(|it| it.distance).fold(f64::NEG_INFINITY, f64::max);
            }
        });
        self.expired = expired;
        keep_first(&mut nearest, count, order);
        outcome.map(|()| nearest)
    }

    /// The score of each of some documents, which are in order.
    pub(super) fn scores(
        &mut self,
        query: &Query<'_>,
        statistics: &Statistics,
        ids: &[Id],
    ) -> Result<Vec<f64>, Error> {
        let mut scores = vec![0.0; ids.len()];
        for (number, scored) in query.scored().into_iter().enumerate() {
            let factor = self.index.definition.score * scored.weight * statistics.rarity(number);
            for found in self.frequencies(scored.phrase, Some(ids))? {
                if let Ok(at) = ids.binary_search(&found.id) {
                    let length = self.index.entry(found.id).length;
                    scores[at] += factor * statistics.relevance(found.weighted, length);
                }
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
        let defined = index.definition.field(field);
        if defined.flags.sortable || matches!(defined.kind, Kind::Numeric) {
            self.spend(entry.kept_bytes() / 8)?;
            return Ok(entry.kept(field).next().map(Cow::Borrowed));
        }
        self.spend(HIT_STEPS)?;
        let values = values_of(defined, &entry.document, self.steps)?;
        Ok(values.and_then(|values| sort_text(defined, &values)))
    }
}
