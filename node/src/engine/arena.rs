//! The buffer for all bytes that an engine reads in one turn.

/// Size of the buffer, and the most bytes that an engine reads in one turn. They and their copies
/// stay in the caches of a core.
const BYTES: usize = 512 << 10;

/// One buffer for all connections, empty again after each turn.
#[derive(Debug)]
pub(super) struct Arena {
    bytes: Vec<u8>,
    used: usize,
    /// Bytes that this turn has read into other buffers.
    elsewhere: usize,
}

impl Arena {
    /// An empty arena.
    pub(super) fn new() -> Self {
        Self { bytes: vec![0; BYTES], used: 0, elsewhere: 0 }
    }

    /// Bytes in use.
    pub(super) fn len(&self) -> usize {
        self.used
    }

    /// Whether two more reads of `count` bytes fit.
    pub(super) fn has_headroom(&self, count: usize) -> bool {
        self.used + self.elsewhere + 2 * count <= self.bytes.len()
    }

    /// Bytes that this turn may still read.
    pub(super) fn free(&self) -> usize {
        self.bytes.len() - self.used - self.elsewhere
    }

    /// Counts bytes that were read into another buffer.
    pub(super) fn read_elsewhere(&mut self, count: usize) {
        self.elsewhere += count;
    }

    /// Space for `count` bytes behind those in use.
    pub(super) fn headroom(&mut self, count: usize) -> &mut [u8] {
        &mut self.bytes[self.used..self.used + count]
    }

    /// Marks the next `count` bytes as used.
    pub(super) fn advance(&mut self, count: usize) {
        self.used += count;
    }

    /// The bytes in use.
    pub(super) fn bytes(&self) -> &[u8] {
        &self.bytes[..self.used]
    }

    /// Empties it.
    pub(super) fn clear(&mut self) {
        self.used = 0;
        self.elsewhere = 0;
    }
}
