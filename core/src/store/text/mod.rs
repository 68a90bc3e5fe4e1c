//! Strings. A long string consists of blocks that are shared by reference. A snapshot or a copy of
//! the string holds the same blocks. A write copies only the blocks that it changes.

mod block;
mod shared;
mod sparse;

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cmp::Ordering;
use core::ops::Range;

use xxhash_rust::xxh3::xxh3_128;

use crate::store::Pass;
use crate::store::content::Parts;
pub(super) use crate::store::text::block::Block;
use crate::store::text::block::{BLOCK, OVERHEAD, ZEROS};
pub(super) use crate::store::text::sparse::expand_block;

/// The bytes of a string.
#[derive(Clone, Copy, Debug)]
pub enum Text<'a> {
    /// Contiguous bytes. Strings up to 16 KiB always are.
    Whole(&'a [u8]),
    /// Bytes in blocks.
    Blocks(&'a Blocks),
}

impl<'a> Text<'a> {
    /// Strings up to this length are contiguous.
    pub(crate) const MAX_WHOLE: usize = BLOCK;

    /// The number of bytes.
    pub fn len(self) -> usize {
        match self {
            Self::Whole(bytes) => bytes.len(),
            Self::Blocks(blocks) => blocks.len,
        }
    }

    /// Whether the string is empty.
    pub fn is_empty(self) -> bool {
        self.len() == 0
    }

    /// The bytes, if they are contiguous.
    pub fn whole(self) -> Option<&'a [u8]> {
        match self {
            Self::Whole(bytes) => Some(bytes),
            Self::Blocks(_) => None,
        }
    }

    /// The bytes, in contiguous chunks.
    pub fn chunks(self) -> impl Iterator<Item = &'a [u8]> {
        self.range(0, self.len())
    }

    /// The bytes from `start` up to `end`, in contiguous chunks.
    pub fn range(self, start: usize, end: usize) -> impl Iterator<Item = &'a [u8]> {
        let mut start = start;
        let end = end.min(self.len());
        core::iter::from_fn(move || {
            let chunk = (start < end).then(|| self.chunk(start, end))?;
            start += chunk.len();
            Some(chunk)
        })
    }

    /// Like [`Text::range`], with the place of each chunk.
    pub(crate) fn placed(
        self,
        start: usize,
        end: usize,
    ) -> impl Iterator<Item = (usize, &'a [u8])> {
        self.range(start, end).scan(start, |next, chunk| {
            *next += chunk.len();
            Some((*next - chunk.len(), chunk))
        })
    }

    /// The same, without the zeros that take no memory.
    pub(crate) fn runs(self, start: usize, end: usize) -> impl Iterator<Item = (usize, &'a [u8])> {
        self.placed(start, end).filter(|(_, chunk)| chunk.as_ptr() != ZEROS.as_ptr())
    }

    /// The byte at a place; 0 beyond the end.
    pub(crate) fn byte(self, at: usize) -> u8 {
        if at < self.len() { self.chunk(at, at + 1)[0] } else { 0 }
    }

    /// A contiguous copy.
    pub fn to_vec(self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(self.len());
        self.chunks().for_each(|chunk| bytes.extend_from_slice(chunk));
        bytes
    }

    /// The string as blocks. Existing blocks are shared, not copied.
    pub(crate) fn to_blocks(self) -> Blocks {
        match self {
            Self::Whole(bytes) => {
                let mut blocks = Blocks::default();
                blocks.replace(self);
                debug_assert_eq!(blocks.len, bytes.len(), "all bytes were copied");
                blocks
            }
            Self::Blocks(blocks) => blocks.clone(),
        }
    }

    /// The longest contiguous chunk that begins at `start` and does not exceed `end`.
    fn chunk(self, start: usize, end: usize) -> &'a [u8] {
        match self {
            Self::Whole(bytes) => &bytes[start..end],
            Self::Blocks(blocks) => {
                let block = &blocks.list[start / BLOCK];
                let from = start % BLOCK;
                let chunk = block.as_ref().map_or(Err(BLOCK - from), |block| block.chunk(from));
                let chunk = chunk.unwrap_or_else(|zeros| &ZEROS[..zeros]);
                &chunk[..chunk.len().min(end - start)]
            }
        }
    }
}

impl PartialEq for Text<'_> {
    fn eq(&self, other: &Self) -> bool {
        let mut end = 0;
        let is_there = |mut chunk: &[u8]| {
            let start = end;
            end += chunk.len();
            other.range(start, end).all(|part| {
                let (same, rest) = chunk.split_at(part.len());
                chunk = rest;
                same == part
            })
        };
        self.len() == other.len() && self.chunks().all(is_there)
    }
}

impl Eq for Text<'_> {}

/// The order of the bytes.
impl Ord for Text<'_> {
    fn cmp(&self, other: &Self) -> Ordering {
        match (*self, *other) {
            (Self::Whole(one), Self::Whole(other)) => return one.cmp(other),
            (Self::Blocks(one), Self::Blocks(other)) if core::ptr::eq(one, other) => {
                return Ordering::Equal;
            }
            _ => {}
        }
        let mut start = 0;
        let common = self.len().min(other.len());
        while start < common {
            let theirs = other.chunk(start, common);
            let own = self.chunk(start, start + theirs.len());
            match own.cmp(&theirs[..own.len()]) {
                Ordering::Equal => start += own.len(),
                order => return order,
            }
        }
        self.len().cmp(&other.len())
    }
}

impl PartialOrd for Text<'_> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<'a> From<&'a [u8]> for Text<'a> {
    fn from(bytes: &'a [u8]) -> Self {
        Self::Whole(bytes)
    }
}

/// A sequence of blocks. No block is empty, and all but the last are full. The only block of a
/// string is dense.
#[derive(Clone, Debug, Default)]
pub struct Blocks {
    /// `None` is a full block of zeros.
    list: Vec<Option<Arc<Block>>>,
    len: usize,
    /// Whether the string leaves out its zeros in snapshots and records too: see [`sparse`].
    is_sparse: bool,
    /// The sum of [`held_by`] for all blocks.
    held: usize,
}

impl Blocks {
    /// The string. It is contiguous if it has at most one block.
    pub fn text(&self) -> Text<'_> {
        match &self.list[..] {
            [] => Text::Whole(&[]),
            [None] => Text::Whole(&ZEROS),
            [Some(block)] => Text::Whole(block.stored().1),
            _ => Text::Blocks(self),
        }
    }

    /// The block, if there is exactly one.
    pub(super) fn only_block(&self) -> Option<&Arc<Block>> {
        if let [block] = &self.list[..] { block.as_ref() } else { None }
    }

    /// The hashes of the blocks, in order: the stored ones, or computed from the bytes if
    /// `recompute`.
    pub(super) fn hashes(&self, recompute: bool) -> impl Iterator<Item = [u8; 16]> {
        let mut of_zeros = None;
        let hash = move |block: &Option<Arc<Block>>| match block {
            Some(block) if recompute => block.computed_hash(),
            Some(block) => block.hash(),
            None => *of_zeros.get_or_insert_with(|| xxh3_128(&ZEROS)),
        };
        self.list.iter().map(hash).map(u128::to_le_bytes)
    }

    /// The next bytes from `offset` on that lie in a block which `other` does not have there. The
    /// range is empty at the end.
    pub(super) fn next_unshared(&self, other: &Self, offset: usize) -> Range<usize> {
        let unshared = (offset / BLOCK..self.list.len()).find(|at| !self.shares(other, *at));
        let start = unshared.map_or(self.len, |at| offset.max(at * BLOCK));
        start..self.len.min((start / BLOCK + 1) * BLOCK)
    }

    /// Whether another string has the same block at this place.
    fn shares(&self, other: &Self, number: usize) -> bool {
        let address = |block: &Option<Arc<Block>>| block.as_ref().map(Arc::as_ptr);
        other.list.get(number).map(address) == Some(address(&self.list[number]))
    }

    /// Compares blocks with their hashes. Returns whether all are compared.
    pub(super) fn verify(&self, parts: &mut Parts, budget: &mut usize) -> bool {
        for block in &self.list[parts.done..] {
            if *budget == 0 {
                return false;
            }
            if let Some(block) = block {
                *budget = budget.saturating_sub(block.len());
                parts.wrong |= block.computed_hash() != block.hash();
            }
            parts.done += 1;
        }
        true
    }

    /// Corrupts the last byte, as failing memory does. With `rehash`, as if before the hash was
    /// computed. Returns whether there is a byte.
    pub(super) fn spoil(&mut self, rehash: bool) -> bool {
        let last = self.list.len().checked_sub(1);
        last.map(|last| self.edit(last, |block| block.spoil(rehash))).is_some()
    }

    /// Moves the blocks that no other string but `partner` shares.
    pub(super) fn defragment(&mut self, mut partner: Option<&mut Self>, pass: &mut Pass) {
        pass.each(self.list.len(), |at, pass| {
            let partner = partner.as_deref_mut().filter(|other| self.shares(other, at));
            let Some(block) = &mut self.list[at] else { return };
            let Some(partner) = partner else { return Block::defragment(block, pass) };
            partner.list[at] = None;
            Block::defragment(block, pass);
            partner.list[at] = Some(Arc::clone(block));
        });
        pass.move_vec(&mut self.list);
    }

    /// Frees the last block that takes memory. Returns whether there was one.
    pub(super) fn free_last(&mut self) -> bool {
        core::iter::from_fn(|| self.list.pop()).any(|block| block.is_some())
    }

    /// Bytes of memory. Shared blocks are counted in full. So are zeros, unless the string is
    /// sparse, because they take their memory once a snapshot is loaded.
    pub(super) fn memory(&self) -> usize {
        let list = self.list.capacity() * size_of::<Arc<Block>>();
        if self.is_sparse {
            return self.held + list;
        }
        let full = self.list.len().saturating_sub(1) * BLOCK;
        let last = self.list.last().map_or(0, |it| it.as_deref().map_or(BLOCK, Block::capacity));
        full + last + self.list.len() * OVERHEAD + list
    }

    /// Replaces the whole string.
    pub(super) fn replace(&mut self, text: Text<'_>) {
        let bytes = match text {
            Text::Whole(bytes) => bytes,
            Text::Blocks(blocks) => return *self = blocks.clone(),
        };
        let count = bytes.len().div_ceil(BLOCK);
        self.list.truncate(count);
        if self.list.capacity() / 2 > count {
            self.list.shrink_to(count);
        }
        self.list.reserve_exact(count - self.list.len());
        self.list.resize(count, None);
        for (block, chunk) in self.list.iter_mut().zip(bytes.chunks(BLOCK)) {
            match block.as_mut().and_then(Arc::get_mut) {
                Some(block) => block.replace(chunk),
                None => *block = Some(Arc::new(Block::new(chunk))),
            }
        }
        self.len = bytes.len();
        self.is_sparse = false;
        self.held = bytes.len() + count * OVERHEAD;
    }

    /// Overwrites the bytes from `at` on, padded with zeros up to `at`.
    pub(crate) fn splice(&mut self, at: usize, bytes: &[u8]) {
        let former_last = self.list.len().checked_sub(1).filter(|_| at + bytes.len() > self.len);
        self.grow(at);
        let mut end = at;
        let mut rest = bytes;
        while !rest.is_empty() {
            let number = end / BLOCK;
            let from = end % BLOCK;
            let (chunk, later) = rest.split_at(rest.len().min(BLOCK - from));
            if number < self.list.len() {
                self.edit(number, |block| block.write(from, chunk));
            } else {
                self.set(number, Some(Block::new(chunk)));
            }
            end += chunk.len();
            rest = later;
        }
        self.len = self.len.max(end);
        for number in former_last.into_iter().chain(at / BLOCK..end.div_ceil(BLOCK)) {
            self.compact(number);
        }
    }

    /// Appends zeros up to a length, if the string is shorter.
    fn grow(&mut self, len: usize) {
        if len <= self.len {
            return;
        }
        let last = self.len / BLOCK;
        let filled = self.len % BLOCK;
        if filled > 0 {
            let missing = (BLOCK - filled).min(len - self.len);
            self.edit(last, |block| block.write(filled, &ZEROS[..missing]));
        }
        self.list.reserve(len.div_ceil(BLOCK) - self.list.len());
        self.list.resize(self.list.len().max(len / BLOCK), None);
        if self.list.len() * BLOCK < len {
            self.set(len / BLOCK, Some(Block::new(&ZEROS[..len % BLOCK])));
        }
        self.len = len;
    }

    /// Changes a block. Other strings that share it keep the old one.
    fn edit(&mut self, number: usize, edit: impl FnOnce(&mut Block)) {
        let place = &mut self.list[number];
        self.held -= held_by(place.as_deref());
        edit(Arc::make_mut(place.get_or_insert_with(|| Arc::new(Block::new(&ZEROS)))));
        self.held += held_by(place.as_deref());
    }

    /// Replaces a block, or adds one behind the last.
    fn set(&mut self, number: usize, block: Option<Block>) {
        if number == self.list.len() {
            self.list.push(None);
        }
        self.held += held_by(block.as_ref());
        let old = core::mem::replace(&mut self.list[number], block.map(Arc::new));
        self.held -= held_by(old.as_deref());
    }

    /// Panics if an invariant is violated.
    pub(super) fn check(&self) {
        let mut sum = 0;
        let mut held = 0;
        let count = self.list.len();
        for (number, block) in self.list.iter().enumerate() {
            let len = block.as_deref().map_or(BLOCK, Block::len);
            assert!(len == BLOCK || number + 1 == count, "only the last block may be partly full");
            assert!((1..=BLOCK).contains(&len), "the length of a block is out of range");
            if let Some(block) = block {
                assert_eq!(block.hash(), block.computed_hash(), "a block has another's hash");
                let may_be_sparse = self.is_sparse && count > 1;
                assert!(may_be_sparse || !block.stored().0, "a block must be dense");
            }
            sum += len;
            held += held_by(block.as_deref());
        }
        assert_eq!(sum, self.len, "the length of a string is wrong");
        assert_eq!(held, self.held, "the memory count of a string is wrong");
    }
}

/// Bytes of memory of a block, without its spare capacity.
fn held_by(block: Option<&Block>) -> usize {
    block.map_or(0, |block| OVERHEAD + block.stored().1.len())
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;
    use crate::rng::{Rng, Seed};

    #[test]
    fn blocks_behave_like_a_vector() {
        let mut rng = Rng::new(Seed::from_number(1), 0);
        let mut blocks = Blocks::default();
        let mut model = Vec::new();
        let mut held: Vec<(Blocks, Vec<u8>)> = Vec::new();
        for step in 0..600_u32 {
            let bytes = vec![step as u8; rng.up_to(3 * BLOCK as u64) as usize];
            if rng.chance(1, 6) {
                blocks.replace(Text::Whole(&bytes));
                model = bytes;
            } else {
                let at = rng.up_to(5 * BLOCK as u64) as usize;
                if !bytes.is_empty() {
                    model.resize(model.len().max(at + bytes.len()), 0);
                    model[at..at + bytes.len()].copy_from_slice(&bytes);
                    blocks.splice(at, &bytes);
                }
            }
            blocks.check();
            assert_eq!(blocks.text(), Text::Whole(&model));
            let from = rng.up_to(model.len() as u64) as usize;
            let to = model.len();
            let range: Vec<u8> = blocks.text().range(from, to).flatten().copied().collect();
            assert_eq!(range, model[from..]);
            if rng.chance(1, 10) {
                held.push((blocks.clone(), model.clone()));
            }
        }
        let last = model;
        for (blocks, model) in held {
            blocks.check();
            assert_eq!(blocks.text().cmp(&Text::Whole(&last)), model.cmp(&last));
            assert_eq!(blocks.text().to_vec(), model, "a clone does not see later writes");
        }
    }

    #[test]
    fn a_write_copies_only_the_block_that_it_changes() {
        let mut blocks = Text::Whole(&vec![1; 10 * BLOCK]).to_blocks();
        let held = blocks.clone();
        blocks.splice(4 * BLOCK + 7, b"other");
        assert!((0..10).all(|at| blocks.shares(&held, at) == (at != 4)));
    }

    #[test]
    fn zero_padding_takes_no_blocks() {
        let mut blocks = Blocks::default();
        blocks.splice(200 << 20, b"x");
        assert!(blocks.list.iter().flatten().count() == 1 && blocks.len == (200 << 20) + 1);
    }
}
