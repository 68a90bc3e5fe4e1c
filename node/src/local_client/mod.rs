//! Sessions of the listeners with the engines.
//!
//! Each client of a listener becomes a client of an engine, but through a pipe instead of a socket.
//! So all listeners have the guarantees of the Redis port.
//!
//! A request of a user counts once in the statistics, as its first command. All other commands are
//! sent as [`Counting::Uncounted`].

mod commands;
mod key_range;
mod watch;

use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Waker};

use driftless_core::command::Counting;
use driftless_core::resp::Extent;
use tokio::io::{AsyncRead as _, AsyncReadExt as _, AsyncWriteExt as _, ReadBuf};
use tokio::sync::oneshot;

pub(crate) use commands::unexpected;
pub use commands::{CommandError, Login, check_fits};
pub(crate) use commands::{Expiry, starts_with};
pub(crate) use key_range::KeyRange;
pub(crate) use watch::{ChangeKind, KeyChange, Update, Watch, WatchedKeys};

use crate::bounds::Bounds;
use crate::inbox::{Inbox, Note, Pipe};
use crate::memory::{Claim, MODEST_BYTES, Meter, Need};
use crate::reply::{Reply, put_command};

/// Capacity of a pipe for commands. A listener has claimed their memory with its request.
const COMMAND_BYTES: usize = 256 << 10;
/// The same for replies, without a claim.
const REPLY_BYTES: usize = 16 << 10;

/// Opens sessions with the engines, in turn.
#[derive(Debug)]
pub(crate) struct LocalClients {
    engines: Vec<Arc<Inbox>>,
    next: AtomicUsize,
    bounds: Bounds,
}

/// A session of one client: commands and their replies.
///
/// If a call is cancelled or its reply is missing, the next reply belongs to an older command.
/// The session is then unusable.
#[derive(Debug)]
pub(crate) struct Session {
    pipe: Pipe,
    commands: Vec<u8>,
    arrived: Vec<u8>,
    /// The arrived bytes of replies that were returned.
    used: usize,
    /// Answers that have not arrived yet.
    pending: usize,
    /// Its acknowledgement level, as CLIENT ACK has taken it.
    ack: Option<Vec<u8>>,
    bounds: Bounds,
    /// Whether its client is known to need no further login.
    admitted: bool,
    /// While it serves a request of a listener: the claim of the response, and the bytes of its
    /// replies.
    response: Option<(Claim, usize)>,
}

impl LocalClients {
    /// Creates sessions with these engines.
    pub(crate) fn new(engines: Vec<Arc<Inbox>>) -> Self {
        Self { engines, next: AtomicUsize::new(0), bounds: Bounds::default() }
    }

    /// Lets sessions refuse requests and answers beyond these bounds.
    #[must_use]
    pub(crate) fn within(self, bounds: Bounds) -> Self {
        Self { bounds, ..self }
    }

    /// Opens a session for a client that is connected from `peer` to `local`.
    pub(crate) fn open(&self, peer: String, local: String) -> Session {
        self.connect(|pipe| Note::LocalClient { pipe, addresses: (peer, local) })
    }

    /// Opens a session for the work of the node itself. It needs no login, and is never counted.
    pub(crate) fn open_own(&self) -> Session {
        self.connect(Note::OwnClient)
    }

    fn connect(&self, note: impl FnOnce(Pipe) -> Note) -> Session {
        let at = self.next.fetch_add(1, Ordering::Relaxed) % self.engines.len();
        let (pipe, theirs) = Pipe::pair(COMMAND_BYTES, REPLY_BYTES);
        self.engines[at].push(note(theirs));
        let commands = Vec::new();
        let arrived = Vec::new();
        let bounds = self.bounds;
        Session {
            pipe,
            commands,
            arrived,
            used: 0,
            pending: 0,
            ack: None,
            bounds,
            admitted: false,
            response: None,
        }
    }

    /// Updates the status of all engines.
    pub(crate) async fn refresh_status(&self) {
        let ask = |engine: &Arc<Inbox>| {
            let (tell, shown) = oneshot::channel();
            engine.push(Note::RefreshStatus(tell));
            shown
        };
        for shown in self.engines.iter().map(ask).collect::<Vec<_>>() {
            // An engine that has ended keeps its last status.
            let _ = shown.await;
        }
    }
}

impl Session {
    /// Counts the next replies as a response of this connection. They are read only if there is
    /// room.
    pub(crate) fn begin_response(&mut self, meter: &Meter) {
        self.pipe.accept_buffers(|| meter.claim_for_replies());
        self.response = Some((meter.begin(), 0));
    }

    /// The replies so far are dropped, and will not be part of the response.
    pub(crate) fn forget_replies(&mut self) {
        if let Some((_, bytes)) = &mut self.response {
            *bytes = 0;
        }
    }

    /// Leaves the claim of the response to its connection.
    pub(crate) fn end_response(&mut self, meter: &Meter) {
        if let Some((mut claim, bytes)) = self.response.take() {
            claim.set(bytes);
            meter.end(claim);
        }
    }

    /// Runs a command. After an error its outcome is unknown.
    pub(crate) async fn call<A: AsRef<[u8]>>(&mut self, command: &[A]) -> io::Result<Reply> {
        self.put(command);
        self.send().await?;
        self.reply().await
    }

    /// Sets the acknowledgement level of later writes; `None`: that of the keyspace.
    pub(crate) async fn set_ack(&mut self, level: Option<&[u8]>) -> Result<(), CommandError> {
        if self.ack.as_deref() != level {
            self.run_uncounted(&[b"CLIENT", &b"ACK"[..], level.unwrap_or(b"default")]).await?;
            self.ack = level.map(<[u8]>::to_vec);
        }
        Ok(())
    }

    /// Adds a command to the next batch.
    pub(crate) fn put<A: AsRef<[u8]>>(&mut self, command: &[A]) {
        put_command(&mut self.commands, command);
        self.pending += 1;
    }

    /// Like [`Session::put`], for a command that may not count in full.
    pub(crate) fn put_as<A: AsRef<[u8]>>(&mut self, counting: Counting, command: &[A]) {
        let Some(prefix) = counting.prefix() else { return self.put(command) };
        let words = std::iter::once(prefix).chain(command.iter().map(AsRef::as_ref));
        self.put(&words.collect::<Vec<_>>());
    }

    /// Sends the batch. The caller must read its replies before it sends many more commands.
    pub(crate) async fn send(&mut self) -> io::Result<()> {
        self.pipe.write_all(&self.commands).await?;
        self.commands.clear();
        if self.commands.capacity() > MODEST_BYTES {
            self.commands = Vec::new();
        }
        Ok(())
    }

    /// Reads the next reply.
    pub(crate) async fn reply(&mut self) -> io::Result<Reply> {
        let reply = self.reply_within(usize::MAX).await?;
        Ok(reply.expect("no answer has more values"))
    }

    /// Reads the next reply. `None` if it has more than `max` values.
    async fn reply_within(&mut self, max: usize) -> io::Result<Option<Reply>> {
        let mut extent = Extent::default();
        let used = loop {
            match extent.advance(&self.arrived[self.used..]) {
                Ok(Some(used)) => break used,
                Ok(None) => self.read().await?,
                Err(_) => return Err(io::ErrorKind::InvalidData.into()),
            }
        };
        let bytes = &self.arrived[self.used..];
        let reply = if extent.values() > max { None } else { Reply::parse(bytes)? };
        self.pending -= 1;
        if let Some((_, bytes)) = &mut self.response {
            *bytes += used;
        }
        self.used += used;
        // A short rest is worth a copy, which frees a large buffer.
        if self.arrived.len() - self.used <= MODEST_BYTES {
            self.drop_used();
        }
        Ok(reply.map(|(reply, _)| reply))
    }

    /// Reads more bytes of replies.
    async fn read(&mut self) -> io::Result<()> {
        self.drop_used();
        if self.arrived.is_empty()
            && let Some((claim, before)) = &mut self.response
            && let Some(whole) = self.pipe.take_buffer(|bytes| claim.set(*before + bytes)).await
        {
            self.arrived = whole;
            return Ok(());
        }
        self.make_room().await;
        match self.pipe.read_buf(&mut self.arrived).await? {
            0 => Err(io::ErrorKind::UnexpectedEof.into()),
            _ => Ok(()),
        }
    }

    fn drop_used(&mut self) {
        match std::mem::take(&mut self.used) {
            0 => (),
            used if self.arrived.capacity() > MODEST_BYTES => {
                self.arrived = self.arrived[used..].to_vec();
            }
            used => drop(self.arrived.drain(..used)),
        }
    }

    /// Grows the buffer for replies if it is full.
    async fn make_room(&mut self) {
        let length = self.arrived.len();
        let more = if length < self.arrived.capacity() {
            0
        } else if length < MODEST_BYTES {
            MODEST_BYTES - length
        } else {
            length / 2
        };
        if let Some((claim, before)) = &mut self.response {
            let bytes = *before + if length < MODEST_BYTES { 0 } else { length + more };
            poll_fn(|context| claim.poll_grow(bytes, Need::Part, context.waker())).await;
        }
        self.arrived.reserve_exact(more);
    }

    /// The largest request and the largest result.
    pub(crate) fn bounds(&self) -> Bounds {
        self.bounds
    }

    /// Whether all replies have arrived, so that the next one belongs to the next command.
    pub(crate) fn is_in_step(&self) -> bool {
        self.pending == 0
    }

    /// Whether the engine still has this session open. All replies must have arrived.
    pub(crate) fn is_open(&mut self) -> bool {
        let mut byte = [0];
        let mut buffer = ReadBuf::new(&mut byte);
        let mut context = Context::from_waker(Waker::noop());
        // An unexpected answer would make the session unusable as well.
        Pin::new(&mut self.pipe).poll_read(&mut context, &mut buffer).is_pending()
    }
}
