//! SUBSCRIBE, UNSUBSCRIBE and their relatives. The engine stores the subscriptions of its clients.
//! The partition of each channel gets the number of its subscribers. A client gets its reply once
//! the leaders of these partitions have counted it.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::command::{ChannelKind, Merge, Scope, is_of_events, put_subscription};
use crate::context::{Context, Origin, Request};
use crate::engine::clients::route::router;
use crate::engine::clients::route::router::refuses_copies;
use crate::engine::clients::{Asked, Clients};
use crate::engine::partitions::Partitions;
use crate::ids::{ClientId, Keyspace, PartitionId};
use crate::message::{Agreed, Ticket};
use crate::placement::Partitioning;
use crate::resp::{ArgsBuffer, Proto, Reply};

/// A ticket without a client: the partitions send no reply.
const NOBODY: Ticket = Ticket { client: ClientId(0), generation: 0, sequence: 0, part: 0 };

/// Numbers of subscribers, each with the name of its channel or pattern.
type Counts = Vec<(u32, Vec<u8>)>;

impl Clients {
    /// Runs SUBSCRIBE or UNSUBSCRIBE.
    pub(in crate::engine::clients) fn change_subscriptions(
        &self,
        asked: &Asked<'_>,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let Asked { spec, ref args, ticket, proto, .. } = *asked;
        let (kind, joins) = match spec.scope {
            Scope::Subscribe(kind) => (kind, true),
            Scope::Unsubscribe(kind) => (kind, false),
            _ => unreachable!("no other command changes subscriptions"),
        };
        let client = context.sessions.client(ticket.client).expect("it has just asked");
        let goes_to_leaders = client.connection.in_cluster_mode && spec.name == "ssubscribe";
        if goes_to_leaders && self.router.send_subscriber_away(asked, context) {
            return;
        }
        // As in Redis, confirmations count as messages, which CLIENT REPLY does not turn off.
        context.sessions.unmute(ticket);
        let every = context.partitioning.partitions() as usize;
        context.sessions.channels.note_partitions(every);
        if joins
            && refuses_copies(asked, if kind == ChannelKind::Pattern { every } else { 1 }, context)
        {
            return;
        }
        let mut names: Vec<Vec<u8>> = args.iter().skip(1).map(<[u8]>::to_vec).collect();
        if names.is_empty() {
            names = names_of(ticket.client, kind, context);
        }
        let mut bytes = Vec::new();
        let mut changed = Vec::new();
        let mut reply = Reply::new(&mut bytes, proto);
        for name in &names {
            let change = if joins {
                context.sessions.subscribe(ticket, kind, name)
            } else {
                context.sessions.unsubscribe(ticket.client, kind, name)
            };
            changed.extend(change.then(|| name.clone()));
            let left = subscriptions(ticket.client, kind, context);
            put_subscription(spec.name, Some(name), left, &mut reply);
        }
        if names.is_empty() {
            let left = subscriptions(ticket.client, kind, context);
            put_subscription(spec.name, None, left, &mut reply);
        }
        self.tell_new_partitions(kind, &changed, partitions, context);
        let counts = count(kind, &changed, context.partitioning, context);
        if counts.is_empty() {
            return context.reply_bytes(ticket, &bytes);
        }
        // A subscription has ended here, whether or not its leader learns of that.
        let merge = if joins { Merge::First } else { Merge::AnyOk };
        context.sessions.split(ticket, merge, proto, 1 + counts.len(), Vec::new());
        context.reply_bytes(ticket, &bytes);
        self.tell_partitions(ticket, kind, counts, partitions, context);
    }

    /// Ends all subscriptions of a client.
    pub(in crate::engine::clients) fn leave_channels(
        &self,
        client: ClientId,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        for kind in ChannelKind::ALL {
            let names = names_of(client, kind, context);
            for name in &names {
                context.sessions.unsubscribe(client, kind, name);
            }
            self.tell_new_partitions(kind, &names, partitions, context);
            let counts = count(kind, &names, context.partitioning, context);
            self.tell_partitions(NOBODY, kind, counts, partitions, context);
        }
    }

    /// Reports all subscribers of this engine to new partitions. Returns how many replies come.
    pub(in crate::engine) fn count_all_subscribers(
        &self,
        ticket: Ticket,
        to: &Partitioning,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) -> usize {
        let mut replies = 0;
        for kind in ChannelKind::ALL {
            let counts = count(kind, &context.sessions.channels.subscribed(kind), to, context);
            replies += counts.len();
            self.tell_partitions(ticket, kind, counts, partitions, context);
        }
        replies
    }

    /// Keeps those numbers up to date during a resharding.
    fn tell_new_partitions(
        &self,
        kind: ChannelKind,
        names: &[Vec<u8>],
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        if let Some(reshard) = context.ring.reshard() {
            let counts = count(kind, names, &reshard.to, context);
            self.tell_partitions(NOBODY, kind, counts, partitions, context);
        }
    }

    /// Reports the numbers of subscribers of this engine to partitions.
    fn tell_partitions(
        &self,
        ticket: Ticket,
        kind: ChannelKind,
        counts: BTreeMap<PartitionId, Counts>,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let spec = kind.subscribe();
        let keyspace = Keyspace(0);
        let proto = Proto::Resp2;
        let mut buffer = ArgsBuffer::default();
        let mut bytes = Vec::new();
        for (part, (id, counts)) in (1..).zip(counts) {
            let mut words: Vec<&[u8]> = alloc::vec![spec.name.as_bytes()];
            let counts: Vec<([u8; 4], Vec<u8>)> =
                counts.into_iter().map(|(count, name)| (count.to_le_bytes(), name)).collect();
            words.extend(counts.iter().flat_map(|(count, name)| [count.as_slice(), name]));
            let args = buffer.compose(&mut bytes, &words);
            let agreed = Agreed::default();
            let asked = Asked { spec, args, ticket, keyspace, proto, agreed, home: None };
            self.router.ask(id, &asked, part, &args, partitions, context);
        }
    }
}

/// Counts the subscribers of an engine of this node, and reports the total of the node to the
/// leader.
pub(in crate::engine::clients) fn count_subscribers(
    id: PartitionId,
    kind: ChannelKind,
    request: &Request<'_>,
    partitions: &mut Partitions,
    context: &mut Context<'_>,
) {
    let engine = match request.origin {
        Origin::Engine(engine, _) => engine,
        Origin::None | Origin::Client(_) | Origin::Peer { .. } => context.config.engine,
    };
    let listeners = context.sessions.channels.listeners(id);
    listeners.changes += 1;
    let mut sums = Vec::new();
    for at in (1..request.args.len()).step_by(2) {
        let count = request.args.at(at).try_into().expect("engines of one node agree");
        let name = request.args.at(at + 1);
        let sum = listeners.engines.set(kind, name, engine, u32::from_le_bytes(count));
        sums.push((sum.to_le_bytes(), name));
    }
    let number = listeners.number(context.boot).to_le_bytes();
    let mut words: Vec<&[u8]> = alloc::vec![request.spec.name.as_bytes(), &number];
    words.extend(sums.iter().flat_map(|(sum, name)| [sum.as_slice(), name]));
    let mut buffer = ArgsBuffer::default();
    let mut bytes = Vec::new();
    let args = buffer.compose(&mut bytes, &words);
    router::pass(id, &Request { args, ..*request }, partitions, context);
}

/// Closes the subscribers whose user has lost the right to one of their channels.
pub(in crate::engine) fn close_unentitled(
    context: &mut Context<'_>,
    users: &crate::command::access::Users,
) {
    for (_, client) in context.sessions.iter_mut() {
        let connection = &client.connection;
        let account = connection.account.as_ref().unwrap_or_else(|| users.default_account());
        if connection.is_subscriber() && !account.user.may_listen(&connection.subscriptions) {
            client.kill(&mut context.out.closes);
        }
    }
}

fn names_of(client: ClientId, kind: ChannelKind, context: &Context<'_>) -> Vec<Vec<u8>> {
    let client = context.sessions.client(client).into_iter();
    client.flat_map(|client| client.connection.subscriptions.of(kind).keys().cloned()).collect()
}

/// The number of subscriptions that the reply shows. Shard channels are counted separately.
fn subscriptions(client: ClientId, kind: ChannelKind, context: &Context<'_>) -> usize {
    let Some(client) = context.sessions.client(client) else { return 0 };
    let subscribed = |kind| client.connection.subscribed(kind);
    match kind {
        ChannelKind::Shard => subscribed(kind),
        _ => subscribed(ChannelKind::Channel) + subscribed(ChannelKind::Pattern),
    }
}

/// The subscribers here of some channels or patterns, by partition. Patterns and channels for
/// events of keys concern all partitions.
fn count(
    kind: ChannelKind,
    names: &[Vec<u8>],
    partitioning: &Partitioning,
    context: &Context<'_>,
) -> BTreeMap<PartitionId, Counts> {
    let mut counts: BTreeMap<PartitionId, Counts> = BTreeMap::new();
    for name in names {
        let count = context.sessions.channels.count(kind, name);
        let of = partitioning.partition_of(name);
        let everywhere = kind == ChannelKind::Pattern || is_of_events(name);
        let concerned = |id: &PartitionId| everywhere || *id == of;
        for id in partitioning.each_partition().filter(concerned) {
            counts.entry(id).or_default().push((count, name.clone()));
        }
    }
    counts
}
