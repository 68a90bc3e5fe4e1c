//! A connection in the lobby. Its bytes are read and held, because only that shows its end.

use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use tokio::io::AsyncWriteExt as _;
use tokio::time::timeout;

use super::{Inside, Lobby};
use crate::net;
use crate::protocols::context::Connection;

/// The bytes that each guest may hold. The lobby looks only at requests of this size.
const MODEST_BYTES: usize = 16 << 10;
/// The bytes that all guests together may hold, if the node takes a request of that size.
const SHARED_BYTES: usize = 32 << 20;
/// Replies are sent once they have this size.
const REPLY_BYTES: usize = 64 << 10;
/// How long a client may take to read them.
const SEND_TIMEOUT: Duration = Duration::from_secs(10);
/// Time between two looks at a guest without a request.
const IDLE: Duration = Duration::from_mins(1);

/// How long a request waits for the real listeners.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Urgency {
    /// The lobby has a reply. It waits only in the first moment of the node.
    AtOnce,
    /// It waits for the timeout, and then gets an error.
    Patient,
}

/// What the lobby has to know of a protocol.
pub(crate) trait Dialect {
    /// The urgency of the first request in these bytes. `None` if it is incomplete.
    fn urgency(&self, bytes: &[u8]) -> Option<Urgency>;
    /// Whether all requests in these bytes are complete, and change no data.
    fn is_harmless(&self, bytes: &[u8]) -> bool;
}

/// A protocol whose connections go on after a reply of the lobby.
pub(crate) trait Conversation: Dialect {
    /// Replies to the first request in these bytes.
    fn reply(&mut self, bytes: &[u8], out: &mut Vec<u8>) -> Replied;
    /// Refuses the request that begins with these bytes.
    fn refuse(&self, bytes: &[u8], out: &mut Vec<u8>);
}

/// What became of a request.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Replied {
    /// It had this length, and has got its reply.
    Accepted(usize),
    /// It had this length, and has got an error.
    Refused(usize),
    Incomplete,
    /// The connection ends with this reply.
    Last,
}

/// The end of a wait.
#[derive(Debug)]
pub(crate) enum Outcome {
    /// The held requests may run.
    Admitted(Arc<Inside>),
    /// The lobby has to reply to the first one.
    Due,
    /// The client has gone, and has left none.
    Gone,
}

/// A connection in the lobby.
pub(crate) struct Guest {
    connection: Connection,
    held: Held,
    /// The client sends no more. TCP does not tell whether it still reads.
    has_ended: bool,
    /// The node had loaded before the first byte came.
    is_late: bool,
}

/// Received bytes without a reply. They count towards those of all guests.
struct Held {
    lobby: Arc<Lobby>,
    bytes: Vec<u8>,
    start: usize,
}

impl Guest {
    pub(super) fn new(lobby: Arc<Lobby>, connection: Connection) -> Self {
        let is_late = lobby.inside().is_some();
        let held = Held { lobby, bytes: Vec::new(), start: 0 };
        Self { connection, held, has_ended: false, is_late }
    }

    /// Waits for the first bytes. There are none if the client has gone.
    pub(super) async fn first_bytes(&mut self) -> &[u8] {
        poll_fn(|context| self.poll_fill(context)).await;
        self.is_late = self.held.lobby.inside().is_some();
        self.held.all()
    }

    /// Holds the requests until they may run, or until the first one needs a reply.
    pub(crate) async fn wait(&mut self, dialect: &impl Dialect) -> Outcome {
        let lobby = self.held.lobby.clone();
        let mut arrived_at = None;
        if let Some(inside) = lobby.inside().filter(|_| self.is_late) {
            return Outcome::Admitted(inside);
        }
        loop {
            self.fill().await;
            let all = self.held.all();
            let first = self.held.first();
            if self.has_ended && all.is_empty() {
                return Outcome::Gone;
            }
            let is_modest = first.len() == all.len();
            let is_harmless = || is_modest && dialect.is_harmless(all);
            if self.has_ended && !is_harmless() {
                let arrived_at = *arrived_at.get_or_insert_with(Instant::now);
                let Some(left) = lobby.time_left_after_end(arrived_at) else { return Outcome::Due };
                if let Some(inside) = lobby.inside().filter(|it| it.has_served()) {
                    return Outcome::Admitted(inside);
                }
                lobby.pause(left).await;
                continue;
            }
            // An engine that cannot serve yet would hold a write too, and miss its client's end.
            let inside = lobby.inside();
            if let Some(inside) = inside.clone().filter(|it| it.has_served() || is_harmless()) {
                return Outcome::Admitted(inside);
            }
            let urgency = if self.held.is_full() {
                // Its end would go unnoticed.
                Some(Urgency::AtOnce)
            } else {
                dialect.urgency(first).or((!is_modest).then_some(Urgency::Patient))
            };
            let left = urgency.map_or(Some(IDLE), |urgency| {
                lobby.time_left(urgency, *arrived_at.get_or_insert_with(Instant::now))
            });
            let Some(left) = left else { return inside.map_or(Outcome::Due, Outcome::Admitted) };
            tokio::select! {
                biased;
                () = poll_fn(|context| self.poll_fill(context)) => (),
                () = lobby.pause(left) => (),
            }
        }
    }

    /// Replies to requests until the connection may move on. `None`: it has ended.
    pub(crate) async fn converse(
        mut self,
        dialect: &mut impl Conversation,
    ) -> Option<(Arc<Inside>, Connection)> {
        loop {
            match self.wait(dialect).await {
                Outcome::Admitted(inside) => return Some((inside, self.into_connection())),
                Outcome::Due if self.reply(dialect).await => (),
                Outcome::Due | Outcome::Gone => break,
            }
        }
        net::linger(self.into_connection().stream).await;
        None
    }

    /// The connection, with the held bytes.
    pub(crate) fn into_connection(self) -> Connection {
        Connection { unread: self.held.all().to_vec(), ..self.connection }
    }

    /// Replies to the first request. After a refusal, no other request of its pipeline runs,
    /// because libraries send the whole pipeline again. Returns whether the connection goes on.
    async fn reply(&mut self, dialect: &mut impl Conversation) -> bool {
        let mut out = Vec::new();
        let mut has_refused = false;
        let goes_on = loop {
            match dialect.reply(self.held.all(), &mut out) {
                Replied::Accepted(used) if !has_refused => {
                    self.held.remove(used);
                    break true;
                }
                Replied::Accepted(used) | Replied::Refused(used) => {
                    self.held.remove(used);
                    has_refused = true;
                }
                Replied::Last => break false,
                Replied::Incomplete if self.held.all().is_empty() => {
                    // The replies are not sent yet, so these bytes belong to the same pipeline.
                    if !self.fill().await {
                        break true;
                    }
                }
                Replied::Incomplete if self.has_ended || self.held.all().len() >= MODEST_BYTES => {
                    dialect.refuse(self.held.all(), &mut out);
                    break false;
                }
                Replied::Incomplete => {
                    if !self.send(&mut out).await {
                        return false;
                    }
                    poll_fn(|context| self.poll_fill(context)).await;
                }
            }
            if out.len() >= REPLY_BYTES && !self.send(&mut out).await {
                return false;
            }
        };
        self.send(&mut out).await && goes_on
    }

    async fn send(&mut self, out: &mut Vec<u8>) -> bool {
        let stream = &mut self.connection.stream;
        let bytes = std::mem::take(out);
        let send = async {
            stream.write_all(&bytes).await?;
            stream.flush().await
        };
        matches!(timeout(SEND_TIMEOUT, send).await, Ok(Ok(())))
    }

    /// Reads what has arrived, and does not wait. Returns whether there were bytes, or the end.
    async fn fill(&mut self) -> bool {
        poll_fn(|context| Poll::Ready(self.poll_fill(context).is_ready())).await
    }

    fn poll_fill(&mut self, context: &mut Context<'_>) -> Poll<()> {
        let mut chunk = [0; MODEST_BYTES];
        let mut news = Poll::Pending;
        while !self.has_ended && !self.held.is_full() {
            match net::poll_read(&mut self.connection.stream, context, &mut chunk) {
                Poll::Pending => break,
                Poll::Ready(Ok(0) | Err(_)) => self.has_ended = true,
                Poll::Ready(Ok(count)) => self.held.add(&chunk[..count]),
            }
            news = Poll::Ready(());
        }
        news
    }
}

impl Held {
    fn all(&self) -> &[u8] {
        &self.bytes[self.start..]
    }

    fn first(&self) -> &[u8] {
        &self.all()[..self.all().len().min(MODEST_BYTES)]
    }

    fn is_full(&self) -> bool {
        let max = SHARED_BYTES.min(self.lobby.runtime_settings.bounds().request);
        self.all().len() >= MODEST_BYTES && self.lobby.held_bytes.load(Ordering::Relaxed) >= max
    }

    fn add(&mut self, bytes: &[u8]) {
        if self.start > self.all().len() {
            self.bytes = self.all().to_vec();
            self.start = 0;
        }
        self.bytes.extend_from_slice(bytes);
        self.lobby.held_bytes.fetch_add(bytes.len(), Ordering::Relaxed);
    }

    fn remove(&mut self, count: usize) {
        self.start += count;
        self.lobby.held_bytes.fetch_sub(count, Ordering::Relaxed);
        if self.all().is_empty() {
            self.bytes = Vec::new();
            self.start = 0;
        }
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        self.remove(self.all().len());
    }
}
