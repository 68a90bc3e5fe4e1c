//! A non-blocking connection. It keeps bytes that cannot be used or sent yet, and no buffer while
//! it is idle.

use std::io;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use driftless_core::SharedPart;
use driftless_core::command::connection::Buffered;

use super::arena::Arena;
use super::byte_queue::{ByteQueue, Chunk};
use super::io_threads::{IoThreads, Relay};
use super::outgoing::Outgoing;
use super::stream::{Ending, Stream};
use crate::inbox::{Inbox, ReadyWaker};
use crate::memory::Claim;
use crate::net;

/// Bytes to read from one connection in one turn, while commands are small.
pub(super) const READ_BYTES: usize = 16 << 10;
/// The same while commands are large.
const LARGE_READ_BYTES: usize = 256 << 10;
/// Bytes that may be copied within a turn: about a millisecond.
const MOVED_AT_ONCE: usize = 4 << 20;
/// A larger buffer of a client is freed once it is empty: there may be many clients.
const KEEP_BYTES: usize = 4 << 10;

/// How the bytes of a connection travel.
#[derive(Debug)]
enum Transport {
    /// The engine reads and writes itself.
    Direct(Stream),
    /// An I/O thread has the socket.
    Relayed(Relay),
}

/// A connection with its waiting bytes in both directions.
#[derive(Debug)]
pub(super) struct Connection {
    transport: Transport,
    /// Received bytes behind the unused ones.
    ahead: ByteQueue<READ_BYTES>,
    state: State,
    ready: Arc<ReadyWaker>,
    /// The same as a waker of the standard library.
    waker: Waker,
    /// Received bytes that could not be used yet: an incomplete command, or commands that were
    /// refused.
    pub(super) unused: Vec<u8>,
    outgoing: Outgoing,
    /// The memory of the sent bytes that the system held when it was last asked.
    in_socket: usize,
    /// The shared parts that the engine believes to be unsent.
    shared_parts: usize,
    /// Bytes that were ever received, except into the arena.
    stored: u64,
    /// Bytes that were received since `outgoing` was empty.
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

/// The result of one read.
#[derive(Clone, Copy, Debug)]
pub(super) struct Reading {
    pub(super) outcome: ReadOutcome,
    /// If not, the connection becomes ready again once more bytes arrive.
    pub(super) may_have_more: bool,
}

impl Reading {
    fn last(outcome: ReadOutcome) -> Self {
        Self { outcome, may_have_more: false }
    }

    fn with_more(outcome: ReadOutcome) -> Self {
        Self { outcome, may_have_more: true }
    }
}

impl Connection {
    /// A connection that reports its readiness to `ready`.
    pub(super) fn new(stream: Stream, ready: Arc<ReadyWaker>) -> Self {
        Self {
            transport: Transport::Direct(stream),
            ahead: ByteQueue::default(),
            state: State::Open,
            waker: ready.clone().into(),
            ready,
            unused: Vec::new(),
            outgoing: Outgoing::default(),
            in_socket: 0,
            shared_parts: 0,
            stored: 0,
            received_behind: 0,
            keeps: KEEP_BYTES,
            has_large_commands: false,
            rdb_source: None,
        }
    }

    /// Gives the socket of a new connection to an I/O thread, if there are any.
    pub(super) fn relayed(mut self, threads: &mut IoThreads, input: Claim) -> io::Result<Self> {
        if !threads.is_empty()
            && let Transport::Direct(Stream::Socket(socket)) = self.transport
        {
            self.transport =
                Transport::Relayed(threads.adopt(socket, self.ready.clone(), input)?);
        }
        Ok(self)
    }

    /// Notes whether the received bytes wait behind a blocking command.
    #[inline]
    pub(super) fn note_blocked(&mut self, is_blocked: bool) {
        if let Transport::Relayed(relay) = &mut self.transport {
            relay.note_blocked(is_blocked);
        }
    }

    /// Remote and local address, as text.
    pub(super) fn addresses(&self) -> (String, String) {
        match &self.transport {
            Transport::Direct(stream) => stream.addresses(),
            Transport::Relayed(relay) => relay.addresses(),
        }
    }

    /// Looks at the socket, if there is one that no other thread is using.
    pub(super) fn with_socket<T>(&self, look: impl FnOnce(&net::TcpStream) -> T) -> Option<T> {
        match &self.transport {
            Transport::Direct(stream) => stream.socket().map(look),
            Transport::Relayed(relay) => relay.with_socket(look),
        }
    }

    /// Takes the size of the system's send buffer. Returns whether [`Self::buffered`] has changed.
    pub(super) fn note_in_socket(&mut self, bytes: usize) -> bool {
        // Any reply stays there until it is acknowledged.
        let bytes = if bytes > KEEP_BYTES { bytes } else { 0 };
        std::mem::replace(&mut self.in_socket, bytes) != bytes
    }

    /// Whether a task of this process translates for the client.
    pub(super) fn is_local(&self) -> bool {
        matches!(self.transport, Transport::Direct(Stream::Local { .. }))
    }

    /// Whether the node itself is the client.
    pub(super) fn is_of_node(&self) -> bool {
        matches!(self.transport, Transport::Direct(Stream::Local { addresses: None, .. }))
    }

    /// The readiness of this connection.
    pub(super) fn ready(&self) -> &ReadyWaker {
        &self.ready
    }

    /// Bytes that wait to be sent. The buffer of TLS counts as one byte.
    pub(super) fn unsent_len(&self) -> usize {
        let wants_flush = matches!(&self.transport, Transport::Direct(it) if it.wants_flush());
        self.outgoing.unsent().bytes + usize::from(wants_flush && !self.is_broken())
    }

    /// Whether no byte is left that can still be sent, not even in an I/O thread. Otherwise the
    /// connection becomes ready again.
    pub(super) fn has_sent_all(&mut self) -> bool {
        self.flush().is_err() || self.unsent_len() == 0
    }

    /// The shared parts that are sent or dropped, and that the engine has not learned of yet.
    pub(super) fn shared_sent(&self) -> usize {
        self.outgoing.sent.shared_parts
    }

    /// The same, as the engine learns of them.
    pub(super) fn take_shared_sent(&mut self) -> usize {
        self.shared_parts -= self.shared_sent();
        std::mem::take(&mut self.outgoing.sent.shared_parts)
    }

    /// Whether the other side gets no more bytes.
    pub(super) fn is_broken(&self) -> bool {
        self.state != State::Open
    }

    /// Goes on after a failed write or read, for the sake of the bytes that have arrived.
    pub(super) fn degrade(&mut self, state: State) {
        self.state = self.state.max(state);
        self.received_behind = 0;
        self.outgoing.discard();
        self.outgoing.sent.shared_parts = self.shared_parts;
        if let Transport::Relayed(relay) = &self.transport {
            relay.discard();
        }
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
        self.stored + self.outgoing.sent.bytes
    }

    /// The sizes of all buffers. The capacity lacks shared parts, which the engine counts itself.
    pub(super) fn buffered(&self) -> Buffered {
        let unsent = self.outgoing.unsent();
        Buffered {
            input: self.unused.len() + self.ahead.len(),
            input_free: self.unused.capacity() - self.unused.len(),
            output: match &self.transport {
                Transport::Direct(_) => unsent.bytes,
                Transport::Relayed(relay) => relay.unread(unsent.bytes),
            },
            output_capacity: unsent.own_bytes + self.in_socket,
            drained: self.outgoing.sent.bytes,
        }
    }

    /// Closes the connection in an orderly way.
    pub(super) fn close(mut self) {
        let source = self.rdb_source.take().filter(|_| self.outgoing.is_empty());
        self.end(source.map_or(Ending::Close, Ending::RdbFile));
    }

    pub(super) fn end(mut self, ending: Ending) {
        self.outgoing.discard();
        match self.transport {
            Transport::Direct(stream) => stream.end(ending),
            Transport::Relayed(relay) => relay.end(ending),
        }
    }

    /// Reads once, about `max` bytes at most: into `arena`, or behind the unused bytes.
    pub(super) fn read(&mut self, arena: &mut Arena, max: usize) -> Reading {
        if let Some(chunk) = self.ahead.pop_within(usize::MAX) {
            self.stored += chunk.len() as u64;
            self.unused.reserve_exact(chunk.len());
            arena.read_elsewhere(chunk.len());
            self.unused.extend_from_slice(&chunk);
            return Reading::with_more(ReadOutcome::InUnused);
        }
        if self.state == State::Unreadable {
            return Reading::last(ReadOutcome::Ended);
        }
        if let Transport::Relayed(relay) = &mut self.transport {
            relay.expect(if max == usize::MAX { 0 } else { max });
        }
        let before = arena.len() + self.unused.len();
        let read = self.read_stream(arena, max);
        if !self.outgoing.is_empty() {
            self.received_behind += arena.len() + self.unused.len() - before;
        }
        read
    }

    /// Keeps bytes that another thread has read, for later calls of [`Self::read`].
    pub(super) fn put_ahead(&mut self, bytes: &[u8]) {
        self.ahead.push(bytes);
    }

    /// Reads once, and keeps the bytes for later calls of [`Self::read`].
    pub(super) fn read_ahead(&mut self, arena: &mut Arena) -> Reading {
        if self.state == State::Unreadable {
            return Reading::last(ReadOutcome::Ended);
        }
        let headroom = arena.headroom(READ_BYTES);
        match self.transport.poll_read(&mut Context::from_waker(&self.waker), headroom) {
            Poll::Pending => Reading::last(ReadOutcome::Nothing),
            Poll::Ready(Ok(0)) => Reading::last(ReadOutcome::Ended),
            Poll::Ready(Err(_)) => Reading::last(ReadOutcome::Lost),
            Poll::Ready(Ok(count)) => {
                self.ahead.push(&headroom[..count]);
                self.stored += count as u64;
                arena.read_elsewhere(count);
                self.received_behind += if self.outgoing.is_empty() { 0 } else { count };
                Reading::with_more(ReadOutcome::Ahead(count))
            }
        }
    }

    fn read_stream(&mut self, arena: &mut Arena, max: usize) -> Reading {
        let mut context = Context::from_waker(&self.waker);
        let carried = self.unused.len();
        let is_large = self.has_large_commands && max == usize::MAX;
        if carried > if is_large { READ_BYTES / 2 } else { 0 } {
            let before = self.unused.len();
            let read = read_behind(&mut self.transport, &mut context, &mut self.unused, max);
            self.stored += (self.unused.len() - before) as u64;
            arena.read_elsewhere(self.unused.len() - before);
            return read;
        }
        let start = arena.len();
        let wanted = if is_large { LARGE_READ_BYTES } else { READ_BYTES.min(max) };
        let (before, headroom) =
            arena.headroom(wanted.min(arena.free() - READ_BYTES)).split_at_mut(carried);
        let asked = headroom.len();
        match self.transport.poll_read(&mut context, headroom) {
            Poll::Pending => Reading::last(ReadOutcome::Nothing),
            Poll::Ready(Ok(0)) => Reading::last(ReadOutcome::Ended),
            Poll::Ready(Err(_)) => Reading::last(ReadOutcome::Lost),
            Poll::Ready(Ok(count)) => {
                // The start of a command joins its rest, which is cheaper than the other way round.
                before.copy_from_slice(&self.unused);
                self.unused.clear();
                arena.advance(carried + count);
                if count == asked {
                    return Reading::with_more(ReadOutcome::InArena(start));
                }
                // The socket is empty. Another read registers the waker, usually without a system
                // call.
                let more = match self.transport.poll_read(&mut context, arena.headroom(READ_BYTES))
                {
                    Poll::Pending => false,
                    Poll::Ready(Ok(count)) => {
                        arena.advance(count);
                        true
                    }
                    Poll::Ready(Err(_)) => true,
                };
                Reading { outcome: ReadOutcome::InArena(start), may_have_more: more }
            }
        }
    }

    /// Sends `bytes` after all waiting ones, and keeps the part that does not fit yet.
    pub(super) fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        match &mut self.transport {
            Transport::Direct(stream) => self.outgoing.send(bytes, stream, &self.waker),
            Transport::Relayed(relay) => relay.send(bytes, &mut self.outgoing),
        }
    }

    /// The same for a whole buffer. Many bytes are kept without a copy.
    pub(super) fn send_buffer(&mut self, bytes: &mut Vec<u8>) -> io::Result<()> {
        if self.is_broken() {
            return Ok(());
        }
        if let Transport::Direct(Stream::Local { pipe, .. }) = &self.transport
            && self.outgoing.is_empty()
            && pipe.give(bytes)
        {
            return Ok(());
        }
        if bytes.len() < MOVED_AT_ONCE {
            return self.send(bytes);
        }
        self.outgoing.push_whole(Chunk::Own(std::mem::take(bytes)));
        self.flush()
    }

    /// The same for bytes with shared parts between them, which it never copies to keep them.
    pub(super) fn send_shared(&mut self, own: &[u8], parts: Vec<SharedPart>) -> io::Result<()> {
        self.shared_parts += parts.len();
        if self.is_broken() {
            self.outgoing.sent.shared_parts = self.shared_parts;
            return Ok(());
        }
        let was_blocked = self.outgoing.is_blocked();
        let mut from = 0;
        for part in parts {
            self.outgoing.push(&own[from..part.at]);
            self.outgoing.push_whole(Chunk::Shared(part.bytes));
            from = part.at;
        }
        self.outgoing.push(&own[from..]);
        if was_blocked { Ok(()) } else { self.flush() }
    }

    /// Sends as many waiting bytes as the socket takes, up to a limit. The connection becomes ready
    /// again for the rest.
    pub(super) fn flush(&mut self) -> io::Result<()> {
        match &mut self.transport {
            Transport::Direct(stream) => self.outgoing.flush(stream, &self.waker)?,
            Transport::Relayed(relay) => relay.flush(&mut self.outgoing)?,
        }
        if self.outgoing.is_empty() {
            self.received_behind = 0;
        }
        Ok(())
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

impl Transport {
    #[inline]
    fn poll_read(
        &mut self,
        context: &mut Context<'_>,
        bytes: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        match self {
            Self::Direct(stream) => stream.poll_read(context, bytes),
            Self::Relayed(relay) => relay.poll_read(bytes),
        }
    }
}

fn read_behind(
    transport: &mut Transport,
    context: &mut Context<'_>,
    unused: &mut Vec<u8>,
    max: usize,
) -> Reading {
    let start = unused.len();
    let asked = start.clamp(READ_BYTES, LARGE_READ_BYTES / 2).min(max);
    if max < usize::MAX {
        unused.reserve_exact(asked);
    }
    unused.resize(start + asked, 0);
    let (arrived, filled) = match transport.poll_read(context, &mut unused[start..]) {
        Poll::Pending => (ReadOutcome::Nothing, 0),
        Poll::Ready(Ok(0)) => (ReadOutcome::Ended, 0),
        Poll::Ready(Err(_)) => (ReadOutcome::Lost, 0),
        Poll::Ready(Ok(count)) => (ReadOutcome::InUnused, count),
    };
    unused.truncate(start + filled);
    // The next read registers the waker. It follows in the next turn anyway.
    Reading { outcome: arrived, may_have_more: filled > 0 }
}
