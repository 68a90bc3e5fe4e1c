//! A socket or a pipe, which one thread reads and writes.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use tokio::io::AsyncWrite as _;

use super::rdb_transfer;
use crate::inbox::{Inbox, Pipe};
use crate::net;

#[derive(Debug)]
pub(super) enum Stream {
    /// A socket.
    Socket(net::Stream),
    /// A pipe to a task of this process, which translates for a client of another protocol.
    Local {
        /// The pipe.
        pipe: Pipe,
        /// Remote and local address of that client's connection.
        /// `None`: the node itself is the client.
        addresses: Option<(String, String)>,
    },
}

/// How a connection ends.
#[derive(Debug)]
pub(super) enum Ending {
    /// At once, in an orderly way.
    Close,
    /// Once the other side has sent the rest of a refused command.
    Linger,
    /// After an RDB file from this engine.
    RdbFile(Arc<Inbox>),
}

impl Stream {
    /// Remote and local address, as text.
    pub(super) fn addresses(&self) -> (String, String) {
        match self {
            Self::Socket(socket) => socket.addresses(),
            Self::Local { addresses, .. } => addresses.clone().unwrap_or_default(),
        }
    }

    /// The socket, unless a task of this process translates for the client.
    pub(super) fn socket(&self) -> Option<&net::TcpStream> {
        if let Self::Socket(stream) = self { Some(stream.socket()) } else { None }
    }

    pub(super) fn end(self, ending: Ending) {
        let Self::Socket(mut socket) = self else { return };
        match ending {
            Ending::Close => socket.close_notify(),
            Ending::Linger => drop(net::spawn(net::linger(socket))),
            Ending::RdbFile(engine) => drop(net::spawn(rdb_transfer::serve(socket, engine))),
        }
    }

    #[inline]
    pub(super) fn poll_read(
        &mut self,
        context: &mut Context<'_>,
        bytes: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        match self {
            Self::Socket(socket) => match net::poll_read(socket, context, bytes) {
                // Many TLS clients end without `close_notify`. A truncated command never runs.
                Poll::Ready(Err(error)) if error.kind() == io::ErrorKind::UnexpectedEof => {
                    Poll::Ready(Ok(0))
                }
                read => read,
            },
            Self::Local { pipe, .. } => net::poll_read(pipe, context, bytes),
        }
    }

    #[inline]
    pub(super) fn poll_write(
        &mut self,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match self {
            Self::Socket(socket) => net::poll_write(socket, context, slices),
            Self::Local { pipe, .. } => net::poll_write(pipe, context, slices),
        }
    }

    #[inline]
    pub(super) fn wants_flush(&self) -> bool {
        matches!(self, Self::Socket(socket) if socket.wants_flush())
    }

    /// Sends as much of the buffer of TLS as the socket takes.
    #[inline]
    pub(super) fn flush(&mut self, context: &mut Context<'_>) -> io::Result<()> {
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
