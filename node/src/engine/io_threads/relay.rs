//! The engine's end of a socket that an I/O thread serves.

use std::io;
use std::sync::Arc;
use std::task::Poll;

use super::mailbox::Shared;
use crate::engine::outgoing::{Outgoing, SENT_AT_ONCE, Unsent};
use crate::engine::stream::Ending;
use crate::memory::MODEST_BYTES;
use crate::net;

/// Stands in for a socket. Its thread begins to work at the next [`super::IoThreads::wake`].
#[derive(Debug)]
pub(in crate::engine) struct Relay {
    shared: Arc<Shared>,
    addresses: (String, String),
    /// See [`super::mailbox::Received::expected`].
    expected: usize,
    is_blocked: bool,
    /// See [`super::mailbox::Mailbox::is_congested`].
    is_congested: bool,
}

impl Relay {
    pub(super) fn new(shared: Arc<Shared>, addresses: (String, String)) -> Self {
        Self { shared, addresses, expected: 0, is_blocked: false, is_congested: false }
    }

    /// Remote and local address.
    pub(in crate::engine) fn addresses(&self) -> (String, String) {
        self.addresses.clone()
    }

    /// Looks at the socket, unless the thread is using it.
    pub(in crate::engine) fn with_socket<T>(
        &self,
        look: impl FnOnce(&net::TcpStream) -> T,
    ) -> Option<T> {
        self.shared.stream.try_lock().ok()?.as_ref()?.socket().map(look)
    }

    /// The engine has claimed the room for this many further bytes.
    pub(in crate::engine) fn expect(&mut self, bytes: usize) {
        self.expected = bytes;
    }

    /// Bytes behind a blocking command may wait for ever, so their client may be closed for them.
    pub(in crate::engine) fn note_blocked(&mut self, is_blocked: bool) {
        if std::mem::replace(&mut self.is_blocked, is_blocked) != is_blocked {
            self.shared.mailbox().received.claim.excuse(!is_blocked);
        }
    }

    /// Takes received bytes. The connection becomes ready whenever more arrive.
    pub(in crate::engine) fn poll_read(&mut self, into: &mut [u8]) -> Poll<io::Result<usize>> {
        let mailbox = &mut *self.shared.mailbox();
        let received = &mut mailbox.received;
        let count = received.take(into);
        self.expected = self.expected.saturating_sub(count);
        received.expected = self.expected;
        if received.is_empty() && std::mem::take(&mut received.is_full) {
            self.shared.mark_for_thread();
        }
        match received.end {
            _ if count > 0 => Poll::Ready(Ok(count)),
            None => Poll::Pending,
            // The system reports a reset only once, and a write may have got that report.
            Some(_) if mailbox.is_broken => Poll::Ready(Err(io::ErrorKind::BrokenPipe.into())),
            Some(end) => Poll::Ready(end.map(|()| 0).map_err(io::Error::from)),
        }
    }

    /// Sends a copy of `bytes`. Unless few bytes wait, `outgoing` counts them from now on.
    pub(in crate::engine) fn send(
        &mut self,
        bytes: &[u8],
        outgoing: &mut Outgoing,
    ) -> io::Result<()> {
        let mut mailbox = self.shared.mailbox();
        let is_modest = mailbox.unsent().bytes + bytes.len() <= MODEST_BYTES;
        if !is_modest || mailbox.is_watched || mailbox.is_broken {
            drop(mailbox);
            outgoing.push(bytes);
            return self.flush(outgoing);
        }
        mailbox.queued.push(bytes);
        drop(mailbox);
        self.shared.mark_for_thread();
        Ok(())
    }

    /// Passes the bytes of `outgoing` on without a copy, and notes there how far the thread has
    /// come. The connection becomes ready after each write, until all bytes are sent.
    pub(in crate::engine) fn flush(&mut self, outgoing: &mut Outgoing) -> io::Result<()> {
        let mut mailbox = self.shared.mailbox();
        if mailbox.is_broken {
            return Err(io::ErrorKind::BrokenPipe.into());
        }
        let has_news = mailbox.queued.append(outgoing);
        let unsent = mailbox.unsent();
        mailbox.is_watched = unsent != Unsent::default();
        self.is_congested = mailbox.is_congested;
        outgoing.note_relayed(unsent, std::mem::take(&mut mailbox.sent));
        drop(mailbox);
        if has_news {
            self.shared.mark_for_thread();
        }
        Ok(())
    }

    /// How many of the `unsent` bytes wait for the client. Those that wait only for the thread's
    /// next write do not: the engine would take the client for one that does not read.
    pub(in crate::engine) fn unread(&self, unsent: usize) -> usize {
        if self.is_congested || unsent > SENT_AT_ONCE { unsent } else { 0 }
    }

    /// Lets the thread write once more, and then drop all bytes to send.
    pub(in crate::engine) fn discard(&self) {
        self.shared.mailbox().is_broken = true;
        self.shared.mark_for_thread();
    }

    /// Lets the thread write once more, and then end the connection.
    pub(in crate::engine) fn end(self, ending: Ending) {
        self.shared.mailbox().ending = Some(ending);
        self.shared.mark_for_thread();
    }
}
