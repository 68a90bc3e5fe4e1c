//! The received bytes of a connection.

use std::io;

use tokio::io::{AsyncRead, AsyncReadExt as _};

/// Bytes of one read: usually, and within a line that has that many already.
const USUAL_BYTES: usize = 8 << 10;
const LARGE_BYTES: usize = 64 << 10;

/// A stream with a buffer that is large only during a long line.
pub(super) struct Input<S> {
    pub(super) stream: S,
    bytes: Vec<u8>,
    used: usize,
}

impl<S: AsyncRead + Unpin> Input<S> {
    pub(super) fn new(stream: S) -> Self {
        Self { stream, bytes: Vec::new(), used: 0 }
    }

    /// The next bytes of a line that has `length` so far. There are none at the end of the stream.
    pub(super) async fn fill(&mut self, length: usize) -> io::Result<&[u8]> {
        if self.used == self.bytes.len() {
            let wanted = if length < LARGE_BYTES { USUAL_BYTES } else { LARGE_BYTES };
            if self.bytes.capacity() != wanted {
                self.bytes = Vec::with_capacity(wanted);
            }
            self.bytes.clear();
            self.used = 0;
            self.stream.read_buf(&mut self.bytes).await?;
        }
        Ok(&self.bytes[self.used..])
    }

    pub(super) fn consume(&mut self, count: usize) {
        self.used += count;
    }
}
