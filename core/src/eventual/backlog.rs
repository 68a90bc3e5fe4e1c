//! The batches of peers that a replica has not finished with: it has still to apply them, or to
//! report them.

use alloc::borrow::Cow;
use alloc::collections::VecDeque;
use alloc::vec::Vec;

use crate::dots::Actor;
use crate::ids::NodeId;

/// The unfinished batches at one replica.
#[derive(Debug, Default)]
pub(super) struct Backlog {
    /// Batches that wait behind a large change, oldest first.
    batches: VecDeque<(NodeId, Vec<u8>)>,
    bytes: usize,
    /// The senders of the batches of this turn. Each gets one report.
    unreported: Vec<(NodeId, Actor)>,
}

impl Backlog {
    /// Whether no batch waits to be applied.
    pub(super) fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Keeps a batch, unless `max` bytes wait already. Anti-entropy replaces a dropped one.
    pub(super) fn push(&mut self, from: NodeId, batch: Cow<'_, [u8]>, max: usize) {
        if self.bytes < max {
            self.bytes += batch.len();
            self.batches.push_back((from, batch.into_owned()));
        }
    }

    pub(super) fn pop(&mut self) -> Option<(NodeId, Vec<u8>)> {
        self.batches.pop_front().inspect(|(_, batch)| self.bytes -= batch.len())
    }

    /// A node has to learn how far this replica has the dots of its actor.
    pub(super) fn report(&mut self, to: NodeId, actor: Actor) {
        if !self.unreported.contains(&(to, actor)) {
            self.unreported.push((to, actor));
        }
    }

    /// Takes out the reports of this turn.
    pub(super) fn reports(&mut self) -> impl Iterator<Item = (NodeId, Actor)> {
        self.unreported.drain(..)
    }
}
