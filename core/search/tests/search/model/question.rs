//! Random queries, and their replies by a scan of all documents.

use std::cmp::Ordering;

use driftless_json::Steps;
use driftless_search::Error;

use crate::Dice;
use crate::model::Items;
use crate::model::filter::Filter;
use crate::model::item::{Item, SCORE, small};
use crate::store::{Found, Index, Page, floats, search_all, words};

#[derive(Debug)]
pub(super) struct Question {
    filter: Filter,
    neighbours: Option<usize>,
    probe: [i16; 2],
    sort_by: Option<&'static str>,
    is_descending: bool,
    has_scores: bool,
    offset: usize,
    limit: usize,
}

impl Question {
    pub(super) fn new(dice: &mut Dice) -> Self {
        Self {
            filter: Filter::new(dice, 3),
            neighbours: dice.one_in(4).then(|| dice.pick(&[0, 1, 5, 40, 999])),
            probe: [small(dice), small(dice)],
            sort_by: dice.one_in(2).then(|| dice.pick(&["n", "title", "body"])),
            is_descending: dice.one_in(2),
            has_scores: dice.one_in(2),
            offset: dice.pick(&[0, 0, 0, 3, 50]),
            limit: dice.pick(&[0, 1, 10, 10, 999]),
        }
    }

    pub(super) fn ask(&self, indexes: &[&Index], steps: &mut Steps) -> Result<Page, Error> {
        let filter = self.filter.text();
        let knn = self.neighbours.map(|count| format!("=>[KNN {count} @v $probe]"));
        let needs_dialect = knn.is_some() || filter.contains("@v") || filter.contains("ismissing");
        let dialect = if needs_dialect || self.is_descending { 2 } else { 1 };
        let text = filter + &knn.unwrap_or_default();
        let direction = if self.is_descending { "DESC" } else { "ASC" };
        let order = self.sort_by.map_or_default(|it| format!("SORTBY {it} {direction}"));
        let scores = if self.has_scores { "WITHSCORES" } else { "" };
        let Self { offset, limit, .. } = self;
        let options =
            format!("{order} {scores} LIMIT {offset} {limit} RETURN 1 t DIALECT {dialect}");
        let probe = floats(&self.probe.map(f32::from));
        let head = [text.as_bytes(), b"PARAMS", b"4", b"origin", &[0; 8], b"probe", &probe];
        search_all(indexes, &[&head[..], &words(&options)].concat(), steps)
    }

    pub(super) fn scan(&self, items: &Items) -> Page {
        let visible: Vec<&Item> = items.values().filter(|item| item.is_visible()).collect();
        let is_hit = |item: &Item| item.is_visible() && self.filter.matches(item);
        let mut hits: Vec<_> = items.iter().filter(|(_, item)| is_hit(item)).collect();
        if let Some(count) = self.neighbours {
            hits.retain(|(_, item)| item.vector.is_some());
            hits.sort_by_key(|(_, item)| item.distance(self.probe));
            hits.truncate(count);
        }
        let scores = self.scores(&visible, &hits.iter().map(|(_, item)| *item).collect::<Vec<_>>());
        let found = hits.into_iter().zip(scores).map(|((key, item), score)| {
            let distance = self.neighbours.and(item.distance(self.probe)).unwrap_or(0);
            Found {
                key: key.clone(),
                version: item.version,
                score: score.to_bits(),
                distance: f64::from(distance).to_bits(),
                contents: item.returned_tags().into_iter().collect(),
            }
        });
        let mut found: Vec<Found> = found.collect();
        found.sort_by(|one, other| self.order(one, other, items).then(one.key.cmp(&other.key)));
        let total = found.len() as u64;
        Page { total, hits: found.into_iter().skip(self.offset).take(self.limit).collect() }
    }

    /// BM25.
    fn scores(&self, all: &[&Item], hits: &[&Item]) -> Vec<f64> {
        let mut scores = vec![0.0; hits.len()];
        if !self.has_scores && (self.sort_by.is_some() || self.neighbours.is_some()) {
            return scores;
        }
        let documents = f64::from(all.len() as u32);
        let mean = f64::from(all.iter().map(|item| item.length()).sum::<u32>().max(1)) / documents;
        for (text, weight) in self.filter.scored(1.0) {
            let with = f64::from(all.iter().filter(|item| text.matches(item)).count() as u32);
            let rarity = libm::log(1.0 + (documents - with + 0.5) / (with + 0.5));
            for (score, item) in scores.iter_mut().zip(hits) {
                let frequency = text.frequency(item);
                let damping = 1.2 * (0.25 + 0.75 * f64::from(item.length()) / mean);
                *score += SCORE * weight * rarity * (frequency * 2.2 / (frequency + damping));
            }
        }
        scores
    }

    /// No score or distance is negative, so their bits sort as they do.
    fn order(&self, one: &Found, other: &Found, items: &Items) -> Ordering {
        let Some(field) = self.sort_by else {
            let by_score = other.score.cmp(&one.score);
            return self.neighbours.map_or(by_score, |_| one.distance.cmp(&other.distance));
        };
        let value = |hit: &Found| match (field, &items[&hit.key]) {
            ("n", item) => item.numbers.first().map(|it| (it + 500).to_string()),
            (_, item) => item.texts[usize::from(field == "body")].first().map(|it| it.join(" ")),
        };
        match (value(one), value(other)) {
            (Some(one), Some(other)) if self.is_descending => other.cmp(&one),
            (Some(one), Some(other)) => one.cmp(&other),
            (one, other) => other.is_some().cmp(&one.is_some()),
        }
    }
}
