//! Reusable byte buffers.

/// The most idle buffers to keep: a busy cluster has fewer messages in flight.
const KEEP: usize = 4096;
/// Larger buffers are freed, so that one snapshot does not occupy memory for ever.
const LARGEST: usize = 1 << 20;

/// Initial capacity of a buffer: most messages fit without growing.
const USUAL: usize = 256;

/// Idle byte buffers.
#[derive(Debug, Default)]
pub(crate) struct Pool {
    idle: Vec<Vec<u8>>,
}

impl Pool {
    /// An empty buffer.
    #[inline]
    pub(crate) fn take(&mut self) -> Vec<u8> {
        self.idle.pop().unwrap_or_else(|| Vec::with_capacity(USUAL))
    }

    /// A buffer that holds a copy of `bytes`.
    #[inline]
    pub(crate) fn copy(&mut self, bytes: &[u8]) -> Vec<u8> {
        let mut buffer = self.take();
        buffer.extend_from_slice(bytes);
        buffer
    }

    /// Takes a buffer back.
    #[inline]
    pub(crate) fn give(&mut self, mut buffer: Vec<u8>) {
        if self.idle.len() < KEEP && buffer.capacity() > 0 && buffer.capacity() <= LARGEST {
            buffer.clear();
            self.idle.push(buffer);
        }
    }
}
