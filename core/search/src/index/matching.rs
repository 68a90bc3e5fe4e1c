//! Finds the documents that match a filter.
//!
//! An AND begins with its smallest part, and looks for the others only `within` the result so far.
//! So a query that names one user costs that user's documents, whatever else it asks.

use alloc::vec::Vec;
use core::ops::{Range, RangeInclusive};

use crate::error::Error;
use crate::field::FieldId;
use crate::globe::{Circle, Point};
use crate::index::{
    Document, Id, PASS_STEPS, Reader, Records, SEEK_STEPS, VISIT_STEPS, record, sets,
};
use crate::query::{Node, Phrase, Probe};

/// The steps for the distance of two points on the Earth.
const POINT_STEPS: usize = 128;

/// The documents among which to look, in order. `None`: all.
pub(super) type Within<'w> = Option<&'w [Id]>;

impl<R: Records, D: Document> Reader<'_, R, D> {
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
            Node::Phrase(phrase) => ids = self.match_phrase(phrase, within)?,
            Node::Tag(field, term) => ids = self.match_tag(*field, term, within)?,
            Node::Range(field, range) => ids = self.match_range(*field, range, within)?,
            Node::Around(field, circle) => ids = self.match_circle(*field, *circle, within)?,
            Node::Missing(field) => {
                ids = self.ids_at(self.index.ranks_with(&record::missing(*field)))?;
            }
            Node::Near(probe) => ids = self.match_radius(&probes[*probe], within)?,
        }
        within.inspect(|within| sets::intersect(&mut ids, within));
        sets::normalize(&mut ids);
        Ok(ids)
    }

    fn all(&mut self, within: Within<'_>) -> Result<Vec<Id>, Error> {
        let entries = &self.index.entries;
        self.spend(within.map_or(entries.len(), <[Id]>::len) * PASS_STEPS)?;
        if let Some(within) = within {
            return Ok(within.to_vec());
        }
        let mut ids: Vec<Id> = (0..entries.len() as Id).collect();
        if self.index.counts.documents < ids.len() as u64 {
            let mut others = Vec::new();
            for kind in [&[record::FAILED], &record::UNUSED] {
                let ranks = self.ranks_with(kind)?;
                others.append(&mut self.ids_at(ranks)?);
            }
            sets::normalize(&mut others);
            sets::subtract(&mut ids, &others);
        }
        Ok(ids)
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
        let Some(within) = within.filter(|it| it.len() < ranks.len()) else {
            return self.ids_at(ranks);
        };
        self.spend(within.len() * PASS_STEPS)?;
        let index = self.index;
        let cells = index.columns.of(field).expect("numbers are kept");
        let is_inside =
            |bytes: &[u8]| bytes.try_into().is_ok_and(|it| range.contains(&u64::from_be_bytes(it)));
        let mut ids = Vec::new();
        for &id in within {
            let cell = cells.at(id);
            let mut is_match = cell.value().is_some_and(is_inside);
            if cell.has_more() && !is_match {
                let entry = index.entry(id);
                self.spend(4 * VISIT_STEPS + entry.kept_bytes())?;
                is_match = entry.kept(field).any(is_inside);
            }
            ids.extend(is_match.then_some(id));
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

    pub(super) fn ranks_with(&mut self, prefix: &[u8]) -> Result<Range<usize>, Error> {
        self.spend(2 * SEEK_STEPS + prefix.len())?;
        Ok(self.index.ranks_with(prefix))
    }

    fn ids_at(&mut self, ranks: Range<usize>) -> Result<Vec<Id>, Error> {
        self.spend(ranks.len() * PASS_STEPS)?;
        let mut ids = Vec::with_capacity(ranks.len());
        ids.extend(self.index.records.walk(ranks).map(record::id_at_end));
        Ok(ids)
    }
}
