//! Spreads the pieces of comparisons over turns. Making or taking one is about a millisecond of
//! work, and a whole window of them may arrive at once.
//!
//! **Invariant: it does nothing that a slow network could not do.** It delays messages, and drops
//! those beyond its limit.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use crate::dots::Actor;
use crate::eventual::comparison::MOST_SECTIONS;
use crate::ids::NodeId;
use crate::message::Eventual;

/// The requests and pieces that a partition handles in a turn.
const IN_A_TURN: usize = 2;
/// The most that wait: those of its own comparison, and of three others.
const MOST_WAITING: usize = 4 * MOST_SECTIONS;

/// The requests and pieces that wait for a later turn.
#[derive(Debug, Default)]
pub(super) struct Deferred {
    waiting: VecDeque<Waiting>,
    /// How many this turn has handled.
    handled: usize,
}

/// A request or a piece.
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
            Eventual::AskPiece { comparison, source, ask } => (comparison, Some(source), ask),
            Eventual::PieceOfRange { comparison, piece } => (comparison, None, piece),
            _ => return false,
        };
        if self.waiting.is_empty() && self.handled < IN_A_TURN {
            self.handled += 1;
            return false;
        }
        if self.waiting.len() < MOST_WAITING {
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
            Some(source) => Eventual::AskPiece { comparison, source, ask: bytes },
            None => Eventual::PieceOfRange { comparison, piece: bytes },
        }
    }
}
