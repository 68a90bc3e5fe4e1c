//! The replica that runs the writes of this node's clients. It counts their copies for WAIT. When
//! another one takes over, the engines learn the last dot of the former, and count by that.
//!
//! **Invariant: each acknowledged write is from the present writer, or a [`Departure`] covers it.**

use alloc::vec::Vec;

use crate::context::Context;
use crate::dots::Dot;
use crate::ids::{Boot, NodeId, PartitionId};
use crate::message::{Finding, ForwardReply, Query, Question, Synced};

/// The writer of one partition, for one node.
#[derive(Debug, Default)]
pub(super) struct Writer {
    present: Option<(NodeId, Boot)>,
    /// The last dot of its last synced batch with writes of this node.
    last: Option<Dot>,
    /// The attempt and id of the last forwarded write up to that dot, and of the last one answered.
    covered: (u64, u64),
    replied: (u64, u64),
    departures: Vec<Departure>,
}

/// A writer that has acknowledged writes runs no further ones.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Departure {
    /// Its writes end with this dot.
    After(Dot),
    /// It has not told their dots.
    Unknown,
}

impl Writer {
    pub(super) fn node(&self) -> Option<NodeId> {
        self.present.map(|(node, _)| node)
    }

    /// This boot of this node gets a write.
    pub(super) fn note(&mut self, writer: (NodeId, Boot)) {
        if self.present != Some(writer) {
            self.depart();
            self.present = Some(writer);
        }
    }

    /// The writer on another node has acknowledged a write.
    pub(super) fn note_reply(&mut self, reply: &ForwardReply<'_>) {
        self.replied = self.replied.max((reply.attempt, reply.id));
    }

    /// The writer on another node has synced a batch.
    pub(super) fn note_synced(&mut self, Synced { attempt, id, last, .. }: Synced) {
        if self.covered < (attempt, id) {
            self.covered = (attempt, id);
            self.advance(last);
        }
    }

    /// The replica here has synced a batch. Another replica or actor may have taken over meanwhile.
    pub(super) fn note_own(&mut self, last: Dot, is_present: bool) {
        if is_present { self.advance(last) } else { self.leave(Some(last)) }
    }

    fn advance(&mut self, last: Dot) {
        let before = self.last.replace(last);
        self.leave(before.filter(|before| before.actor != last.actor));
    }

    fn leave(&mut self, last: Option<Dot>) {
        self.departures.extend(last.filter(|last| last.sequence > 0).map(Departure::After));
    }

    #[cold]
    fn depart(&mut self) {
        if self.covered < self.replied {
            self.departures.push(Departure::Unknown);
        } else {
            self.leave(self.last);
        }
        *self = Self { departures: self.take_departures(), ..Self::default() };
    }

    /// Forgets a writer that is gone, before the next write does. So the loss concerns no client
    /// that begins to write later. It stays while its replies are `awaited`.
    pub(super) fn check(
        &mut self,
        id: PartitionId,
        has_replica: bool,
        awaited: Option<(NodeId, Boot)>,
        context: &Context<'_>,
    ) {
        let is_gone = |(node, boot): (NodeId, Boot)| {
            if node == context.config.node {
                return !has_replica || boot != context.boot;
            }
            !context.ring.row(id).has(node)
                || !context.seems_alive(node)
                || context.peers.peer(node).is_none_or(|it| it.boot != boot)
        };
        if self.present != awaited && self.present.is_some_and(is_gone) {
            self.depart();
        }
    }

    /// Answers a query while there is no writer. Only the writes of former ones can lack copies.
    pub(super) fn reply_without(&self, query: &Query<'_>, context: &mut Context<'_>) {
        let others = context.ring.row(query.partition).target.len().saturating_sub(1);
        let reached = i64::from(others as u32);
        if let Question::Replicas { ticket, .. } = query.question
            && self.departures.is_empty()
        {
            let reply = query.reply(Finding::Replicas { ticket, reached });
            context.reply_to_query(context.config.node, &reply);
        }
    }

    /// The departures since the last call.
    pub(super) fn take_departures(&mut self) -> Vec<Departure> {
        core::mem::take(&mut self.departures)
    }
}
