//! The inputs of a turn that come from the other engines of this node.

use crate::command;
use crate::context::{Origin, Request, read_queue::Way, writes};
use crate::engine::clients::Asked;
use crate::engine::clients::memory::crowding;
use crate::engine::clients::server::node_wide::NO_PARTITION;
use crate::engine::{Engine, Turn};
use crate::ids::EngineId;
use crate::message::{
    self, Eventual, Finding, Fragment, Handback, Handoff, LOCAL_FRAGMENT, Memo, Message, QueryReply,
};
use crate::resp::ArgsBuffer;
use crate::ring::Change;
use crate::rope::{Bytes, Rope};

/// The other engines of this node.
impl Turn<'_> {
    /// Takes bytes from another engine of this node, always whole frames.
    pub fn handoff(&mut self, from: EngineId, bytes: &[u8]) {
        let mut used = 0;
        while used < bytes.len() && !self.engine.failed {
            let frame = message::decode(&bytes[used..]).expect("engines of one node agree");
            let (message, length) = frame.expect("hand-offs arrive whole");
            used += length;
            let Engine { shared, partitions, clients, ring, large_items, .. } = &mut *self.engine;
            match message {
                Message::Ring(bytes) => {
                    ring.receive(bytes, &mut shared.context(self.out))
                        .expect("engines of one node agree");
                }
                Message::RingChanges(bytes) => {
                    ring.reports.extend(Change::decode(bytes).expect("engines of one node agree"));
                }
                Message::Query(query) => {
                    clients.on_query(&query, partitions, &mut shared.context(self.out));
                }
                Message::QueryReply(reply) => {
                    let context = &mut shared.context(self.out);
                    context.reply_to_query(context.config.node, &reply);
                }
                Message::Fragment(fragment) => self.on_local_fragment(from, &fragment),
                Message::Handoff(handoff) if ring.will_add(handoff.partition, &shared.ring) => {
                    ring.early.push((from, bytes[used - length..used].to_vec()));
                }
                Message::Handoff(handoff) => self.on_handoff(from, &handoff),
                Message::Led { partition, leader } => {
                    clients.router.note(partition, leader, (shared.config.node, shared.now.mono));
                }
                Message::Handback(Handback { ticket, bytes: [] }) => {
                    shared.sessions.lose(ticket, self.out);
                }
                Message::Handback(Handback { ticket, bytes }) => {
                    shared.context(self.out).reply_bytes(ticket, bytes);
                }
                Message::Published(published) => shared.context(self.out).deliver(&published),
                Message::Eventual(id, Eventual::WriterLost) => {
                    clients.parked.waits.lose_writer(id, &mut shared.context(self.out));
                }
                Message::Eventual(id, Eventual::WriterLeft(last)) => {
                    clients.parked.waits.add_former_writer(id, last, &mut shared.context(self.out));
                }
                Message::Departed(generation) => clients.departed.add(Some(from), generation),
                Message::Memo(Memo::Permit(node, permit)) => {
                    large_items.on_memo(from, node, permit, &mut shared.context(self.out));
                }
                Message::Memo(memo) => clients.on_memo(from, memo, &mut shared.context(self.out)),
                Message::Everywhere(update) => {
                    clients
                        .on_update(Way::Engine(from), &update, &mut shared.context(self.out))
                        .expect("engines of one node agree");
                }
                Message::Crowded(bar) => {
                    let context = &mut shared.context(self.out);
                    clients.memory.evicted += crowding::close_above(bar, context);
                }
                Message::MessagesLost => shared.context(self.out).close_listeners(),
                Message::PauseReplies(on) => {
                    shared.context(self.out).hear_pause(Way::Engine(from), on);
                }
                other => unreachable!("engines of one node do not send {other:?}"),
            }
        }
    }

    /// Sends the next fragments of the long messages within this node.
    #[cold]
    pub(super) fn send_local_fragments(&mut self) {
        let shared = &mut self.engine.shared;
        shared
            .lines
            .send_local(LOCAL_FRAGMENT.within(&shared.config.limits), &mut self.out.handoffs);
        let me = shared.config.engine;
        let own = self.out.handoffs.take(me.0.into());
        self.handoff(me, &own);
    }

    fn on_local_fragment(&mut self, from: EngineId, fragment: &Fragment<'_>) {
        let Engine { shared, partitions, clients, .. } = &mut *self.engine;
        let Some(frame) = shared.lines.arrive_local(from, fragment).map(Bytes::from) else {
            return;
        };
        match message::decode_long(&frame, &mut Rope::default()) {
            Ok(Message::Query(query)) => partitions.ask(&query, &mut shared.context(self.out)),
            Ok(Message::QueryReply(QueryReply {
                partition,
                finding: Finding::Transaction(report),
                ..
            })) => {
                clients.transactions.take(partition, report, shared.now.mono);
            }
            _ => unreachable!("only transactions send pieces within a node"),
        }
    }

    /// A command of another engine's client.
    fn on_handoff(&mut self, from: EngineId, handoff: &Handoff<'_>) {
        let Engine { shared, partitions, clients, .. } = &mut *self.engine;
        let context = &mut shared.context(self.out);
        let mut buffer = ArgsBuffer::default();
        let args = buffer.decode(handoff.args).expect("engines of one node agree");
        let Ok(spec) = command::resolve_sent(&args) else {
            unreachable!("the other engine has resolved it");
        };
        let Handoff { partition, ticket, proto, keyspace, agreed, .. } = *handoff;
        if partition == NO_PARTITION {
            let asked = Asked { spec, args, ticket, keyspace, proto, agreed, home: None };
            return clients.on_part(from, &asked, partitions, context);
        }
        // The engine of a partition that is gone returns the commands of the clients here.
        let is_returned = partition.engine(context.config.engines) != context.config.engine;
        let origin =
            if is_returned { Origin::Client(ticket) } else { Origin::Engine(from, ticket) };
        if writes(spec) {
            context.sessions.handed_writes.note(from, ticket);
        }
        let request =
            Request { origin, spec, keyspace, proto, args, forwarded: None, manner: agreed.manner };
        clients.router.dispatch(partition, &request, agreed, partitions, context);
    }
}
