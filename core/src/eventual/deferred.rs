//! Spreads the chunks of comparisons over turns. Making or taking one is about a millisecond of
//! work, and a whole window of them may arrive at once.
//!
//! **Invariant: it does nothing that a slow network could not do.** It delays messages, and drops
//! those beyond its limit.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use crate::dots::Actor;
use crate::eventual::comparison::MAX_SECTIONS;
use crate::ids::NodeId;
use crate::message::Eventual;

/// The requests and chunks that a partition handles in a turn.
const IN_A_TURN: usize = 2;
/// The most that wait: those of its own comparison, and of three others.
const MAX_WAITING: usize = 4 * MAX_SECTIONS;

/// The requests and chunks that wait for a later turn.
#[derive(Debug, Default)]
pub(super) struct Deferred {
    waiting: VecDeque<Waiting>,
    /// How many this turn has handled.
    handled: usize,
}

/// A request or a chunk.
#[derive(Debug)]
pub(super) struct Waiting {
    pub(super) from: NodeId,
    comparison: u64,
    /// Only in a request.
    source: Option<Actor>,
    bytes: Vec<u8>,
}

impl Deferred {
    /// Whether a message is left for a later turn.
    pub(super) fn takes(&mut self, from: NodeId, message: &Eventual<'_>) -> bool {
        let (comparison, source, bytes) = match *message {
            Eventual::AskChunk { comparison, source, ask } => (comparison, Some(source), ask),
            Eventual::ChunkOfRange { comparison, chunk } => (comparison, None, chunk),
            _ => return false,
        };
        if self.waiting.is_empty() && self.handled < IN_A_TURN {
            self.handled += 1;
            return false;
        }
        if self.waiting.len() < MAX_WAITING {
            self.waiting.push_back(Waiting { from, comparison, source, bytes: bytes.to_vec() });
        }
        true
    }

    /// At the end of a turn: the next message that it has time for.
    pub(super) fn pop(&mut self) -> Option<Waiting> {
        let next = self.waiting.pop_front_if(|_| self.handled < IN_A_TURN);
        self.handled = if next.is_some() { self.handled + 1 } else { 0 };
        next
    }

    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }
}

impl Waiting {
    pub(super) fn message(&self) -> Eventual<'_> {
        let Self { comparison, source, ref bytes, .. } = *self;
        match source {
            Some(source) => Eventual::AskChunk { comparison, source, ask: bytes },
            None => Eventual::ChunkOfRange { comparison, chunk: bytes },
        }
    }
}
