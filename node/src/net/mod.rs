//! The network, threads and signals, with one interface for the real system and for a simulation.
//! Time comes from `tokio::time` and [`crate::system::clock`].

#[cfg(not(madsim))]
mod files;
#[cfg(not(madsim))]
mod late;
mod linger;
mod prelude;
#[cfg(not(madsim))]
mod real;
#[cfg(madsim)]
mod sim;
#[cfg(not(madsim))]
mod standby;
mod stream;

use std::future::Future;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
pub(crate) use tokio::net::TcpStream;

#[cfg(not(madsim))]
pub(crate) use files::{has_file, lacks_files};
#[cfg(not(madsim))]
pub(crate) use files::{may_connect, may_keep, refused_connections, reserve_files};
#[cfg(not(madsim))]
pub use late::{bind_listener, dial};
#[cfg(not(madsim))]
pub use real::{BoundPort, Hangups, Listener, bind_ports, run_on_thread, stop_signal};
#[cfg(not(madsim))]
pub(crate) use real::{Datagrams, first_bytes, set_up_client};
#[cfg(not(madsim))]
use real::{DetachedSocket, attach_socket, detach_socket};
#[cfg(not(madsim))]
pub(crate) use real::{buffered, limit_received, run_on_small_thread, unix_path, watch_disconnect};
#[cfg(madsim)]
pub(crate) use sim::{BlockingCalls, Datagrams, first_bytes, run_with_standby, set_up_client};
#[cfg(madsim)]
pub use sim::{BoundPort, Hangups, Listener, bind_ports, run_on_thread, stop_signal};
#[cfg(madsim)]
use sim::{DetachedSocket, attach_socket, detach_socket};
#[cfg(madsim)]
pub use sim::{bind_listener, dial};
#[cfg(madsim)]
pub(crate) use sim::{
    buffered, has_file, lacks_files, limit_received, run_on_thread as run_on_small_thread,
    unix_path, watch_disconnect,
};
#[cfg(madsim)]
pub(crate) use sim::{may_connect, may_keep, refused_connections, reserve_files};
#[cfg(not(madsim))]
pub(crate) use standby::{BlockingCalls, run_with_standby};

pub(crate) use crate::system::Buffered;
pub(crate) use linger::linger;
pub(crate) use prelude::Prelude;
pub(crate) use stream::{Detached, accept, attach, connect, detach, read_hello};
pub use stream::{Stream, TlsStream};

/// The first bytes of every connection between nodes.
pub(crate) const MAGIC: [u8; 4] = *b"DRFT";

/// The use of a connection. If open files are scarce, clients are refused first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Claimant {
    /// A client of any protocol but HTTP.
    Client,
    /// A client of HTTP, which may ask for health or metrics.
    Http,
    /// Another node.
    Node,
}

/// Reads into `bytes`. If this is pending, the waker of `context` is called once there are bytes.
pub(crate) fn poll_read<S: AsyncRead + Unpin>(
    stream: &mut S,
    context: &mut Context<'_>,
    bytes: &mut [u8],
) -> Poll<io::Result<usize>> {
    let mut buffer = ReadBuf::new(bytes);
    match Pin::new(stream).poll_read(context, &mut buffer) {
        Poll::Ready(Ok(())) => Poll::Ready(Ok(buffer.filled().len())),
        Poll::Ready(Err(error)) => Poll::Ready(Err(error)),
        Poll::Pending => Poll::Pending,
    }
}

/// Writes as much as the stream takes. If this is pending, the waker of `context` is called once it
/// takes more.
pub(crate) fn poll_write<S: AsyncWrite + Unpin>(
    stream: &mut S,
    context: &mut Context<'_>,
    slices: &[IoSlice<'_>],
) -> Poll<io::Result<usize>> {
    let written = match slices {
        // `send` costs less than `writev`, which goes through the kernel's layer of files.
        [bytes] => Pin::new(&mut *stream).poll_write(context, bytes),
        _ => Pin::new(&mut *stream).poll_write_vectored(context, slices),
    };
    if let Poll::Ready(Ok(_)) = written {
        // A real socket has no buffer to flush, but a simulated one sends only then.
        if let Poll::Ready(Err(error)) = Pin::new(stream).poll_flush(context) {
            return Poll::Ready(Err(error));
        }
    }
    written
}

/// Runs a future as a task of its own.
pub(crate) fn spawn<T: Send + 'static>(
    future: impl Future<Output = T> + Send + 'static,
) -> tokio::task::JoinHandle<T> {
    tokio::spawn(future)
}
