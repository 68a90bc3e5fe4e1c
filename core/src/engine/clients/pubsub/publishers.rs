//! Keeps the order of one connection's messages, across channels and partitions.
//!
//! **Invariant: the open messages of a connection are all in one partition.** A leader keeps their
//! order, and replies only once the subscribers have them. So a message for another partition
//! waits here for these replies, even if its client has left.
//!
//! The messages of scripts come back with their reply, which then waits for them. It has counted
//! their subscribers already. So if such a message fails, all subscribers are closed.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::command::{Reported, SEALED, ScriptReport};
use crate::context::Context;
use crate::engine::clients::route::router::Router;
use crate::engine::clients::{Asked, Clients, StoredCommand};
use crate::engine::partitions::Partitions;
use crate::ids::{ClientId, PartitionId};
use crate::message::Ticket;
use crate::replica::lose_events;
use crate::resp::ArgsBuffer;
use crate::session::{Holding, Sender};

/// A client and its generation.
type Publisher = (ClientId, u32);

/// The messages that an engine sends on behalf of its clients.
#[derive(Debug, Default)]
pub(in crate::engine) struct Publishers {
    queues: BTreeMap<Publisher, Queue>,
    /// Those that wait for their leaders, by number.
    open: BTreeMap<u64, Outgoing>,
    last: u64,
    /// Whether a script or a transaction of its clients has ever published.
    pub(super) has_owed: bool,
}

/// The messages of one connection.
#[derive(Debug)]
struct Queue {
    /// The partition of the open ones, and how many they are.
    partition: PartitionId,
    open: usize,
    unsent: BTreeMap<u64, Outgoing>,
}

#[derive(Debug)]
struct Outgoing {
    command: StoredCommand,
    is_of_script: bool,
    /// For the last message of a script: the reply that has waited for it.
    script_reply: Option<Vec<u8>>,
}

impl Outgoing {
    fn partition(&self, context: &Context<'_>) -> PartitionId {
        context.partitioning.partition_of(self.command.args(&mut ArgsBuffer::default()).at(1))
    }

    fn memory(&self) -> usize {
        size_of::<Self>() + self.command.memory() + self.script_reply.as_ref().map_or(0, Vec::len)
    }

    fn finish(self, response: &[u8], context: &mut Context<'_>) {
        if self.is_of_script && !response.starts_with(b":") && !response.starts_with(b"-ERR") {
            lose_events(context);
        }
        match self.script_reply {
            Some(reply) => context.reply_bytes(self.command.ticket, &reply),
            None if self.is_of_script => {}
            None if response.is_empty() => context.sessions.lose(self.command.ticket, context.out),
            None => context.reply_bytes(self.command.ticket, response),
        }
    }
}

impl Publishers {
    /// Its replies count as unread: they leave even while leaders hold further large ones back.
    pub(in crate::engine::clients) fn holding(&self) -> Holding {
        let replies = self.messages().flat_map(|it| &it.script_reply).map(Vec::len).sum();
        let all: usize = self.messages().map(Outgoing::memory).sum();
        Holding { commands: all - replies, replies, unread: replies, ..Holding::default() }
    }

    /// Whether a message of a script has no reply yet.
    pub(super) fn has_script_message(&self) -> bool {
        self.messages().any(|message| message.is_of_script)
    }

    fn messages(&self) -> impl Iterator<Item = &Outgoing> {
        self.open.values().chain(self.queues.values().flat_map(|queue| queue.unsent.values()))
    }

    fn add(&mut self, message: Outgoing, context: &mut Context<'_>) {
        if message.is_of_script {
            self.has_owed = true;
            self.expect_messages(context);
        }
        context.sessions.headroom.take(message.memory());
        self.last += 1;
        let new =
            || Queue { partition: message.partition(context), open: 0, unsent: <_>::default() };
        let queue = self.queues.entry(publisher_of(message.command.ticket)).or_insert_with(new);
        queue.unsent.insert(self.last, message);
    }

    /// Sends the next messages of a connection, as far as they share the partition of open ones.
    fn send(
        &mut self,
        publisher: Publisher,
        router: &Router,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let queue = self.queues.get_mut(&publisher).expect("it has had a message");
        let mut buffer = ArgsBuffer::default();
        while let Some(next) = queue.unsent.first_entry() {
            let partition = next.get().partition(context);
            if queue.open > 0 && partition != queue.partition {
                return;
            }
            let (number, message) = next.remove_entry();
            let ticket = Sender::Publisher.ticket(number);
            let asked = Asked { ticket, ..message.command.asked(&mut buffer) };
            router.route(&asked, partitions, context);
            queue.partition = partition;
            queue.open += 1;
            self.open.insert(number, message);
        }
        if queue.open == 0 {
            self.queues.remove(&publisher);
        }
    }

    /// Takes the reply to the message with this number.
    pub(in crate::engine::clients) fn take_reply(
        &mut self,
        (number, reply): (u64, &[u8]),
        router: &Router,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let message = self.open.remove(&number).expect("each message is answered once");
        let publisher = publisher_of(message.command.ticket);
        let queue = self.queues.get_mut(&publisher).expect("it counts its open messages");
        queue.open -= 1;
        let is_sealed = reply.get(1..).is_some_and(|it| it.starts_with(SEALED.as_bytes()));
        if is_sealed && !context.partitioning.has(queue.partition) {
            queue.unsent.insert(number, message);
        } else {
            message.finish(reply, context);
        }
        if queue.open == 0 && !is_sealed && reply.starts_with(b"-CLUSTERDOWN") {
            // Otherwise a pipeline would wait for the same missing leader again and again.
            let is_doomed = |_: &u64, it: &mut Outgoing| it.partition(context) == queue.partition;
            for (_, message) in queue.unsent.extract_if(.., is_doomed).collect::<Vec<_>>() {
                message.finish(reply, context);
            }
        }
        self.send(publisher, router, partitions, context);
    }
}

impl Clients {
    /// Carries out PUBLISH or SPUBLISH.
    pub(in crate::engine::clients) fn publish(
        &mut self,
        asked: &Asked<'_>,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let is_of_script = context.sessions.is_made_up(asked.ticket);
        // As in Redis Cluster, shard channels of different slots have no order in cluster mode.
        let needs_no_queue = context.partitioning.partitions() == 1 || asked.agreed.moves;
        if needs_no_queue && !is_of_script {
            return self.router.route(asked, partitions, context);
        }
        let command = StoredCommand::new(asked);
        let script_reply = is_of_script.then(Vec::new);
        self.publishers.add(Outgoing { command, is_of_script, script_reply }, context);
        self.publishers.send(publisher_of(asked.ticket), &self.router, partitions, context);
    }

    /// Takes a reply that ends with the report of its scripts.
    pub(in crate::engine::clients) fn take_script_report(
        &mut self,
        ticket: Ticket,
        response: &[u8],
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let (reply, items) = ScriptReport::split(response).expect("only such answers are kept");
        let mut buffer = ArgsBuffer::default();
        let mut messages = Vec::new();
        for item in items {
            match item {
                Reported::Read(key) => self.tracking.note_script_read(ticket, key, context),
                Reported::Message(command) => {
                    let args = buffer.decode(command).expect("a script has encoded it");
                    let command = StoredCommand::new(&Asked::internal(ticket, args));
                    messages.push(Outgoing { command, is_of_script: true, script_reply: None });
                }
            }
        }
        let Some(last) = messages.last_mut() else { return context.reply_bytes(ticket, reply) };
        last.script_reply = Some(reply.to_vec());
        for message in messages {
            self.publishers.add(message, context);
        }
        self.publishers.send(publisher_of(ticket), &self.router, partitions, context);
    }
}

fn publisher_of(ticket: Ticket) -> Publisher {
    (ticket.client, ticket.generation)
}
