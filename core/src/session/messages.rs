//! The messages of channels on their way to a client.
//!
//! **Invariant: a large message exists once and counts once, from its delivery until the last of
//! its subscribers has been sent it or is closed.** Each subscriber has only the first words, which
//! depend on its protocol and its pattern. The channel and the message are a [`SharedPart`].

use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use crate::ids::ClientId;
use crate::outputs::{Buffers, SharedPart};
use crate::resp::{Proto, Reply};
use crate::session::{Client, Sessions};

/// Bytes that a subscriber needs for a shared message, in the queues of engine and driver.
pub(super) const REFERENCE_BYTES: usize = 128;

/// The shared messages of an engine.
#[derive(Debug, Default)]
pub(crate) struct SharedMessages {
    /// See [`crate::config::EngineConfig::shares_from`].
    pub(crate) from: Option<usize>,
    /// The bytes of all claims. They never leave the engine, so no other thread changes the sum.
    total: Arc<AtomicUsize>,
}

/// A shared message, while it is delivered.
#[derive(Debug)]
pub(super) struct SharedMessage {
    bytes: Arc<Vec<u8>>,
    claim: Arc<Claim>,
}

/// Counts the bytes of a message for as long as any subscriber has it.
#[derive(Debug)]
struct Claim {
    bytes: usize,
    total: Arc<AtomicUsize>,
}

/// The messages that a client has not been sent yet.
#[derive(Debug, Default)]
pub(super) struct Messages {
    /// Those that wait until the client has a whole reply, and their shared parts.
    pub(super) waiting: Vec<u8>,
    parts: Vec<SharedPart>,
    /// They also wait for the replies to the commands with lower numbers: their subscriptions.
    pub(super) behind: u64,
    /// One for each shared part, here or in the driver, oldest first. And the sum of their bytes.
    claims: VecDeque<Arc<Claim>>,
    claimed: usize,
}

impl SharedMessages {
    /// The bytes of the messages that any subscriber still has.
    pub(crate) fn bytes(&self) -> usize {
        self.total.load(Relaxed)
    }

    /// Whether a message is large enough to be shared.
    pub(super) fn takes(&self, [channel, message]: [&[u8]; 2]) -> bool {
        self.from.is_some_and(|from| channel.len() + message.len() >= from)
    }

    /// Encodes the last two words of a message, which are the same in all protocols.
    pub(super) fn add(&self, [channel, message]: [&[u8]; 2]) -> SharedMessage {
        let mut bytes = Vec::with_capacity(32 + channel.len() + message.len());
        let mut reply = Reply::new(&mut bytes, Proto::Resp2);
        reply.bulk(channel);
        reply.bulk(message);
        self.total.fetch_add(bytes.len(), Relaxed);
        let claim = Arc::new(Claim { bytes: bytes.len(), total: Arc::clone(&self.total) });
        SharedMessage { bytes: Arc::new(bytes), claim }
    }
}

impl SharedMessage {
    pub(super) fn len(&self) -> usize {
        self.bytes.len()
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        self.total.fetch_sub(self.bytes, Relaxed);
    }
}

impl Messages {
    /// Whether no message waits for a reply.
    #[inline]
    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// The bytes that no other client shares.
    pub(super) fn own_bytes(&self) -> usize {
        self.waiting.len() + self.claims.len() * REFERENCE_BYTES
    }

    /// Moves the waiting messages into the buffer of their client.
    #[cold]
    pub(super) fn release(&mut self, id: u32, buffers: &mut Buffers) {
        let before = buffers.len(id);
        buffers.buffer(id).append(&mut self.waiting);
        for part in core::mem::take(&mut self.parts) {
            buffers.share(id, SharedPart { at: before + part.at, ..part });
        }
    }

    /// Frees what earlier messages have left.
    pub(super) fn tidy(&mut self) {
        self.waiting.shrink_to(2 * self.waiting.len());
        self.claims.shrink_to(4 * self.claims.len());
    }
}

impl Client {
    /// The bytes of the shared messages that it has not been sent yet.
    pub(crate) fn shared_bytes(&self) -> usize {
        self.messages.claimed
    }

    /// Sends it a message: its own bytes, and then the shared ones. If the message `waits`, it
    /// follows the next whole reply.
    pub(super) fn put_message(
        &mut self,
        (own, shared): (&[u8], Option<&SharedMessage>),
        waits: bool,
        buffers: &mut Buffers,
    ) {
        let messages = &mut self.messages;
        let buffer = if waits { &mut messages.waiting } else { buffers.buffer(self.number) };
        buffer.extend_from_slice(own);
        let Some(SharedMessage { bytes, claim }) = shared else { return };
        let part = SharedPart { at: buffer.len(), bytes: Arc::clone(bytes) };
        if waits {
            messages.parts.push(part);
        } else {
            buffers.share(self.number, part);
        }
        messages.claims.push_back(Arc::clone(claim));
        messages.claimed += claim.bytes;
    }
}

impl Sessions {
    /// The driver no longer holds the oldest `count` shared parts of a client.
    pub(crate) fn note_shared_sent(&mut self, id: ClientId, count: usize) {
        // A killed client has no claims.
        let Some(client) = self.client_mut(id).filter(|client| !client.killed) else { return };
        let Messages { parts, claims, claimed, .. } = &mut client.messages;
        assert!(count + parts.len() <= claims.len(), "a driver sends only the parts that it got");
        *claimed -= claims.drain(..count).map(|claim| claim.bytes).sum::<usize>();
    }
}
