//! The bytes that a connection has not sent yet.

use std::io::{self, IoSlice};
use std::task::{Context, Poll, Waker};

use super::byte_queue::{ByteQueue, Chunk};
use super::stream::Stream;

/// Bytes that a connection sends at once, so that others are served too.
pub(super) const SENT_AT_ONCE: usize = 1 << 20;
/// Another thread frees more bytes than these.
const FREED_AT_ONCE: usize = 32 << 20;
/// Unsent bytes lie in chunks of this size.
const CHUNK_BYTES: usize = 64 << 10;

/// A queue of bytes to send.
#[derive(Debug, Default)]
pub(super) struct Outgoing {
    chunks: ByteQueue<CHUNK_BYTES>,
    /// Bytes of the first chunk that are sent.
    offset: usize,
    /// What has moved on to an I/O thread, and waits there.
    relayed: Unsent,
    /// What has left the queue.
    pub(super) sent: Sent,
}

/// The size of a queue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Unsent {
    pub(super) bytes: usize,
    /// Its memory, without the parts that other queues may share.
    pub(super) own_bytes: usize,
}

/// The progress of a queue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Sent {
    pub(super) bytes: u64,
    pub(super) shared_parts: usize,
}

impl Unsent {
    pub(super) fn plus(self, other: Self) -> Self {
        Self { bytes: self.bytes + other.bytes, own_bytes: self.own_bytes + other.own_bytes }
    }
}

impl Sent {
    pub(super) fn plus(self, other: Self) -> Self {
        let shared_parts = self.shared_parts + other.shared_parts;
        Self { bytes: self.bytes + other.bytes, shared_parts }
    }
}

impl Outgoing {
    #[inline]
    pub(super) fn unsent(&self) -> Unsent {
        let bytes = self.chunks.len() - self.offset;
        self.relayed.plus(Unsent { bytes, own_bytes: self.chunks.own_len() })
    }

    #[inline]
    pub(super) fn is_empty(&self) -> bool {
        self.unsent().bytes == 0
    }

    /// Whether the stream has refused bytes, and will report when it takes more.
    pub(super) fn is_blocked(&self) -> bool {
        !self.chunks.is_empty()
    }

    /// Adds a copy of bytes.
    pub(super) fn push(&mut self, bytes: &[u8]) {
        self.chunks.push(bytes);
    }

    /// Adds a chunk without a copy.
    pub(super) fn push_whole(&mut self, chunk: Chunk) {
        self.chunks.push_whole(chunk);
    }

    /// Moves the chunks of `other` here. Returns whether it had any.
    pub(super) fn append(&mut self, other: &mut Self) -> bool {
        assert_eq!(other.offset, 0, "only the last queue of a connection writes");
        let has_any = !other.chunks.is_empty();
        self.chunks.append(std::mem::take(&mut other.chunks));
        has_any
    }

    /// Takes the news of an I/O thread.
    pub(super) fn note_relayed(&mut self, unsent: Unsent, sent: Sent) {
        self.relayed = unsent;
        self.sent = self.sent.plus(sent);
    }

    /// Sends `bytes` after all waiting ones, and keeps the part that does not fit yet.
    #[inline]
    pub(super) fn send(
        &mut self,
        mut bytes: &[u8],
        stream: &mut Stream,
        waker: &Waker,
    ) -> io::Result<()> {
        if self.is_blocked() {
            self.push(bytes);
            return Ok(());
        }
        while !bytes.is_empty() {
            match stream.poll_write(&mut Context::from_waker(waker), &[IoSlice::new(bytes)])? {
                Poll::Ready(0) => return Err(io::ErrorKind::WriteZero.into()),
                Poll::Ready(count) => bytes = &bytes[count..],
                Poll::Pending => {
                    self.push(bytes);
                    break;
                }
            }
        }
        Ok(())
    }

    /// Sends as many waiting bytes as the stream takes, up to a limit. `waker` is called for the
    /// rest.
    pub(super) fn flush(&mut self, stream: &mut Stream, waker: &Waker) -> io::Result<()> {
        let mut context = Context::from_waker(waker);
        let mut left = SENT_AT_ONCE;
        while !self.chunks.is_empty() {
            if left == 0 {
                waker.wake_by_ref();
                return Ok(());
            }
            let slices = self.chunks.slices(self.offset, left);
            let count = match stream.poll_write(&mut context, &slices)? {
                Poll::Ready(0) => return Err(io::ErrorKind::WriteZero.into()),
                Poll::Ready(count) => count,
                Poll::Pending => return Ok(()),
            };
            left -= count;
            self.offset += count;
            self.sent.bytes += count as u64;
            while let Some(chunk) = self.chunks.pop_within(self.offset) {
                self.offset -= chunk.len();
                self.sent.shared_parts += usize::from(chunk.is_shared());
                free(chunk.len(), chunk);
            }
        }
        stream.flush(&mut context)
    }

    /// Drops all waiting bytes.
    pub(super) fn discard(&mut self) {
        (self.offset, self.relayed) = Default::default();
        free(self.chunks.len(), std::mem::take(&mut self.chunks));
    }
}

/// Frees a buffer. Another thread does so if it takes long.
fn free(bytes: usize, buffer: impl Send + 'static) {
    if bytes > FREED_AT_ONCE {
        tokio::task::spawn_blocking(|| drop(buffer));
    }
}
