//! Lends the blocks of a string to a message.

use alloc::sync::Arc;

use crate::rope::{Bytes, Rope};
use crate::store::text::{Blocks, Text};

impl Text<'_> {
    /// Appends its bytes from `start` on. Blocks are shared, not copied.
    pub(crate) fn share_from(self, start: usize, rope: &mut Rope) {
        let blocks = match self {
            Self::Whole(bytes) => return rope.tail().extend_from_slice(&bytes[start..]),
            Self::Blocks(blocks) => Arc::new(blocks.clone()),
        };
        for (start, _) in self.placed(start, self.len()) {
            rope.push(Bytes::from_owner(BlockAt { blocks: Arc::clone(&blocks), start }));
        }
    }
}

/// The contiguous bytes of a long string from a place on.
struct BlockAt {
    blocks: Arc<Blocks>,
    start: usize,
}

impl AsRef<[u8]> for BlockAt {
    fn as_ref(&self) -> &[u8] {
        self.blocks.text().chunk(self.start, self.blocks.len)
    }
}
