//! Messages in channels, on their way from the leader of their partition to the subscribers.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use crate::command::connection::is_of_sentinel;
use crate::context::read_queue::is_swamped;
use crate::context::{Context, Request};
use crate::event::Event;
use crate::ids::{EngineId, NodeId, PartitionId, Term};
use crate::message::{self, EventPlace, Message, Published, SubscriberList};
use crate::resp::Reply;

/// Bytes of a frame beside its channel and message, roughly.
const FRAME_BYTES: usize = 64;

impl Context<'_> {
    /// Sends a message in a channel to a node with subscribers. One large reply can swamp a link,
    /// so messages have some room of their own behind it. Beyond that, the subscribers are closed.
    pub(crate) fn publish(&mut self, node: NodeId, published: &Published<'_>) {
        let is_late = is_swamped(node, self);
        let max_late = self.peer_bytes() / 2;
        let Some(peer) = self.peers.peer_mut(node) else { return };
        peer.published += 1;
        let bytes = FRAME_BYTES + published.channel.len() + published.message.len();
        peer.published_late = if is_late { peer.published_late.saturating_add(bytes) } else { 0 };
        if !peer.alive || peer.published_late > max_late {
            return;
        }
        let message = Message::Published(Published { number: peer.published, ..*published });
        self.send_in_order(node, &message, published.message.len());
    }

    /// Sends a message of about `bytes` behind all earlier ones. A long one goes in fragments.
    pub(crate) fn send_in_order(&mut self, node: NodeId, message: &Message<'_>, bytes: usize) {
        if bytes > self.config.limits.chunk_bytes || self.lines.unsent(node) > 0 {
            self.lines.push(node, message);
        } else {
            message::send(&mut self.out.sends, node.0, message);
        }
    }

    /// Takes a message in a channel from its leader.
    pub(crate) fn on_published(&mut self, from: NodeId, published: &Published<'_>) {
        if self.take_published(from, published) {
            self.on_lost_messages(from);
        }
    }

    /// Returns whether a message was lost.
    fn take_published(&mut self, from: NodeId, published: &Published<'_>) -> bool {
        let listeners = self.sessions.channels.listeners(published.partition);
        let Some(peer) = self.peers.peer_mut(from) else { return false };
        // The numbers of a node begin anew when it restarts. Those within a term do not.
        let place = (published.term, published.number);
        let is_repeated = place <= listeners.latest;
        // A dropped partition has no `latest`. If a later message overtook this one, it has already
        // shown the gap.
        let is_outdated = published.number <= peer.before_start
            || published.number <= peer.received && self.ring.has_dropped(published.partition);
        if published.term < listeners.heard || is_repeated || is_outdated {
            return false;
        }
        listeners.term = listeners.term.max(published.term);
        listeners.latest = place;
        let before = core::mem::replace(&mut peer.received, published.number);
        if published.number <= before {
            // It was overtaken, or the count is from a late message of an earlier boot.
            return true;
        }
        self.pass_on(published);
        published.number > before + 1 || self.ring.has_dropped(published.partition)
    }

    /// Messages of a node to subscribers here were lost: closes them, on all engines.
    pub(crate) fn on_lost_messages(&mut self, from: NodeId) {
        self.out.events.push(Event::MessagesLost { from });
        let others = (0..self.config.engines).map(EngineId);
        for engine in others.filter(|engine| *engine != self.config.engine) {
            message::send(&mut self.out.handoffs, engine.0.into(), &Message::MessagesLost);
        }
        self.close_listeners();
    }

    /// Closes the subscribers of this engine that may have missed a message. A client is owed none
    /// before its SUBSCRIBE is answered.
    pub(crate) fn close_listeners(&mut self) {
        for (_, client) in self.sessions.iter_mut() {
            if client.is_listening() {
                client.hang_up(self.out);
            }
        }
    }

    /// Closes all subscribers of this engine, because some may miss later messages.
    pub(crate) fn close_subscribers(&mut self) {
        for (_, client) in self.sessions.iter_mut() {
            if client.connection.is_subscriber() {
                client.hang_up(self.out);
            }
        }
    }

    /// Passes a message to each engine of this node with subscribers.
    pub(crate) fn pass_on(&mut self, published: &Published<'_>) {
        let Published { partition, shard, event, channel, .. } = *published;
        let listeners = self.sessions.channels.listeners(partition);
        listeners.heard = listeners.heard.max(published.term);
        if event != EventPlace::default() {
            // A new leader may repeat the latest events of the old one.
            if event <= listeners.event {
                return;
            }
            listeners.event = event;
        }
        let found = listeners.engines.matching(shard, channel);
        let engines: BTreeSet<EngineId> =
            found.flat_map(|(_, counts)| counts.iter().map(|(engine, _)| *engine)).collect();
        for engine in engines {
            if engine == self.config.engine {
                self.deliver(published);
            } else {
                self.receipts.note_handoff(engine);
                let message = Message::Published(*published);
                message::send(&mut self.out.handoffs, engine.0.into(), &message);
            }
        }
    }

    /// Sends a message to the subscribers of this engine, unless it is out of order: a message of
    /// a new partition has overtaken it.
    pub(crate) fn deliver(&mut self, published: &Published<'_>) {
        let first = self.ring.partitioning_of(published.partition).first();
        let newest = self.sessions.channels.newest.get_or_insert(first);
        *newest = first.max(*newest);
        if published.partition < *newest {
            return self.close_subscribers();
        }
        // A node of an earlier release lets its clients publish there.
        if published.shard || !is_of_sentinel(published.channel) {
            self.sessions.deliver(published, self.config.limits.result_bytes, self.out);
        }
    }

    /// Answers PUBSUB with the subscribers of this node to the channels of a partition.
    #[cold]
    pub(crate) fn describe_own_subscribers(&mut self, id: PartitionId, request: &Request<'_>) {
        let mut bytes = Vec::new();
        let subscribers = &self.sessions.channels.listeners(id).engines;
        let reply = &mut Reply::new(&mut bytes, request.proto);
        subscribers.describe(request.spec, &request.args, id, self.ring, reply);
        self.reply_to(id, request.origin, request.proto, |reply| reply.raw(&bytes));
    }

    /// Tells a new leader which channels of a partition have subscribers on this node.
    pub(crate) fn list_subscribers(&mut self, from: NodeId, partition: PartitionId, term: Term) {
        let is_behind = self.sessions.headroom.is_limited() && self.clogged(from);
        let listeners = self.sessions.channels.listeners(partition);
        if term < listeners.term {
            return;
        }
        listeners.term = term;
        if is_behind {
            // The leader asks until it has a list, and earlier ones may be on their way.
            return;
        }
        let mut sums = Vec::new();
        listeners.engines.put_sums(&mut sums);
        let number = listeners.number(self.boot);
        let list = SubscriberList { partition, term, number, sums: &sums };
        self.send_in_order(from, &Message::Subscribers(list), sums.len());
    }
}
