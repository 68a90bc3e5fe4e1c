//! The vectors of one field, side by side in blocks. A scan reads memory in order.
//!
//! **Invariant: there are no gaps.** The last vector takes the place of a removed one.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::index::Id;
use crate::index::paged::Paged;

/// Bytes of a block. A write copies its block while a query on another thread shares it.
const BLOCK_BYTES: usize = 128 << 10;

#[derive(Clone, Debug)]
pub(super) struct Vectors {
    /// Bytes of a vector.
    stride: usize,
    len: usize,
    blocks: Arc<Vec<Arc<Block>>>,
    /// By document: the place of its vector.
    places: Paged<Option<u32>>,
}

#[derive(Clone, Debug, Default)]
struct Block {
    owners: Vec<Id>,
    bytes: Vec<u8>,
}

impl Vectors {
    pub(super) fn new(stride: usize) -> Self {
        Self { stride, len: 0, blocks: Arc::default(), places: Paged::default() }
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn memory(&self) -> usize {
        self.len * (self.stride + size_of::<Id>()) + self.places.memory()
    }

    pub(super) fn get(&self, id: Id) -> Option<&[u8]> {
        let place = (*self.places.get(id)?)? as usize;
        let block = &self.blocks[place / self.per_block()];
        Some(&block.bytes[place % self.per_block() * self.stride..][..self.stride])
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (Id, &[u8])> {
        self.blocks.iter().flat_map(|block| {
            block.owners.iter().copied().zip(block.bytes.chunks_exact(self.stride))
        })
    }

    pub(super) fn insert(&mut self, id: Id, vector: &[u8]) {
        assert_eq!(vector.len(), self.stride, "a vector has the shape of its field");
        let earlier = self.places.replace(id, Some(self.len as u32));
        assert_eq!(earlier, None, "a document has one vector in a field");
        let per_block = self.per_block();
        let blocks = Arc::make_mut(&mut self.blocks);
        if self.len.is_multiple_of(per_block) {
            blocks.push(Arc::default());
        }
        let last = Arc::make_mut(blocks.last_mut().expect("there is one now"));
        if last.bytes.len() == last.bytes.capacity() {
            // It doubles, but not beyond its full size.
            let more = last.owners.len().clamp(1, per_block - last.owners.len());
            last.bytes.reserve_exact(more * self.stride);
        }
        last.owners.push(id);
        last.bytes.extend_from_slice(vector);
        self.len += 1;
    }

    /// Removes the vector of a document, if it has one.
    pub(super) fn remove(&mut self, id: Id) {
        let Some(&Some(place)) = self.places.get(id) else { return };
        self.places.replace(id, None);
        self.len -= 1;
        let per_block = self.per_block();
        let blocks = Arc::make_mut(&mut self.blocks);
        let last = Arc::make_mut(blocks.last_mut().expect("it has a vector"));
        let owner = last.owners.pop().expect("no block is empty");
        let moved = last.bytes.split_off(last.owners.len() * self.stride);
        blocks.pop_if(|last| last.owners.is_empty());
        if owner != id {
            let block = Arc::make_mut(&mut blocks[place as usize / per_block]);
            let within = place as usize % per_block;
            block.owners[within] = owner;
            block.bytes[within * self.stride..][..self.stride].copy_from_slice(&moved);
            self.places.replace(owner, Some(place));
        }
    }

    fn per_block(&self) -> usize {
        (BLOCK_BYTES / self.stride).max(1)
    }
}
