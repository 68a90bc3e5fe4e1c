//! The commands of this node's clients that cannot run at once: they wait here, or are on their
//! way to a replica on another node.
//!
//! Commands leave in attempts, of which a replica takes a prefix (see
//! [`Receiver`](crate::context::Receiver)). The next attempt begins only when none is on its way.
//! So commands take effect in their order. A client whose write has to wait for a replica that lags
//! is *deferred*: all its commands step aside for a while, and then queue again. In a queue that
//! does not drain, clients take turns.
//!
//! **Invariant: a write that a replica may have taken is sent again only if it replaces whole keys
//! and always answers OK, and only once that replica would refuse it as late.** So no copy of it
//! runs behind later writes of its client. Replicas do not share their replies, so the outcome of
//! any other such write is lost.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::vec::Vec;

use crate::command::Spec;
use crate::config::EngineConfig;
use crate::context::{
    Context, Origin, Probes, Request, Unanswered, Written, always_replies_ok, writes,
};
use crate::eventual::choice::is_too_slow;
use crate::ids::{Boot, ClientId, EngineId, Keyspace, NodeId, PartitionId};
use crate::message::{Command, Eventual, Fate, ForwardReply, Manner};
use crate::reply_budget::ReplyBudget;
use crate::resp::{ArgsBuffer, Proto};
use crate::ring::{Ack, Level};
use crate::time::{Instant, Span, WallTime};

/// Commands that may always be on their way, whatever the expected size of their replies.
const MIN_FLYING: usize = 16;
/// The expected size of the first answers, in bytes.
const FIRST_REPLIES: usize = 64 << 10;
/// How often the limit of silence doubles, at most.
const MAX_DOUBLINGS: u32 = 2;

const NO_REPLICA: &str = "CLUSTERDOWN No replica of the partition is reachable; nothing was done";
const OVERTAKEN: &str = "TRYAGAIN The replica was lost before it answered, and the key was written since: read it again";

/// See [`Origin::client`].
type Client = (Option<EngineId>, ClientId, u32);

/// A command of a client.
#[derive(Clone, Debug)]
pub(super) struct Item {
    origin: Origin,
    spec: &'static Spec,
    keyspace: Keyspace,
    proto: Proto,
    pub(super) level: Ack,
    /// See [`super::home`].
    pub(super) needs_home: bool,
    /// [`crate::resp::Args::put`].
    args: Vec<u8>,
    /// It fails then, unless it is on its way.
    until: Instant,
    /// It is a write that a replica may have taken in an earlier attempt.
    is_in_doubt: bool,
    /// It is a write that may be sent again all the same.
    is_repeatable: bool,
    is_done: bool,
}

impl Item {
    pub(super) fn request<'a>(&'a self, buffer: &'a mut ArgsBuffer) -> Request<'a> {
        let Self { origin, spec, keyspace, proto, .. } = *self;
        let args = buffer.decode(&self.args).expect("it was encoded here");
        Request { origin, spec, keyspace, proto, args, forwarded: None, manner: Manner::Usual }
    }

    fn client(&self) -> Client {
        self.origin.client().expect("only commands of clients come here")
    }

    /// No replica can run it.
    pub(super) fn fail(&self, id: PartitionId, context: &mut Context<'_>) {
        if self.is_in_doubt {
            context.lose(id, self.origin);
        } else {
            context.reply_to(id, self.origin, self.proto, |reply| reply.error(NO_REPLICA));
        }
    }
}

/// The commands that are sent to one boot of one node.
#[derive(Clone, Copy, Debug)]
struct Attempt {
    node: NodeId,
    boot: Boot,
    /// The number of its commands so far.
    place: u64,
    /// Its receiver has refused a command, and ignores all later ones.
    is_over: bool,
}

/// The waiting commands of one partition, in the order of their arrival.
#[derive(Debug)]
pub(super) struct Outbox {
    /// Their ids are consecutive. The first one is not done.
    items: VecDeque<Item>,
    first: u64,
    /// The commands of deferred clients, and when they queue again.
    deferred: BTreeMap<Client, Vec<Item>>,
    resume_at: Instant,
    /// When the commands that still wait are sorted into turns.
    turns_at: Instant,
    /// The number of items at the front that the attempt has passed, and of those not done.
    sent: usize,
    flying: usize,
    /// The reads among the latter whose replies the replica sends only when they have room.
    paced: BTreeSet<u64>,
    bytes: usize,
    /// The number of commands that need the home.
    homeward: usize,
    attempt: Option<Attempt>,
    attempts: u64,
    /// A command was lost or overtaken, so the next one travels alone.
    is_alone: bool,
    /// When the oldest command on its way was last heard of.
    quiet_since: Instant,
    /// How often in a row an attempt was given up for its silence. Each time doubles the limit.
    quiet_rounds: u32,
    probes: Probes,
    /// The repeatable writes of the attempt are late from then on.
    late_at: Instant,
    /// No command runs before then, because a replica may still take an earlier one.
    held_until: Instant,
    /// A busy replica gets no command before then.
    pause_until: Instant,
    reply_budget: ReplyBudget,
}

impl Default for Outbox {
    fn default() -> Self {
        Self {
            items: VecDeque::new(),
            first: 0,
            deferred: BTreeMap::new(),
            resume_at: Instant(0),
            turns_at: Instant(0),
            sent: 0,
            flying: 0,
            paced: BTreeSet::new(),
            bytes: 0,
            homeward: 0,
            attempt: None,
            attempts: 0,
            is_alone: false,
            quiet_since: Instant(0),
            quiet_rounds: 0,
            probes: Probes::default(),
            late_at: Instant(0),
            held_until: Instant(0),
            pause_until: Instant(0),
            reply_budget: ReplyBudget::new(FIRST_REPLIES, 1),
        }
    }
}

impl Outbox {
    pub(super) fn is_empty(&self) -> bool {
        self.items.is_empty() && self.deferred.is_empty()
    }

    /// Whether one of its commands needs the home.
    pub(super) fn needs_home(&self) -> bool {
        self.homeward > 0
    }

    /// Visits the id and origin of each read that is not done. Returns the node that gets them.
    pub(super) fn each_read(&self, visit: &mut dyn FnMut(u64, Origin)) -> Option<NodeId> {
        let open = (self.first..).zip(&self.items).filter(|(_, it)| !it.is_done);
        open.filter(|(_, it)| !writes(it.spec)).for_each(|(id, item)| visit(id, item.origin));
        self.attempt.map(|attempt| attempt.node)
    }

    /// The memory of its commands.
    pub(super) fn memory(&self) -> usize {
        let deferred: usize = self.deferred.values().map(Vec::len).sum();
        self.bytes + (self.items.len() + deferred) * size_of::<Item>()
    }

    /// Whether its limits are reached.
    pub(super) fn is_full(&self, config: &EngineConfig) -> bool {
        self.items.len() >= config.limits.outbox || self.bytes >= config.limits.outbox_bytes
    }

    pub(super) fn push(
        &mut self,
        request: &Request<'_>,
        level: Ack,
        needs_home: bool,
        context: &mut Context<'_>,
    ) {
        let Request { origin, spec, keyspace, proto, .. } = *request;
        let args = request.args.encoded();
        self.bytes += args.len();
        self.homeward += usize::from(needs_home);
        context.sessions.headroom.take(args.len());
        let until = context.now.mono.plus(context.config.timing.request_timeout);
        let is_repeatable =
            matches!(level, Ack::Local | Ack::Reachable) && always_replies_ok(spec, &request.args);
        let is_in_doubt = false;
        let is_done = false;
        let item = Item {
            origin,
            spec,
            keyspace,
            proto,
            level,
            needs_home,
            args,
            until,
            is_in_doubt,
            is_repeatable,
            is_done,
        };
        if self.items.is_empty() {
            self.turns_at = context.now.mono.plus(context.config.timing.resend_every);
        }
        match self.deferred.get_mut(&item.client()) {
            Some(earlier) => earlier.push(item),
            None => self.items.push_back(item),
        }
    }

    /// Defers the client of the first command that is not on its way. Its commands get new ids
    /// later, so that a late reply fits no other command.
    pub(super) fn defer(&mut self, context: &Context<'_>) {
        let mut waiting = self.items.range_mut(self.sent..).filter(|it| !it.is_done).peekable();
        let Some(client) = waiting.peek().map(|item| item.client()) else { return };
        if self.deferred.is_empty() {
            self.resume_at = context.now.mono.plus(context.config.timing.retry_pause());
        }
        let mut own = Vec::new();
        for item in waiting.filter(|item| item.client() == client) {
            self.bytes += item.args.len();
            self.homeward += usize::from(item.needs_home);
            own.push(item.clone());
            item.is_done = true;
        }
        self.deferred.entry(client).or_default().splice(..0, own);
        self.remove_done();
    }

    /// Now and then, moves the first command of each client before all second ones, and so on. So a
    /// deep pipeline delays others only by one of its commands. All get new ids, as in `defer`.
    pub(super) fn take_turns(&mut self, context: &Context<'_>) {
        if self.sent > 0 || context.now.mono < self.turns_at {
            return;
        }
        assert_eq!(self.flying, 0, "only a command that was sent is on its way");
        self.turns_at = context.now.mono.plus(context.config.timing.resend_every);
        let mut counts = BTreeMap::<Client, usize>::new();
        let turn_of = |item: &Item| {
            let count = counts.entry(item.client()).or_default();
            *count += usize::from(!item.is_done);
            *count
        };
        let turns: Vec<usize> = self.items.iter().map(turn_of).collect();
        if !turns.is_sorted() {
            self.first += turns.len() as u64;
            let mut sorted: Vec<_> = turns.into_iter().zip(self.items.drain(..)).collect();
            sorted.sort_by_key(|(turn, _)| *turn);
            self.items.extend(sorted.into_iter().map(|(_, item)| item));
            self.remove_done();
        }
    }

    fn resume(&mut self) {
        self.items.extend(core::mem::take(&mut self.deferred).into_values().flatten());
    }

    /// The oldest command, if none is on its way to another node.
    pub(super) fn front(&self) -> Option<&Item> {
        self.items.front().filter(|_| self.flying == 0)
    }

    /// Takes out [`Self::front`].
    pub(super) fn pop(&mut self) -> Option<Item> {
        self.front()?;
        let item = self.remove_first();
        self.remove_done();
        item
    }

    /// Sends commands to a node, as long as there is room for their replies. Returns whether a
    /// write is among them.
    pub(super) fn send(
        &mut self,
        id: PartitionId,
        (node, boot): (NodeId, Boot),
        context: &mut Context<'_>,
    ) -> bool {
        let goes_on = |it: Attempt| (it.node, it.boot) == (node, boot) && !it.is_over;
        if !self.attempt.is_some_and(goes_on) {
            if self.flying > 0 || context.now.mono < self.pause_until {
                return false;
            }
            self.attempt = Some(Attempt { node, boot, place: 0, is_over: false });
            self.attempts += 1;
        }
        let budget = context.config.limits.forwarded_bytes;
        let mut has_write = false;
        let late_at = context.now.mono.plus(self.usual_silence(node, context));
        while !(self.is_alone && self.flying > 0)
            && self.reply_budget.fits(self.flying - self.paced.len(), 0, budget)
            && let (Some(item), Some(attempt)) = (self.items.get_mut(self.sent), &mut self.attempt)
            && context.may_forward(node, item.args.len(), self.flying == 0)
        {
            if !item.is_done {
                // A stalled home would overwrite what the next one has acknowledged meanwhile.
                let may_be_late = item.is_repeatable || item.needs_home;
                let until = context.peers.wall_of(node, late_at).filter(|_| may_be_late);
                // If the receiver's clock is unknown, this copy has no deadline and is never late.
                item.is_repeatable &= until.is_some();
                let Item { level, proto, keyspace, ref args, .. } = *item;
                let lacks_code = level == Ack::Local && context.ring.level() < Level::RELEASE_0_8;
                let level = if lacks_code { Ack::Reachable } else { level };
                let command = Command {
                    receiver: boot,
                    boot: context.boot,
                    attempt: self.attempts,
                    place: attempt.place,
                    id: self.first + self.sent as u64,
                    until: until.unwrap_or(WallTime(u64::MAX)),
                    level,
                    proto,
                    keyspace,
                    args,
                };
                context.send_eventual(node, id, Eventual::Command(command));
                context.counts.forwarded += 1;
                self.probes.note_sent(context.now.mono);
                if self.flying == 0 {
                    self.quiet_since = context.now.mono;
                }
                attempt.place += 1;
                self.flying += 1;
                self.late_at = self.late_at.max(late_at);
                has_write |= writes(item.spec);
            }
            self.sent += 1;
        }
        has_write
    }

    /// The receiver of the attempt that a reply belongs to, unless that attempt was given up.
    pub(super) fn sender_of(
        &self,
        reply: &ForwardReply<'_>,
        context: &Context<'_>,
    ) -> Option<NodeId> {
        let is_current = reply.boot == context.boot && reply.attempt == self.attempts;
        self.attempt.filter(|_| is_current).map(|attempt| attempt.node)
    }

    /// Whether a command of the present attempt is a write that has no outcome yet.
    pub(super) fn is_open_write(&self, attempt: u64, id: u64) -> bool {
        let at = id.checked_sub(self.first).filter(|at| *at < self.sent as u64);
        let item = at.map(|at| &self.items[at as usize]);
        attempt == self.attempts && item.is_some_and(|it| !it.is_done && writes(it.spec))
    }

    /// The receiver of the commands on their way.
    pub(super) fn awaited(&self) -> Option<(NodeId, Boot)> {
        self.attempt.filter(|_| self.flying > 0).map(|it| (it.node, it.boot))
    }

    /// A command has an outcome, with a reply of `length` bytes. Returns its origin unless it had
    /// one before. A long reply to a read may outlast its attempt, and still counts.
    pub(super) fn complete(
        &mut self,
        reply: &ForwardReply<'_>,
        length: usize,
        context: &Context<'_>,
    ) -> Option<Origin> {
        let at = usize::try_from(reply.id.checked_sub(self.first)?).ok()?;
        let is_flying = at < self.sent;
        let is_current = is_flying && self.sender_of(reply, context).is_some();
        let counts =
            |item: &&mut Item| is_current || (reply.boot == context.boot && !writes(item.spec));
        let item = self.items.get_mut(at).filter(|item| !item.is_done).filter(counts)?;
        let origin = item.origin;
        let length = if writes(item.spec) { length } else { context.paced_reply(length) };
        item.is_done = true;
        self.is_alone = false;
        self.flying -= usize::from(is_flying);
        self.paced.remove(&reply.id);
        if at == 0 {
            self.quiet_since = context.now.mono;
            self.quiet_rounds = 0;
        }
        self.reply_budget.note(length.min(context.config.limits.forwarded_bytes / MIN_FLYING));
        self.remove_done();
        Some(origin)
    }

    /// The replica still works on a command.
    pub(super) fn note_running(&mut self, id: u64, context: &Context<'_>) {
        if id == self.first {
            self.quiet_since = context.now.mono;
        }
        let at = id.checked_sub(self.first).filter(|at| *at < self.sent as u64);
        let item = at.map(|at| &self.items[at as usize]);
        if item.is_some_and(|it| !it.is_done && !writes(it.spec)) && context.paces_replies() {
            self.paced.insert(id);
        }
    }

    /// The replica has taken no command from that of a reply on, so they wait again. A busy
    /// replica that names itself would take those of other clients.
    pub(super) fn take_back(&mut self, reply: &ForwardReply<'_>, context: &Context<'_>) {
        let ForwardReply { id, fate, leader, .. } = *reply;
        let kept = usize::try_from(id.saturating_sub(self.first))
            .map_or(self.sent, |at| at.min(self.sent));
        self.flying -= self.items.range(kept..self.sent).filter(|item| !item.is_done).count();
        self.sent = kept;
        self.paced.retain(|paced| *paced < id);
        self.attempt.iter_mut().for_each(|attempt| attempt.is_over = true);
        self.is_alone |= fate == Fate::Gap;
        if fate == Fate::Busy && leader.is_some() {
            self.defer(context);
        } else if fate == Fate::Busy {
            self.pause_until = context.now.mono.plus(context.config.timing.retry_pause());
        }
    }

    /// Whether the attempt goes to a node.
    pub(super) fn sends_to(&self, node: NodeId) -> bool {
        self.attempt.is_some_and(|attempt| attempt.node == node)
    }

    /// Gives up an attempt whose receiver is gone or silent. Returns whether commands may run now.
    pub(super) fn watch(&mut self, id: PartitionId, context: &mut Context<'_>) -> bool {
        if let Some(Attempt { node, boot, .. }) = self.attempt.filter(|_| self.flying > 0) {
            let is_there = context.peers.connected(node)
                && context.peers.peer(node).is_some_and(|peer| peer.boot == boot)
                && !is_too_slow(node, id, context);
            let max = Span(self.usual_silence(node, context).0 << self.quiet_rounds);
            let due = self.quiet_since.plus(max);
            // The reply may be here already, and wait for a busy thread.
            let is_quiet = context.now.mono >= due && !context.lines.is_opening(node, due);
            if !is_there || is_quiet {
                self.quiet_rounds = (self.quiet_rounds + u32::from(is_quiet)).min(MAX_DOUBLINGS);
                self.give_up_attempt(id, context);
            } else {
                self.probe(id, context);
            }
        }
        if self.resume_at <= context.now.mono {
            self.resume();
        }
        context.now.mono >= self.held_until
    }

    fn probe(&mut self, id: PartitionId, context: &mut Context<'_>) {
        let Some(Attempt { node, boot, is_over: false, .. }) = self.attempt else { return };
        let Self { first: oldest, quiet_since, bytes, .. } = *self;
        let sent = Unanswered { node, oldest, quiet_since, bytes };
        let Some(args) = self.probes.take_due(sent, context) else { return };
        let probe = Command {
            receiver: boot,
            boot: context.boot,
            attempt: self.attempts,
            place: Probes::BEYOND,
            id: Probes::BEYOND,
            until: WallTime(u64::MAX),
            level: Ack::Reachable,
            proto: Proto::Resp2,
            keyspace: Keyspace(0),
            args: &args,
        };
        context.send_eventual(node, id, Eventual::Command(probe));
    }

    /// How long a command may take to a node, and its reply back.
    fn usual_silence(&self, node: NodeId, context: &Context<'_>) -> Span {
        let way = context.config.way_of(2 * (self.bytes + context.peers.unsent(node)) as u64);
        Span(context.config.timing.usual_silence().0 + way.0)
    }

    /// Fails the commands that have found no replica for too long.
    pub(super) fn fail_overdue(&mut self, id: PartitionId, context: &mut Context<'_>) {
        while self.front().is_some_and(|item| item.until <= context.now.mono) {
            self.pop().expect("it was just looked at").fail(id, context);
        }
    }

    /// The commands on their way or their replies may be lost. Keeps those that can be sent again.
    pub(super) fn give_up_attempt(&mut self, id: PartitionId, context: &mut Context<'_>) {
        self.resume();
        // The keys that later writes of the attempt may have changed, and surely have.
        let mut perhaps = Written::default();
        let mut surely = Written::default();
        let mut lost = BTreeSet::new();
        let mut buffer = ArgsBuffer::default();
        let until = context.now.mono.plus(context.config.timing.request_timeout);
        // A repeated write holds all commands until `late_at`, which a backlog can put far ahead.
        let may_repeat = self.late_at <= until;
        for item in self.items.range_mut(..self.sent).rev() {
            let Item { origin, spec, proto, .. } = *item;
            let client = item.client();
            let args = buffer.decode(&item.args).expect("it was encoded here");
            if writes(spec) {
                if item.is_done {
                    surely.add(client, spec, &args);
                } else if !(item.is_repeatable && may_repeat) || surely.by(client, spec, &args) {
                    lost.insert(client);
                }
                perhaps.add(client, spec, &args);
                item.is_in_doubt = true;
            } else if !item.is_done && perhaps.by(client, spec, &args) {
                context.reply_to(id, origin, proto, |reply| reply.error(OVERTAKEN));
                item.is_done = true;
            }
            item.until = item.until.max(until);
        }
        // Later commands of such a client must not run without the earlier ones.
        for item in self.items.iter_mut().filter(|item| !item.is_done) {
            if item.origin.client().is_some_and(|client| lost.contains(&client)) {
                item.is_done = true;
                context.lose(id, item.origin);
            }
        }
        if self.items.range(..self.sent).any(|item| item.is_in_doubt && !item.is_done) {
            self.held_until = self.late_at;
        }
        self.attempt = None;
        self.sent = 0;
        self.flying = 0;
        // Reads keep their ids for now, because their late replies still count.
        self.turns_at = until;
        self.paced.clear();
        self.remove_done();
    }

    fn remove_done(&mut self) {
        while self.items.front().is_some_and(|item| item.is_done) {
            self.remove_first();
        }
    }

    fn remove_first(&mut self) -> Option<Item> {
        let item = self.items.pop_front()?;
        self.bytes -= item.args.len();
        self.homeward -= usize::from(item.needs_home);
        self.first += 1;
        self.sent = self.sent.saturating_sub(1);
        Some(item)
    }
}
