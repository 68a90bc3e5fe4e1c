//! What an engine and an I/O thread share of one connection.

use std::collections::VecDeque;
use std::io::{self, Read as _};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use crate::engine::outgoing::{Outgoing, Sent, Unsent};
use crate::engine::stream::{Ending, Stream};
use crate::inbox::ReadyWaker;
use crate::memory::{Claim, MODEST_BYTES};

/// Bytes that a thread reads ahead of the engine, while there is much room.
const AHEAD_BYTES: usize = 64 << 10;
/// The same within a large command, for which the engine has claimed the headroom.
pub(super) const MAX_AHEAD_BYTES: usize = 256 << 10;
/// A larger buffer is freed once it is empty: there may be many clients.
const KEEP_BYTES: usize = 256;

#[derive(Debug)]
pub(super) struct Shared {
    mailbox: Mutex<Mailbox>,
    /// The thread holds this lock during system calls, so the engine never waits for it.
    pub(super) stream: Mutex<Option<Stream>>,
    pub(super) engine: Arc<ReadyWaker>,
    /// Set before the thread first looks into the mailbox.
    pub(super) thread: OnceLock<Arc<ReadyWaker>>,
}

#[derive(Debug)]
pub(super) struct Mailbox {
    pub(super) received: Received,
    /// Bytes to send that the thread has not taken yet, and the size of those that it has.
    pub(super) queued: Outgoing,
    pub(super) taken: Unsent,
    /// Whether the thread's last write has left bytes unsent.
    pub(super) is_congested: bool,
    /// What the thread has sent since the engine last looked.
    pub(super) sent: Sent,
    /// Whether the engine wants to learn of each write. It forgets a few short replies at once, as
    /// if the system had taken them.
    pub(super) is_watched: bool,
    /// Whether the client gets no more bytes.
    pub(super) is_broken: bool,
    /// Set once the engine is done with the client.
    pub(super) ending: Option<Ending>,
}

/// The bytes that the thread has read, until the engine takes them.
#[derive(Debug)]
pub(super) struct Received {
    bytes: VecDeque<u8>,
    pub(super) claim: Claim,
    /// Bytes for which the engine has claimed room itself.
    pub(super) expected: usize,
    /// Whether the thread has stopped reading for lack of room.
    pub(super) is_full: bool,
    /// What follows the last byte: the end of the stream, or an error.
    pub(super) end: Option<Result<(), io::ErrorKind>>,
}

impl Shared {
    pub(super) fn new(engine: Arc<ReadyWaker>, mut claim: Claim) -> Self {
        // These bytes wait for the engine, not for the client.
        claim.excuse(true);
        let bytes = VecDeque::new();
        let mailbox = Mailbox {
            received: Received { bytes, claim, expected: 0, is_full: false, end: None },
            queued: Outgoing::default(),
            taken: Unsent::default(),
            is_congested: false,
            sent: Sent::default(),
            is_watched: false,
            is_broken: false,
            ending: None,
        };
        Self { mailbox: mailbox.into(), stream: Mutex::default(), engine, thread: OnceLock::new() }
    }

    pub(super) fn mailbox(&self) -> MutexGuard<'_, Mailbox> {
        self.mailbox.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds the socket to the next batch of its thread.
    pub(super) fn mark_for_thread(&self) {
        if let Some(thread) = self.thread.get() {
            thread.mark();
        }
    }
}

impl Mailbox {
    pub(super) fn unsent(&self) -> Unsent {
        self.queued.unsent().plus(self.taken)
    }
}

impl Received {
    pub(super) fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    /// Bytes that the thread may read now.
    pub(super) fn headroom(&self) -> usize {
        let min = if self.claim.is_tight() { MODEST_BYTES } else { AHEAD_BYTES };
        let max = self.expected.clamp(min, MAX_AHEAD_BYTES);
        if self.end.is_some() { 0 } else { max.saturating_sub(self.bytes.len()) }
    }

    pub(super) fn push(&mut self, bytes: &[u8]) {
        self.bytes.reserve_exact(bytes.len());
        self.bytes.extend(bytes);
        self.claim.set(self.bytes.capacity());
    }

    /// Moves the first bytes into `into`, and returns their number.
    pub(super) fn take(&mut self, into: &mut [u8]) -> usize {
        let count = into.len().min(self.bytes.len());
        self.bytes.read_exact(&mut into[..count]).expect("it has that many");
        if self.is_empty() && self.bytes.capacity() > KEEP_BYTES {
            self.bytes = VecDeque::new();
            self.claim.set(0);
        }
        count
    }
}
