//! Lets the processor load the places of several keys at once. In a large table, each lookup waits
//! twice for memory: for its cell, and for its record. Nothing here changes a result.

use crate::ids::Key;
use crate::store::Store;
use crate::store::segment::Segment;

/// The number of keys that are loaded together. A processor waits for about as many cache lines.
pub(crate) const TOGETHER: usize = 16;

/// A table with fewer segments stays in the caches.
const MIN_SEGMENTS: usize = 4;

/// A key whose cell is being loaded.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Prefetch<'a> {
    segment: &'a Segment,
    hash: u64,
}

impl Store {
    /// Begins to load the cell of a key. `None` if its table is too small to gain from that.
    #[inline(always)]
    pub(crate) fn prefetch(&self, key: Key<'_>) -> Option<Prefetch<'_>> {
        let table = self.table(key.keyspace)?;
        if table.directory.segments.len() < MIN_SEGMENTS {
            return None;
        }
        let hash = table.hasher.hash_key(key.name);
        let segment = table.directory.segment(hash)?;
        segment.slots().prefetch(hash);
        Some(Prefetch { segment, hash })
    }
}

impl Prefetch<'_> {
    /// Calls `next` up to [`TOGETHER`] times, and then begins to load the records of these keys.
    #[inline]
    pub(crate) fn records(mut next: impl FnMut() -> Option<Self>) {
        let mut begun = [None; TOGETHER];
        for place in &mut begun {
            let Some(key) = next() else { break };
            *place = Some(key);
        }
        for Self { segment, hash } in begun.into_iter().flatten() {
            segment.prefetch_record(hash);
        }
    }
}
