//! The queries of WAIT, and the news that keep the writer of this node up to date.

use alloc::vec::Vec;

use super::EventualPartition;
use crate::context::Context;
use crate::eventual::Departure;
use crate::ids::NodeId;
use crate::message::{self, ForwardReply, Message, Query, Question, Synced};

impl EventualPartition {
    /// Sends a query of this node to the replica that runs its writes, or else to all.
    pub(crate) fn ask(&mut self, query: &Query<'_>, context: &mut Context<'_>) {
        if let Question::Holds(_) = query.question {
            let row = context.ring.row(self.id);
            return row.nodes().for_each(|node| self.ask_node(node, query, context));
        }
        self.check_writer(context);
        match self.writer.node() {
            Some(node) => self.ask_node(node, query, context),
            None => self.writer.reply_without(query, context),
        }
    }

    fn ask_node(&mut self, node: NodeId, query: &Query<'_>, context: &mut Context<'_>) {
        if node != context.config.node {
            context.need(node);
            let query = Query { boot: context.boot, ..*query };
            message::send(&mut context.out.sends, node.0, &Message::Query(query));
        } else if let Some(replica) = &mut self.replica {
            replica.on_query(node, query, context);
        }
    }

    /// Takes the query of another node. Only the boot that has run its writes can count them.
    pub(crate) fn on_query(&mut self, from: NodeId, query: &Query<'_>, context: &mut Context<'_>) {
        let may_reply = self.inbox.knows(from) || matches!(query.question, Question::Holds(_));
        if let Some(replica) = self.replica.as_mut().filter(|_| may_reply) {
            replica.on_query(from, query, context);
        }
    }

    /// The replicas that have stopped running the writes of this node, since the last call.
    pub(crate) fn take_departures(&mut self) -> Vec<Departure> {
        self.writer.take_departures()
    }

    pub(super) fn check_writer(&mut self, context: &Context<'_>) {
        self.writer.check(self.id, self.replica.is_some(), self.outbox.awaited(), context);
    }

    /// A forwarded command is about to get this reply.
    pub(super) fn note_acknowledged(&mut self, reply: &ForwardReply<'_>, context: &Context<'_>) {
        let is_write =
            reply.boot == context.boot && self.outbox.is_open_write(reply.attempt, reply.id);
        if is_write && !reply.bytes.starts_with(b"-") {
            self.writer.note_reply(reply);
        }
    }

    pub(super) fn on_synced(&mut self, synced: Synced, context: &Context<'_>) {
        if synced.boot == context.boot && self.outbox.is_open_write(synced.attempt, synced.id) {
            self.writer.note_synced(synced);
        }
    }

    /// The replica here has answered the writes of this turn.
    pub(super) fn note_own_batches(&mut self, context: &Context<'_>) {
        let Some(replica) = &mut self.replica else { return };
        let is_writer = self.writer.node() == Some(context.config.node);
        let actor = replica.crdt().actor();
        for last in replica.take_own_batches() {
            self.writer.note_own(last, is_writer && last.actor == actor);
        }
    }
}
