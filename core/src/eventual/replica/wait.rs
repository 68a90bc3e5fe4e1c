//! Answers the queries of WAIT.

use super::EventualReplica;
use crate::context::Context;
use crate::dots::Dot;
use crate::eventual::waiters::{Confirmation, Wait};
use crate::ids::{Index, NodeId};
use crate::message::{self, Finding, Message, Query, Question};
use crate::time::Span;

/// The longest time that a query may wait here. Its sender repeats it anyway.
const MAX_HOLD: Span = Span::millis(1_000);

impl EventualReplica {
    /// Counts the peers that have all writes of this replica, or confirms those of a former writer.
    pub(in crate::eventual) fn on_query(
        &mut self,
        from: NodeId,
        query: &Query<'_>,
        context: &mut Context<'_>,
    ) {
        self.close_batch(context);
        let max = context.config.limits.waiting_reads;
        if self.snapshots.is_salvage() {
            return;
        }
        if let Question::Replicas { ticket, wanted, hold } = query.question {
            let query = Query { question: Question::Replicas { ticket, wanted, hold }, ..*query };
            let sequence = self.sequence();
            let until = context.now.mono.plus(hold.min(MAX_HOLD));
            let synced = query.question.needs_sync().then(|| self.sync_everywhere(wanted, context));
            let wait = Wait { from, query, ticket, wanted, sequence, until, synced };
            self.waiters.add_wait(wait, max);
        } else if let Question::Holds(last) = query.question
            && self.trusted().is_some_and(|it| it.seen().without_gap(last.actor) >= last.sequence)
        {
            let reply = query.reply(Finding::Holds { node: context.config.node, last });
            let index = self.log.sync_all(context);
            self.waiters.confirm(Confirmation { index, to: from, reply }, max);
        }
    }

    /// Lets the disk here sync all writes of this replica, and the peers if any are `wanted`.
    /// Returns the entry with which that is done here.
    fn sync_everywhere(&mut self, wanted: i64, context: &mut Context<'_>) -> Index {
        let last = Dot { actor: self.crdt.actor(), sequence: self.sequence() };
        if wanted > 0 && !context.all_sync() {
            let engine = context.config.engine;
            let question = Question::Holds(last);
            let query = Query { partition: self.id, engine, boot: context.boot, question };
            for peer in self.peers.iter().filter(|peer| !peer.has_synced(last.sequence)) {
                message::send(&mut context.out.sends, peer.node().0, &Message::Query(query));
            }
        }
        self.log.sync_all(context)
    }

    /// Takes a [`Finding::Holds`].
    pub(crate) fn note_holder(&mut self, node: NodeId, last: Dot) {
        if last.actor == self.crdt.actor() {
            self.peers.note_synced(node, last.sequence);
        }
    }

    /// The last dots of the batches with writes of this node that were synced since the last call.
    pub(in crate::eventual) fn take_own_batches(&mut self) -> impl Iterator<Item = Dot> {
        self.waiters.own_batches.drain(..)
    }
}
