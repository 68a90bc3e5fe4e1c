//! Strings. A long string consists of blocks that are shared by reference. A snapshot or a copy of
//! the string holds the same blocks. A write copies only the blocks that it changes.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cmp::Ordering;
use core::ops::Range;

use xxhash_rust::xxh3::xxh3_128;

use crate::store::content::Parts;

/// Bytes of each block but the last. The digest depends on it, so all replicas must use the same
/// size.
const BLOCK: usize = 16 << 10;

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
    pub(crate) const WHOLE_MOST: usize = BLOCK;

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

    /// The bytes, in contiguous pieces.
    pub fn pieces(self) -> impl Iterator<Item = &'a [u8]> {
        self.range(0, self.len())
    }

    /// The bytes from `start` up to `end`, in contiguous pieces.
    pub fn range(self, start: usize, end: usize) -> impl Iterator<Item = &'a [u8]> {
        let (mut start, end) = (start, end.min(self.len()));
        core::iter::from_fn(move || {
            let piece = (start < end).then(|| self.piece(start, end))?;
            start += piece.len();
            Some(piece)
        })
    }

    /// A contiguous copy.
    pub fn to_vec(self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(self.len());
        self.pieces().for_each(|piece| bytes.extend_from_slice(piece));
        bytes
    }

    /// The string as blocks. Existing blocks are shared, not copied.
    pub fn to_blocks(self) -> Blocks {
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

    /// The longest contiguous piece that begins at `start` and does not exceed `end`.
    fn piece(self, start: usize, end: usize) -> &'a [u8] {
        match self {
            Self::Whole(bytes) => &bytes[start..end],
            Self::Blocks(blocks) => {
                let (number, from) = (start / BLOCK, start % BLOCK);
                let block = &blocks.blocks[number].bytes;
                &block[from..block.len().min(from + end - start)]
            }
        }
    }
}

impl PartialEq for Text<'_> {
    fn eq(&self, other: &Self) -> bool {
        let mut end = 0;
        let is_there = |mut piece: &[u8]| {
            let start = end;
            end += piece.len();
            other.range(start, end).all(|part| {
                let (same, rest) = piece.split_at(part.len());
                piece = rest;
                same == part
            })
        };
        self.len() == other.len() && self.pieces().all(is_there)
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
        let common = self.len().min(other.len());
        let mut orders = (0..common).step_by(BLOCK).map(|start| {
            let end = common.min(start + BLOCK);
            self.piece(start, end).cmp(other.piece(start, end))
        });
        orders.find(|order| order.is_ne()).unwrap_or(self.len().cmp(&other.len()))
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

/// A sequence of blocks. None is empty, and all but the last are full.
#[derive(Clone, Debug, Default)]
pub struct Blocks {
    blocks: Vec<Arc<Block>>,
    len: usize,
}

#[derive(Debug)]
struct Block {
    bytes: Vec<u8>,
    /// Not keyed: all replicas apply the same bytes, so a collision gives an attacker nothing.
    hash: u128,
}

impl Clone for Block {
    fn clone(&self) -> Self {
        Self { bytes: self.bytes.clone(), hash: self.hash }
    }
}

impl Blocks {
    /// The string. It is contiguous if it has at most one block.
    pub fn text(&self) -> Text<'_> {
        match &self.blocks[..] {
            [] => Text::Whole(&[]),
            [block] => Text::Whole(&block.bytes),
            _ => Text::Blocks(self),
        }
    }

    /// The hashes of the blocks, in order: the stored ones, or computed from the bytes if
    /// `recompute`.
    pub(super) fn hashes(&self, recompute: bool) -> impl Iterator<Item = [u8; 16]> {
        let hash =
            move |block: &Arc<Block>| if recompute { xxh3_128(&block.bytes) } else { block.hash };
        self.blocks.iter().map(move |block| hash(block).to_le_bytes())
    }

    /// The next bytes from `offset` on that lie in a block which `other` does not have there. The
    /// range is empty at the end.
    pub(super) fn next_unshared(&self, other: &Self, offset: usize) -> Range<usize> {
        let is_shared = |at: &usize| {
            other.blocks.get(*at).is_some_and(|block| Arc::ptr_eq(block, &self.blocks[*at]))
        };
        let unshared = (offset / BLOCK..self.blocks.len()).find(|at| !is_shared(at));
        let start = unshared.map_or(self.len, |at| offset.max(at * BLOCK));
        start..self.len.min((start / BLOCK + 1) * BLOCK)
    }

    /// Compares blocks with their hashes. Returns whether all are compared.
    pub(super) fn verify(&self, parts: &mut Parts, budget: &mut usize) -> bool {
        for block in &self.blocks[parts.done..] {
            if *budget == 0 {
                return false;
            }
            *budget = budget.saturating_sub(block.bytes.len());
            parts.wrong |= xxh3_128(&block.bytes) != block.hash;
            parts.done += 1;
        }
        true
    }

    /// Corrupts the last byte, as failing memory does. With `rehash`, as if before the hash was
    /// computed. Returns whether there is a byte.
    pub(super) fn spoil(&mut self, rehash: bool) -> bool {
        let Some(block) = self.blocks.last_mut().map(Arc::make_mut) else { return false };
        if let Some(last) = block.bytes.last_mut() {
            *last ^= 1;
        }
        if rehash {
            block.hash = xxh3_128(&block.bytes);
        }
        true
    }

    /// Frees the last block. Returns whether there was one.
    pub(super) fn free_last(&mut self) -> bool {
        self.blocks.pop().is_some()
    }

    /// Bytes of memory. Shared blocks are counted in full.
    pub(super) fn memory(&self) -> usize {
        let full = self.blocks.len().saturating_sub(1) * BLOCK;
        let last = self.blocks.last().map_or(0, |block| block.bytes.capacity());
        full + last
            + self.blocks.len() * OVERHEAD
            + self.blocks.capacity() * size_of::<Arc<Block>>()
    }

    /// Replaces the whole string.
    pub(super) fn replace(&mut self, text: Text<'_>) {
        let bytes = match text {
            Text::Whole(bytes) => bytes,
            Text::Blocks(blocks) => return *self = blocks.clone(),
        };
        let count = bytes.len().div_ceil(BLOCK);
        self.blocks.truncate(count);
        if self.blocks.capacity() / 2 > count {
            self.blocks.shrink_to(count);
        }
        self.blocks.reserve_exact(count - self.blocks.len());
        for (number, piece) in bytes.chunks(BLOCK).enumerate() {
            match self.blocks.get_mut(number).map(Arc::get_mut) {
                Some(Some(block)) => block.replace(piece),
                Some(None) => self.blocks[number] = Arc::new(Block::new(piece)),
                None => self.blocks.push(Arc::new(Block::new(piece))),
            }
        }
        self.len = bytes.len();
    }

    /// Overwrites the bytes from `at` on, padded with zeros up to `at`.
    pub(super) fn splice(&mut self, at: usize, bytes: &[u8]) {
        if at > self.len {
            self.grow(at);
        }
        let (mut at, mut rest) = (at, bytes);
        while !rest.is_empty() {
            let (number, from) = (at / BLOCK, at % BLOCK);
            let (piece, later) = rest.split_at(rest.len().min(BLOCK - from));
            match self.blocks.get_mut(number) {
                Some(block) => Arc::make_mut(block).write(from, piece),
                None => self.blocks.push(Arc::new(Block::new(piece))),
            }
            (at, rest) = (at + piece.len(), later);
        }
        self.len = self.len.max(at);
    }

    /// Appends zeros up to a length. All blocks of zeros are the same shared block.
    fn grow(&mut self, len: usize) {
        const ZEROS: [u8; BLOCK] = [0; BLOCK];
        if let Some(last) = self.blocks.last_mut() {
            let held = last.bytes.len();
            let missing = (BLOCK - held).min(len - self.len);
            if missing > 0 {
                Arc::make_mut(last).write(held, &ZEROS[..missing]);
                self.len += missing;
            }
        }
        let (full, rest) = ((len - self.len) / BLOCK, (len - self.len) % BLOCK);
        if full > 0 {
            let zeros = Arc::new(Block::new(&ZEROS));
            self.blocks.extend(core::iter::repeat_n(zeros, full));
        }
        if rest > 0 {
            self.blocks.push(Arc::new(Block::new(&ZEROS[..rest])));
        }
        self.len = len;
    }

    /// Panics if an invariant is violated.
    pub(super) fn check(&self) {
        let (mut sum, count) = (0, self.blocks.len());
        for (number, block) in self.blocks.iter().enumerate() {
            let last = number + 1 == count;
            assert!(block.bytes.len() == BLOCK || last, "only the last block may be partly full");
            assert!(
                (1..=BLOCK).contains(&block.bytes.len()),
                "the length of a block is out of range"
            );
            assert_eq!(block.hash, xxh3_128(&block.bytes), "a block has the hash of other bytes");
            sum += block.bytes.len();
        }
        assert_eq!(sum, self.len, "the length of a string is wrong");
    }
}

/// Bytes of memory of a block besides its content: reference counts, hash and the `Vec`.
const OVERHEAD: usize = size_of::<Block>() + 2 * size_of::<usize>();

impl Block {
    fn new(bytes: &[u8]) -> Self {
        Self { bytes: bytes.to_vec(), hash: xxh3_128(bytes) }
    }

    fn replace(&mut self, bytes: &[u8]) {
        self.bytes.clear();
        self.bytes.reserve_exact(bytes.len());
        self.bytes.extend_from_slice(bytes);
        // A block that became much shorter frees memory.
        if self.bytes.capacity() / 2 > bytes.len() {
            self.bytes.shrink_to_fit();
        }
        self.hash = xxh3_128(bytes);
    }

    /// Overwrites the bytes from `from` on, which must not leave a gap.
    fn write(&mut self, from: usize, bytes: &[u8]) {
        let end = from + bytes.len();
        assert!(
            from <= self.bytes.len() && end <= BLOCK,
            "a write leaves a gap or exceeds the block"
        );
        if end > self.bytes.capacity() {
            // A block that grows a little may grow again. Its capacity never exceeds a full block.
            let most = (2 * self.bytes.capacity()).clamp(end, BLOCK);
            self.bytes.reserve_exact(most - self.bytes.len());
        }
        let within = bytes.len().min(self.bytes.len() - from);
        self.bytes[from..from + within].copy_from_slice(&bytes[..within]);
        self.bytes.extend_from_slice(&bytes[within..]);
        self.hash = xxh3_128(&self.bytes);
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;
    use crate::rng::{Chance, Seed};

    #[test]
    fn blocks_behave_like_a_vector() {
        let mut chance = Chance::new(Seed::from_number(1), 0);
        let (mut blocks, mut model) = (Blocks::default(), Vec::new());
        let mut held: Vec<(Blocks, Vec<u8>)> = Vec::new();
        for step in 0..600_u32 {
            let bytes = vec![step as u8; chance.up_to(3 * BLOCK as u64) as usize];
            if chance.chance(1, 6) {
                blocks.replace(Text::Whole(&bytes));
                model = bytes;
            } else {
                let at = chance.up_to(5 * BLOCK as u64) as usize;
                if !bytes.is_empty() {
                    model.resize(model.len().max(at + bytes.len()), 0);
                    model[at..at + bytes.len()].copy_from_slice(&bytes);
                    blocks.splice(at, &bytes);
                }
            }
            blocks.check();
            assert!(blocks.text() == Text::Whole(&model));
            let (from, to) = (chance.up_to(model.len() as u64) as usize, model.len());
            let range: Vec<u8> = blocks.text().range(from, to).flatten().copied().collect();
            assert_eq!(range, model[from..]);
            if chance.chance(1, 10) {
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
        let shared = |at: usize| Arc::ptr_eq(&blocks.blocks[at], &held.blocks[at]);
        assert!((0..10).all(|at| shared(at) == (at != 4)));
    }

    #[test]
    fn zero_padding_shares_one_block() {
        let mut blocks = Blocks::default();
        blocks.splice(200 << 20, b"x");
        let zeros = &blocks.blocks[0];
        assert!(Arc::strong_count(zeros) == (200 << 20) / BLOCK && blocks.len == (200 << 20) + 1);
    }
}
