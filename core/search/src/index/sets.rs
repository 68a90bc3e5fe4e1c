//! Sets of documents, as sorted lists without repeats.

use alloc::vec;
use alloc::vec::Vec;

use crate::index::Id;

/// A list is sorted by way of bits if it has one of this many numbers.
const SPARSEST: usize = 256;
/// A search in a list takes as long as filling this many places of a table.
const PLACES_A_SEARCH: usize = 16;

/// Finds the places of documents in a set.
#[derive(Debug)]
pub(super) struct Places<'a> {
    ids: &'a [Id],
    /// By document: its place plus 1, or else 0. It is empty if it would not pay.
    table: Vec<u32>,
}

impl<'a> Places<'a> {
    /// Prepares for about this many `searches`, and takes no longer than those.
    pub(super) fn new(ids: &'a [Id], searches: usize) -> Self {
        let end = ids.last().map_or(0, |last| *last as usize + 1);
        let mut table = Vec::new();
        if ids.len() + end / PLACES_A_SEARCH < searches.saturating_mul(PLACES_A_SEARCH) / 2 {
            table = vec![0; end];
            for (id, place) in ids.iter().zip(1..) {
                table[*id as usize] = place;
            }
        }
        Self { ids, table }
    }

    #[inline]
    pub(super) fn of(&self, id: Id) -> Option<usize> {
        if self.table.is_empty() {
            return self.ids.binary_search(&id).ok();
        }
        (*self.table.get(id as usize)? as usize).checked_sub(1)
    }
}

/// Makes any list a set.
pub(super) fn normalize(ids: &mut Vec<Id>) {
    if ids.is_sorted_by(|one, next| one < next) {
        return;
    }
    let Some(words) = bits_of(ids) else {
        ids.sort_unstable();
        return ids.dedup();
    };
    ids.clear();
    for (mut word, first) in words.into_iter().zip((0..).step_by(64)) {
        ids.extend((0..word.count_ones()).map(|_| {
            let bit = word.trailing_zeros();
            word &= word - 1;
            first + bit
        }));
    }
}

/// The number of different documents in a list.
pub(super) fn count(mut ids: Vec<Id>) -> usize {
    if let Some(words) = bits_of(&ids) {
        return words.into_iter().map(|word| word.count_ones() as usize).sum();
    }
    normalize(&mut ids);
    ids.len()
}

/// Keeps the documents of a list that a set has.
pub(super) fn intersect(ids: &mut Vec<Id>, other: &[Id]) {
    let places = Places::new(other, ids.len());
    retain(ids, |id| places.of(id).is_some());
}

/// Keeps the documents of a list that a set lacks.
pub(super) fn subtract(ids: &mut Vec<Id>, other: &[Id]) {
    if !other.is_empty() {
        let places = Places::new(other, ids.len());
        retain(ids, |id| places.of(id).is_none());
    }
}

/// A bit for each document of a list, unless it has too few for that to pay.
fn bits_of(ids: &[Id]) -> Option<Vec<u64>> {
    // This is less than twice the largest, and quicker to find.
    let end = ids.iter().fold(0, |all, id| all | id) as usize + 1;
    (ids.len() * SPARSEST >= end).then(|| {
        let mut words = vec![0_u64; end.div_ceil(64)];
        for id in ids {
            words[*id as usize / 64] |= 1 << (id % 64);
        }
        words
    })
}

/// Unlike [`Vec::retain`], it has no branch that the processor would have to guess.
fn retain(ids: &mut Vec<Id>, stays: impl Fn(Id) -> bool) {
    let mut len = 0;
    for at in 0..ids.len() {
        let id = ids[at];
        ids[len] = id;
        len += usize::from(stays(id));
    }
    ids.truncate(len);
}
