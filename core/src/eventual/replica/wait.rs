//! Answers the queries of WAIT.

use super::EventualReplica;
use crate::context::Context;
use crate::dots::Dot;
use crate::eventual::waiters::{Confirmation, Wait};
use crate::ids::NodeId;
use crate::message::{Finding, Query, Question};
use crate::time::Span;

/// The longest time that a query may wait here. Its sender repeats it anyway.
const MOST_HOLD: Span = Span::millis(1_000);

impl EventualReplica {
    /// Counts the peers that have all writes of this replica, or confirms those of a former writer.
    pub(in crate::eventual) fn on_query(
        &mut self,
        from: NodeId,
        query: &Query<'_>,
        context: &mut Context<'_>,
    ) {
        self.close_batch(context);
        let most = context.config.limits.waiting_reads;
        if let Question::Replicas { ticket, wanted, hold } = query.question {
            let query = Query { question: Question::Replicas { ticket, wanted, hold }, ..*query };
            let sequence = self.sequence();
            let until = context.now.mono.plus(hold.min(MOST_HOLD));
            self.waiters.add_wait(Wait { from, query, ticket, wanted, sequence, until }, most);
        } else if let Question::Holds(last) = query.question
            && self.trusted().is_some_and(|it| it.seen().without_gap(last.actor) >= last.sequence)
            && !self.snapshots.is_salvage()
        {
            let reply = query.reply(Finding::Holds { node: context.config.node, last });
            self.waiters.confirm(Confirmation { index: self.log.last(), to: from, reply }, most);
        }
    }

    /// The last dots of the batches with writes of this node that were synced since the last call.
    pub(in crate::eventual) fn take_own_batches(&mut self) -> impl Iterator<Item = Dot> {
        self.waiters.own_batches.drain(..)
    }
}
