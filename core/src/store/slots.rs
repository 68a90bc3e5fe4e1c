//! A small hash table that is sorted by hash.
//!
//! Linear probing in which no entry precedes one with a smaller hash. The top 40 bits of a cell are
//! those of the hash. The low 24 bits are the offset of the record plus one; 0 is an empty cell.
//!
//! So iteration is in hash order, and a split cuts the table in two halves. Growing needs no key,
//! and the number of buckets need not be a power of two. (Amble and Knuth, "Ordered hash tables",
//! 1974, with the order reversed so that the whole table is sorted.)

use alloc::vec;
use alloc::vec::Vec;

use prefetch_index::prefetch_index;

use crate::store::Pass;

/// Bits of a cell that hold the offset of the record.
const OFFSET_BITS: u32 = 24;
const OFFSET_MASK: u64 = (1 << OFFSET_BITS) - 1;

/// A search halves the rest of a longer run. Such runs arise while keys arrive in the order of
/// their hashes, from a snapshot or from another replica.
const MAX_PROBES: usize = 32;

/// Offsets must be below this limit.
pub(super) const OFFSET_LIMIT: usize = OFFSET_MASK as usize;

/// The part of a hash that cells store: its top 40 bits.
pub(super) const fn prefix(hash: u64) -> u64 {
    hash & !OFFSET_MASK
}

/// The same part as a number of 40 bits.
pub(super) const fn prefix_number(hash: u64) -> u64 {
    hash >> OFFSET_BITS
}

/// The smallest hash with this prefix.
pub(super) const fn from_prefix_number(number: u64) -> u64 {
    number << OFFSET_BITS
}

/// One occupied cell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Slot {
    /// The index of the cell.
    pub(super) index: usize,
    /// The prefix of the hash.
    pub(super) hash: u64,
    /// The offset of the record.
    pub(super) offset: usize,
}

/// The sorted hash table of one segment.
#[derive(Clone, Debug)]
pub(super) struct Slots {
    /// The home cells of all buckets, then as many more as the last run needs.
    cells: Vec<u64>,
    buckets: usize,
    len: usize,
    /// The number of top bits of the hash that all entries share.
    depth: u8,
}

impl Slots {
    pub(super) fn new(depth: u8) -> Self {
        Self { cells: Vec::new(), buckets: 0, len: 0, depth }
    }

    /// A table for `len` entries, to be filled with [`Slots::push`].
    pub(super) fn with_capacity(depth: u8, len: usize) -> Self {
        let buckets = buckets_for(len);
        Self { cells: vec![0; buckets], buckets, len: 0, depth }
    }

    /// Makes room for `len` entries in all.
    pub(super) fn reserve(&mut self, len: usize) {
        if len * 8 > self.buckets * 7 {
            self.rebuild(buckets_for(len));
        }
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn memory(&self) -> usize {
        self.cells.capacity() * size_of::<u64>()
    }

    /// Finds the entry with this hash for whose offset `matches` returns true.
    #[inline(always)]
    pub(super) fn find(&self, hash: u64, mut matches: impl FnMut(usize) -> bool) -> Option<Slot> {
        let wanted = prefix(hash);
        let mut index = self.place_of(wanted);
        while let Some(&cell) = self.cells.get(index).filter(|cell| prefix(**cell) == wanted) {
            if cell != 0 && matches(offset(cell)) {
                return Some(Slot { index, hash: wanted, offset: offset(cell) });
            }
            index += 1;
        }
        None
    }

    /// Begins to load the first cell that [`Slots::find`] reads.
    #[inline]
    pub(super) fn prefetch(&self, hash: u64) {
        prefetch_index(&self.cells, self.home(prefix(hash)));
    }

    /// The first cell from the home of a prefix on that has no smaller one.
    #[inline(always)]
    fn place_of(&self, wanted: u64) -> usize {
        // An empty cell wraps around, and so counts as the largest.
        let is_before = |cell: &u64| cell.wrapping_sub(1) < wanted;
        let mut index = self.home(wanted);
        let far = index + MAX_PROBES;
        while self.cells.get(index).is_some_and(is_before) {
            index += 1;
            if index == far {
                core::hint::cold_path();
                return index + self.cells[index..].partition_point(is_before);
            }
        }
        index
    }

    /// Adds an entry, which must not exist yet.
    pub(super) fn insert(&mut self, hash: u64, offset: usize) {
        assert!(offset < OFFSET_LIMIT, "the offset does not fit into a cell");
        self.reserve(self.len + 1);
        let mut carried = prefix(hash) | (offset as u64 + 1);
        let mut index = self.place_of(prefix(hash));
        while self.cells.get(index).is_some_and(|&cell| cell != 0 && prefix(cell) <= prefix(hash)) {
            index += 1;
        }
        // The rest of the run moves up by one cell, beyond the last bucket if necessary.
        while carried != 0 {
            match self.cells.get_mut(index) {
                Some(cell) => core::mem::swap(cell, &mut carried),
                None => self.extend(core::mem::take(&mut carried)),
            }
            index += 1;
        }
        self.len += 1;
    }

    /// Appends an entry with the largest hash so far.
    pub(super) fn push(&mut self, hash: u64, offset: usize, last: &mut Option<usize>) {
        assert!(offset < OFFSET_LIMIT, "the offset does not fit into a cell");
        let cell = prefix(hash) | (offset as u64 + 1);
        let index = self.home(prefix(hash)).max(last.map_or(0, |last| last + 1));
        match self.cells.get_mut(index) {
            Some(place) => *place = cell,
            None => self.extend(cell),
        }
        assert_eq!(self.cells[index], cell, "entries must be pushed in order");
        *last = Some(index);
        self.len += 1;
    }

    /// Removes an entry and closes the gap, so that no search ends too early.
    pub(super) fn remove(&mut self, mut index: usize) {
        assert!(self.cells[index] != 0, "the cell holds an entry");
        while let Some(&next) = self.cells.get(index + 1) {
            if next == 0 || self.home(prefix(next)) == index + 1 {
                break;
            }
            self.cells[index] = next;
            index += 1;
        }
        self.cells[index] = 0;
        while self.cells.len() > self.buckets && self.cells.last() == Some(&0) {
            self.cells.pop();
        }
        self.len -= 1;
        if self.len * 4 < self.buckets && self.buckets > MIN_BUCKETS * 2 {
            self.rebuild(buckets_for(self.len * 2));
        }
    }

    /// Changes the offset of an entry.
    pub(super) fn set_offset(&mut self, index: usize, offset: usize) {
        assert!(offset < OFFSET_LIMIT, "the offset does not fit into a cell");
        self.cells[index] = prefix(self.cells[index]) | (offset as u64 + 1);
    }

    /// The offset in a cell.
    pub(super) fn offset_at(&self, index: usize) -> usize {
        offset(self.cells[index])
    }

    /// Replaces every offset, in hash order, by the result of `moved`.
    pub(super) fn map_offsets(&mut self, mut moved: impl FnMut(usize) -> usize) {
        for cell in self.cells.iter_mut().filter(|cell| **cell != 0) {
            *cell = prefix(*cell) | (moved(offset(*cell)) as u64 + 1);
        }
    }

    /// The entries from the prefix of `hash` on, in order.
    pub(super) fn starting_at(&self, hash: u64) -> impl Iterator<Item = Slot> + use<'_> {
        let start = self.home(prefix(hash)).min(self.cells.len());
        self.occupied_from(start).skip_while(move |slot| slot.hash < prefix(hash))
    }

    /// All entries in order.
    pub(super) fn iter(&self) -> impl Iterator<Item = Slot> + use<'_> {
        self.occupied_from(0)
    }

    pub(super) fn defragment(&mut self, pass: &mut Pass) {
        pass.move_vec(&mut self.cells);
    }

    /// Panics if an invariant is violated.
    pub(super) fn check(&self) {
        assert_eq!(self.iter().count(), self.len, "the number of entries is wrong");
        assert!(self.cells.len() >= self.buckets, "a bucket has no cell");
        let mut last: Option<Slot> = None;
        for slot in self.iter() {
            let home = self.home(slot.hash);
            assert!(home <= slot.index, "an entry precedes its bucket");
            assert!(
                self.cells[home..slot.index].iter().all(|&cell| cell != 0),
                "there is a gap in a run"
            );
            assert!(last.is_none_or(|last| last.hash <= slot.hash), "entries are out of order");
            last = Some(slot);
        }
    }

    /// Adds a cell at the end without doubling the capacity, as `Vec` would.
    fn extend(&mut self, cell: u64) {
        if self.cells.len() == self.cells.capacity() {
            self.cells.reserve_exact(MIN_BUCKETS);
        }
        self.cells.push(cell);
    }

    fn occupied_from(&self, start: usize) -> impl Iterator<Item = Slot> + use<'_> {
        let cells = self.cells[start..].iter().enumerate();
        cells.filter(|&(_, &cell)| cell != 0).map(move |(step, &cell)| Slot {
            index: start + step,
            hash: prefix(cell),
            offset: offset(cell),
        })
    }

    /// The bucket of a hash. It grows with the hash, which keeps the cells sorted.
    fn home(&self, hash: u64) -> usize {
        ((((hash << self.depth) >> 32) * self.buckets as u64) >> 32) as usize
    }

    fn rebuild(&mut self, buckets: usize) {
        let mut rebuilt = Self { cells: vec![0; buckets], buckets, len: 0, depth: self.depth };
        let mut next = 0;
        // An empty cell is copied to the next free one, which saves a branch that cannot be
        // predicted.
        for &cell in &self.cells {
            let index = rebuilt.home(prefix(cell)).max(next);
            match rebuilt.cells.get_mut(index) {
                Some(place) => *place = cell,
                None if cell != 0 => rebuilt.extend(cell),
                None => {}
            }
            next = index + usize::from(cell != 0);
        }
        *self = Self { len: self.len, ..rebuilt };
    }
}

/// The least number of buckets.
const MIN_BUCKETS: usize = 8;

/// The number of buckets for `len` entries. The load factor of a growing table is between 7/9 and
/// 7/8.
fn buckets_for(len: usize) -> usize {
    (len * 9 / 7 + 1).max(MIN_BUCKETS)
}

fn offset(cell: u64) -> usize {
    (cell & OFFSET_MASK) as usize - 1
}
