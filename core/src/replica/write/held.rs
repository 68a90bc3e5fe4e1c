//! Commands that wait at the leader, because an earlier write wakes a client of their keys, or
//! because a transaction across partitions has locked them.
//!
//! **Invariant: a client that waits for an element takes it before a later command sees it.** Only
//! pushes that wake further clients go first. The promise ends with the leadership, and after
//! [`MAX_HELD`] or the time limit of the offer.
//!
//! **Invariant: the commands of a sender keep their order.** Commands of other senders on other
//! keys do not wait. The leader cannot tell the clients of another node apart, so such a node is
//! one sender.
//!
//! The writes of a node are applied in the order of their numbers. So the write of a woken client
//! cannot pass a held write of the same node. The leader refuses the held one instead, and the node
//! sends both again in the right order. A node that repeats the old order loses its claims.

use alloc::collections::{BTreeMap, VecDeque};
use core::hint::cold_path;

use crate::command::Spec;
use crate::context::{Context, Origin, Request, StoredRequest, writes};
use crate::ids::{Boot, ClientId, EngineId, NodeId};
use crate::message::Fate;
use crate::replica::{Outbox, Replica};
use crate::resp::ArgsBuffer;
use crate::session::Holding;
use crate::time::{Instant, Span};

/// The longest time that a command waits for woken clients.
const MAX_HELD: Span = Span::millis(250);

/// The commands that a leader holds back.
#[derive(Debug, Default)]
pub(in crate::replica) struct Held {
    commands: VecDeque<StoredRequest>,
    /// The number of commands of each sender.
    senders: BTreeMap<Sender, usize>,
    /// Bytes of all commands.
    bytes: usize,
    /// The write that each node was last asked to send again.
    returned: BTreeMap<NodeId, Returned>,
}

/// A source of commands that keep their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Sender {
    Node(NodeId),
    Client(Option<(Option<EngineId>, ClientId, u32)>),
}

impl Sender {
    fn of(origin: Origin) -> Self {
        match origin {
            Origin::Peer { node, .. } => Self::Node(node),
            Origin::None | Origin::Client(_) | Origin::Engine(..) => Self::Client(origin.client()),
        }
    }
}

/// A write that was refused so that the write of a woken client can pass it.
#[derive(Clone, Copy, Debug)]
struct Returned {
    /// Its name at its node. The id rises if the node puts another command before it.
    name: (Boot, u64),
    since: Instant,
    /// Whether it has not come again yet.
    away: bool,
}

impl Held {
    pub(in crate::replica) fn len(&self) -> usize {
        self.commands.len()
    }

    pub(in crate::replica) fn bytes(&self) -> usize {
        self.bytes
    }

    /// When the first command has waited long enough.
    pub(in crate::replica) fn deadline(&self) -> Option<Instant> {
        self.commands.front().map(|command| command.since.plus(MAX_HELD))
    }

    #[inline]
    pub(in crate::replica) fn is_idle(&self) -> bool {
        self.commands.is_empty() && self.returned.is_empty()
    }

    /// The first command of each other node.
    pub(in crate::replica) fn first_of_nodes(&self) -> impl Iterator<Item = Origin> {
        let origins = || self.commands.iter().map(|command| command.origin);
        let nodes = self.senders.keys().filter(|sender| matches!(sender, Sender::Node(_)));
        nodes.filter_map(move |node| origins().find(|origin| Sender::of(*origin) == *node))
    }

    fn awaits_returned(&self) -> bool {
        self.returned.values().any(|returned| returned.away)
    }

    /// Adds a command. One that comes again keeps its place, as far as its sender allows.
    fn add(&mut self, command: StoredRequest, comes_again: bool) {
        let is_first = comes_again && !self.senders.contains_key(&Sender::of(command.origin));
        self.insert(if is_first { 0 } else { self.commands.len() }, command);
    }

    fn insert(&mut self, at: usize, command: StoredRequest) {
        *self.senders.entry(Sender::of(command.origin)).or_default() += 1;
        self.bytes += command.args.len();
        self.commands.insert(at, command);
    }

    fn remove(&mut self, at: usize) -> StoredRequest {
        let command = self.commands.remove(at).expect("the caller has seen it");
        let sender = Sender::of(command.origin);
        let count = self.senders.get_mut(&sender).expect("its commands are counted");
        *count -= 1;
        if *count == 0 {
            self.senders.remove(&sender);
        }
        self.bytes -= command.args.len();
        command
    }

    fn remove_all(&mut self, sender: Sender) -> VecDeque<StoredRequest> {
        let all = core::mem::take(&mut self.commands).into_iter();
        let (own, others): (VecDeque<_>, _) = all.partition(|it| Sender::of(it.origin) == sender);
        self.commands = others;
        self.senders.remove(&sender);
        self.bytes -= own.iter().map(|command| command.args.len()).sum::<usize>();
        own
    }

    /// A command has come from a node. If it is one that was returned, says when it first came.
    fn welcome(&mut self, sender: Sender) -> Option<Instant> {
        let Sender::Node(node) = sender else { return None };
        let returned = self.returned.get_mut(&node)?;
        core::mem::take(&mut returned.away).then_some(returned.since)
    }

    /// The place of the first write of a sender, from a place on.
    fn first_write(&self, sender: Sender, from: usize) -> Option<usize> {
        self.senders.get(&sender)?;
        let mut later = self.commands.range(from..);
        Some(from + later.position(|it| Sender::of(it.origin) == sender && writes(it.spec))?)
    }

    /// Drops the write at `at` and all later commands of its node, up to the one from `last`.
    /// Returns the origin of that write, or `None` if the node would not change the order.
    fn return_from(&mut self, at: usize, last: Origin) -> Option<Origin> {
        let StoredRequest { origin, since, .. } = self.commands[at];
        let Origin::Peer { node, boot, id, .. } = origin else { return None };
        let repeated = self.returned.get(&node).is_some_and(|before| before.name == (boot, id));
        // One refusal ends one attempt.
        if !is_same_attempt(origin, last) || repeated {
            return None;
        }
        self.returned.insert(node, Returned { name: (boot, id), since, away: true });
        Some(self.drop_from(at))
    }

    /// A command of a node is refused, which ends its attempt. No later refusal could return the
    /// writes of that attempt, so they go back now. Returns the first command that is not taken.
    pub(in crate::replica) fn return_before(&mut self, refused: Origin) -> Origin {
        let first = self.first_write(Sender::of(refused), 0);
        let first = first.filter(|at| is_same_attempt(self.commands[*at].origin, refused));
        first.map_or(refused, |at| self.drop_from(at))
    }

    /// Drops a command and all later ones of its sender. Returns its origin.
    fn drop_from(&mut self, at: usize) -> Origin {
        let origin = self.commands[at].origin;
        for later in (at..self.commands.len()).rev() {
            let other = self.commands[later].origin;
            // The write of a woken client may have gone ahead of earlier reads.
            let is_earlier = is_same_attempt(other, origin) && id_of(other) < id_of(origin);
            if Sender::of(other) == Sender::of(origin) && !is_earlier {
                self.remove(later);
            }
        }
        origin
    }
}

fn id_of(origin: Origin) -> Option<u64> {
    if let Origin::Peer { id, .. } = origin { Some(id) } else { None }
}

fn is_same_attempt(one: Origin, other: Origin) -> bool {
    let attempt_of = |origin| match origin {
        Origin::Peer { node, boot, attempt, .. } => Some((node, boot, attempt)),
        Origin::None | Origin::Client(_) | Origin::Engine(..) => None,
    };
    attempt_of(one) == attempt_of(other)
}

impl Replica {
    /// The commands and replies that wait here, outside of the log.
    pub(crate) fn holding(&self) -> Holding {
        let mut held = self.reads.holding();
        held.commands += self.submissions.bytes() + self.held.bytes + self.channels.memory();
        held.commands += self.recalled.bytes();
        held.replies += self.participant.result_bytes();
        held
    }

    /// The memory for the subscriptions and blocked commands of other nodes' clients.
    pub(crate) fn held_for_others(&self) -> usize {
        self.channels.bytes_for_others() + self.blocked.bytes_for_others()
    }

    /// Holds a command back if it has to wait for a woken client, or behind an earlier command of
    /// its sender. `is_next`: nothing else keeps this replica from taking it now.
    #[inline]
    pub(crate) fn holds(
        &mut self,
        request: &Request<'_>,
        is_next: bool,
        context: &mut Context<'_>,
    ) -> bool {
        let may_have_to_wait = self.may_hold() || !self.held.is_idle();
        may_have_to_wait && self.hold(request, is_next, context)
    }

    /// Whether it has taken commands that have yet to run or to enter the log.
    pub(in crate::replica) fn has_held_commands(&self) -> bool {
        !self.held.commands.is_empty()
    }

    /// Whether any key is claimed or locked.
    #[inline]
    pub(in crate::replica) fn may_hold(&self) -> bool {
        self.blocked.has_claims() || self.participant.is_active
    }

    #[cold]
    fn hold(&mut self, request: &Request<'_>, is_next: bool, context: &mut Context<'_>) -> bool {
        let sender = Sender::of(request.origin);
        let now = context.now.mono;
        if request.spec.waits_for_element() {
            return self.hold_taking(request, is_next, context);
        }
        let again = self.held.welcome(sender);
        let since = again.unwrap_or(now);
        let is_first = self.held.commands.is_empty() && !self.held.awaits_returned();
        let follows_held = self.held.senders.contains_key(&sender);
        let meets_obstacle = || is_next && self.must_wait(request, since, is_first, context);
        let waits = follows_held || meets_obstacle();
        if waits {
            context.sessions.headroom.take(request.args.encoded_len());
            context.sessions.tally.across.lock_waits += u64::from(self.participant.is_active);
            self.held.add(StoredRequest::new(request, since), again.is_some());
        }
        waits
    }

    /// Whether a command of a node is the write of a woken client. No limit may refuse that one,
    /// because the commands that wait for it count towards the limits.
    pub(in crate::replica) fn awaits(&self, node: NodeId, spec: &Spec) -> bool {
        spec.waits_for_element() && self.blocked.claims.awaits(node) && !self.base.is_proposing()
    }

    /// The write of a woken client passes all commands but the writes of its own node.
    /// If it meets a lock, it waits ahead of the commands that wait for it.
    fn hold_taking(
        &mut self,
        request: &Request<'_>,
        is_next: bool,
        context: &mut Context<'_>,
    ) -> bool {
        let Origin::Peer { node, .. } = request.origin else { return false };
        let held = &mut self.held;
        let sender = Sender::Node(node);
        let ahead = held.commands.iter().take_while(|it| it.spec.waits_for_element()).count();
        let Some(at) = held.first_write(sender, ahead) else {
            let follows_held = held.first_write(sender, 0).is_some();
            let meets_lock = || is_next && self.participant.delays(request, context);
            let waits = follows_held || meets_lock();
            if waits {
                held.insert(ahead, StoredRequest::new(request, context.now.mono));
            }
            return waits;
        };
        // The write may not pass an earlier one of its node, so that node has to reorder them.
        if self.blocked.claims.awaits(node) {
            if let Some(first) = self.held.return_from(at, request.origin) {
                self.receivers.get_mut(&node).expect("it has taken these commands").refuse();
                context.not_taken(
                    self.base.id,
                    first,
                    Fate::Busy,
                    self.base.raft.term(),
                    self.base.raft.leader(),
                );
                return true;
            }
            // The node would keep its order, so its claims could only hold other commands up.
            self.blocked.claims.cancel(|waiter| waiter.node == node);
        }
        self.held.add(StoredRequest::new(request, context.now.mono), false);
        true
    }

    /// Whether a command that came at `since` has to wait for a woken client. Unless it `is_first`,
    /// even a push waits: else the claims on a busy queue would never end.
    pub(crate) fn must_wait(
        &self,
        request: &Request<'_>,
        since: Instant,
        is_first: bool,
        context: &Context<'_>,
    ) -> bool {
        let meets_claim = context.now.mono.since(since) < MAX_HELD
            && !request.spec.waits_for_element()
            && self.blocked.meets_claim(&self.base, request, is_first, context);
        meets_claim || self.participant.delays(request, context)
    }

    /// Takes the commands that have to wait no longer, in order.
    #[inline]
    pub(in crate::replica) fn release_held(
        &mut self,
        outbox: &mut Outbox,
        context: &mut Context<'_>,
    ) {
        if !self.blocked.claims.take_ended() && self.held.is_idle() {
            return;
        }
        cold_path();
        let now = context.now.mono;
        let mut buffer = ArgsBuffer::default();
        self.held.returned.retain(|_, returned| now.since(returned.since) < MAX_HELD);
        while let Some(first) = self.held.commands.front().filter(|_| self.may_release()) {
            let is_first = !self.held.awaits_returned();
            if self.must_wait(&first.request(&mut buffer), first.since, is_first, context) {
                return;
            }
            let node = first.forwarded.map_or(context.config.node, |forwarded| forwarded.node);
            if !self.backlog.has_headroom(node, first.spec) && self.send_back(outbox, context) {
                continue;
            }
            let command = self.held.remove(0);
            if writes(command.spec) {
                self.blocked.held_since = Some(command.since);
                self.accept_write(&command.request(&mut buffer), context);
                self.blocked.held_since = None;
            } else {
                self.accept_read(&command.request(&mut buffer), context);
            }
        }
    }

    /// The log has no room for the first command, a costly write. Returns the commands of its
    /// sender to their outbox, where clients take turns. Fails if their attempt has ended already.
    fn send_back(&mut self, outbox: &mut Outbox, context: &mut Context<'_>) -> bool {
        let origin = self.held.commands[0].origin;
        let mut buffer = ArgsBuffer::default();
        let Origin::Peer { node, boot, attempt, .. } = origin else {
            for command in self.held.remove_all(Sender::of(origin)) {
                outbox.accept(self.base.id, &command.request(&mut buffer), context);
            }
            return true;
        };
        let receiver = self.receivers.get_mut(&node).filter(|it| it.is_taking((boot, attempt)));
        let Some(receiver) = receiver else { return false };
        receiver.refuse();
        self.held.drop_from(0);
        context.not_taken(
            self.base.id,
            origin,
            Fate::Busy,
            self.base.raft.term(),
            self.base.raft.leader(),
        );
        true
    }

    /// Whether this leader can take a write now.
    fn may_release(&self) -> bool {
        self.base.accepts() && !self.base.is_proposing() && !self.holds.is_active()
    }

    /// When held commands need a turn, here or in the outbox.
    pub(in crate::replica) fn held_deadline(&self, context: &Context<'_>) -> Option<Instant> {
        let now = context.now.mono;
        if self.blocked.claims.has_ended() {
            return Some(now);
        }
        let first = self.held.commands.front().filter(|_| self.may_release())?;
        let mut buffer = ArgsBuffer::default();
        let is_first = !self.held.awaits_returned();
        let request = &first.request(&mut buffer);
        if self.participant.delays(request, context) {
            return None;
        }
        let waits = self.must_wait(request, first.since, is_first, context);
        if waits { self.held.deadline() } else { Some(now) }
    }

    /// Passes the held commands on to the next leader.
    pub(super) fn return_held(&mut self, outbox: &mut Outbox, context: &mut Context<'_>) {
        let term = self.base.raft.term();
        let leader = self.base.raft.leader();
        let mut buffer = ArgsBuffer::default();
        for command in core::mem::take(&mut self.held).commands {
            if let Origin::Peer { .. } = command.origin {
                context.not_taken(self.base.id, command.origin, Fate::Overwritten, term, leader);
            } else if !self.recalled.add(&command.request(&mut buffer), context) {
                outbox.accept(self.base.id, &command.request(&mut buffer), context);
            }
        }
    }
}
