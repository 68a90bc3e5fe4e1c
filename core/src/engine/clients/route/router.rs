//! Brings each command to the partitions of its keys, in parts if they are several.

use alloc::collections::BTreeMap;
use alloc::string::ToString as _;
use alloc::vec;
use alloc::vec::Vec;

use crate::command::connection::{NodeAddress, is_of_sentinel};
use crate::command::spec::flag;
use crate::command::{self, Cursor, DBSIZE, Growth, Merge, Scope, Spec, Unresolved};
use crate::context::{Context, Origin, Request, sample_options, writes};
use crate::engine::clients::Asked;
use crate::engine::clients::admit::eventual::{FLUSHALL, level_of_flush};
use crate::engine::clients::admit::{Offered, Verdict, wait_if};
use crate::engine::clients::pubsub::channels;
use crate::engine::clients::route::cluster_mode::Part;
use crate::engine::clients::topology::maintenance::Notices;
use crate::engine::partitions::Partitions;
use crate::ids::{Key, Keyspace, NodeId, PartitionId};
use crate::message::{self, Agreed, Handoff, Ticket};
use crate::placement::Partitioning;
use crate::replica::{forwarding, partition_of_changes};
use crate::resp::{Args, ArgsBuffer, Size};
use crate::ring::{Ack, Ring};
use crate::session::{Parked, UNCOUNTED_READ};
use crate::time::Instant;

pub(in crate::engine::clients) const CROSS_SLOT: &str = "CROSSSLOT Keys in request don't hash to the same slot: give them one {hash tag}, \
                          or use a keyspace of --whole-keyspaces, such as SELECT 1";
const RESERVED: &str = "ERR only the cluster publishes in the channels of Sentinel";
const REPLACED: &str = "GONE other partitions have replaced this one";

/// Bytes of a short command.
const SHORT_BYTES: usize = 1 << 10;
/// Bytes that a partition needs for an argument besides its own, such as for a subscription.
const ARGUMENT_BYTES: usize = 256;

/// The leaders of all partitions, and the addresses of their nodes.
#[derive(Debug, Default)]
pub(in crate::engine) struct Router {
    /// By partition: its leader, as far as any engine of this node knows.
    pub(in crate::engine::clients) leaders: Vec<Option<NodeId>>,
    /// For each partition without a leader: when it lost the last one.
    pub(in crate::engine::clients) vacant_since: BTreeMap<PartitionId, Instant>,
    /// Whether a leader is new. Waiting commands have to ask again.
    pub(in crate::engine::clients) changed: bool,
    /// The master of this node's shard, and until when that is assumed.
    pub(in crate::engine::clients) shard: Option<(NodeId, Instant)>,
    pub(in crate::engine) notices: Notices,
    /// Where clients find the nodes.
    pub(in crate::engine) addresses: Vec<NodeAddress>,
    pub(in crate::engine) sentinel_ports: Vec<(NodeId, u16)>,
}

impl Router {
    /// Brings a command to its partitions.
    #[inline]
    pub(in crate::engine::clients) fn route(
        &self,
        asked: &Asked<'_>,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        match asked.spec.scope {
            Scope::Read | Scope::Write | Scope::ReadUsers | Scope::WriteUsers => {
                self.ask_one(asked, partitions, context);
            }
            Scope::SplitRead(merge) | Scope::SplitWrite(merge) => {
                self.ask_split(asked, merge, partitions, context);
            }
            _ if command::swaps_apart(asked.spec, &asked.args, context.partitioning) => {
                context.reply(asked.ticket, asked.proto, |reply| reply.error(command::SWAP_APART));
            }
            Scope::EveryRead(merge) | Scope::EveryWrite(merge) => {
                self.ask_every(asked, merge, partitions, context);
            }
            Scope::RandomKey => self.ask_every(asked, Merge::FirstFound, partitions, context),
            // A sample tells which keys are large, so a listener has to check the rights on them.
            Scope::Scan
                if asked.ticket.part != UNCOUNTED_READ && sample_options(&asked.args).is_some() =>
            {
                context.reply(asked.ticket, asked.proto, |reply| reply.error("ERR syntax error"));
            }
            Scope::Scan => self.scan(asked, partitions, context),
            // Shard channels have names of their own.
            Scope::Publish if asked.spec.keys.is_empty() && is_of_sentinel(asked.args.at(1)) => {
                context.reply(asked.ticket, asked.proto, |reply| reply.error(RESERVED));
            }
            Scope::Publish => {
                let id = context.partitioning.partition_of(asked.args.at(1));
                self.ask(id, asked, 0, &asked.args, partitions, context);
            }
            Scope::Changes => match partition_of_changes(&asked.args) {
                Some(id) if context.partitioning.has(id) => {
                    self.ask(id, asked, 0, &asked.args, partitions, context);
                }
                named => {
                    // Clients count up to find the partitions, also past the eventual ones.
                    let first = context.partitioning.first();
                    let gone = named.is_some_and(|id| id < first || context.ring.has_dropped(id));
                    let text = if gone { REPLACED } else { "ERR no such partition" };
                    context.reply(asked.ticket, asked.proto, |reply| reply.error(text));
                }
            },
            Scope::Connection
            | Scope::Wait
            | Scope::Exec
            | Scope::WriteRing
            | Scope::Subscribe(_)
            | Scope::Unsubscribe(_) => unreachable!("the engine carries it out"),
        }
    }

    /// Asks the one partition of all keys, or refuses the command.
    #[inline]
    pub(in crate::engine::clients) fn ask_one(
        &self,
        asked: &Asked<'_>,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let args = &asked.args;
        let partitioning = partitioning_for(asked.agreed.eventual, context);
        match partition_of(asked.spec, args, asked.keyspace, partitioning) {
            Ok(id) => {
                if asked.spec.scope == Scope::WriteUsers {
                    // Later commands depend on the users.
                    context.sessions.park(asked.ticket, Parked::Users);
                }
                self.ask(id.unwrap_or(partitioning.first()), asked, 0, args, partitions, context);
            }
            Err(text) => context.reply(asked.ticket, asked.proto, |reply| reply.error(text)),
        }
    }

    /// Asks each partition for its own keys.
    pub(in crate::engine::clients) fn ask_split(
        &self,
        asked: &Asked<'_>,
        merge: Merge,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let Asked { spec, args, ticket, proto, .. } = *asked;
        let partitioning = partitioning_for(asked.agreed.eventual, context);
        if let Some(partition) =
            partitioning.whole(asked.keyspace).filter(|_| spec.keys[0].step() == 1)
        {
            return self.ask(partition, asked, ticket.part, &args, partitions, context);
        }
        // By partition: its part, once it has one.
        let mut known = vec![None; partitioning.partitions() as usize];
        let mut parts: Vec<(PartitionId, Vec<&[u8]>)> = Vec::new();
        let mut order = Vec::with_capacity(args.len());
        let repeats = if merge == Merge::ByKey { repeats_in(&args) } else { Vec::new() };
        for (number, (at, keys)) in spec.keys_in(&args).enumerate() {
            if repeats.get(number).is_some_and(|first| (*first as usize) < order.len()) {
                continue;
            }
            let end = at + keys.step();
            if end > args.len() {
                return context
                    .reply(ticket, proto, |reply| Unresolved::Arity(spec).put(&args, reply));
            }
            let key = Key { keyspace: asked.keyspace, name: args.at(at) };
            let partition = partitioning.home_of(key);
            let place = partitioning.place_of(partition).expect("it has the key");
            let part = *known[place].get_or_insert_with(|| {
                parts.push((partition, vec![args.at(0)]));
                parts.len() as u16 - 1
            });
            parts[usize::from(part)].1.extend((at..end).map(|at| args.at(at)));
            order.push(part);
        }
        if let [(partition, _)] = parts[..] {
            return self.ask(partition, asked, ticket.part, &args, partitions, context);
        }
        let asked = &Asked { agreed: Agreed { moves: false, ..asked.agreed }, ..*asked };
        if let Some(gather) = context.sessions.split(ticket, merge, proto, parts.len(), order) {
            gather.bound(context.config.limits.result_bytes, repeats);
        }
        let mut buffer = ArgsBuffer::default();
        let mut bytes = Vec::new();
        for (part, (partition, words)) in parts.iter().enumerate() {
            let own = buffer.compose(&mut bytes, words);
            self.ask(*partition, asked, part as u16, &own, partitions, context);
        }
    }

    /// Asks all partitions the same. A client in cluster mode asks each node by itself, so then
    /// only the partitions led here are asked.
    fn ask_every(
        &self,
        asked: &Asked<'_>,
        merge: Merge,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let part = self.part_asked(asked, context);
        let stale =
            asked.spec.has(flag::PUBSUB) && context.sessions.sees_own_node(asked.ticket.client);
        let asked = &Asked { agreed: Agreed { stale, ..asked.agreed }, ..*asked };
        let own = partitioning_for(asked.agreed.eventual, context).each_partition();
        let also = context.ring.eventual_partitioning().filter(|_| asked.spec.id == FLUSHALL);
        let ids = own
            .chain(also.into_iter().flat_map(Partitioning::each_partition))
            .filter(|id| self.covers(part, *id, context));
        let mut ids: Vec<PartitionId> = ids.collect();
        match ids[..] {
            [] => {
                return context.reply(asked.ticket, asked.proto, |reply| {
                    command::merge(merge, &[], core::iter::empty(), reply)
                        .expect("no answers can always be merged");
                });
            }
            [id] => return self.ask(id, asked, 0, &asked.args, partitions, context),
            _ => {}
        }
        if refuses_copies(asked, ids.len(), context) {
            return;
        }
        if asked.spec.scope == Scope::RandomKey {
            return self.draw(&ids, asked, partitions, context);
        }
        let gather =
            context.sessions.split(asked.ticket, merge, asked.proto, ids.len(), Vec::new());
        if let Some(gather) = gather {
            gather.bound(context.config.limits.result_bytes, Vec::new());
        }
        // The order may decide which answer counts, so it begins at a random partition.
        let start = context.rng.up_to(ids.len() as u64 - 1) as usize;
        ids.rotate_left(start);
        self.ask_parts(&ids, asked, partitions, context);
    }

    /// RANDOMKEY: asks each of these partitions for the number of its keys, and for one of them.
    fn draw(
        &self,
        ids: &[PartitionId],
        asked: &Asked<'_>,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let rule = Merge::Drawn(context.rng.bits());
        let gather = context.sessions.split(asked.ticket, rule, asked.proto, 2 * ids.len(), vec![]);
        if let Some(gather) = gather {
            gather.bound(context.config.limits.result_bytes, Vec::new());
        }
        let mut buffer = ArgsBuffer::default();
        let mut bytes = Vec::new();
        let args = buffer.compose(&mut bytes, &[b"DBSIZE"]);
        let count = &Asked { spec: DBSIZE.spec(), args, ..*asked };
        for (part, &id) in (0..).step_by(2).zip(ids) {
            self.ask(id, count, part, &count.args, partitions, context);
            self.ask(id, asked, part + 1, &asked.args, partitions, context);
        }
    }

    /// Ends a FLUSHALL that the consensus partitions have applied.
    pub(in crate::engine::clients) fn flush_eventual(
        &self,
        asked: &Asked<'_>,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let all = context.ring.eventual_partitioning().into_iter();
        let ids: Vec<_> = all.flat_map(Partitioning::each_partition).collect();
        // Its first part is done, so an error of the others is partial.
        let done = Ticket { part: ids.len() as u16, ..asked.ticket };
        context.sessions.split(asked.ticket, Merge::AllOk, asked.proto, ids.len() + 1, Vec::new());
        self.ask_parts(&ids, asked, partitions, context);
        context.reply_bytes(done, b"+OK\r\n");
    }

    /// Asks each of these partitions for a part of the reply.
    fn ask_parts(
        &self,
        ids: &[PartitionId],
        asked: &Asked<'_>,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        for (number, &id) in ids.iter().enumerate() {
            let level = context.ring.is_eventual(id).then(|| level_of_flush(asked, context));
            let agreed = Agreed { eventual: asked.agreed.eventual.or(level), ..asked.agreed };
            self.ask(
                id,
                &Asked { agreed, ..*asked },
                number as u16,
                &asked.args,
                partitions,
                context,
            );
        }
    }

    /// Asks for a step of a scan, from the partition in the cursor. A client in cluster mode skips
    /// the partitions of other leaders.
    fn scan(&self, asked: &Asked<'_>, partitions: &mut Partitions, context: &mut Context<'_>) {
        let partitioning = partitioning_for(asked.agreed.eventual, context);
        let cursor = Cursor::parse(asked.args.at(1)).ok();
        let first = partitioning.first();
        // A scan goes on in its partition, whichever node leads that now. The partition also
        // refuses malformed cursors.
        let begun = cursor.is_none_or(|cursor| cursor.place > 0);
        let start = partitioning.whole(asked.keyspace).unwrap_or(first);
        let named = cursor.and_then(|cursor| cursor.partition).unwrap_or(start);
        // The cursor may come from a node with another ring. Then the scan begins again.
        let foreign = !partitioning.has(named) && (named < first || context.ring.has(named));
        let part = if foreign || !begun { self.part_asked(asked, context) } else { Part::Whole };
        let from = if foreign { start } else { named };
        let mut rest = (from.0..partitioning.end().0).map(PartitionId);
        match rest.find(|id| self.covers(part, *id, context)) {
            Some(id) if id == named => self.ask(id, asked, 0, &asked.args, partitions, context),
            Some(id) => {
                let mut buffer = ArgsBuffer::default();
                let mut bytes = Vec::new();
                let cursor = Cursor::start_of(id).long().to_string();
                let mut words: Vec<&[u8]> = asked.args.iter().collect();
                words[1] = cursor.as_bytes();
                let args = buffer.compose(&mut bytes, &words);
                self.ask(id, asked, 0, &args, partitions, context);
            }
            None => context.reply(asked.ticket, asked.proto, |reply| {
                reply.array(2);
                reply.bulk(b"0");
                reply.array(0);
            }),
        }
    }

    /// Asks one partition, in whichever engine it is.
    pub(in crate::engine) fn ask(
        &self,
        id: PartitionId,
        asked: &Asked<'_>,
        part: u16,
        args: &Args<'_>,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        self.ask_inline(id, asked, part, args, partitions, context);
    }

    /// The same without a call, for the commands on one key.
    #[inline(always)]
    pub(in crate::engine::clients) fn ask_inline(
        &self,
        id: PartitionId,
        asked: &Asked<'_>,
        part: u16,
        args: &Args<'_>,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let Asked { spec, keyspace, proto, agreed, .. } = *asked;
        let ticket = Ticket { part, ..asked.ticket };
        if writes(spec)
            && id != PartitionId::RING
            && let Some(client) = context.sessions.client_mut(ticket.client)
        {
            client.written.add(id);
        }
        if agreed.eventual.is_some() && spec.id != FLUSHALL {
            context.sessions.note_eventual(ticket);
        }
        let engine = id.engine(context.config.engines);
        if engine == context.config.engine {
            let origin = Origin::Client(ticket);
            let args = *args;
            let request = Request {
                origin,
                spec,
                keyspace,
                proto,
                args,
                forwarded: None,
                manner: agreed.manner,
            };
            return self.dispatch(id, &request, agreed, partitions, context);
        }
        let head = Handoff { partition: id, ticket, proto, keyspace, agreed, args: &[] };
        let buffer = context.out.handoffs.buffer(engine.0.into());
        let bytes = message::put_handoff_of(buffer, &head, args);
        context.sessions.note_handed(ticket, bytes);
    }

    /// Passes a command to a partition of this engine, unless its client has agreed to a reply
    /// without the leader.
    #[inline(always)]
    pub(in crate::engine) fn dispatch(
        &self,
        id: PartitionId,
        request: &Request<'_>,
        agreed: Agreed,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        if let Some(level) = agreed.eventual {
            return partitions.open_eventual(id).dispatch(request, level, context);
        }
        if let Scope::Subscribe(kind) = request.spec.scope {
            return channels::count_subscribers(id, kind, request, partitions, context);
        }
        if agreed.stale && partitions.read_stale(id, request, context)
            || agreed.moves && self.send_away(id, request, partitions, context)
        {
            return;
        }
        pass(id, request, partitions, context);
    }
}

/// For each key of MGET, the number of its name among the different ones. Empty if all differ.
fn repeats_in(args: &Args<'_>) -> Vec<u32> {
    let mut names: Vec<&[u8]> = args.iter().skip(1).collect();
    names.sort_unstable();
    if names.windows(2).all(|pair| pair[0] != pair[1]) {
        return Vec::new();
    }
    let mut numbers = BTreeMap::new();
    let number = |name| {
        let next = numbers.len() as u32;
        *numbers.entry(name).or_insert(next)
    };
    args.iter().skip(1).map(number).collect()
}

/// Refuses a command whose arguments are too large to be copied for `partitions` partitions.
pub(in crate::engine::clients) fn refuses_copies(
    asked: &Asked<'_>,
    partitions: usize,
    context: &mut Context<'_>,
) -> bool {
    let args = &asked.args;
    let max = context.config.limits.result_bytes;
    // Any cluster takes short commands.
    let refuses = args.encoded_len() > SHORT_BYTES
        && (args.bytes_len() + args.len() * ARGUMENT_BYTES).saturating_mul(partitions) > max;
    if refuses {
        context.reply(asked.ticket, asked.proto, |reply| {
            reply.error_format(format_args!(
                "ERR the arguments would take more than {} in the partitions: send fewer at once",
                Size(max)
            ));
        });
    }
    refuses
}

/// Passes a command to a partition of this engine.
#[inline(always)]
pub(in crate::engine::clients) fn pass(
    id: PartitionId,
    request: &Request<'_>,
    partitions: &mut Partitions,
    context: &mut Context<'_>,
) {
    if let Some(partition) = partitions.open(id, context) {
        let replica = partition.replica.as_mut();
        forwarding::dispatch(id, request, replica, &mut partition.outbox, context);
        partitions.touch(id);
    } else {
        // The engine of the client has another ring.
        partitions.stranded.add(id, request, context.now.mono);
    }
}

/// The partitions of a command, by its [`Agreed::eventual`].
#[inline(always)]
pub(in crate::engine::clients) fn partitioning_for<'a>(
    eventual: Option<Ack>,
    context: &Context<'a>,
) -> &'a Partitioning {
    let ring: &'a Ring = context.ring;
    eventual.and_then(|_| ring.eventual_partitioning()).unwrap_or(context.partitioning)
}

/// The partition of the key, if the command has exactly one, always in the same place.
#[inline(always)]
pub(in crate::engine::clients) fn home_of_only_key(
    spec: &Spec,
    args: &Args<'_>,
    keyspace: Keyspace,
    partitioning: &Partitioning,
) -> Option<PartitionId> {
    let name = args.get(spec.only_key()?)?;
    Some(partitioning.home_of(Key { keyspace, name }))
}

/// The partition of all keys of a command; `None` without keys. `Err` is the error to reply with.
pub(in crate::engine) fn partition_of(
    spec: &Spec,
    args: &Args<'_>,
    keyspace: Keyspace,
    partitioning: &Partitioning,
) -> Result<Option<PartitionId>, &'static str> {
    let home = home_of_only_key(spec, args, keyspace, partitioning);
    if home.is_some() {
        return Ok(home);
    }
    let mut homes = homes_of(spec, args, keyspace, partitioning);
    let Some(home) = homes.next() else { return Ok(None) };
    if homes.any(|other| other != home) {
        return Err(if spec.id == command::MOVE { command::MOVE_APART } else { CROSS_SLOT });
    }
    match command::strays(spec, args, home, partitioning) {
        Some(text) if partitioning.whole(keyspace).is_none() => Err(text),
        _ => Ok(Some(home)),
    }
}

/// A command waits while a queue that it would join is full.
#[inline(always)]
pub(in crate::engine::clients) fn check_queues(
    &Offered { spec, args, keyspace, eventual, home, watched, .. }: &Offered<'_>,
    partitions: &Partitions,
    context: &Context<'_>,
) -> Verdict {
    wait_if(match home.or(watched) {
        Some(home) if spec.is_plain => is_full(home, (spec, args), partitions, context),
        home => {
            let place = (keyspace, partitioning_for(eventual, context), home);
            is_any_full(spec, args, place, partitions, context)
        }
    })
}

/// Whether the queues of a partition have no room for a command.
#[inline(always)]
fn is_full(
    id: PartitionId,
    (spec, args): (&Spec, &Args<'_>),
    partitions: &Partitions,
    context: &Context<'_>,
) -> bool {
    let config = context.config;
    let Some(partition) = partitions.get(id) else { return false };
    // A short command is not to wait behind a whole share of long ones.
    let is_crowded =
        |bytes| bytes > context.sessions.headroom.portion() && args.bytes_len() > SHORT_BYTES;
    partition.outbox.busy(spec, config)
        || is_crowded(partition.outbox.commands().memory())
        || match &partition.replica {
            Some(replica) => {
                replica.holds_too_much_for(args, context)
                    || replica.busy(config.node, writes(spec), context)
                    || writes(spec)
                        && spec.builds()
                        && replica.awaits_quota(&partition.outbox, context)
                    || spec.growth != Growth::None
                        && replica.awaits_index_memory(&partition.outbox, context)
            }
            None => partition.eventual.as_ref().is_some_and(|it| {
                it.is_full(config) || (it.has_commands() && is_crowded(it.holding().commands))
            }),
        }
}

/// Whether any of the partitions that a command asks is full.
#[inline(never)]
fn is_any_full(
    spec: &Spec,
    args: &Args<'_>,
    (keyspace, partitioning, home): (Keyspace, &Partitioning, Option<PartitionId>),
    partitions: &Partitions,
    context: &Context<'_>,
) -> bool {
    let full = |id| is_full(id, (spec, args), partitions, context);
    match spec.scope {
        Scope::Connection | Scope::Wait => false,
        Scope::Publish => full(partitioning.partition_of(args.at(1))),
        Scope::WriteRing => full(PartitionId::RING),
        Scope::Exec => home.is_some_and(full),
        Scope::Changes => partition_of_changes(args).is_some_and(full),
        Scope::EveryRead(_)
        | Scope::EveryWrite(_)
        | Scope::RandomKey
        | Scope::Scan
        | Scope::Subscribe(_)
        | Scope::Unsubscribe(_) => {
            let asks =
                |id| partitioning.has(id) || spec.id == FLUSHALL && context.ring.is_eventual(id);
            partitions.iter().any(|partition| asks(partition.id) && full(partition.id))
        }
        _ if spec.only_key().is_some() && home.is_some() => home.is_some_and(full),
        _ if partitioning.partitions() == 1 => full(partitioning.first()),
        _ => {
            let mut named = false;
            for id in homes_of(spec, args, keyspace, partitioning) {
                if full(id) {
                    return true;
                }
                named = true;
            }
            !named && full(partitioning.first())
        }
    }
}

/// The partition of each key.
pub(in crate::engine::clients) fn homes_of<'a>(
    spec: &Spec,
    args: &'a Args<'_>,
    keyspace: Keyspace,
    partitioning: &'a Partitioning,
) -> impl Iterator<Item = PartitionId> + use<'a> {
    command::keys_of(spec, args, keyspace).map(|key| partitioning.home_of(key))
}
