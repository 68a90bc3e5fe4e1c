//! Finds the vectors near a probe. Their sketches rule most out, and the others are measured.

use alloc::vec::Vec;

use crate::error::Error;
use crate::index::matching::Within;
use crate::index::sieve::{Candidate, Sieve};
use crate::index::vectors::Whole;
use crate::index::{Document, Id, Reader, Records, VISIT_STEPS};
use crate::query::Probe;
use crate::ranking::keep_first;

/// The steps for making the sketch of a probe, for each of its elements.
const TARGET_STEPS: usize = 8;
/// The steps for passing a sketch, beside one for this many of its bytes.
const SKETCH_STEPS: usize = 6;
const SKETCH_BYTES_A_STEP: usize = 24;
/// A distance takes a step for this many bytes of a copied vector.
const COPY_BYTES_A_STEP: usize = 8;
/// The steps for finding a vector in its document, beside one for this many of its stored bytes.
const DOCUMENT_STEPS: usize = 256;
const DOCUMENT_BYTES_A_STEP: usize = 4;

#[derive(Clone, Copy, Debug)]
pub(super) struct Neighbour {
    pub(super) id: Id,
    pub(super) distance: f64,
}

impl<R: Records, D: Document> Reader<'_, R, D> {
    /// The `count` nearest documents, in any order.
    pub(super) fn nearest(
        &mut self,
        probe: &Probe,
        count: usize,
        within: Within<'_>,
    ) -> Result<Vec<Neighbour>, Error> {
        if count == 0 {
            return Ok(Vec::new());
        }
        let index = self.index;
        let order = |one: &Neighbour, other: &Neighbour| {
            let by_key = || index.entry(one.id).key.cmp(&index.entry(other.id).key);
            one.distance.total_cmp(&other.distance).then_with(by_key)
        };
        let mut nearest = Vec::new();
        // At least `count` documents are this near already. The scan has put the likely ones first.
        let mut limit = f64::INFINITY;
        for Candidate { id, bounds } in self.sift(probe, count, within)? {
            if bounds.min > limit {
                continue;
            }
            let Some(distance) = self.distance(probe, id)?.filter(|it| *it <= limit) else {
                continue;
            };
            nearest.push(Neighbour { id, distance });
            if nearest.len().is_multiple_of(count) {
                keep_first(&mut nearest, count, order);
                limit = nearest.iter().map(|it| it.distance).fold(f64::NEG_INFINITY, f64::max);
            }
        }
        keep_first(&mut nearest, count, order);
        Ok(nearest)
    }

    /// The documents within the radius of a probe, in any order.
    pub(super) fn match_radius(
        &mut self,
        probe: &Probe,
        within: Within<'_>,
    ) -> Result<Vec<Id>, Error> {
        let mut ids = Vec::new();
        for Candidate { id, bounds } in self.sift(probe, usize::MAX, within)? {
            if bounds.max <= probe.radius || self.distance(probe, id)?.is_some() {
                ids.push(id);
            }
        }
        Ok(ids)
    }

    /// The distance of a document from a probe, if it lies within the radius.
    pub(super) fn distance(&mut self, probe: &Probe, id: Id) -> Result<Option<f64>, Error> {
        let index = self.index;
        let vectors = index.vectors_of(probe.field);
        let shape = vectors.shape();
        self.spend(VISIT_STEPS)?;
        let vector = match vectors.whole(id) {
            None => return Ok(None),
            Some(Whole::Copied(vector)) => {
                self.spend(vector.len() / COPY_BYTES_A_STEP)?;
                vector
            }
            Some(Whole::InDocument(divisor)) => {
                self.spend(DOCUMENT_STEPS + shape.stored_bytes() / DOCUMENT_BYTES_A_STEP)?;
                let name = &index.definition.field(probe.field).identifier;
                let blob = index.entry(id).document.field(name).expect("it was read before");
                shape.restore(blob, divisor, &mut self.scratch)
            }
        };
        let distance = shape.distance(&probe.vector.bytes, vector);
        Ok((distance <= probe.radius).then_some(distance))
    }

    /// The documents that may be among the `count` nearest within the radius.
    fn sift(
        &mut self,
        probe: &Probe,
        count: usize,
        within: Within<'_>,
    ) -> Result<Vec<Candidate>, Error> {
        let vectors = self.index.vectors_of(probe.field);
        let width = vectors.scanned_bytes();
        let each = SKETCH_STEPS + width / SKETCH_BYTES_A_STEP;
        // Chosen sketches do not follow one another in memory.
        let scan = within.map_or(vectors.len() * each, |ids| ids.len() * (each + VISIT_STEPS));
        self.spend(width * TARGET_STEPS + scan)?;
        let mut sieve = Sieve::new(count, probe.radius, &self.expired);
        vectors.scan(&probe.vector, within, &mut sieve);
        let found = sieve.finish();
        self.spend(found.len() * VISIT_STEPS)?;
        Ok(found)
    }
}
