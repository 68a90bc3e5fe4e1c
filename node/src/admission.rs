//! The limit of clients: counts them, and decides about those that find no place.
//!
//! A node at its limit must still answer the question of what is wrong. So it looks at the first
//! bytes of a surplus connection. Probes, scrapes and `driftless status` get one of a few spare
//! places. They log in like any client.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use driftless_core::EngineId;
use driftless_core::command::Counting;
use futures_util::FutureExt as _;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use crate::net::{self, Claimant, Stream, TcpStream};

/// The error of Redis. Client libraries compare its whole text.
pub(crate) const REFUSAL: &[u8] = b"-ERR max number of clients reached\r\n";
/// Places for probes beyond the limit.
pub(crate) const SPARE_PLACES: usize = 32;
/// How long a surplus connection has for its first bytes. Probes send theirs at once.
pub(crate) const LOOK: Duration = Duration::from_secs(1);
/// Surplus connections whose first bytes are awaited.
const MAX_LOOKS: usize = 128;
/// The same while files are scarce. These connections borrow from the reserve of HTTP.
const MAX_LOOKS_WITHOUT_FILES: usize = 4;
/// Accepted connections that wait for a place: as many as the backlog of a port holds.
const MAX_WAITING: usize = 1_024;
/// The starts of the HTTP requests that count as probes.
const PROBES: [&str; 4] = ["GET /health", "GET /status", "GET /stats", "GET /metrics"];

/// What limits the number of clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Limit {
    MaxClients,
    OpenFiles,
    /// The memory of the process, at the ports for HTTP, gRPC and lines.
    Memory,
}

impl Limit {
    /// What an operator can do about it, other than close clients.
    pub(crate) fn remedy(self) -> &'static str {
        match self {
            Self::MaxClients => "raise max-clients",
            Self::OpenFiles => "raise `ulimit -n`",
            Self::Memory => "give the process more memory",
        }
    }
}

/// The clients of a node.
#[derive(Debug)]
pub(crate) struct Admission {
    /// By engine: its Redis clients.
    sockets: Vec<Tally>,
    lacking_place: Tally,
    lacking_memory: Tally,
    refused: AtomicU64,
    spare_places: Arc<Semaphore>,
    looks: Arc<Semaphore>,
    looks_without_files: Arc<Semaphore>,
}

/// Counts the [`Counted`] that it has given out and that still exist.
#[derive(Clone, Debug, Default)]
pub(crate) struct Tally(Arc<AtomicU64>);

/// One of a [`Tally`].
#[derive(Debug)]
pub(crate) struct Counted(Tally);

impl Admission {
    pub(crate) fn new(engines: usize) -> Self {
        Self {
            sockets: (0..engines).map(|_| Tally::default()).collect(),
            lacking_place: Tally::default(),
            lacking_memory: Tally::default(),
            refused: AtomicU64::new(0),
            spare_places: Arc::new(Semaphore::new(SPARE_PLACES)),
            looks: Arc::new(Semaphore::new(MAX_LOOKS)),
            looks_without_files: Arc::new(Semaphore::new(MAX_LOOKS_WITHOUT_FILES)),
        }
    }

    /// The Redis clients of an engine, without those in spare places.
    pub(crate) fn sockets(&self, engine: EngineId) -> Tally {
        self.sockets[usize::from(engine.0)].clone()
    }

    /// The limit that keeps new clients out now. Each engine takes `max` Redis clients.
    pub(crate) fn reached(&self, max: usize) -> Option<Limit> {
        if self.sockets.iter().any(|it| it.count() >= max) || self.lacking_place.count() > 0 {
            Some(Limit::MaxClients)
        } else if self.lacking_memory.count() > 0 {
            Some(Limit::Memory)
        } else {
            net::lacks_files(Claimant::Client).then_some(Limit::OpenFiles)
        }
    }

    /// The clients that were refused since the start.
    pub(crate) fn refused(&self) -> u64 {
        self.refused.load(Ordering::Relaxed)
    }

    /// Takes one of the `places` that a limit allows. Meanwhile the client counts as waiting.
    pub(crate) async fn await_place(
        &self,
        places: &Arc<Semaphore>,
        limit: Limit,
    ) -> OwnedSemaphorePermit {
        if let Ok(place) = places.clone().try_acquire_owned() {
            return place;
        }
        let tally = if limit == Limit::Memory { &self.lacking_memory } else { &self.lacking_place };
        let _waits = tally.add();
        let others = tracing::field::Empty;
        tracing::warn!(
            others,
            "a client waits, because too many are connected: {}",
            limit.remedy()
        );
        take(places).await
    }

    /// Whether a further accepted connection may wait for a place.
    pub(crate) fn has_headroom_to_wait(&self) -> bool {
        self.lacking_place.count() < MAX_WAITING
    }

    /// Waits for the right to keep a surplus connection until its first bytes arrive.
    pub(crate) async fn await_look(&self) -> OwnedSemaphorePermit {
        take(&self.looks).await
    }

    /// The same right, if it is free now.
    pub(crate) fn try_look(
        &self,
        limit: Limit,
        socket: &TcpStream,
    ) -> Option<OwnedSemaphorePermit> {
        let looks = match limit {
            Limit::OpenFiles if !net::has_file(Claimant::Http, socket) => return None,
            Limit::OpenFiles => &self.looks_without_files,
            Limit::MaxClients | Limit::Memory => &self.looks,
        };
        looks.clone().try_acquire_owned().ok()
    }

    /// A spare place, if the first bytes of a connection are those of a probe.
    pub(crate) async fn spare_place(&self, stream: &mut Stream) -> Option<OwnedSemaphorePermit> {
        let mut first = [0; 32];
        let count = timeout(LOOK, stream.peek(&mut first)).await.ok()?.ok()?;
        is_probe(&first[..count]).then(|| self.spare_places.clone().try_acquire_owned().ok())?
    }

    /// Counts and logs a client that is refused.
    pub(crate) fn note_refusal(&self, peer: &str, limit: Limit) {
        self.refused.fetch_add(1, Ordering::Relaxed);
        let remedy = limit.remedy();
        let others = tracing::field::Empty;
        tracing::warn!(%peer, others, "refused a client, because too many are connected: {remedy}");
    }

    /// Refuses a Redis client.
    pub(crate) async fn refuse(&self, mut stream: Stream, limit: Limit) {
        self.note_refusal(&stream.addresses().0, limit);
        let tell = async {
            stream.write_all(REFUSAL).await?;
            stream.shutdown().await
        };
        // The client may be gone.
        let _ = timeout(LOOK, tell).await;
        // To close with unread bytes would reset the connection, and might lose the error.
        let _ = stream.read(&mut [0; 4 << 10]).now_or_never();
    }
}

impl Tally {
    pub(crate) fn add(&self) -> Counted {
        self.0.fetch_add(1, Ordering::Relaxed);
        Counted(self.clone())
    }

    pub(crate) fn count(&self) -> usize {
        self.0.load(Ordering::Relaxed) as usize
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        let Self(Tally(count)) = self;
        count.fetch_sub(1, Ordering::Relaxed);
    }
}

async fn take(places: &Arc<Semaphore>) -> OwnedSemaphorePermit {
    places.clone().acquire_owned().await.expect("nothing closes the semaphore")
}

/// The tools begin with a command that stays out of the statistics.
fn is_probe(first: &[u8]) -> bool {
    let name = first.split(|byte| *byte == b'\n').nth(2).map(<[u8]>::trim_ascii_end);
    let is_tool = first.starts_with(b"*") && name == Counting::Uncounted.prefix();
    is_tool || PROBES.iter().any(|start| first.starts_with(start.as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_bytes_tell_a_probe() {
        for (first, expected) in [
            ("*2\r\n$9\r\nUNCOUNTED\r\n$4\r\nPING\r\n", true),
            ("GET /health/ready HTTP/1.1\r\n", true),
            ("*1\r\n$4\r\nPING\r\n", false),
            ("*2\r\n$3\r\nGET\r\n$9\r\nUNCOUNTED\r\n", false),
            ("GET /get/health HTTP/1.1\r\n", false),
            ("", false),
        ] {
            assert_eq!(is_probe(first.as_bytes()), expected, "{first}");
        }
    }
}
