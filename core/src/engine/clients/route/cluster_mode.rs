//! Commands that need no forwarding. Their client goes to the leader itself (cluster mode), or
//! accepts slightly old replies (READONLY).
//!
//! Both are hints: otherwise the command is forwarded as for other clients, so a missing leader is
//! no error. A client is redirected only to a leader that this node hears without a relay. And it
//! is not redirected while earlier commands for the partition wait here, so commands keep their
//! order.

use alloc::vec::Vec;
use core::hint::cold_path;

use crate::command::connection::NodeAddress;
use crate::command::spec::flag;
use crate::command::{FUNCTION_VIA, Scope, Spec, via_node};
use crate::context::{Context, Request, writes};
use crate::engine::clients::admit::Offered;
use crate::engine::clients::parked::census::is_here;
use crate::engine::clients::route::router::Router;
use crate::engine::clients::topology::Topology;
use crate::engine::clients::{Asked, WATCH};
use crate::engine::partitions::Partitions;
use crate::eventual::is_first;
use crate::ids::{EngineId, Keyspace, NodeId, PartitionId};
use crate::message::{self, Message, Query, Question};
use crate::placement::{Partitioning, slot_of};
use crate::resp::{Args, ArgsBuffer, Reply};
use crate::time::{Instant, Span};

const SEVERAL_SLOTS: &str = "CROSSSLOT Keys in request don't hash to the same slot";

/// Some of the partitions. Each part has those without a leader, so that an outage hides no keys.
#[derive(Clone, Copy, Debug)]
pub(in crate::engine::clients) enum Part {
    Whole,
    LedHere,
    /// Those of this master.
    Shard(NodeId),
}

impl Router {
    /// Stores the present leader of a partition. Returns whether it is new.
    #[inline]
    pub(in crate::engine) fn note(
        &mut self,
        partition: PartitionId,
        leader: Option<NodeId>,
        (me, now): (NodeId, Instant),
    ) -> bool {
        let at = partition.0 as usize;
        if at >= self.leaders.len() {
            cold_path();
            self.leaders.resize(at + 1, None);
        }
        let before = core::mem::replace(&mut self.leaders[at], leader);
        if before == leader {
            return false;
        }
        cold_path();
        self.changed = true;
        self.shard = None;
        match leader {
            Some(_) => self.vacant_since.remove(&partition),
            None => self.vacant_since.insert(partition, now),
        };
        self.notices.note(partition, before == Some(me), leader);
        true
    }

    /// Stores the leader of a partition of this engine, and tells the other engines if it is new.
    pub(in crate::engine) fn note_own(
        &mut self,
        partition: PartitionId,
        leader: Option<NodeId>,
        context: &mut Context<'_>,
    ) {
        if !self.note(partition, leader, (context.config.node, context.now.mono)) {
            return;
        }
        let others = (0..context.config.engines).map(EngineId);
        for engine in others.filter(|engine| *engine != context.config.engine) {
            let led = Message::Led { partition, leader };
            message::send(&mut context.out.handoffs, engine.0.into(), &led);
        }
    }

    /// The leader of a partition, as far as this node knows.
    pub(in crate::engine) fn leader(&self, partition: PartitionId) -> Option<NodeId> {
        *self.leaders.get(partition.0 as usize)?
    }

    /// Whether this node leads a partition, as far as it knows. Clients ask only nodes with slots,
    /// so the leader of its first slot stands for an eventual partition. While that slot has no
    /// leader, the first node of the eventual partition does.
    pub(in crate::engine::clients) fn leads_here(
        &self,
        partition: PartitionId,
        context: &Context<'_>,
    ) -> bool {
        let own = Some(context.config.node);
        let of_slot = partition_with_slots(partition, context);
        match self.leader(of_slot) {
            None if of_slot != partition && is_here(of_slot, context) => {
                is_first(partition, context)
            }
            leader => leader == own,
        }
    }

    /// The partitions that a read of all keys covers. A client in cluster mode asks each shard for
    /// its part, and after READONLY it may ask a replica.
    pub(super) fn part_asked(&self, asked: &Asked<'_>, context: &Context<'_>) -> Part {
        let spec = asked.spec;
        let client = context.sessions.client(asked.ticket.client);
        let is_whole = writes(spec) || spec.has(flag::PUBSUB) || spec.manages_scripts();
        match client.map(|it| &it.connection).filter(|it| it.in_cluster_mode && !is_whole) {
            None => Part::Whole,
            Some(it) if it.read_only => Part::Shard(Topology::new(self, context).shard()),
            Some(_) => Part::LedHere,
        }
    }

    pub(in crate::engine::clients) fn covers(
        &self,
        part: Part,
        id: PartitionId,
        context: &Context<'_>,
    ) -> bool {
        match part {
            Part::Whole => true,
            Part::LedHere => {
                self.leads_here(id, context)
                    || !context.ring.is_eventual(id)
                        && Topology::new(self, context).leader(id).is_none()
            }
            Part::Shard(master) => {
                let leader = Topology::new(self, context).leader(partition_with_slots(id, context));
                leader.is_none_or(|leader| leader == master)
            }
        }
    }

    /// Whether a client that has sent READONLY, or wants notices, may get `MOVED` for a command.
    #[inline(never)]
    pub(in crate::engine::clients) fn may_redirect(
        &mut self,
        command: &Offered<'_>,
        is_stale: bool,
        context: &mut Context<'_>,
    ) -> bool {
        let Offered { client, spec, args, home, .. } = *command;
        let by_key = || routing_key(spec, args).map(|key| context.partitioning.partition_of(key));
        let Some(id) = home.or_else(by_key) else { return false };
        let connection = &context.sessions.client(client).expect("it has just asked").connection;
        // It is right to read at a replica of the master, even if the read has to be forwarded.
        let reads = connection.read_only && (spec.has(flag::READONLY) || spec.id == WATCH);
        let leader = self.leader(id).filter(|leader| reads && *leader != context.config.node);
        if leader.is_some_and(|leader| leader == self.shard(context)) {
            return false;
        }
        // A replica may answer a stale read, so this may well be the right node.
        !connection.wants_notices() || !is_stale && self.notify_or_redirect(client, id, context)
    }

    /// [`Topology::shard`], which visits all partitions, as of the last heartbeat or new leader.
    fn shard(&mut self, context: &Context<'_>) -> NodeId {
        let now = context.now.mono;
        if let Some((master, until)) = self.shard
            && now < until
        {
            return master;
        }
        let master = Topology::new(self, context).shard();
        self.shard = Some((master, now.plus(context.config.timing.heartbeat_every)));
        master
    }

    /// The address of a node, whichever protocols it serves.
    pub(in crate::engine::clients) fn anywhere(&self, node: NodeId) -> Option<&NodeAddress> {
        self.addresses.iter().find(|address| address.node == node)
    }

    /// The address of a node that serves clients in cluster mode.
    pub(in crate::engine) fn address(&self, node: NodeId) -> Option<&NodeAddress> {
        self.anywhere(node).filter(|address| address.port > 0)
    }

    /// Redirects a client to the leader, if its address is known.
    pub(super) fn send_away(
        &self,
        id: PartitionId,
        request: &Request<'_>,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) -> bool {
        let key = routing_key(request.spec, &request.args);
        let (Some(key), Some(partition)) = (key, partitions.get_mut(id)) else { return false };
        let leader = partition.leader().filter(|_| partition.outbox.is_empty());
        let Some(address) = self.elsewhere(leader, context) else { return false };
        context.counts.moved += 1;
        context.reply_to(id, request.origin, request.proto, |reply| put_moved(key, address, reply));
        true
    }

    /// Redirects a client that subscribes to shard channels, if another node leads their slot.
    /// Returns whether the client is answered.
    pub(in crate::engine::clients) fn send_subscriber_away(
        &self,
        asked: &Asked<'_>,
        context: &mut Context<'_>,
    ) -> bool {
        let slot = slot_of(asked.args.at(1));
        if asked.args.iter().skip(1).any(|name| slot_of(name) != slot) {
            context.reply(asked.ticket, asked.proto, |reply| reply.error(SEVERAL_SLOTS));
            return true;
        }
        if context.partitioning.colocation().displaces(asked.args.at(1)) {
            return false;
        }
        let leader = self.leader(context.partitioning.partition_of(asked.args.at(1)));
        let Some(address) = self.elsewhere(leader, context) else { return false };
        let reads =
            context.sessions.client(asked.ticket.client).is_some_and(|it| it.connection.read_only);
        if reads && Topology::new(self, context).shard() == address.node {
            return false;
        }
        let channel = asked.args.at(1);
        context.counts.moved += 1;
        context.reply(asked.ticket, asked.proto, |reply| put_moved(channel, address, reply));
        true
    }

    /// The address of a leader, if it is another node that clients can reach.
    pub(in crate::engine::clients) fn elsewhere(
        &self,
        leader: Option<NodeId>,
        context: &Context<'_>,
    ) -> Option<&NodeAddress> {
        let leader = leader.filter(|leader| *leader != context.config.node)?;
        let sure = context.peers.peer(leader).is_some_and(|peer| !peer.doubted);
        self.address(leader).filter(|_| sure && context.peers.linked(leader))
    }

    /// Refuses a command of a transaction that its client should send to another node. Returns
    /// whether it did.
    pub(in crate::engine::clients) fn redirect_queued(
        &self,
        id: PartitionId,
        asked: &Asked<'_>,
        context: &mut Context<'_>,
    ) -> bool {
        let first = asked.spec.keys_in(&asked.args).next().filter(|_| asked.agreed.moves);
        let Some((first, _)) = first else { return false };
        let Some(address) = self.elsewhere(self.leader(id), context) else { return false };
        let key = asked.args.at(first);
        context.counts.moved += 1;
        context.reply(asked.ticket, asked.proto, |reply| put_moved(key, address, reply));
        true
    }

    /// Sends a command that [`may_be_repeated`] to all partitions, with the number of this node.
    #[cold]
    pub(in crate::engine::clients) fn route_via_node(
        &self,
        asked: &Asked<'_>,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let mut buffer = ArgsBuffer::default();
        let mut bytes = Vec::new();
        let args = via_node(context.config.node, &asked.args, &mut buffer, &mut bytes);
        self.route(&Asked { spec: &FUNCTION_VIA, args, ..*asked }, partitions, context);
    }
}

/// The consensus partition that has the first slot of a partition, which may be eventual.
fn partition_with_slots(id: PartitionId, context: &Context<'_>) -> PartitionId {
    let eventual = context.ring.eventual_partitioning().filter(|it| it.has(id));
    eventual.map_or(id, |it| context.partitioning.partition_of_slot(it.slots_of(id).0))
}

/// Whether a command changes libraries, and its client may send it to the other masters too.
#[inline]
pub(in crate::engine::clients) fn may_be_repeated(
    asked: &Asked<'_>,
    context: &Context<'_>,
) -> bool {
    let client = || context.sessions.client(asked.ticket.client);
    asked.spec.refuses_repeats() && client().is_some_and(|client| client.connection.in_cluster_mode)
}

/// The key or shard channel by which a client chooses the node for a command.
pub(super) fn routing_key<'a>(spec: &Spec, args: &Args<'a>) -> Option<&'a [u8]> {
    let first = spec.keys_in(args).next().map(|(at, _)| at);
    args.get(if spec.scope == Scope::Publish { 1 } else { first? })
}

/// Whether the slot that a client computes for a command names its partition. Otherwise `MOVED`
/// would give the client a wrong node for the other keys of that slot.
pub(in crate::engine::clients) fn goes_by_slot(
    spec: &Spec,
    args: &Args<'_>,
    keyspace: Keyspace,
    partitioning: &Partitioning,
) -> bool {
    (keyspace == Keyspace(0) || partitioning.whole(keyspace).is_none())
        && !routing_key(spec, args).is_some_and(|key| partitioning.colocation().displaces(key))
}

fn put_moved(key: &[u8], address: &NodeAddress, reply: &mut Reply<'_>) {
    let NodeAddress { host, port, .. } = address;
    reply.error_format(format_args!("MOVED {} {host}:{port}", slot_of(key)));
}

impl Partitions {
    /// Answers a read from the replica here, if that is fresh enough. PUBSUB needs none.
    pub(super) fn read_stale(
        &mut self,
        id: PartitionId,
        request: &Request<'_>,
        context: &mut Context<'_>,
    ) -> bool {
        if request.spec.has(flag::PUBSUB) {
            context.describe_own_subscribers(id, request);
            return true;
        }
        let Some(partition) = self.get_mut(id) else { return false };
        let Some(replica) = &mut partition.replica else { return false };
        if replica.base.raft().leads()
            || replica.base.raft().damaged()
            || replica.base.is_corrupt()
            || replica.base.store.is_sealed()
        {
            return false;
        }
        let now = context.now.mono;
        let timing = &context.config.timing;
        let max = timing.max_staleness;
        let age = replica.freshness.age(replica.base.applied(), now);
        // The next reply will be fresher, so the replica asks before this one is too old.
        let asks = age.is_none_or(|age| age.0 >= max.0 / 2)
            && replica.freshness.ask(now, Span(timing.resend_every.0 * 2), max);
        let fresh = age.is_some_and(|age| age <= max);
        let replied = fresh
            && !replica.may_miss_write(request, context)
            && replica.reply_from_applied(request, context);
        context.counts.stale_reads += u64::from(replied);
        self.touch(id);
        if asks {
            let engine = context.config.engine;
            let boot = context.boot;
            let question = Question::LastChange { asked: now };
            self.ask(&Query { partition: id, engine, boot, question }, context);
        }
        replied
    }
}
