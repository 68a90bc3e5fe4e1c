//! The pipe between an engine and a client inside its process.
//!
//! Each time that a pipe is full, both threads have to wake up once more. So a long reply passes in
//! one piece if the node has memory for it.

use std::future::poll_fn;
use std::io;
use std::mem;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::memory::Claim;

/// A larger buffer is freed once it is read.
const KEEP_BYTES: usize = 4 << 10;

/// One end of a pipe.
#[derive(Debug)]
pub(crate) struct Pipe {
    incoming: Arc<Mutex<Direction>>,
    outgoing: Arc<Mutex<Direction>>,
}

/// The bytes on their way to one end.
#[derive(Debug, Default)]
struct Direction {
    bytes: Vec<u8>,
    /// How many of them are read. The buffer is emptied when all are.
    read: usize,
    /// The most bytes that are copied into the buffer.
    capacity: usize,
    /// Counts a buffer that was given whole.
    claim: Option<Claim>,
    is_closed: bool,
    reader: Option<Waker>,
    writer: Option<Waker>,
}

impl Pipe {
    /// The ends of the client and of the engine, with this capacity for each direction.
    pub(crate) fn pair(command_bytes: usize, reply_bytes: usize) -> (Self, Self) {
        let direction =
            |capacity| Arc::new(Mutex::new(Direction { capacity, ..Direction::default() }));
        let [commands, replies] = [command_bytes, reply_bytes].map(direction);
        let client = Self { incoming: replies.clone(), outgoing: commands.clone() };
        (client, Self { incoming: commands, outgoing: replies })
    }

    /// Lets whole buffers come in, as far as a claim can grow without waiting.
    pub(crate) fn accept_buffers(&self, claim: impl FnOnce() -> Claim) {
        lock(&self.incoming).claim.get_or_insert_with(claim);
    }

    /// Sends a buffer that exceeds the capacity without a copy, if the other end has memory for it.
    /// Returns whether it has taken the buffer.
    pub(crate) fn give(&self, bytes: &mut Vec<u8>) -> bool {
        let mut guard = lock(&self.outgoing);
        let direction = &mut *guard;
        if direction.is_closed || direction.has_whole_buffer() || bytes.len() <= direction.capacity
        {
            return false;
        }
        let unread = &direction.bytes[direction.read..];
        let size = bytes.capacity().max(unread.len() + bytes.len());
        if !direction.claim.as_mut().is_some_and(|claim| claim.try_grow(size)) {
            return false;
        }
        bytes.reserve_exact(unread.len());
        bytes.splice(..0, unread.iter().copied());
        direction.bytes = mem::take(bytes);
        direction.read = 0;
        wake_reader(guard);
        true
    }

    /// Waits for bytes. If they were given as a buffer, it returns that, and passes its size to
    /// `adopt` before its claim ends.
    pub(crate) async fn take_buffer(&mut self, adopt: impl FnOnce(usize)) -> Option<Vec<u8>> {
        poll_fn(|context| lock(&self.incoming).poll_readable(context)).await;
        let mut direction = lock(&self.incoming);
        if direction.read > 0 || !direction.has_whole_buffer() {
            return None;
        }
        let bytes = mem::take(&mut direction.bytes);
        adopt(bytes.capacity());
        empty(direction);
        Some(bytes)
    }
}

impl Direction {
    fn has_whole_buffer(&self) -> bool {
        self.bytes.len() > self.capacity
    }

    fn poll_readable(&mut self, context: &Context<'_>) -> Poll<()> {
        if self.bytes.is_empty() && !self.is_closed {
            self.reader = Some(context.waker().clone());
            return Poll::Pending;
        }
        Poll::Ready(())
    }
}

impl AsyncRead for Pipe {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let mut direction = lock(&self.incoming);
        ready!(direction.poll_readable(context));
        let unread = &direction.bytes[direction.read..];
        let count = unread.len().min(buffer.remaining());
        buffer.put_slice(&unread[..count]);
        direction.read += count;
        if direction.read == direction.bytes.len() {
            empty(direction);
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Pipe {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let mut direction = lock(&self.outgoing);
        if direction.is_closed {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        let count = bytes.len().min(direction.capacity.saturating_sub(direction.bytes.len()));
        if count == 0 && !bytes.is_empty() {
            direction.writer = Some(context.waker().clone());
            return Poll::Pending;
        }
        direction.bytes.extend_from_slice(&bytes[..count]);
        wake_reader(direction);
        Poll::Ready(Ok(count))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        close(lock(&self.outgoing));
        Poll::Ready(Ok(()))
    }
}

impl Drop for Pipe {
    fn drop(&mut self) {
        close(lock(&self.outgoing));
        close(lock(&self.incoming));
        // Nobody will read these bytes, and others may wait for their memory.
        empty(lock(&self.incoming));
    }
}

fn wake_reader(mut direction: MutexGuard<'_, Direction>) {
    let reader = direction.reader.take();
    drop(direction);
    reader.into_iter().for_each(Waker::wake);
}

fn empty(mut direction: MutexGuard<'_, Direction>) {
    direction.read = 0;
    direction.bytes.clear();
    if direction.bytes.capacity() > KEEP_BYTES {
        direction.bytes = Vec::new();
    }
    if let Some(claim) = &mut direction.claim {
        claim.set(0);
    }
    let writer = direction.writer.take();
    drop(direction);
    writer.into_iter().for_each(Waker::wake);
}

fn close(mut direction: MutexGuard<'_, Direction>) {
    direction.is_closed = true;
    let waiting = [direction.reader.take(), direction.writer.take()];
    drop(direction);
    waiting.into_iter().flatten().for_each(Waker::wake);
}

fn lock(direction: &Mutex<Direction>) -> MutexGuard<'_, Direction> {
    direction.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;
    use crate::memory::Pool;

    #[test]
    fn a_long_reply_passes_whole_only_while_there_is_memory_for_it() {
        let pool = Pool::new(4 << 20, usize::MAX);
        let [(mut first, mut to_first), (second, to_second)] = [(); 2].map(|()| {
            let (client, engine) = Pipe::pair(16, 16);
            client.accept_buffers(|| pool.claim(Arc::default()));
            (client, engine)
        });
        let long = || vec![7; 3 << 19];
        to_first.write_all(b"earlier").now_or_never().unwrap().unwrap();
        assert!(to_first.give(&mut long()));
        assert!(to_first.write(b"later").now_or_never().is_none(), "the pipe is full");
        assert!(!to_second.give(&mut long()), "the pool is full");

        let mut adopted = 0;
        let taken = first.take_buffer(|bytes| adopted = bytes).now_or_never().flatten().unwrap();
        assert!(taken == [b"earlier".to_vec(), long()].concat() && adopted == taken.capacity());
        assert!(to_second.give(&mut long()));
        drop(second);
        assert!(to_first.give(&mut long()), "a closed pipe holds no memory");
    }

    #[test]
    fn bytes_arrive_in_order_and_outlast_their_writer() {
        let (mut client, mut engine) = Pipe::pair(7, 7);
        let sent: Vec<u8> = (0..=255).collect();
        let mut arrived = Vec::new();
        let send = async {
            client.write_all(&sent).await.unwrap();
            drop(client);
        };
        let mut both = Box::pin(futures_util::future::join(send, engine.read_to_end(&mut arrived)));
        while both.as_mut().now_or_never().is_none() {}
        drop(both);
        assert_eq!(arrived, sent);
        assert!(engine.write(b"a").now_or_never().unwrap().is_err());
    }
}
