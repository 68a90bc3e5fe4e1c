//! The claims of a connection for HTTP, gRPC or lines.
//!
//! Libraries own the buffers of these protocols, so the bytes are counted at the socket. A request
//! counts from its first byte until its response begins, and a response until it is flushed.

use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::{Claim, MODEST_BYTES, Memory, Need, Owner, Pool, lock};
use crate::log::Eviction;

/// A request exists this many times at once: decoded, as a command, and in the engine's buffer.
pub(super) const COPIES: usize = 3;
/// The most bytes of one read.
const READ_BYTES: usize = 64 << 10;

/// The memory of one connection.
#[derive(Debug)]
pub(crate) struct Meter {
    peer: SocketAddr,
    owner: Arc<Owner>,
    responses: Arc<Pool>,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    input: Claim,
    /// Bytes of requests without a response.
    received: usize,
    /// Those that a response to another request does not release.
    kept: usize,
    /// Requests that wait for an engine.
    running: usize,
    /// The claims of complete responses.
    sending: Vec<Claim>,
}

/// The bytes of a request that runs beside others of its connection.
#[derive(Debug)]
pub(crate) struct Kept<'a> {
    meter: &'a Meter,
    bytes: usize,
}

impl Meter {
    pub(crate) fn new(memory: &Memory, peer: SocketAddr) -> Arc<Self> {
        let owner = Arc::new(Owner::default());
        let input = memory.input.claim(owner.clone());
        let state = State { input, received: 0, kept: 0, running: 0, sending: Vec::new() };
        Arc::new(Self {
            peer,
            owner,
            responses: memory.responses.clone(),
            state: Mutex::new(state),
        })
    }

    /// Serves the connection to its end. `None` if it was evicted before.
    pub(crate) async fn unless_evicted<F: Future>(&self, serve: F) -> Option<F::Output> {
        let mut serve = pin!(serve);
        poll_fn(|context| {
            self.owner.register(context.waker());
            if self.owner.is_evicted() {
                Eviction::Stalled.log(&self.peer.to_string(), self.owner.evicted_bytes());
                return Poll::Ready(None);
            }
            self.owner.note_polled();
            serve.as_mut().poll(context).map(Some)
        })
        .await
    }

    /// A request goes to an engine. Returns the claim for its response.
    pub(crate) fn begin(&self) -> Claim {
        let mut state = lock(&self.state);
        state.running += 1;
        state.input.excuse(true);
        self.claim_for_replies()
    }

    /// A claim for replies that the client cannot read yet.
    pub(crate) fn claim_for_replies(&self) -> Claim {
        let mut response = self.responses.claim(self.owner.clone());
        response.excuse(true);
        response
    }

    /// The engine has replied, and the client has to read the response.
    pub(crate) fn end(&self, mut response: Claim) {
        let mut state = lock(&self.state);
        state.running -= 1;
        let is_running = state.running > 0;
        state.input.excuse(is_running);
        response.excuse(false);
        state.sending.extend(Some(response).filter(Claim::is_open));
    }

    /// Takes the claims of complete responses, which a flush would release otherwise.
    pub(crate) fn take_responses(&self) -> Vec<Claim> {
        std::mem::take(&mut lock(&self.state).sending)
    }

    /// Begins to count a request that runs beside others.
    pub(crate) fn keep(&self) -> Kept<'_> {
        Kept { meter: self, bytes: 0 }
    }

    /// Releases the requests that are done.
    pub(crate) fn release_requests(&self) {
        let state = &mut *lock(&self.state);
        if state.kept < state.received {
            state.count(state.kept);
        }
    }
}

impl State {
    fn count(&mut self, received: usize) {
        self.received = received;
        self.input.set(weight(received));
    }
}

/// The memory that requests of this many bytes take.
fn weight(received: usize) -> usize {
    if received <= MODEST_BYTES { received } else { COPIES * received }
}

impl Kept<'_> {
    pub(crate) fn add(&mut self, bytes: usize) {
        self.bytes += bytes;
        let state = &mut *lock(&self.meter.state);
        state.kept += bytes;
        if state.kept > state.received {
            state.count(state.kept);
        }
    }
}

impl Drop for Kept<'_> {
    fn drop(&mut self) {
        lock(&self.meter.state).kept -= self.bytes;
        self.meter.release_requests();
    }
}

/// A stream that reads only as much as its connection has claimed.
pub(crate) struct Metered<S> {
    stream: S,
    meter: Arc<Meter>,
}

impl<S> Metered<S> {
    pub(crate) fn new(stream: S, meter: Arc<Meter>) -> Self {
        Self { stream, meter }
    }

    fn note_written(&self, count: usize) -> usize {
        self.meter.owner.note_progress(count);
        self.meter.release_requests();
        count
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Metered<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let Self { stream, meter } = self.get_mut();
        let state = &mut *lock(&meter.state);
        let max = match state.received {
            received @ ..MODEST_BYTES => {
                // The pool may have granted a wish of an earlier request.
                state.input.set(received);
                MODEST_BYTES - received
            }
            received => received.min(READ_BYTES),
        };
        let max = max.min(buffer.remaining());
        ready!(state.input.poll_grow(weight(state.received + max), Need::Part, context.waker()));
        let headroom = buffer.initialize_unfilled_to(max);
        let count = ready!(crate::net::poll_read(stream, context, headroom))?;
        buffer.advance(count);
        state.received += count;
        meter.owner.note_progress(count);
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Metered<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes).map_ok(|it| self.note_written(it))
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write_vectored(context, slices);
        written.map_ok(|count| self.note_written(count))
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream)
            .poll_flush(context)
            .map_ok(|()| drop(self.meter.take_responses()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
