//! The subscriptions of this node's clients, and the last step of a message: to the clients.
//!
//! The engine of a client knows what the client has subscribed to. The engine of a partition counts
//! the subscribers of the whole node to the channels of that partition.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use crate::command::connection::Connection;
use crate::command::{
    Audience, ByChannel, ChannelKind, Scope, Subscribers, begin_message, encode_message,
    is_of_events,
};
use crate::config::PubSubScope;
use crate::ids::{Boot, ClientId, EngineId, PartitionId, Term};
use crate::message::{EventPlace, Published, Ticket};
use crate::outputs::{Buffers, Outputs};
use crate::placement::Partitioning;
use crate::resp::{Proto, Reply};
use crate::session::messages::{REFERENCE_BYTES, SharedMessages};
use crate::session::{Client, NAME_BYTES, Sessions, Slot};

/// The subscriptions that an engine knows of.
#[derive(Debug, Default)]
pub(crate) struct Channels {
    /// Bytes of the messages that this turn has delivered.
    pub(super) delivered: usize,
    /// The clients that were ever closed because that was too much.
    pub(crate) evicted: u64,
    pub(crate) scope: PubSubScope,
    pub(crate) shared: SharedMessages,
    pub(crate) audience: Audience,
    /// The number of partitions that the sizes of subscriptions go by. It is fixed while any exist.
    spread: usize,
    /// The clients of this engine.
    clients: ByChannel<BTreeSet<ClientId>>,
    /// By partition of this engine.
    partitions: BTreeMap<PartitionId, Listeners>,
    /// The replies that end with the report of their scripts, until the engine has seen that.
    pub(crate) reports: Vec<(Ticket, Vec<u8>)>,
    /// The first partition of the newest partitioning that has sent a message.
    pub(crate) newest: Option<PartitionId>,
}

/// The subscribers of this node to the channels of one partition. Patterns and channels of events
/// are in all partitions.
#[derive(Debug, Default)]
pub(crate) struct Listeners {
    pub(crate) engines: Subscribers<EngineId>,
    /// Counts the changes in this boot.
    pub(crate) changes: u64,
    /// The latest leader that has asked for them.
    pub(crate) term: Term,
    /// The latest leader whose message this node has passed on. It takes no messages of earlier
    /// ones, since other nodes may have heard those first.
    pub(crate) heard: Term,
    /// The term and number of the latest message from another node.
    pub(crate) latest: (Term, u64),
    /// The latest event of a key that this node has passed on.
    pub(crate) event: EventPlace,
}

impl Channels {
    /// Bytes of a subscription: in two tables for its client, and two for each of its partitions.
    fn bytes_of(&self, kind: ChannelKind, name: &[u8]) -> usize {
        let is_everywhere = kind == ChannelKind::Pattern || is_of_events(name);
        (2 * name.len() + NAME_BYTES) * (1 + if is_everywhere { self.spread } else { 1 })
    }

    /// A client is about to subscribe, in a cluster with this many partitions.
    pub(crate) fn note_partitions(&mut self, partitions: usize) {
        if !self.has_clients() {
            self.spread = partitions;
        }
    }

    pub(crate) fn listeners(&mut self, partition: PartitionId) -> &mut Listeners {
        self.partitions.entry(partition).or_default()
    }

    /// Forgets a partition that no longer exists.
    pub(crate) fn forget(&mut self, partition: PartitionId) {
        self.partitions.remove(&partition);
    }

    /// The names that clients of this engine have subscribed to.
    pub(crate) fn subscribed(&self, kind: ChannelKind) -> Vec<Vec<u8>> {
        self.clients.of(kind).keys().cloned().collect()
    }

    /// The number of clients of this engine that have subscribed to a name.
    pub(crate) fn count(&self, kind: ChannelKind, name: &[u8]) -> u32 {
        self.clients.of(kind).get(name).map_or(0, |clients| clients.len() as u32)
    }

    /// Whether any client of this engine has subscribed.
    pub(crate) fn has_clients(&self) -> bool {
        ChannelKind::ALL.into_iter().any(|kind| !self.clients.of(kind).is_empty())
    }

    /// Whether this engine has counted subscribers of this node.
    pub(crate) fn has_subscribers(&self) -> bool {
        ChannelKind::ALL.into_iter().any(|kind| {
            self.partitions.values().any(|listeners| !listeners.engines.of(kind).is_empty())
        })
    }

    /// The number of names of one kind that have subscribers on this node. Each is counted by one
    /// engine.
    pub(crate) fn names(&self, kind: ChannelKind, partitioning: &Partitioning) -> u64 {
        let everywhere = |name: &[u8]| kind == ChannelKind::Pattern || is_of_events(name);
        let serving = self.partitions.range(partitioning.first()..partitioning.end());
        let names = serving.flat_map(|(id, listeners)| {
            listeners.engines.of(kind).keys().map(move |name| (*id, name))
        });
        names.filter(|(id, name)| *id == partitioning.first() || !everywhere(name)).count() as u64
    }
}

impl Client {
    /// Whether it has a subscription that has been answered, or that has got a message.
    pub(crate) fn is_listening(&self) -> bool {
        let of = |kind| self.connection.subscriptions.of(kind).values();
        self.first < self.messages.behind
            || ChannelKind::ALL.into_iter().flat_map(of).any(|asked| *asked < self.first)
    }

    /// Whether it has only whole replies, and those to the subscriptions of its waiting messages.
    pub(super) fn takes_messages(&self) -> bool {
        !self.is_within_reply() && self.messages.behind <= self.first
    }

    /// Whether a script or a transaction of its own has no reply yet.
    pub(crate) fn may_have_open_script(&self) -> bool {
        let mut open = self.slots.iter().filter(|slot| slot.is_open());
        self.has_open_write() && open.any(Slot::may_publish_later)
    }

    /// Whether its next reply is to PUBLISH. As in Redis, that comes before the message itself.
    fn is_publishing(&self) -> bool {
        self.slots
            .front()
            .and_then(|slot| slot.command)
            .is_some_and(|it| it.spec().scope == Scope::Publish)
    }

    /// Sends it a push message, between two of its replies.
    pub(crate) fn push(
        &mut self,
        id: ClientId,
        buffers: &mut Buffers,
        write: impl Fn(&Connection, &mut Reply<'_>),
    ) {
        let bytes =
            if self.is_within_reply() { &mut self.messages.waiting } else { buffers.buffer(id.0) };
        write(&self.connection, &mut Reply::new(bytes, Proto::Resp3));
    }
}

impl Sessions {
    /// Whether PUBSUB shows a client only the subscribers of this node.
    pub(crate) fn sees_own_node(&self, id: ClientId) -> bool {
        self.channels.scope == PubSubScope::Own
            && self.client(id).is_some_and(|client| client.connection.in_cluster_mode)
    }

    /// Keeps a reply with a report for the next turn. Its command stays open.
    #[cold]
    pub(crate) fn catch_report(&mut self, ticket: Ticket, reply: Vec<u8>) {
        self.headroom.take(reply.len());
        self.channels.reports.push((ticket, reply));
        self.urgent = true;
    }

    /// Whether the engine has opened a command that its client has not sent.
    pub(crate) fn is_made_up(&mut self, ticket: Ticket) -> bool {
        self.slot(ticket).is_some_and(|slot| slot.command.is_none())
    }

    /// Subscribes the client of a command. Returns whether that is new.
    pub(crate) fn subscribe(&mut self, ticket: Ticket, kind: ChannelKind, name: &[u8]) -> bool {
        let bytes = self.channels.bytes_of(kind, name);
        let Some(client) = self.client_mut(ticket.client) else { return false };
        let names = client.connection.subscriptions.of_mut(kind);
        if names.contains_key(name) {
            return false;
        }
        names.insert(name.to_vec(), ticket.sequence);
        client.elsewhere.subscribed += bytes;
        self.headroom.take(bytes);
        let all = self.channels.clients.of_mut(kind);
        let clients = all.entry(name.to_vec()).or_default();
        clients.insert(ticket.client);
        self.channels.audience.set_own(kind, name, clients.len() as u32);
        true
    }

    /// Ends a subscription. Returns whether there was one.
    pub(crate) fn unsubscribe(&mut self, id: ClientId, kind: ChannelKind, name: &[u8]) -> bool {
        let bytes = self.channels.bytes_of(kind, name);
        let Some(client) = self.client_mut(id) else { return false };
        let ended = client.connection.subscriptions.of_mut(kind).remove(name).is_some();
        client.elsewhere.subscribed -= if ended { bytes } else { 0 };
        let all = self.channels.clients.of_mut(kind);
        if let Some(clients) = all.get_mut(name).filter(|_| ended) {
            clients.remove(&id);
            self.channels.audience.set_own(kind, name, clients.len() as u32);
            if clients.is_empty() {
                all.remove(name);
            }
        }
        ended
    }

    /// Sends a push message to some clients.
    pub(crate) fn push(
        &mut self,
        buffers: &mut Buffers,
        wants: impl Fn(&Connection) -> bool,
        write: impl Fn(&Connection, &mut Reply<'_>),
    ) {
        for (id, client) in self.iter_mut().filter(|(_, client)| wants(&client.connection)) {
            client.push(id, buffers, &write);
        }
    }

    /// Sends an encoded message to one client. Once a turn has delivered `max` bytes, the client
    /// is closed instead, so that it notices the loss.
    pub(crate) fn send_message(
        &mut self,
        id: ClientId,
        bytes: &[u8],
        max: usize,
        out: &mut Outputs,
    ) {
        let has_headroom = self.channels.delivered <= max;
        let Some(client) = self.client_mut(id).filter(|client| !client.closing) else { return };
        if has_headroom {
            client.push(id, &mut out.replies, |_, reply| reply.raw(bytes));
            self.headroom.take(bytes.len());
            self.channels.delivered += bytes.len();
        } else {
            out.events.push(client.eviction(&out.replies));
            client.killed = true;
            client.messages = <_>::default();
            client.hang_up(out);
            self.channels.evicted += 1;
        }
    }

    /// Sends a message to the subscribed clients of this engine. A client gets it only after the
    /// reply to its SUBSCRIBE, and not in the middle of a reply. Once a turn has delivered
    /// `max` bytes, further subscribers are closed instead, so that they notice the loss.
    pub(crate) fn deliver(&mut self, published: &Published<'_>, max: usize, out: &mut Outputs) {
        let Published { shard, event, channel, message, .. } = *published;
        let is_shared = self.channels.shared.takes([channel, message]);
        let mut shared = None;
        let skips_cluster_mode =
            self.channels.scope == PubSubScope::Own && published.is_event_of_other_node();
        for (pattern, clients) in self.channels.clients.matching(shard, channel) {
            let kind = match pattern {
                Some(_) => ChannelKind::Pattern,
                None if shard => ChannelKind::Shard,
                None => ChannelKind::Channel,
            };
            let mut encoded = [Vec::new(), Vec::new()];
            for id in clients {
                let client = self.clients[id.0 as usize].as_mut().expect("it has subscribed");
                let asked = client.connection.subscriptions.of(kind)[pattern.unwrap_or(channel)];
                // PUBLISH may count a subscription before its reply. Nothing counts for an event.
                let is_early_event = asked >= client.first && event != EventPlace::default();
                if client.closing
                    || skips_cluster_mode && client.connection.in_cluster_mode
                    || is_early_event
                {
                    continue;
                }
                // One short message is no more than a modest client may get.
                let is_modest = channel.len() + message.len() <= self.headroom.small()
                    && out.replies.len(id.0) == 0
                    && client.messages.is_empty();
                if self.channels.delivered > max && !is_modest {
                    self.channels.evicted += 1;
                    out.events.push(client.eviction(&out.replies));
                    client.hang_up(out);
                    continue;
                }
                let proto = client.connection.proto;
                let bytes = &mut encoded[usize::from(proto == Proto::Resp3)];
                if bytes.is_empty() && is_shared {
                    begin_message(&mut Reply::new(bytes, proto), pattern, shard);
                    shared.get_or_insert_with(|| self.channels.shared.add([channel, message]));
                } else if bytes.is_empty() {
                    *bytes = encode_message(proto, pattern, shard, [channel, message]);
                }
                let own = bytes.len() + if is_shared { REFERENCE_BYTES } else { 0 };
                self.channels.delivered += own;
                self.headroom.take(own);
                client.messages.behind = client.messages.behind.max(asked + 1);
                let waits = !client.takes_messages() || client.is_publishing();
                client.put_message((bytes, shared.as_ref()), waits, &mut out.replies);
            }
        }
        // It counts last, so that its own size closes none of its subscribers.
        if let Some(shared) = shared {
            self.channels.delivered += shared.len();
            self.headroom.take(shared.len());
        }
    }
}

impl Listeners {
    /// The number of the last change. It rises across restarts, so that a leader cannot take a late
    /// list of an earlier boot for one that includes a change of this boot.
    pub(crate) fn number(&self, boot: Boot) -> u64 {
        (boot.number() << 32).saturating_add(self.changes)
    }
}
