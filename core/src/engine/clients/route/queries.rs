//! Sends the queries of this engine to the leaders of partitions. Each reply goes to the part that
//! has asked.

use core::hint::cold_path;

use crate::context::{Context, Origin};
use crate::engine::clients::Clients;
use crate::engine::clients::parked::questions::Place;
use crate::engine::partitions::Partitions;
use crate::ids::{NodeId, Term};
use crate::message::{self, BackupQuestion, Finding, Message, Query, QueryReply, Question};

impl Partitions {
    /// Sends a query to the leader of its partition. It may get lost: the sender asks again.
    pub(in crate::engine) fn ask(&mut self, query: &Query<'_>, context: &mut Context<'_>) {
        let id = query.partition;
        let me = context.config.node;
        let engine = id.engine(context.config.engines);
        if context.is_long_locally(&Message::Query(*query)) {
            // A leader needs the payload in one piece of memory.
            let leads = self.replica(id).is_some_and(|replica| replica.base.raft().leads());
            if engine != context.config.engine || leads && query.question.payload().is_scattered() {
                return context.lines.push_local(engine, &Message::Query(*query));
            }
        }
        if engine != context.config.engine {
            let handoffs = &mut context.out.handoffs;
            return message::send(handoffs, engine.0.into(), &Message::Query(*query));
        }
        if let Question::Backup(BackupQuestion { node: Some(node), .. }) = query.question {
            context.need(node);
            return self.ask_node(node, query, context);
        }
        if let Some(eventual) = self.touch_eventual(id) {
            return eventual.ask(query, context);
        }
        let Some(partition) = self.open(id, context) else { return };
        let leader = match &mut partition.replica {
            Some(replica)
                if replica.base.raft().leads() || replica.replies_as_follower(&query.question) =>
            {
                return self.on_query(me, query, context);
            }
            Some(replica) if replica.base.learns_leader(context) => replica.base.raft().leader(),
            _ => partition.outbox.whom_to_ask(id, context).map(|(node, _)| node),
        };
        if let Some(leader) = leader.filter(|leader| *leader != me) {
            self.ask_node(leader, query, context);
        }
    }

    fn ask_node(&mut self, node: NodeId, query: &Query<'_>, context: &mut Context<'_>) {
        if node == context.config.node {
            return self.on_query(node, query, context);
        }
        let query = Query { boot: context.boot, ..*query };
        context.send_any_length(node, &Message::Query(query), query.question.payload().len());
    }

    /// Takes a query from a node, perhaps this one.
    pub(in crate::engine) fn on_query(
        &mut self,
        from: NodeId,
        query: &Query<'_>,
        context: &mut Context<'_>,
    ) {
        if let Question::Backup(question) = query.question {
            return self.on_backup_question(from, query, question, context);
        }
        let id = query.partition;
        if let Some(eventual) = self.touch_eventual(id) {
            return eventual.on_query(from, query, context);
        }
        let Some(replica) = self.replica_mut(id) else {
            // The partition has moved. Without a reply, the sender would ask here for ever.
            let finding =
                Finding::NotLeader { question: query.question, term: Term(0), leader: None };
            context.reply_to_query(from, &query.reply(finding));
            return;
        };
        replica.on_query(from, query, context);
        // Idle partitions are asked for these numbers, and have nothing else to do.
        if !matches!(query.question, Question::Received { .. }) {
            self.touch(id);
        }
    }

    /// Takes the reply to a query from another node.
    pub(in crate::engine) fn on_query_reply(
        &mut self,
        from: NodeId,
        reply: &QueryReply<'_>,
        context: &mut Context<'_>,
    ) {
        let QueryReply { partition: id, engine, boot, finding } = *reply;
        if boot != context.boot {
            return;
        }
        if let Finding::Forwarded { attempt, id: command, term, version } = finding {
            let (engine, ticket) =
                match self.get(id).and_then(|it| it.outbox.origin(attempt, command)) {
                    Some(Origin::Client(ticket)) => (context.config.engine, ticket),
                    Some(Origin::Engine(engine, ticket)) => (engine, ticket),
                    Some(Origin::None | Origin::Peer { .. }) | None => return,
                };
            let finding = Finding::Written { ticket, term, version };
            let reply = QueryReply { engine, finding, ..*reply };
            return context.reply_to_query(context.config.node, &reply);
        }
        let Finding::NotLeader { question, term, leader } = finding else {
            return context.reply_to_query(context.config.node, reply);
        };
        let leader = leader.map(|leader| (leader, term));
        // A replica here learns of new leaders by itself.
        let partition = self.get_mut(id).filter(|it| {
            it.replica.as_ref().is_none_or(|replica| !replica.base.learns_leader(context))
        });
        if partition.is_some_and(|partition| partition.outbox.redirect(from, leader, context)) {
            self.ask(&Query { partition: id, engine, boot, question }, context);
            // The other engines of this node learn of the leader.
            self.touch(id);
        } else if matches!(question, Question::Replicas { .. }) {
            context.reply_to_query(context.config.node, reply);
        }
    }
}

impl Clients {
    /// Gives the replies in the inbox to the parts that have asked.
    pub(in crate::engine) fn take_replies(
        &mut self,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        if context.inbox.is_empty() {
            return;
        }
        cold_path();
        let mut inbox = core::mem::take(context.inbox);
        let mut rest = inbox.as_slice();
        while let Ok(Some((Message::QueryReply(reply), length))) = message::decode(rest) {
            rest = &rest[length..];
            match reply.finding {
                Finding::LastChange { asked, index } => {
                    let partition = partitions.get_mut(reply.partition);
                    if let Some(replica) = partition.and_then(|found| found.replica.as_mut()) {
                        replica.freshness.take(asked, index);
                    }
                }
                Finding::Users(list) => self.users.take(reply.partition, &list, context),
                Finding::Replicas { ticket, reached } => {
                    self.parked.waits.take(ticket, reply.partition, reached, context);
                }
                Finding::Holds { node, last } => {
                    self.parked.waits.note_holder(reply.partition, last, node, context);
                    partitions.note_holder(reply.partition, node, last, context);
                }
                Finding::Kept { term, index, kept } => {
                    self.parked.waits.settle(reply.partition, (term, index), kept, context);
                }
                Finding::Elements { series, place, number } => {
                    let response = Place { series, place };
                    self.parked.blocked.take(reply.partition, response, number);
                }
                Finding::Queued { number, rank } => self.parked.blocked.note_rank(number, rank),
                Finding::Received { series, sent, received, replied } => {
                    let id = reply.partition;
                    let numbers = [sent, received, replied];
                    self.parked.blocked.questions.compared(id, series, numbers);
                }
                Finding::Changes(changed) => {
                    let users = &self.users.accounts;
                    self.tracking.take_changes(reply.partition, &changed, users, context);
                }
                Finding::Written { ticket, term, version } => {
                    self.tracking.note_author(reply.partition, ticket, (term, version), context);
                }
                Finding::Backup(response) => self.backups.take(reply.partition, &response, context),
                Finding::Transaction(report) => {
                    self.transactions.take(reply.partition, report, context.now.mono);
                }
                Finding::NotLeader { question: Question::Replicas { ticket, .. }, .. } => {
                    self.parked.waits.ask_soon(ticket, reply.partition, context);
                }
                // The part will ask again.
                Finding::NotLeader { .. } => {}
                Finding::Early { .. } => unreachable!("it passes the inbox"),
                Finding::Forwarded { .. } => unreachable!("the engine of its partition takes it"),
            }
        }
        inbox.clear();
        inbox.shrink_to(context.config.limits.snapshot_bytes);
        *context.inbox = inbox;
    }

    /// Takes a query from another engine of this node. While no leader can be asked for the users,
    /// the reply is the copy of this engine.
    pub(in crate::engine) fn on_query(
        &self,
        query: &Query<'_>,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        if matches!(query.question, Question::Users { .. }) && self.users.has_hearsay() {
            self.users.tell(context.config.node, query, context);
        } else {
            partitions.ask(query, context);
        }
    }
}
