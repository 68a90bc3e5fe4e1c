//! An I/O thread's end of a connection: moves bytes between the socket and the mailbox.

use std::io;
use std::ops::ControlFlow;
use std::sync::{Arc, PoisonError};
use std::task::{Context, Poll, Waker};

use super::mailbox::Shared;
use crate::engine::outgoing::{Outgoing, Sent, Unsent};
use crate::engine::stream::Stream;
use crate::inbox::ReadyWaker;
use crate::net;

#[derive(Debug)]
pub(super) struct Socket {
    shared: Arc<Shared>,
    ready: Arc<ReadyWaker>,
    /// The same as a waker of the standard library.
    waker: Waker,
    outgoing: Outgoing,
}

/// The result of reading a socket until it is empty, or the buffer is full.
struct Read {
    count: usize,
    end: Option<Result<(), io::ErrorKind>>,
}

impl Socket {
    pub(super) fn new(stream: net::Stream, shared: Arc<Shared>, ready: Arc<ReadyWaker>) -> Self {
        *shared.stream.lock().unwrap_or_else(PoisonError::into_inner) =
            Some(Stream::Socket(stream));
        shared.thread.set(ready.clone()).expect("a socket has one thread");
        // Its first command may be waiting already.
        ready.notify();
        Self { shared, waker: ready.clone().into(), ready, outgoing: Outgoing::default() }
    }

    /// Writes and reads what it can, and marks the connection if its engine should know that.
    /// Breaks once the connection has ended.
    pub(super) fn exchange(&mut self, buffer: &mut [u8]) -> ControlFlow<()> {
        let Self { shared, ready, waker, outgoing } = self;
        let mut place = shared.stream.lock().unwrap_or_else(PoisonError::into_inner);
        let stream = place.as_mut().expect("the connection has not ended");
        ready.reset();

        let mut mailbox = shared.mailbox();
        outgoing.append(&mut mailbox.queued);
        mailbox.taken = unsent(outgoing, stream);
        let headroom = mailbox.received.headroom();
        let was_broken = mailbox.is_broken;
        let ending = mailbox.ending.take();
        drop(mailbox);

        let is_broken = outgoing.flush(stream, waker).is_err() || was_broken;
        if is_broken || ending.is_some() {
            outgoing.discard();
        }
        if let Some(ending) = ending {
            place.take().expect("it was just used").end(ending);
            return ControlFlow::Break(());
        }
        let Read { count, end } = read(stream, waker, &mut buffer[..headroom]);

        let mailbox = &mut *shared.mailbox();
        let before = std::mem::replace(&mut mailbox.taken, unsent(outgoing, stream));
        let sent = std::mem::take(&mut outgoing.sent);
        let has_written = before != mailbox.taken || sent != Sent::default();
        let was_congested = std::mem::replace(&mut mailbox.is_congested, mailbox.taken.bytes > 0);
        mailbox.sent = mailbox.sent.plus(sent);
        mailbox.is_broken |= is_broken;
        let received = &mut mailbox.received;
        received.push(&buffer[..count]);
        received.end = received.end.or(end);
        // The socket may hold more then, and reports nothing until a read finds it empty.
        received.is_full = count == headroom && received.end.is_none();
        if received.is_full && received.is_empty() {
            ready.mark();
        }
        let has_failed = is_broken && !was_broken;
        let has_news = has_written || has_failed || was_congested != mailbox.is_congested;
        if count > 0 || end.is_some() || (mailbox.is_watched && has_news) {
            shared.engine.mark();
        }
        ControlFlow::Continue(())
    }
}

/// What waits in the thread. The buffer of TLS counts as one byte.
fn unsent(outgoing: &Outgoing, stream: &Stream) -> Unsent {
    outgoing.unsent().plus(Unsent { bytes: stream.wants_flush().into(), own_bytes: 0 })
}

fn read(stream: &mut Stream, waker: &Waker, buffer: &mut [u8]) -> Read {
    let mut read = Read { count: 0, end: None };
    while read.count < buffer.len() && read.end.is_none() {
        match stream.poll_read(&mut Context::from_waker(waker), &mut buffer[read.count..]) {
            Poll::Pending => break,
            Poll::Ready(Ok(0)) => read.end = Some(Ok(())),
            Poll::Ready(Ok(count)) => read.count += count,
            Poll::Ready(Err(error)) => read.end = Some(Err(error.kind())),
        }
    }
    read
}
