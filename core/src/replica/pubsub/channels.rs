//! Channels at the leader of their partition. It counts the subscribers of each node, and sends a
//! message once to each node that has any.
//!
//! **Invariant: a client whose SUBSCRIBE was answered gets every message that is published later,
//! once and in one order for all. Otherwise its connection ends.**
//!
//! * A subscription is answered once a leader has counted it. The commands here run like reads: by
//!   the lease, or after a round. A new leader also waits until all earlier leases are over.
//! * A new leader knows of no subscribers. Before its first command, it asks all nodes that it
//!   hears. It waits for those that hear it too, up to half the request timeout of a client.
//! * Messages from one node to another have numbers, and heartbeats tell the last one. A node that
//!   lacks a message closes its subscribers.
//!
//! Messages are never sent again. So PUBLISH is answered only once the nodes have confirmed them.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::hint::cold_path;

use crate::bytes::Malformed;
use crate::command::{ChannelKind, SEALED, Scope, Spec, Subscribers};
use crate::config::{self};
use crate::context::{Context, Origin, Request};
use crate::ids::{Boot, Index, Keyspace, NodeId, PartitionId, Term};
use crate::message::{self, EventPlace, Manner, Message, Published, SubscriberList};
use crate::peers::{Peer, Peers};
use crate::replica::apply::long_commands::LongCommands;
use crate::replica::base::Base;
use crate::replica::forwarding::Outbox;
use crate::replica::pubsub::notifications::lose_events;
use crate::replica::read::reads::{Reads, WaitingRead};
use crate::resp::{Args, ArgsBuffer, Proto};
use crate::session::NAME_BYTES;
use crate::store::KeyEvent;
use crate::time::{Instant, Span};

/// How long a new leader waits for the subscribers of a node, once that is not connected.
const TIMEOUT: Span = Span::millis(200);
/// How soon a node is asked again.
const ASK_EVERY: Span = Span::millis(50);

/// The subscribers that a leader knows of, and the commands that wait.
#[derive(Debug, Default)]
pub(crate) struct Channels {
    /// The term of this leadership.
    term: Term,
    nodes: BTreeMap<NodeId, Known>,
    pub(super) subscribers: Subscribers<NodeId>,
    /// Bytes of the names to which clients of other nodes have subscribed.
    for_others: usize,
    waiting: Vec<WaitingRead>,
    /// Events of keys that are not published yet, oldest first.
    pub(super) events: Vec<(EventPlace, KeyEvent)>,
    /// The last entry that was committed here and had to wait: a long write or the end of the turn
    /// held it up.
    pub(super) held_up: Index,
}

/// What is known of the subscribers of one node.
#[derive(Debug)]
struct Known {
    boot: Boot,
    /// Whether the node has answered.
    listed: bool,
    /// The last change that was counted, or that the reply must include.
    number: u64,
    /// When it was first asked, and until when commands wait for it.
    asked_since: Instant,
    wait_until: Instant,
    ask_at: Instant,
}

impl Known {
    /// A connected node that has not answered is slow, not gone. Without its list, its subscribers
    /// would be closed. So commands wait longer, up to half the `timeout` of a client.
    fn extend_wait(&mut self, now: Instant, timeout: Span) {
        if self.ask_at < self.wait_until && self.ask_at.plus(TIMEOUT) <= now {
            // No command has waited, so a lost request was not repeated in its time.
            self.asked_since = now;
        }
        let latest = self.asked_since.plus(Span(timeout.0 / 2));
        self.wait_until = self.wait_until.max(now.plus(TIMEOUT).min(latest));
    }
}

impl Channels {
    /// The memory of the commands that wait.
    pub(in crate::replica) fn memory(&self) -> usize {
        self.waiting.iter().map(WaitingRead::memory).sum()
    }

    pub(in crate::replica) fn len(&self) -> usize {
        self.waiting.len()
    }

    /// The senders of the commands that wait.
    pub(in crate::replica) fn origins(&self) -> impl Iterator<Item = Origin> {
        self.waiting.iter().map(|command| command.origin)
    }

    /// Takes the commands out, to give them to another leader.
    pub(in crate::replica) fn take_waiting(&mut self) -> Vec<WaitingRead> {
        core::mem::take(&mut self.waiting)
    }

    /// When to ask again, or to wait no longer.
    pub(in crate::replica) fn deadline(&self) -> Option<Instant> {
        if self.waiting.is_empty() && self.events.is_empty() {
            return None;
        }
        self.nodes.values().filter(|known| !known.listed).map(|known| known.ask_at).min()
    }

    /// Whether a command has to wait for the subscribers of a node.
    fn lacks_subscribers(&self, command: &WaitingRead, now: Instant) -> bool {
        let unknown = |known: &Known| !known.listed;
        match command.origin {
            // A subscription waits for its own node, without a time limit.
            Origin::Peer { node, .. } if matches!(command.spec.scope, Scope::Subscribe(_)) => {
                self.nodes.get(&node).is_none_or(unknown)
            }
            _ => self.awaits_subscribers(now),
        }
    }

    /// Bytes of the names to which clients of other nodes have subscribed.
    pub(in crate::replica) fn bytes_for_others(&self) -> usize {
        self.for_others
    }

    /// Whether events of keys wait to be published.
    pub(in crate::replica) fn has_events(&self) -> bool {
        !self.events.is_empty()
    }

    /// Whether nodes were asked for their subscribers.
    pub(super) fn knows_nodes(&self) -> bool {
        !self.nodes.is_empty()
    }

    /// Whether the leader of this term has asked for the subscribers.
    pub(super) fn has_asked_in(&self, term: Term) -> bool {
        self.term == term && self.knows_nodes()
    }

    /// Whether some node still has time to name its subscribers.
    pub(in crate::replica) fn awaits_subscribers(&self, now: Instant) -> bool {
        self.nodes.values().any(|known| !known.listed && now < known.wait_until)
    }

    /// Whether the contact with a node has ended, and what is known of it still holds. It had no
    /// subscribers, or the contact would have lasted, and it gets none without asking this leader.
    fn needs_no_contact(&self, peer: &Peer) -> bool {
        let is_listed = |known: &Known| known.listed && known.boot == peer.boot;
        !peer.contact.is_open() && self.nodes.get(&peer.node).is_some_and(is_listed)
    }

    /// Whether a later boot of a node is known.
    fn is_over(&self, node: NodeId, boot: Boot) -> bool {
        self.nodes.get(&node).is_some_and(|known| boot < known.boot)
    }

    /// Takes all subscribers of a node.
    fn take_sums(
        &mut self,
        node: NodeId,
        me: NodeId,
        number: u64,
        sums: &[u8],
    ) -> Result<(), Malformed> {
        // An older answer may arrive late.
        if let Some(known) = self.nodes.get_mut(&node).filter(|known| number >= known.number) {
            let taken = self.subscribers.take_sums(node, sums);
            if taken.is_ok() {
                known.listed = true;
                known.number = number;
            }
            self.count_for_others(me);
            return taken;
        }
        Ok(())
    }

    /// A node is lost or has restarted: forgets its subscribers, if it may have any.
    pub(in crate::replica) fn forget_node(&mut self, node: NodeId, context: &Context<'_>) {
        let is_known = context.peers.peer(node).is_some_and(|it| self.needs_no_contact(it));
        if self.for_others > 0 && !is_known {
            self.forget(node, context.config.node);
        }
    }

    /// Forgets a node and its subscribers. It is asked again before the next command.
    fn forget(&mut self, node: NodeId, me: NodeId) {
        self.nodes.remove(&node);
        self.subscribers.remove(node);
        self.count_for_others(me);
    }

    fn count_for_others(&mut self, me: NodeId) {
        let names = ChannelKind::ALL.into_iter().flat_map(|kind| self.subscribers.of(kind));
        self.for_others = names.map(|(name, counts)| bytes_for_others(name, counts, me)).sum();
    }

    /// Sets the subscribers of a node to one name.
    fn set(&mut self, kind: ChannelKind, name: &[u8], node: NodeId, me: NodeId, count: u32) {
        let bytes = |all: &Subscribers<NodeId>| {
            all.of(kind).get(name).map_or(0, |counts| bytes_for_others(name, counts, me))
        };
        self.for_others -= bytes(&self.subscribers);
        self.subscribers.set(kind, name, node, count);
        self.for_others += bytes(&self.subscribers);
    }

    /// Takes a change: its number, then pairs of a sum and a name. Returns false if an earlier
    /// change is missing, so that the node has to be asked.
    fn take_change(
        &mut self,
        node: NodeId,
        me: NodeId,
        kind: ChannelKind,
        args: &Args<'_>,
        now: Instant,
    ) -> bool {
        let number =
            args.get(1).and_then(|number| Some(u64::from_le_bytes(number.try_into().ok()?)));
        let (Some(number), Some(known)) = (number, self.nodes.get_mut(&node)) else { return true };
        // The change was sent again, or the node's list includes it.
        if number <= known.number {
            return true;
        }
        let counted = core::mem::replace(&mut known.number, number);
        if number > counted + 1 {
            known.listed = false;
            known.ask_at = now;
            known.asked_since = now;
            known.wait_until = now.plus(TIMEOUT);
            return false;
        }
        for at in (2..args.len().saturating_sub(1)).step_by(2) {
            if let Ok(sum) = args.at(at).try_into() {
                self.set(kind, args.at(at + 1), node, me, u32::from_le_bytes(sum));
            }
        }
        true
    }

    /// Takes a command on channels. It runs at the end of the turn, or once that is possible.
    pub(in crate::replica) fn accept(&mut self, mut command: WaitingRead) {
        // It must not pass a command that waits for a commit.
        let last = self.waiting.last().map_or(Index(0), |last| last.follows);
        command.follows = command.follows.max(last);
        self.waiting.push(command);
    }

    /// The batch moves from the index `before` to `after`.
    pub(in crate::replica) fn move_commands(&mut self, before: Index, after: Index) {
        let indexes = self.waiting.iter_mut().map(|command| &mut command.follows);
        indexes.filter(|index| **index == before).for_each(|index| *index = after);
    }

    /// Runs the commands that are ready. If this replica no longer leads, returns all of them for
    /// the outbox.
    pub(in crate::replica) fn serve(
        &mut self,
        base: &mut Base,
        reads: &mut Reads,
        long_commands: &mut LongCommands,
        context: &mut Context<'_>,
    ) -> Option<Vec<WaitingRead>> {
        if base.applied < base.raft.commit() && base.raft.leads() {
            self.held_up = base.raft.commit();
        } else if base.applied < self.held_up && base.store.has_event_setting() {
            self.held_up = Index(0);
            lose_events(context);
        }
        if base.store.has_events() {
            self.collect_events(base, context);
        }
        if self.waiting.is_empty() && self.events.is_empty() {
            if self.for_others > 0 && !base.raft.leads() {
                *self = Self { held_up: self.held_up, ..Self::default() };
            }
            return None;
        }
        cold_path();
        let waiting = self.take_waiting();
        if !base.raft.leads() || base.is_corrupt() {
            self.end_events(base, context);
            return Some(waiting);
        }
        let now = context.now.mono;
        let term = base.raft.term();
        if self.term != term {
            let events = core::mem::take(&mut self.events);
            *self = Self { term, events, held_up: self.held_up, ..Self::default() };
        }
        // Before the first entry of this term is committed, an earlier leader may still publish.
        let settled = base.raft.lease_age(now).is_some();
        if settled {
            self.ask_for_subscribers(base, context);
            if !self.awaits_subscribers(now) {
                self.publish_events(base, context);
            }
        }
        let is_delayed = || !settled || self.awaits_subscribers(now);
        if !waiting.is_empty() && is_delayed() {
            long_commands.plan_report(context);
        }
        self.run_ready(waiting, settled, base, reads, context);
        None
    }

    /// Runs the commands for which the subscribers are known and the leadership is confirmed. The
    /// others go on waiting. `settled`: whether an entry of this term is committed.
    fn run_ready(
        &mut self,
        commands: Vec<WaitingRead>,
        settled: bool,
        base: &mut Base,
        reads: &mut Reads,
        context: &mut Context<'_>,
    ) {
        let now = context.now.mono;
        let lease = context.config.reads == config::Reads::Lease
            && base.raft.lease_holds(now, context.config);
        for mut command in commands {
            if !is_awaited(&command, context) {
                continue;
            }
            if !settled || self.lacks_subscribers(&command, now) {
                // The leadership must be confirmed after this.
                command.round = 0;
                self.waiting.push(command);
                continue;
            }
            if !lease && command.round == 0 {
                command.round = reads.round_of_turn(base);
            }
            // A deposed leader would miss the subscribers of its successor.
            let is_confirmed = lease || command.round <= base.raft.confirmed_round();
            let is_next = command.follows <= base.raft.commit();
            let has_run = is_confirmed && is_next && self.run_command(base, &command, context);
            if !has_run {
                self.waiting.push(command);
            }
        }
    }

    /// The nodes that have subscribers at this leader, or have not said yet whether they do.
    pub(crate) fn subscribing_nodes(&self, base: &Base) -> BTreeSet<NodeId> {
        let Self { term, nodes, subscribers, .. } = self;
        if base.raft.leading_term() != Some(*term) {
            return BTreeSet::new();
        }
        let counts = ChannelKind::ALL.into_iter().flat_map(|kind| subscribers.of(kind).values());
        let unlisted = nodes.iter().filter(|(_, known)| !known.listed).map(|(node, _)| *node);
        counts.flatten().map(|(node, _)| *node).chain(unlisted).collect()
    }

    /// Asks the nodes whose subscribers are unknown.
    fn ask_for_subscribers(&mut self, base: &Base, context: &mut Context<'_>) {
        let partition = base.id;
        let now = context.now.mono;
        let term = self.term;
        let me = context.config.node;
        let strangers = context.ring.nodes().take_while(|_| context.peers.large);
        for node in strangers.filter(|it| !self.nodes.contains_key(it)).collect::<Vec<_>>() {
            context.need(node);
        }
        for peer in context.peers.peers() {
            if self.needs_no_contact(peer) {
                continue;
            }
            let may_reply = peer.alive || peer.is_being_contacted(now);
            let known = self.nodes.get(&peer.node);
            // The subscribers of a node end with its boot.
            if known.is_some_and(|known| !may_reply || known.boot != peer.boot) {
                self.forget(peer.node, me);
            }
            if !may_reply {
                continue;
            }
            let known = self.nodes.entry(peer.node).or_insert(Known {
                boot: peer.boot,
                listed: false,
                number: 0,
                asked_since: now,
                wait_until: now.plus(TIMEOUT),
                ask_at: now,
            });
            if !known.listed && context.peers.seems(peer.node, now, Peers::connected) {
                known.extend_wait(now, context.config.timing.request_timeout);
            }
            if !known.listed && known.ask_at <= now {
                known.ask_at = now.plus(ASK_EVERY);
                let ask = Message::AskSubscribers { partition, term };
                message::send(&mut context.out.sends, peer.node.0, &ask);
            }
        }
        if self.nodes.get(&me).is_none_or(|known| !known.listed) {
            self.list_own_subscribers(partition, context);
        }
    }

    /// Takes the subscribers of this node, which needs no message.
    fn list_own_subscribers(&mut self, partition: PartitionId, context: &mut Context<'_>) {
        let now = context.now.mono;
        let me = context.config.node;
        let listeners = context.sessions.channels.listeners(partition);
        listeners.term = self.term;
        let mut sums = Vec::new();
        listeners.engines.put_sums(&mut sums);
        let known = Known {
            boot: Boot(0),
            listed: false,
            number: 0,
            asked_since: now,
            wait_until: now,
            ask_at: now,
        };
        self.nodes.insert(me, known);
        let taken = self.take_sums(me, me, listeners.number(context.boot), &sums);
        debug_assert!(taken.is_ok(), "they were just encoded");
    }

    /// A node has answered with its subscribers.
    pub(crate) fn on_subscribers(
        &mut self,
        base: &Base,
        from: NodeId,
        list: &SubscriberList<'_>,
        context: &mut Context<'_>,
    ) -> Result<(), Malformed> {
        context.sessions.headroom.take(list.sums.len());
        if base.raft.leading_term() == Some(list.term) && self.term == list.term {
            self.take_sums(from, context.config.node, list.number, list.sums)?;
            context.receipts.note_list(from);
            // The node learns of skipped messages before it has new subscribers to close for them.
            if context.peers.peer(from).is_some_and(|peer| peer.published_told < peer.published) {
                context.peers.heartbeat_now(from);
            }
        }
        Ok(())
    }

    /// Runs a command, now that this replica surely leads. Returns false if it has to wait.
    fn run_command(
        &mut self,
        base: &Base,
        command: &WaitingRead,
        context: &mut Context<'_>,
    ) -> bool {
        let mut buffer = ArgsBuffer::default();
        let args = buffer.decode(&command.args).expect("it was encoded here");
        let origin = command.origin;
        let proto = command.proto;
        if base.store.is_sealed() {
            context.reply_to(base.id, origin, proto, |reply| reply.error(SEALED));
            return true;
        }
        if let Scope::Subscribe(kind) = command.spec.scope {
            let node = match origin {
                // The numbers of an ended boot mean nothing, and no client waits for the reply.
                Origin::Peer { node, boot, .. } if self.is_over(node, boot) => {
                    return true;
                }
                Origin::Peer { node, .. } => node,
                Origin::None | Origin::Client(_) | Origin::Engine(..) => context.config.node,
            };
            context.need(node);
            let me = context.config.node;
            let before = self.for_others;
            let counted = self.take_change(node, me, kind, &args, context.now.mono);
            context.sessions.headroom.take(self.for_others.saturating_sub(before));
            if counted {
                context.reply_to(base.id, origin, proto, |reply| reply.simple("OK"));
            }
            return counted;
        }
        if command.spec.scope == Scope::Publish {
            let shard = command.spec.name == "spublish";
            let event = EventPlace::default();
            let reached = self.publish(base, shard, event, args.at(1), args.at(2), context);
            context.reply_to_publish(base.id, origin, &reached);
            return true;
        }
        let subscribers = &self.subscribers;
        let ring = context.ring;
        context.reply_to(base.id, origin, proto, |reply| {
            subscribers.describe(command.spec, &args, base.id, ring, reply);
        });
        true
    }

    /// Sends a message to the subscribers of a channel. Returns how many each node has.
    pub(super) fn publish(
        &self,
        base: &Base,
        shard: bool,
        event: EventPlace,
        channel: &[u8],
        message: &[u8],
        context: &mut Context<'_>,
    ) -> BTreeMap<NodeId, u64> {
        let mut reached = BTreeMap::new();
        for (_, counts) in self.subscribers.matching(shard, channel) {
            for (node, count) in counts {
                *reached.entry(*node).or_default() += u64::from(*count);
            }
        }
        let term = self.term;
        let partition = base.id;
        let number = 0;
        let published = Published { partition, term, number, shard, event, channel, message };
        for &node in reached.keys() {
            if node == context.config.node {
                context.pass_on(&published);
            } else {
                context.publish(node, &published);
            }
        }
        // An unknown node may have subscribers, too. It notices the gap, and closes them.
        for at in 0..context.peers.peers().len() {
            let node = context.peers.peers()[at].node;
            let known = self.nodes.get(&node);
            if known.is_none_or(|known| !known.listed) && !reached.contains_key(&node) {
                context.skip_subscribers(node);
            }
        }
        reached
    }
}

/// Whether a command is still worth running. A node that does not hear this one gets no reply. It
/// sends the command again, unless that is a message. After a cut, those arrive ahead of its next
/// heartbeat.
fn is_awaited(command: &WaitingRead, context: &Context<'_>) -> bool {
    let Origin::Peer { node, .. } = command.origin else { return true };
    let peers = &*context.peers;
    let is_live_message = || command.spec.scope == Scope::Publish && peers.alive(node);
    peers.connected(node) || is_live_message()
}

/// The memory of a name, unless only clients of this node have subscribed: those pay for it.
fn bytes_for_others(name: &[u8], counts: &[(NodeId, u32)], me: NodeId) -> usize {
    let is_for_others = counts.iter().any(|(node, _)| *node != me);
    if is_for_others { name.len() + NAME_BYTES / 2 + size_of_val(counts) } else { 0 }
}

/// A node gives up a change of its subscribers. The leader notices that by the number of the next
/// one. So the latest one is sent again, until it arrives.
pub(in crate::replica) fn repeat_latest_change(
    id: PartitionId,
    spec: &'static Spec,
    change: &[u8],
    outbox: &mut Outbox,
    context: &mut Context<'_>,
) {
    let mut buffer = ArgsBuffer::default();
    let args = buffer.decode(change).expect("it was encoded here");
    let latest = context.sessions.channels.listeners(id).number(context.boot);
    if args.at(1) == latest.to_le_bytes() {
        let origin = Origin::None;
        let keyspace = Keyspace(0);
        let proto = Proto::Resp2;
        let request =
            Request { origin, spec, keyspace, proto, args, forwarded: None, manner: Manner::Usual };
        outbox.push(&request, context);
    }
}
