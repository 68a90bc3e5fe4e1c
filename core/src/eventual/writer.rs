//! The replica that runs the writes of this node's clients. Only it can count their copies for
//! WAIT, so the engine has to learn when another one takes over.

use crate::context::Context;
use crate::ids::{Life, NodeId, PartitionId};
use crate::message::{Finding, Query, Question};

/// The writer of one partition, for one node.
#[derive(Debug, Default)]
pub(super) struct Writer {
    present: Option<(NodeId, Life)>,
    is_lost: bool,
}

impl Writer {
    pub(super) fn node(&self) -> Option<NodeId> {
        self.present.map(|(node, _)| node)
    }

    /// This life of this node gets a write.
    pub(super) fn note(&mut self, writer: (NodeId, Life)) {
        self.is_lost |= self.present.replace(writer).is_some_and(|before| before != writer);
    }

    /// Forgets a writer that is gone, before the next write does. So the loss concerns no client
    /// that begins to write later.
    pub(super) fn check(&mut self, id: PartitionId, has_replica: bool, context: &Context<'_>) {
        let is_gone = |&mut (node, life): &mut (NodeId, Life)| {
            if node == context.config.node {
                return !has_replica || life != context.life;
            }
            !context.ring.row(id).has(node)
                || !context.seems_alive(node)
                || context.peers.peer(node).is_none_or(|it| it.life != life)
        };
        self.is_lost |= self.present.take_if(is_gone).is_some();
    }

    /// Answers a query while there is no writer. Clients of a lost one ask no more, so all writes
    /// of this client were refused, and no replica lacks any.
    pub(super) fn answer_without(&self, query: &Query<'_>, context: &mut Context<'_>) {
        let others = context.ring.row(query.partition).target.len().saturating_sub(1);
        let reached = i64::from(others as u32);
        if let Question::Replicas { ticket, wanted, .. } = query.question
            && wanted <= reached
            && !self.is_lost
        {
            let reply = query.reply(Finding::Replicas { ticket, reached });
            context.answer_query(context.config.node, &reply);
        }
    }

    /// Whether a writer was lost since the last call.
    pub(super) fn take_loss(&mut self) -> bool {
        core::mem::take(&mut self.is_lost)
    }
}
