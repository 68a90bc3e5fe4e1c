//! How the arena of a segment grows, and loses its waste.

use alloc::vec::Vec;

use crate::store::Pass;
use crate::store::record::Header;
use crate::store::segment::Segment;

/// The least number of bytes that an arena grows by.
const MIN_GROWTH: usize = 256;
/// An arena has this many sizes between a power of two and the next one. Each byte is copied about
/// as many times while a segment fills. Allocators have the same sizes, and would leave the rest of
/// a larger one unused.
const SIZES: usize = 8;
/// Arenas up to this size are neither compacted nor freed when empty. Else keys that come and go
/// would allocate every time.
pub(super) const KEPT_WHEN_EMPTY: usize = 4096;
/// Eviction leaves at most this part of an arena as waste.
const TRIMMED_PART: usize = 16;

impl Segment {
    /// Makes room for `len` entries in all, whose records have about this many bytes.
    pub(in crate::store) fn expect(&mut self, len: usize, bytes: usize) {
        self.slots.reserve(len);
        self.arena.reserve_exact(arena_size(bytes).saturating_sub(self.arena.len()));
    }

    /// Compacts the arena if more than a little of it is waste.
    pub(in crate::store) fn trim(&mut self) {
        if self.wasted * TRIMMED_PART > self.arena.len() && self.wasted > KEPT_WHEN_EMPTY {
            self.compact(0);
        }
    }

    /// Moves the cells and the arena, without its waste.
    pub(in crate::store) fn defragment(&mut self, pass: &mut Pass) {
        self.slots.defragment(pass);
        if self.wasted == 0 {
            pass.move_vec(&mut self.arena);
        } else if pass.affords(self.live_bytes()) {
            self.compact(0);
        }
    }

    /// Makes room for `need` more bytes: compacts the arena if there is much waste, else grows it.
    pub(super) fn reserve(&mut self, need: usize) {
        if self.arena.capacity() - self.arena.len() >= need {
            return;
        }
        if self.wasted * 4 > self.arena.len() && self.wasted >= need {
            return self.compact(need);
        }
        let len = self.arena.len();
        self.arena.reserve_exact(arena_size(len + need) - len);
    }

    /// Copies the live records, in hash order, into a new arena with room for `need` more bytes.
    pub(super) fn compact(&mut self, need: usize) {
        let live = self.live_bytes();
        let old = core::mem::take(&mut self.arena);
        let mut arena = Vec::with_capacity(arena_size(live + need));
        self.slots.map_offsets(|offset| {
            let header = Header::read(&old[offset..]);
            let moved = arena.len();
            arena.extend_from_slice(&old[offset..offset + header.size()]);
            moved
        });
        assert_eq!(arena.len(), live, "compaction copies exactly the live records");
        self.arena = arena;
        self.wasted = 0;
    }
}

/// The size of an arena that has room for `need` bytes.
pub(super) fn arena_size(need: usize) -> usize {
    need.next_multiple_of((need.next_power_of_two() / 2 / SIZES).max(MIN_GROWTH))
}
