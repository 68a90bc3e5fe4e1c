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
    incoming: Arc<Mutex<Lane>>,
    outgoing: Arc<Mutex<Lane>>,
}

/// One direction.
#[derive(Debug, Default)]
struct Lane {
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
        let lane = |capacity| Arc::new(Mutex::new(Lane { capacity, ..Lane::default() }));
        let [commands, replies] = [command_bytes, reply_bytes].map(lane);
        let client = Self { incoming: replies.clone(), outgoing: commands.clone() };
        (client, Self { incoming: commands, outgoing: replies })
    }

    /// Lets whole buffers come in, as far as a claim can grow without waiting.
    pub(super) fn accept_buffers(&self, claim: impl FnOnce() -> Claim) {
        lock(&self.incoming).claim.get_or_insert_with(claim);
    }

    /// Sends a buffer that exceeds the capacity without a copy, if the other end has memory for it.
    /// Returns whether it has taken the buffer.
    pub(crate) fn give(&self, bytes: &mut Vec<u8>) -> bool {
        let mut guard = lock(&self.outgoing);
        let lane = &mut *guard;
        if lane.is_closed || lane.has_whole_buffer() || bytes.len() <= lane.capacity {
            return false;
        }
        let unread = &lane.bytes[lane.read..];
        let size = bytes.capacity().max(unread.len() + bytes.len());
        if !lane.claim.as_mut().is_some_and(|claim| claim.try_grow(size)) {
            return false;
        }
        bytes.reserve_exact(unread.len());
        bytes.splice(..0, unread.iter().copied());
        lane.bytes = mem::take(bytes);
        lane.read = 0;
        wake_reader(guard);
        true
    }

    /// Waits for bytes. If they were given as a buffer, it returns that, and passes its size to
    /// `adopt` before its claim ends.
    pub(super) async fn take_buffer(&mut self, adopt: impl FnOnce(usize)) -> Option<Vec<u8>> {
        poll_fn(|context| lock(&self.incoming).poll_readable(context)).await;
        let mut lane = lock(&self.incoming);
        if lane.read > 0 || !lane.has_whole_buffer() {
            return None;
        }
        let bytes = mem::take(&mut lane.bytes);
        adopt(bytes.capacity());
        empty(lane);
        Some(bytes)
    }
}

impl Lane {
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
        let mut lane = lock(&self.incoming);
        ready!(lane.poll_readable(context));
        let unread = &lane.bytes[lane.read..];
        let count = unread.len().min(buffer.remaining());
        buffer.put_slice(&unread[..count]);
        lane.read += count;
        if lane.read == lane.bytes.len() {
            empty(lane);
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
        let mut lane = lock(&self.outgoing);
        if lane.is_closed {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        let count = bytes.len().min(lane.capacity.saturating_sub(lane.bytes.len()));
        if count == 0 && !bytes.is_empty() {
            lane.writer = Some(context.waker().clone());
            return Poll::Pending;
        }
        lane.bytes.extend_from_slice(&bytes[..count]);
        wake_reader(lane);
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

fn wake_reader(mut lane: MutexGuard<'_, Lane>) {
    let reader = lane.reader.take();
    drop(lane);
    reader.into_iter().for_each(Waker::wake);
}

fn empty(mut lane: MutexGuard<'_, Lane>) {
    lane.read = 0;
    lane.bytes.clear();
    if lane.bytes.capacity() > KEEP_BYTES {
        lane.bytes = Vec::new();
    }
    if let Some(claim) = &mut lane.claim {
        claim.set(0);
    }
    let writer = lane.writer.take();
    drop(lane);
    writer.into_iter().for_each(Waker::wake);
}

fn close(mut lane: MutexGuard<'_, Lane>) {
    lane.is_closed = true;
    let waiting = [lane.reader.take(), lane.writer.take()];
    drop(lane);
    waiting.into_iter().flatten().for_each(Waker::wake);
}

fn lock(lane: &Mutex<Lane>) -> MutexGuard<'_, Lane> {
    lane.lock().unwrap_or_else(PoisonError::into_inner)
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
