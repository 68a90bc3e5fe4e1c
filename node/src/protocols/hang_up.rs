//! Lets the writes that have arrived run, even if their client no longer takes replies.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};

use axum::body::Bytes;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::local_client::CommandError;
use crate::net::Stream;
use crate::status::{EarlyClient, EarlyClients};

/// Whether a client has hung up. An endless reply has to ask, because its writes never fail.
#[derive(Clone, Debug, Default)]
pub(super) struct HangUp(Arc<Signs>);

#[derive(Debug, Default)]
struct Signs {
    has_failed_write: AtomicBool,
    /// For the time in which its writes are [held](super::early_writes).
    early: EarlyClient,
}

impl HangUp {
    pub(super) fn has_happened(&self) -> bool {
        self.0.has_failed_write.load(Ordering::Relaxed)
    }

    pub(super) fn early(&self) -> &EarlyClient {
        &self.0.early
    }

    /// Refuses a read whose reply would be dropped. A few kilobytes of requests can ask for
    /// gigabytes of replies, which would take the headroom of other clients for minutes.
    pub(super) fn check_read(&self) -> Result<(), CommandError> {
        if self.has_happened() {
            return Err(CommandError::Unavailable("the client has hung up".to_owned()));
        }
        Ok(())
    }
}

/// A stream that drops all writes once one has failed. It fails behind the last received byte.
pub(super) struct Draining {
    stream: Stream,
    /// Received bytes that come before those of the stream.
    unread: Bytes,
    hang_up: HangUp,
}

impl Draining {
    pub(super) fn new(stream: Stream, unread: Vec<u8>) -> Self {
        Self { stream, unread: unread.into(), hang_up: HangUp::default() }
    }

    /// Lets `early` learn whether this client closes while its writes are held.
    pub(super) fn watched_by(self, early: &EarlyClients) -> Self {
        early.watch(&self.stream, self.hang_up.early());
        self
    }

    pub(super) fn hang_up(&self) -> HangUp {
        self.hang_up.clone()
    }

    /// The result of a write, or `dropped` if the client has hung up.
    fn write_or<T>(
        &mut self,
        dropped: T,
        write: impl FnOnce(Pin<&mut Stream>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if !self.hang_up.has_happened()
            && let Ok(written) = ready!(write(Pin::new(&mut self.stream)))
        {
            return Poll::Ready(Ok(written));
        }
        self.hang_up.0.has_failed_write.store(true, Ordering::Relaxed);
        Poll::Ready(Ok(dropped))
    }
}

impl AsyncRead for Draining {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let headroom = buffer.remaining();
        if !self.unread.is_empty() {
            let count = headroom.min(self.unread.len());
            buffer.put_slice(&self.unread.split_to(count));
            return Poll::Ready(Ok(()));
        }
        ready!(Pin::new(&mut self.stream).poll_read(context, buffer))?;
        // A reset may have cut the last line. After an orderly end, that line would run.
        let is_cut = headroom > 0 && buffer.remaining() == headroom && self.hang_up.has_happened();
        Poll::Ready(if is_cut { Err(io::ErrorKind::ConnectionReset.into()) } else { Ok(()) })
    }
}

impl AsyncWrite for Draining {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.get_mut().write_or(bytes.len(), |stream| stream.poll_write(context, bytes))
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let all = slices.iter().map(|slice| slice.len()).sum();
        self.get_mut().write_or(all, |stream| stream.poll_write_vectored(context, slices))
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.get_mut().write_or((), |stream| stream.poll_flush(context))
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.get_mut().write_or((), |stream| stream.poll_shutdown(context))
    }
}
