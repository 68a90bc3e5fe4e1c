//! The blocks of long strings. A dense block holds its bytes. A sparse one holds only its words
//! that are not zero. Both forms of the same bytes have the same hash.

use alloc::sync::Arc;
use alloc::vec::Vec;

use xxhash_rust::xxh3::xxh3_128;

use crate::bytes::Malformed;
use crate::store::Pass;

/// Bytes of each block but the last. The digest depends on it, so all replicas must use the same
/// size.
pub(super) const BLOCK: usize = 16 << 10;

/// The bytes of a block that is left out.
pub(super) static ZEROS: [u8; BLOCK] = [0; BLOCK];

/// Bytes of memory of a block besides its content: reference counts, hash and the `Vec`.
pub(super) const OVERHEAD: usize = size_of::<Block>() + 2 * size_of::<usize>();

const WORD: usize = 8;
/// The most words of a sparse block. With more, it would be much slower to read than a dense one.
const MAX_SPARSE: usize = 256;

/// A word of a sparse block, after its place in the block (2 bytes).
type PlacedWord = [u8; 2 + WORD];

/// Up to [`BLOCK`] bytes of a string.
#[derive(Clone, Debug)]
pub(in crate::store) struct Block {
    /// The bytes. A sparse block has its words here, in order, and stands for a full block.
    bytes: Vec<u8>,
    is_sparse: bool,
    /// Not keyed: all replicas apply the same bytes, so a collision gives an attacker nothing.
    hash: u128,
}

impl Block {
    /// A dense block.
    pub(super) fn new(bytes: &[u8]) -> Self {
        Self { bytes: bytes.to_vec(), is_sparse: false, hash: xxh3_128(bytes) }
    }

    /// The inverse of [`Block::stored`], for bytes of unknown origin.
    pub(super) fn load(is_sparse: bool, stored: &[u8]) -> Result<Self, Malformed> {
        let (words, rest) = stored.as_chunks();
        let is_valid = if is_sparse {
            let fits = |word| place_of(word) < BLOCK && place_of(word).is_multiple_of(WORD);
            rest.is_empty()
                && words.iter().all(fits)
                && words.is_sorted_by(|one, next| place_of(one) < place_of(next))
        } else {
            (1..=BLOCK).contains(&stored.len())
        };
        if !is_valid {
            return Err(Malformed);
        }
        let block = Self { bytes: stored.to_vec(), is_sparse, hash: 0 };
        Ok(Self { hash: block.computed_hash(), ..block })
    }

    /// Whether the block is sparse, and the bytes of its form.
    pub(in crate::store) fn stored(&self) -> (bool, &[u8]) {
        (self.is_sparse, &self.bytes)
    }

    /// The number of bytes that it stands for.
    pub(super) fn len(&self) -> usize {
        if self.is_sparse { BLOCK } else { self.bytes.len() }
    }

    /// Bytes that are allocated for its content.
    pub(super) fn capacity(&self) -> usize {
        self.bytes.capacity()
    }

    pub(super) fn hash(&self) -> u128 {
        self.hash
    }

    /// The hash of the bytes as they are in memory now.
    pub(super) fn computed_hash(&self) -> u128 {
        if self.is_sparse { xxh3_128(&self.expanded()) } else { xxh3_128(&self.bytes) }
    }

    /// The contiguous bytes from `from` on. `Err` is the number of zeros that are left out there.
    pub(super) fn chunk(&self, from: usize) -> Result<&[u8], usize> {
        if !self.is_sparse {
            return Ok(&self.bytes[from..]);
        }
        let words = self.words();
        match words.get(words.partition_point(|word| place_of(word) + WORD <= from)) {
            Some(word) if place_of(word) <= from => Ok(&word[2 + from % WORD..]),
            next => Err(next.map_or(BLOCK, place_of) - from),
        }
    }

    /// Replaces all bytes. The block is dense afterwards.
    pub(super) fn replace(&mut self, bytes: &[u8]) {
        self.bytes.clear();
        self.bytes.reserve_exact(bytes.len());
        self.bytes.extend_from_slice(bytes);
        // A block that became much shorter frees memory.
        if self.bytes.capacity() / 2 > bytes.len() {
            self.bytes.shrink_to_fit();
        }
        self.is_sparse = false;
        self.hash = xxh3_128(bytes);
    }

    /// Overwrites the bytes from `from` on, which must not leave a gap. The block is dense
    /// afterwards.
    pub(super) fn write(&mut self, from: usize, bytes: &[u8]) {
        self.expand();
        let end = from + bytes.len();
        assert!(
            from <= self.bytes.len() && end <= BLOCK,
            "a write leaves a gap or exceeds the block"
        );
        if end > self.bytes.capacity() {
            // A block that grows a little may grow again. Its capacity never exceeds a full block.
            let max = (2 * self.bytes.capacity()).clamp(end, BLOCK);
            self.bytes.reserve_exact(max - self.bytes.len());
        }
        let within = bytes.len().min(self.bytes.len() - from);
        self.bytes[from..from + within].copy_from_slice(&bytes[..within]);
        self.bytes.extend_from_slice(&bytes[within..]);
        self.hash = xxh3_128(&self.bytes);
    }

    /// The sparse form of a dense block, if it is full and has few words.
    pub(super) fn to_sparse(&self) -> Option<Self> {
        if self.is_sparse || self.bytes.len() < BLOCK {
            return None;
        }
        let words = self.bytes.as_chunks::<WORD>().0;
        let is_set = |word: &[u8; WORD]| u64::from_ne_bytes(*word) != 0;
        let mut count = 0;
        // Within a part, the count gets vector instructions.
        for part in words.chunks(MAX_SPARSE + 1) {
            count += part.iter().filter(|word| is_set(word)).count();
            if count > MAX_SPARSE {
                return None;
            }
        }
        let mut bytes = Vec::with_capacity(count * size_of::<PlacedWord>());
        for (number, word) in words.iter().enumerate().filter(|(_, word)| is_set(word)) {
            bytes.extend_from_slice(&((number * WORD) as u16).to_le_bytes());
            bytes.extend_from_slice(word);
        }
        Some(Self { bytes, is_sparse: true, hash: self.hash })
    }

    /// Makes the block dense.
    pub(super) fn expand(&mut self) {
        if self.is_sparse {
            self.bytes = self.expanded();
            self.is_sparse = false;
        }
    }

    /// Moves a block, unless it is shared.
    pub(super) fn defragment(place: &mut Arc<Self>, pass: &mut Pass) {
        if let Some(block) = Arc::get_mut(place) {
            pass.move_vec(&mut block.bytes);
            *place = Arc::new(Self { bytes: core::mem::take(&mut block.bytes), ..*block });
        }
    }

    /// Corrupts the last byte, as failing memory does. With `rehash`, as if before the hash was
    /// computed.
    pub(super) fn spoil(&mut self, rehash: bool) {
        self.expand();
        *self.bytes.last_mut().expect("no block is empty") ^= 1;
        if rehash {
            self.hash = self.computed_hash();
        }
    }

    fn words(&self) -> &[PlacedWord] {
        self.bytes.as_chunks().0
    }

    fn expanded(&self) -> Vec<u8> {
        let mut bytes = ZEROS.to_vec();
        for word in self.words() {
            bytes[place_of(word)..][..WORD].copy_from_slice(&word[2..]);
        }
        bytes
    }
}

/// The place of a word in its block.
fn place_of(word: &PlacedWord) -> usize {
    u16::from_le_bytes([word[0], word[1]]).into()
}
