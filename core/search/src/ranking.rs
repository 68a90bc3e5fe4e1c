//! The order of hits, within one index and across several.

use alloc::borrow::Cow;
use alloc::vec::Vec;
use core::cmp::Ordering;

use crate::error::{Error, invalid};
use crate::limits::HITS_MAX;
use crate::request::Request;

/// The constants of BM25: how soon repeats of a word stop counting, and how much length matters.
const SATURATION: f64 = 1.2;
const LENGTH_EFFECT: f64 = 0.75;

/// A document that matches a query.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Hit<'a> {
    /// The name of its key.
    pub key: &'a [u8],
    /// See [`crate::Document::version`].
    pub version: u64,
    /// Its score by BM25; 0 if the query has no words, or no use for scores.
    pub score: f64,
    /// Its distance from the vector of KNN.
    pub distance: f64,
    /// Its value for SORTBY. Values sort as their bytes do.
    pub sort_value: Option<Cow<'a, [u8]>>,
}

/// The hits that may reach a page.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Ranking<'a> {
    /// The number of all hits.
    pub total: u64,
    /// The number of neighbours that KNN asks for.
    pub neighbours: Option<usize>,
    /// In any order, until [`Ranking::cut_page`].
    pub hits: Vec<Hit<'a>>,
}

impl Ranking<'_> {
    /// Adds the ranking of other documents.
    pub fn add(&mut self, mut other: Self) {
        self.total += other.total;
        self.neighbours = other.neighbours;
        self.hits.append(&mut other.hits);
    }

    /// Keeps only the page, in its order. KNN chooses its neighbours first.
    pub fn cut_page(&mut self, request: &Request<'_>) -> Result<(), Error> {
        if let Some(neighbours) = self.neighbours {
            keep_first(&mut self.hits, neighbours, by_distance);
            self.total = self.hits.len() as u64;
        }
        check_hits(self.neighbours.unwrap_or(request.end()).min(self.total as usize))?;
        let order = order_of(request, self.neighbours.is_some());
        keep_first(&mut self.hits, request.end(), order);
        self.hits.sort_unstable_by(order);
        self.hits.drain(..request.offset.min(self.hits.len()));
        Ok(())
    }
}

/// What BM25 needs to know of all documents. Its counts are whole numbers, so their sums do not
/// depend on how the documents are divided.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Statistics {
    /// The number of documents.
    pub documents: u64,
    /// The number of their words.
    pub words: u64,
    /// For each word or phrase of the query, the number of documents that have it.
    pub matches: Vec<u64>,
}

impl Statistics {
    /// Adds those of other documents, for the same query.
    pub fn add(&mut self, other: &Self) {
        self.documents += other.documents;
        self.words += other.words;
        self.matches.resize(other.matches.len(), 0);
        for (sum, more) in self.matches.iter_mut().zip(&other.matches) {
            *sum += more;
        }
    }

    /// The inverse document frequency of a phrase. The counts may be a moment older than the hits,
    /// so none of them is trusted to be positive.
    #[expect(clippy::cast_precision_loss, reason = "no count reaches 2^53")]
    pub(crate) fn rarity(&self, phrase: usize) -> f64 {
        let with = self.matches.get(phrase).copied().unwrap_or(0);
        let without = self.documents.saturating_sub(with);
        libm::log(1.0 + (without as f64 + 0.5) / (with as f64 + 0.5))
    }

    /// How much a weighted `frequency` counts in a document of `length` words.
    #[expect(clippy::cast_precision_loss, reason = "no count reaches 2^53")]
    #[inline]
    pub(crate) fn relevance(&self, frequency: f64, length: u32) -> f64 {
        let mean = self.words.max(1) as f64 / self.documents.max(1) as f64;
        let damping = SATURATION * (1.0 - LENGTH_EFFECT + LENGTH_EFFECT * f64::from(length) / mean);
        frequency * (SATURATION + 1.0) / (frequency + damping)
    }
}

/// The order of a page. Hits without a value for SORTBY come last in both directions.
pub(crate) fn order_of(
    request: &Request<'_>,
    is_knn: bool,
) -> impl Fn(&Hit<'_>, &Hit<'_>) -> Ordering + Copy + use<> {
    let is_sorted = request.sort_by.is_some();
    let is_descending = request.is_descending;
    move |one, other| {
        let order = match (&one.sort_value, &other.sort_value) {
            _ if !is_sorted && is_knn => one.distance.total_cmp(&other.distance),
            _ if !is_sorted => other.score.total_cmp(&one.score),
            (Some(one), Some(other)) if is_descending => other.cmp(one),
            (Some(one), Some(other)) => one.cmp(other),
            (one, other) => one.is_none().cmp(&other.is_none()),
        };
        order.then_with(|| one.key.cmp(other.key))
    }
}

fn by_distance(one: &Hit<'_>, other: &Hit<'_>) -> Ordering {
    one.distance.total_cmp(&other.distance).then_with(|| one.key.cmp(other.key))
}

/// Keeps the `count` items that come first, in any order.
pub(crate) fn keep_first<T>(items: &mut Vec<T>, count: usize, order: impl Fn(&T, &T) -> Ordering) {
    if items.len() > count {
        items.select_nth_unstable_by(count, order);
        items.truncate(count);
    }
}

pub(crate) fn check_hits(count: usize) -> Result<(), Error> {
    if count > HITS_MAX {
        return Err(invalid!(
            "A query reaches at most its first {HITS_MAX} hits: narrow it, for example by a range"
        ));
    }
    Ok(())
}
