//! A non-blocking connection. It keeps bytes that cannot be used or sent yet, and no buffer while
//! it is idle.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use driftless_core::SharedPart;
use driftless_core::command::connection::Buffered;
use tokio::io::{AsyncWrite as _, DuplexStream};

use super::arena::Arena;
use super::pieces::{Piece, Pieces};
use crate::inbox::{Inbox, ReadyWaker};
use crate::net;

/// Bytes to read from one connection in one turn, while commands are small.
pub(super) const READ_BYTES: usize = 16 << 10;
/// The same while commands are large.
const LARGE_READ_BYTES: usize = 256 << 10;
/// Bytes that a connection sends at once, so that others are served too.
const SENT_AT_ONCE: usize = 1 << 20;
/// Bytes that may be copied within a turn: about a millisecond.
const MOVED_AT_ONCE: usize = 4 << 20;
/// A larger buffer of a client is freed once it is empty: there may be many clients.
const KEEP_BYTES: usize = 4 << 10;
/// Another thread frees more bytes than these.
const FREED_AT_ONCE: usize = 32 << 20;
/// Unsent bytes lie in pieces of this size.
const PIECE_BYTES: usize = 64 << 10;

/// The transport of a connection.
#[derive(Debug)]
pub(super) enum Stream {
    /// A socket.
    Socket(net::Stream),
    /// A pipe to a task of this process, which translates for a client of another protocol.
    Local {
        /// The pipe.
        pipe: DuplexStream,
        /// Remote and local address of that client's connection.
        /// `None`: the node itself is the client.
        addresses: Option<(String, String)>,
    },
}

/// A connection with its waiting bytes in both directions.
#[derive(Debug)]
pub(super) struct Connection {
    stream: Stream,
    /// Received bytes behind the unused ones.
    ahead: Pieces<READ_BYTES>,
    state: State,
    ready: Arc<ReadyWaker>,
    /// The same as a waker of the standard library.
    waker: Waker,
    /// Received bytes that could not be used yet: an incomplete command, or commands that were
    /// refused.
    pub(super) unused: Vec<u8>,
    unsent: Pieces<PIECE_BYTES>,
    /// Bytes of its first piece that are sent.
    sent: usize,
    /// The memory of the sent bytes that the system held when it was last asked.
    in_socket: usize,
    /// The shared parts that have left `unsent`, until the engine learns of them.
    pub(super) shared_sent: usize,
    /// Bytes that were ever sent out of `unsent`.
    drained: u64,
    /// Bytes that were ever received, except into the arena.
    stored: u64,
    /// Bytes that were received since `unsent` was empty.
    received_behind: usize,
    /// Larger buffers are freed once they are empty.
    pub(super) keeps: usize,
    /// Whether its commands or messages are large, and the unused bytes are only the start of one.
    pub(super) has_large_commands: bool,
    /// The engine from which it gets an RDB file before it is closed.
    pub(super) rdb_source: Option<Arc<Inbox>>,
}

/// How much of a connection still works.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum State {
    Open,
    /// Bytes to send are dropped. The socket may still hold received ones.
    Unwritable,
    /// Only the bytes that were read ahead are left.
    Unreadable,
}

/// The result of reading.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReadOutcome {
    /// Nothing more for now.
    Nothing,
    /// Bytes in the arena, from this position to its end.
    InArena(usize),
    /// More bytes at the end of `unused`.
    InUnused,
    /// This number of bytes for later reads.
    Ahead(usize),
    /// The other side sends no more, but may still read.
    Ended,
    /// The connection is broken.
    Lost,
}

impl Connection {
    /// A connection that reports its readiness to `ready`.
    pub(super) fn new(stream: Stream, ready: Arc<ReadyWaker>) -> Self {
        let waker = Waker::from(ready.clone());
        let (ahead, unused, unsent, sent, drained, received_behind) = Default::default();
        let (keeps, has_large_commands) = (KEEP_BYTES, false);
        Self {
            stream,
            ahead,
            state: State::Open,
            ready,
            waker,
            unused,
            unsent,
            sent,
            in_socket: 0,
            shared_sent: 0,
            drained,
            stored: 0,
            received_behind,
            keeps,
            has_large_commands,
            rdb_source: None,
        }
    }

    /// Remote and local address, as text.
    pub(super) fn addresses(&self) -> (String, String) {
        let text = |address: io::Result<SocketAddr>| {
            address.map(|address| address.to_string()).unwrap_or_default()
        };
        match &self.stream {
            Stream::Socket(socket) => (text(socket.peer_addr()), text(socket.local_addr())),
            Stream::Local { addresses, .. } => addresses.clone().unwrap_or_default(),
        }
    }

    /// The socket, unless a task of this process translates for the client.
    pub(super) fn socket(&self) -> Option<&net::TcpStream> {
        if let Stream::Socket(stream) = &self.stream { Some(stream.socket()) } else { None }
    }

    /// Takes the size of the system's send buffer. Returns whether [`Self::buffered`] has changed.
    pub(super) fn note_in_socket(&mut self, bytes: usize) -> bool {
        // Any reply stays there until it is acknowledged.
        let bytes = if bytes > KEEP_BYTES { bytes } else { 0 };
        std::mem::replace(&mut self.in_socket, bytes) != bytes
    }

    /// Whether a task of this process translates for the client.
    pub(super) fn is_local(&self) -> bool {
        matches!(self.stream, Stream::Local { .. })
    }

    /// Whether the node itself is the client.
    pub(super) fn is_of_node(&self) -> bool {
        matches!(self.stream, Stream::Local { addresses: None, .. })
    }

    /// The readiness of this connection.
    pub(super) fn ready(&self) -> &ReadyWaker {
        &self.ready
    }

    /// Bytes that wait to be sent. The transport's own buffer counts as one byte.
    pub(super) fn unsent_len(&self) -> usize {
        self.unsent.len() - self.sent + usize::from(self.stream.wants_flush() && !self.is_broken())
    }

    /// Whether the other side gets no more bytes.
    pub(super) fn is_broken(&self) -> bool {
        self.state != State::Open
    }

    /// Goes on after a failed write or read, for the sake of the bytes that have arrived.
    pub(super) fn degrade(&mut self, state: State) {
        self.state = self.state.max(state);
        (self.sent, self.received_behind) = (0, 0);
        self.shared_sent += self.unsent.iter().filter(|piece| piece.is_shared()).count();
        free(self.unsent.len(), std::mem::take(&mut self.unsent));
    }

    /// Bytes that [`Self::read_ahead`] has kept.
    pub(super) fn ahead_len(&self) -> usize {
        self.ahead.len()
    }

    /// Bytes that were received since no bytes waited to be sent.
    pub(super) fn received_behind(&self) -> usize {
        self.received_behind
    }

    /// Makes this connection ready.
    pub(super) fn waker(&self) -> &Waker {
        &self.waker
    }

    /// The memory for received bytes.
    pub(super) fn input_capacity(&self) -> usize {
        self.unused.capacity() + self.ahead.len()
    }

    /// The bytes that have ever passed through its buffers, in both directions.
    pub(super) fn moved(&self) -> u64 {
        self.stored + self.drained
    }

    /// The sizes of all buffers. The capacity lacks shared parts, which the engine counts itself.
    pub(super) fn buffered(&self) -> Buffered {
        Buffered {
            input: self.unused.len() + self.ahead.len(),
            input_free: self.unused.capacity() - self.unused.len(),
            output: self.unsent.len() - self.sent,
            output_capacity: self.unsent.own_len() + self.in_socket,
            drained: self.drained,
        }
    }

    /// Closes the connection in an orderly way.
    pub(super) fn close(self) {
        match (self.stream, self.rdb_source) {
            (Stream::Socket(socket), Some(engine)) if self.unsent.is_empty() => {
                net::spawn(super::rdb_transfer::serve(socket, engine));
            }
            (Stream::Socket(mut socket), _) => socket.close_notify(),
            (Stream::Local { .. }, _) => (),
        }
        free(self.unsent.len(), self.unsent);
    }

    /// Closes the connection once the other side has sent the rest of a refused command.
    pub(super) fn linger(self) {
        if let Stream::Socket(socket) = self.stream {
            net::spawn(net::linger(socket));
        }
    }

    /// Reads once, about `most` bytes at most: into `arena`, or behind the unused bytes. Also
    /// returns whether there may be more. If not, the connection becomes ready again once more
    /// bytes arrive.
    pub(super) fn read(&mut self, arena: &mut Arena, most: usize) -> (ReadOutcome, bool) {
        if let Some(piece) = self.ahead.pop_within(usize::MAX) {
            self.stored += piece.len() as u64;
            self.unused.reserve_exact(piece.len());
            arena.read_elsewhere(piece.len());
            self.unused.extend_from_slice(&piece);
            return (ReadOutcome::InUnused, true);
        }
        if self.state == State::Unreadable {
            return (ReadOutcome::Ended, false);
        }
        let before = arena.len() + self.unused.len();
        let read = self.read_stream(arena, most);
        if !self.unsent.is_empty() {
            self.received_behind += arena.len() + self.unused.len() - before;
        }
        read
    }

    /// Reads once, and keeps the bytes for later calls of [`Self::read`].
    pub(super) fn read_ahead(&mut self, arena: &mut Arena) -> (ReadOutcome, bool) {
        if self.state == State::Unreadable {
            return (ReadOutcome::Ended, false);
        }
        let room = arena.room(READ_BYTES);
        match self.stream.poll_read(&mut Context::from_waker(&self.waker), room) {
            Poll::Pending => (ReadOutcome::Nothing, false),
            Poll::Ready(Ok(0)) => (ReadOutcome::Ended, false),
            Poll::Ready(Err(_)) => (ReadOutcome::Lost, false),
            Poll::Ready(Ok(count)) => {
                self.ahead.push(&room[..count]);
                self.stored += count as u64;
                arena.read_elsewhere(count);
                self.received_behind += if self.unsent.is_empty() { 0 } else { count };
                (ReadOutcome::Ahead(count), true)
            }
        }
    }

    fn read_stream(&mut self, arena: &mut Arena, most: usize) -> (ReadOutcome, bool) {
        let mut context = Context::from_waker(&self.waker);
        let carried = self.unused.len();
        let is_large = self.has_large_commands && most == usize::MAX;
        if carried > if is_large { READ_BYTES / 2 } else { 0 } {
            let before = self.unused.len();
            let read = read_behind(&mut self.stream, &mut context, &mut self.unused, most);
            self.stored += (self.unused.len() - before) as u64;
            arena.read_elsewhere(self.unused.len() - before);
            return read;
        }
        let start = arena.len();
        let wanted = if is_large { LARGE_READ_BYTES } else { READ_BYTES.min(most) };
        let (before, room) =
            arena.room(wanted.min(arena.free() - READ_BYTES)).split_at_mut(carried);
        let asked = room.len();
        match self.stream.poll_read(&mut context, room) {
            Poll::Pending => (ReadOutcome::Nothing, false),
            Poll::Ready(Ok(0)) => (ReadOutcome::Ended, false),
            Poll::Ready(Err(_)) => (ReadOutcome::Lost, false),
            Poll::Ready(Ok(count)) => {
                // The start of a command joins its rest, which is cheaper than the other way round.
                before.copy_from_slice(&self.unused);
                self.unused.clear();
                arena.advance(carried + count);
                if count == asked {
                    return (ReadOutcome::InArena(start), true);
                }
                // The socket is empty. Another read registers the waker, usually without a system
                // call.
                let more = match self.stream.poll_read(&mut context, arena.room(READ_BYTES)) {
                    Poll::Pending => false,
                    Poll::Ready(Ok(count)) => {
                        arena.advance(count);
                        true
                    }
                    Poll::Ready(Err(_)) => true,
                };
                (ReadOutcome::InArena(start), more)
            }
        }
    }

    /// Sends `bytes` after all waiting ones, and keeps the part that does not fit yet.
    pub(super) fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        if !self.unsent.is_empty() {
            self.unsent.push(bytes);
            return Ok(());
        }
        let mut rest = bytes;
        let mut context = Context::from_waker(&self.waker);
        while !rest.is_empty() {
            match self.stream.poll_write(&mut context, rest)? {
                Poll::Ready(0) => return Err(io::ErrorKind::WriteZero.into()),
                Poll::Ready(count) => rest = &rest[count..],
                Poll::Pending => {
                    self.unsent.push(rest);
                    break;
                }
            }
        }
        Ok(())
    }

    /// The same for a whole buffer. Many bytes are kept without a copy.
    pub(super) fn send_buffer(&mut self, bytes: &mut Vec<u8>) -> io::Result<()> {
        if self.is_broken() {
            return Ok(());
        }
        if bytes.len() < MOVED_AT_ONCE {
            return self.send(bytes);
        }
        self.unsent.push_whole(Piece::Own(std::mem::take(bytes)));
        self.flush()
    }

    /// The same for bytes with shared parts between them, which it never copies to keep them.
    pub(super) fn send_shared(&mut self, own: &[u8], parts: Vec<SharedPart>) -> io::Result<()> {
        if self.is_broken() {
            self.shared_sent += parts.len();
            return Ok(());
        }
        let (was_idle, mut from) = (self.unsent.is_empty(), 0);
        for part in parts {
            self.unsent.push(&own[from..part.at]);
            self.unsent.push_whole(Piece::Shared(part.bytes));
            from = part.at;
        }
        self.unsent.push(&own[from..]);
        if was_idle { self.flush() } else { Ok(()) }
    }

    /// Sends as many waiting bytes as the socket takes, up to a limit. The connection becomes ready
    /// again for the rest.
    pub(super) fn flush(&mut self) -> io::Result<()> {
        let mut context = Context::from_waker(&self.waker);
        let (mut left, mut joined) = (SENT_AT_ONCE, Vec::new());
        while let Some(bytes) = self.unsent.next(self.sent, &mut joined) {
            if left == 0 {
                self.ready.notify();
                return Ok(());
            }
            let bytes = &bytes[..bytes.len().min(left)];
            let count = match self.stream.poll_write(&mut context, bytes)? {
                Poll::Ready(0) => return Err(io::ErrorKind::WriteZero.into()),
                Poll::Ready(count) => count,
                Poll::Pending => return Ok(()),
            };
            left -= count;
            self.sent += count;
            self.drained += count as u64;
            while let Some(piece) = self.unsent.pop_within(self.sent) {
                self.sent -= piece.len();
                self.shared_sent += usize::from(piece.is_shared());
                free(piece.len(), piece);
            }
        }
        self.received_behind = 0;
        self.stream.flush(&mut context)
    }

    /// Removes the first `count` unused bytes.
    pub(super) fn used(&mut self, count: usize) {
        if count == self.unused.len() {
            self.unused.clear();
            if self.unused.capacity() > self.keeps {
                self.unused = Vec::new();
            }
        } else {
            self.unused.drain(..count);
        }
    }
}

impl Stream {
    fn poll_read(
        &mut self,
        context: &mut Context<'_>,
        bytes: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        match self {
            Self::Socket(socket) => net::poll_read(socket, context, bytes),
            Self::Local { pipe, .. } => net::poll_read(pipe, context, bytes),
        }
    }

    fn poll_write(&mut self, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        match self {
            Self::Socket(socket) => net::poll_write(socket, context, bytes),
            Self::Local { pipe, .. } => net::poll_write(pipe, context, bytes),
        }
    }

    fn wants_flush(&self) -> bool {
        matches!(self, Self::Socket(socket) if socket.wants_flush())
    }

    /// Sends as much of the transport's own buffer as the socket takes.
    fn flush(&mut self, context: &mut Context<'_>) -> io::Result<()> {
        match self {
            Self::Socket(socket) if socket.wants_flush() => {
                match Pin::new(socket).poll_flush(context) {
                    Poll::Ready(flushed) => flushed,
                    Poll::Pending => Ok(()),
                }
            }
            _ => Ok(()),
        }
    }
}

/// Frees a buffer. Another thread does so if it takes long.
fn free(bytes: usize, buffer: impl Send + 'static) {
    if bytes > FREED_AT_ONCE {
        tokio::task::spawn_blocking(|| drop(buffer));
    }
}

fn read_behind(
    stream: &mut Stream,
    context: &mut Context<'_>,
    unused: &mut Vec<u8>,
    most: usize,
) -> (ReadOutcome, bool) {
    let start = unused.len();
    let asked = start.clamp(READ_BYTES, LARGE_READ_BYTES / 2).min(most);
    if most < usize::MAX {
        unused.reserve_exact(asked);
    }
    unused.resize(start + asked, 0);
    let (arrived, filled) = match stream.poll_read(context, &mut unused[start..]) {
        Poll::Pending => (ReadOutcome::Nothing, 0),
        Poll::Ready(Ok(0)) => (ReadOutcome::Ended, 0),
        Poll::Ready(Err(_)) => (ReadOutcome::Lost, 0),
        Poll::Ready(Ok(count)) => (ReadOutcome::InUnused, count),
    };
    unused.truncate(start + filled);
    // The next read registers the waker. It follows in the next turn anyway.
    (arrived, filled > 0)
}
