//! Reads that wait until their replies have room, here and at their receivers.
//!
//! A read sees the store when it is due, and builds as much of its reply as there is room for. If
//! that is too little, it keeps its keys as a [`LongCommand`] and waits here, like each long read.
//! Receivers take turns by bytes, as in fair queueing.
//!
//! The *twin* of a write whose reply had no room waits here too. It only reads a copy of its keys.
//! A script that only reads waits here without any keys, and runs again once its reply has room.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::vec::Vec;
use core::cell::Cell;

use crate::budget::allowance::Class;
use crate::budget::permits::{Purpose, Step};
use crate::command::{Identity, LongCommand, Scope, can_run_later};
use crate::context::slow_query::SlowQuery;
use crate::context::work::{recall_script, refuse_apart, start_apart, start_twin};
use crate::context::{Context, Origin, Request};
use crate::ids::{ClientId, EngineId, NodeId, PartitionId, Term};
use crate::message::Fate;
use crate::outputs::Pool;
use crate::resp::Reply;
use crate::session::{Client, ENGINE, Holding, LOST, NO_HEADROOM};
use crate::store::Store;
use crate::time::{Instant, Span};

/// How long a node's request for a pause holds, unless the node repeats it.
pub(crate) const PAUSE_LASTS: Span = Span::millis(600);

/// Where a reply leaves this engine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Way {
    Here,
    Engine(EngineId),
    Node(NodeId),
}

impl Way {
    fn of(origin: Origin) -> Self {
        match origin {
            Origin::None | Origin::Client(_) => Self::Here,
            Origin::Engine(engine, _) => Self::Engine(engine),
            Origin::Peer { node, .. } => Self::Node(node),
        }
    }
}

/// A way and a client. The clients of another node are unknown, so sizes stand in for them.
type FlowId = (Way, ClientId, u32);

/// What builds a reply.
#[derive(Debug)]
enum Job {
    Command(Box<LongCommand>),
    Twin(Box<LongCommand>),
    /// Its replica has the command.
    Script,
}

#[derive(Debug)]
struct Read {
    job: Job,
    origin: Origin,
    name: (PartitionId, u64),
    /// Its place among the commands of its client.
    place: u64,
    /// The most bytes of its reply, if its keys show that.
    reply: Option<usize>,
    /// Its weight in the order of turns.
    cost: usize,
    memory: usize,
}

impl Read {
    fn is_twin(&self) -> bool {
        matches!(self.job, Job::Twin(_))
    }
}

#[derive(Debug)]
struct Flow {
    reads: VecDeque<Read>,
    /// The flow with the lowest turn goes next.
    turn: usize,
    memory: usize,
}

/// The long and large reads of an engine with a limited share.
#[derive(Debug, Default)]
pub(crate) struct ReadQueue {
    flows: BTreeMap<FlowId, Flow>,
    /// The turn of the read that started last.
    turn: usize,
    /// Bytes of the waiting reads, and of the overwritten values that only they still hold.
    memory: usize,
    outdated: usize,
    /// Bytes that writes have taken out of their keys, and that their twins still hold.
    taken: usize,
    /// Until then, commands outside of this queue wait for room for their replies.
    awaited_until: Cell<Instant>,
    running: BTreeMap<(PartitionId, u64), (Way, Option<usize>)>,
    /// The running ones that are scripts.
    scripts: BTreeSet<(PartitionId, u64)>,
    /// Bytes for the replies of running reads, and the number of those with unknown sizes.
    reserved: BTreeMap<Way, usize>,
    unsized_reads: usize,
    /// The receivers that want no large replies, and until when.
    paused: BTreeMap<Way, Instant>,
    /// Bytes of long replies that other engines have not confirmed.
    passed: BTreeMap<Way, usize>,
    pub(crate) slow_query: SlowQuery,
}

impl ReadQueue {
    #[inline]
    pub(crate) fn has_waiting(&self) -> bool {
        !self.flows.is_empty()
    }

    /// Whether any command waits for room for its reply.
    pub(crate) fn is_awaited(&self, now: Instant) -> bool {
        self.has_waiting() || now < self.awaited_until.get()
    }

    /// The memory that twins have borrowed from the keys.
    pub(crate) fn borrowed(&self) -> usize {
        if self.has_waiting() { self.taken } else { 0 }
    }

    /// The receivers of the twins of a partition.
    pub(crate) fn twins_of(&self, partition: PartitionId) -> impl Iterator<Item = Origin> {
        let all = self.flows.values().flat_map(|flow| &flow.reads);
        all.filter(move |it| it.is_twin() && it.name.0 == partition).map(|it| it.origin)
    }

    /// What the reads hold and have reserved.
    pub(crate) fn holding(&self) -> Holding {
        let commands = if self.has_waiting() { self.memory + self.outdated } else { 0 };
        Holding { commands, replies: self.reserved.values().sum(), ..Holding::default() }
    }

    /// A receiver says whether it wants a pause. An engine thereby confirms the replies so far.
    pub(crate) fn hear(&mut self, way: Way, wants_pause: bool, now: Instant) {
        self.passed.remove(&way);
        self.paused.retain(|other, until| *other != way && *until > now);
        self.paused.extend(wants_pause.then(|| (way, now.plus(PAUSE_LASTS))));
    }

    /// A long reply goes to another engine.
    pub(super) fn note_passed(&mut self, engine: EngineId, bytes: usize) {
        *self.passed.entry(Way::Engine(engine)).or_default() += bytes;
    }

    /// The bytes of such replies, for each engine that has not confirmed them.
    pub(crate) fn passed(&self) -> impl Iterator<Item = usize> {
        self.passed.values().copied()
    }

    /// Whether another engine lacks room for the replies that other nodes send it through this one.
    #[inline]
    pub(crate) fn is_sibling_behind(&self, window: usize, now: Instant) -> bool {
        !(self.paused.is_empty() && self.passed.is_empty())
            && (self.paused.iter().any(|(way, end)| matches!(way, Way::Engine(_)) && *end > now)
                || self.passed.values().any(|bytes| *bytes > window))
    }

    /// Whether another thread is building the reply of a read.
    pub(crate) fn is_running(&self, name: (PartitionId, u64)) -> bool {
        self.running.contains_key(&name)
    }

    /// Whether any script has room for its reply.
    #[inline]
    pub(crate) fn has_scripts(&self) -> bool {
        !self.scripts.is_empty()
    }

    /// Takes back the headroom of each script that no longer `runs`, however it has ended.
    pub(crate) fn end_scripts(&mut self, runs: impl Fn(PartitionId, u64) -> bool) {
        while let Some(name) = self.scripts.iter().find(|(id, number)| !runs(*id, *number)) {
            self.end(*name);
        }
    }

    /// A command has run outside of turns.
    pub(crate) fn end(&mut self, name: (PartitionId, u64)) {
        self.scripts.remove(&name);
        match self.running.remove(&name) {
            Some((way, Some(bytes))) => *self.reserved.entry(way).or_default() -= bytes,
            Some((_, None)) => self.unsized_reads -= 1,
            None => {}
        }
    }

    fn insert(&mut self, id: FlowId, read: Read) {
        let turn = self.turn + read.cost;
        let flow = self.flows.entry(id).or_insert(Flow { reads: VecDeque::new(), turn, memory: 0 });
        flow.memory += read.memory;
        self.memory += read.memory;
        flow.reads.insert(flow.reads.partition_point(|it| it.place <= read.place), read);
    }

    fn remove(&mut self, id: FlowId, at: usize) -> Read {
        let flow = self.flows.get_mut(&id).expect("the caller has seen the flow");
        let read = flow.reads.remove(at).expect("the caller has seen the read");
        flow.memory -= read.memory;
        self.memory -= read.memory;
        match flow.reads.front() {
            None => drop(self.flows.remove(&id)),
            // The parts of a split command are of use only together.
            Some(next) if at > 0 || next.place == read.place => {}
            Some(next) => flow.turn = flow.turn.max(self.turn) + next.cost,
        }
        read
    }
}

/// The bytes that a read may build now. `found`: its partition holds this much for earlier reads.
#[inline(always)]
pub(crate) fn headroom_for_reply(
    request: &Request<'_>,
    found: usize,
    context: &Context<'_>,
) -> usize {
    let max = context.config.limits.result_bytes;
    if matches!(request.origin, Origin::Client(_)) && context.sessions.headroom.has(max) {
        return max;
    }
    scarce_headroom(request, found, context).min(max)
}

fn scarce_headroom(request: &Request<'_>, found: usize, context: &Context<'_>) -> usize {
    let Request { spec, origin, .. } = request;
    let headroom = &context.sessions.headroom;
    if !headroom.is_limited() {
        return usize::MAX;
    }
    if spec.is_plain || can_wait(request) {
        if headroom.is_full() && is_modest(*origin, found, context) {
            return headroom.small();
        }
        return headroom.for_reply(window(Way::of(*origin), context).saturating_sub(found));
    }
    // One write wakes all watchers. A page cannot wait, but it can be short, or be asked for again.
    if spec.scope == Scope::Changes {
        return if lacks_headroom(*origin, found, context) {
            headroom.for_reply(0)
        } else {
            usize::MAX
        };
    }
    // The engine itself asks for one page at a time.
    let is_paged = matches!(origin.client(), Some((_, ENGINE, _)));
    // Another engine counts its replies only after this turn.
    let handed = match Way::of(*origin) {
        Way::Engine(to) => context.out.handoffs.len(to.0.into()),
        Way::Here | Way::Node(_) => 0,
    };
    if headroom.used() + handed > headroom.max() && !is_paged {
        headroom.for_reply(0)
    } else {
        usize::MAX
    }
}

/// Whether a read can build its reply later.
fn can_wait(Request { spec, args, .. }: &Request<'_>) -> bool {
    can_run_later(spec, args) || spec.runs_script()
}

/// Whether a read may build a small reply although the share is full. Such replies cannot pile up:
/// they leave this engine, or their client has read all earlier ones.
#[cold]
fn is_modest(origin: Origin, found: usize, context: &Context<'_>) -> bool {
    let sessions = &*context.sessions;
    let headroom = &context.sessions.headroom;
    let holds_little = |it: &Client| it.holding(&context.out.replies).total() <= headroom.small();
    let is_taken_soon = match origin {
        Origin::Client(it) => {
            sessions.is_first(it) && sessions.client(it.client).is_some_and(holds_little)
        }
        Origin::Engine(..) | Origin::Peer { .. } => window(Way::of(origin), context) > found,
        Origin::None => false,
    };
    is_taken_soon && headroom.used() + found + headroom.small() <= headroom.max()
}

/// The size of a reply that a receiver may get now. Behind a reply that waits here, a large one
/// would only take the headroom of that.
pub(crate) fn headroom_for(origin: Origin, context: &Context<'_>) -> usize {
    let way = Way::of(origin);
    let flows = &context.read_queue.flows;
    let waits =
        origin.ticket().is_some_and(|it| flows.contains_key(&(way, it.client, it.generation)));
    context.sessions.headroom.for_reply(if waits { 0 } else { window(way, context) })
}

/// Whether a command that has not begun should wait, because its reply will be large. Its partition
/// holds `found` bytes of earlier replies.
pub(crate) fn lacks_headroom(origin: Origin, found: usize, context: &Context<'_>) -> bool {
    let headroom = &context.sessions.headroom;
    let lacks = headroom.is_limited()
        && (headroom.is_tight_for_replies() || window(Way::of(origin), context) <= found);
    if lacks {
        let until = context.now.mono.plus(context.config.timing.resend_every);
        context.read_queue.awaited_until.set(until);
    }
    lacks
}

/// A reply has outgrown [`headroom_for_reply`]. Returns whether its read waits for more room. If
/// not, the reply is an error.
#[cold]
pub(crate) fn awaits_headroom(
    request: &Request<'_>,
    reply: &mut Reply<'_>,
    context: &Context<'_>,
) -> bool {
    if reply.max() == context.config.limits.result_bytes {
        return false;
    }
    reply.truncate(0);
    reply.error(NO_HEADROOM);
    can_wait(request)
}

/// The bytes of replies that a way takes now.
fn window(way: Way, context: &Context<'_>) -> usize {
    let queue = &*context.read_queue;
    let out = &*context.out;
    let unsent = match way {
        Way::Here => return usize::MAX,
        Way::Engine(to) => out.handoffs.len(to.0.into()) + queue.passed.get(&way).unwrap_or(&0),
        Way::Node(to) => context.lines.unsent_replies(to) + out.sends.len(to.0),
    };
    if queue.paused.get(&way).is_some_and(|until| *until > context.now.mono) {
        return 0;
    }
    // Half of the limit leaves the way open for the small replies of other clients.
    let max = context.sessions.headroom.portion().min(context.peer_bytes() / 2);
    max.saturating_sub(unsent + queue.reserved.get(&way).unwrap_or(&0))
}

/// Whether so much waits for a node that its clients are not served. Large replies alone never get
/// that far: they fill a window, and exceed it by one. Long messages of anti-entropy do not count:
/// short replies pass them, and a source sends no chunk while the link is clogged. Nor do long
/// commands: two nodes that send each other such commands would refuse them for ever.
#[inline]
pub(crate) fn is_swamped(node: NodeId, context: &Context<'_>) -> bool {
    let headroom = &context.sessions.headroom;
    let limits = &context.config.limits;
    let long = context.lines.unsent_replies(node) - context.lines.unsent_repairs(node);
    let unsent = context.peers.unsent(node) + long + context.out.sends.len(node.0);
    if unsent <= context.peer_bytes() {
        return false;
    }
    !headroom.is_limited()
        || unsent > limits.peer_bytes.min(headroom.portion() + limits.result_bytes)
}

/// Lets a read wait for its turn.
pub(super) fn push(
    command: Box<LongCommand>,
    origin: Origin,
    name: (PartitionId, u64),
    context: &mut Context<'_>,
) {
    let memory = command.own_memory();
    let (cost, is_bound) = command.reply_size();
    // The one slow query reserves no room, because other reads would wait seconds for it.
    let is_slow = command.pool() == Pool::SlowQueries;
    let reply = (is_bound || is_slow).then_some(cost);
    add(Read { job: Job::Command(command), origin, name, place: 0, reply, cost, memory }, context);
}

/// The same for the twin of a write, whose reply has `cost` bytes.
pub(crate) fn push_twin(
    command: Box<LongCommand>,
    cost: usize,
    origin: Origin,
    name: (PartitionId, u64),
    context: &mut Context<'_>,
) {
    let memory = command.own_memory();
    let reply = Some(cost);
    add(Read { job: Job::Twin(command), origin, name, place: 0, reply, cost, memory }, context);
}

/// The same for a script that only reads, and whose reply had `cost` bytes.
pub(crate) fn push_script(
    cost: usize,
    origin: Origin,
    name: (PartitionId, u64),
    context: &mut Context<'_>,
) {
    // It may have outgrown the headroom that it had got.
    context.read_queue.end(name);
    let memory = size_of::<Read>();
    add(
        Read { job: Job::Script, origin, name, place: 0, reply: Some(cost), cost, memory },
        context,
    );
}

/// If too many wait, the receiver with most loses its last ones.
fn add(read: Read, context: &mut Context<'_>) {
    let Read { origin, name, cost, memory, .. } = read;
    let (id, place) = match origin {
        Origin::Client(it) | Origin::Engine(_, it) => {
            ((Way::of(origin), it.client, it.generation), it.sequence)
        }
        Origin::None | Origin::Peer { .. } => {
            ((Way::of(origin), ENGINE, cost.max(1).ilog2() / 2), context.counts.long)
        }
    };
    if let Origin::Client(ticket) = origin {
        context.sessions.expect_reply(ticket, cost);
    } else if matches!(origin, Origin::Peer { .. }) && context.paces_replies() {
        // Its node may send further commands meanwhile.
        context.not_taken(name.0, origin, Fate::Running, Term(0), None);
    }
    context.sessions.headroom.take(memory);
    context.read_queue.insert(id, Read { place, ..read });
    while context.read_queue.memory > 2 * context.sessions.headroom.portion() + memory {
        let flows = context.read_queue.flows.iter();
        let (id, flow) = flows.max_by_key(|(_, flow)| flow.memory).expect("some reads wait");
        refuse(*id, flow.reads.len() - 1, context);
    }
}

fn refuse(id: FlowId, at: usize, context: &mut Context<'_>) {
    let Read { job, origin, name, .. } = context.read_queue.remove(id, at);
    match job {
        Job::Command(command) => refuse_apart(command.refuse(NO_HEADROOM), origin, name, context),
        Job::Twin(_) => context.reply_bytes_to(name.0, origin, LOST),
        Job::Script => recall_script(name, None, context),
    }
}

/// Refuses some of the waiting reads.
pub(crate) fn refuse_where(
    is_chosen: impl Fn(PartitionId, Origin) -> bool,
    context: &mut Context<'_>,
) {
    let mut refused = Vec::new();
    for (id, flow) in &context.read_queue.flows {
        let chosen =
            flow.reads.iter().enumerate().filter(|(_, it)| is_chosen(it.name.0, it.origin));
        refused.extend(chosen.map(|(at, _)| (*id, at)));
    }
    for (id, at) in refused.into_iter().rev() {
        refuse(id, at, context);
    }
}

/// Starts the reads that have room. `held` is the last count of all that clients hold.
pub(crate) fn start_reads(held: Holding, context: &mut Context<'_>) {
    let flows = context.read_queue.flows.iter();
    let mut turns: BTreeSet<(usize, FlowId)> = flows.map(|(id, flow)| (flow.turn, *id)).collect();
    let mut lacks_headroom = false;
    while let Some((turn, id)) = turns.pop_first() {
        let read = &context.read_queue.flows[&id].reads[0];
        if context.has_left(read.origin) {
            refuse(id, 0, context);
        } else if !is_wanted(read, context) {
            continue;
        } else if has_headroom(read, held, context) {
            if !takes_permit(id, context) {
                continue;
            }
            let queue = &mut *context.read_queue;
            queue.turn = queue.turn.max(turn);
            let Read { job, origin, name, reply, .. } = queue.remove(id, 0);
            // A partition that was made anew may repeat a number.
            queue.end(name);
            queue.running.insert(name, (id.0, reply));
            *queue.reserved.entry(id.0).or_default() += reply.unwrap_or(0);
            queue.unsized_reads += usize::from(reply.is_none());
            context.sessions.headroom.take(reply.unwrap_or(0));
            match job {
                Job::Command(command) => start_apart(command, origin, name, context),
                Job::Twin(twin) => start_twin(twin, origin, name, context),
                Job::Script => {
                    context.read_queue.scripts.insert(name);
                    recall_script(name, reply, context);
                }
            }
        } else {
            lacks_headroom |= context.sessions.headroom.is_tight();
            continue;
        }
        turns.extend(context.read_queue.flows.get(&id).map(|flow| (flow.turn, id)));
    }
    context.sessions.headroom.keep_for_waiting(lacks_headroom);
}

/// Whether the first read of a flow may begin, as far as its size goes. A large reply needs a turn
/// here and at the node of its client.
fn takes_permit(id: FlowId, context: &mut Context<'_>) -> bool {
    let read = &context.read_queue.flows[&id].reads[0];
    let Read { name: (partition, number), cost, .. } = *read;
    let config = context.config;
    // A script asks for its permit only when it is next at its replica. Until then it may wait for
    // other scripts, which need the same allowance.
    let moves = !matches!(read.job, Job::Script);
    if cost <= context.large_item() {
        return true;
    }
    let receiver = if let Way::Node(node) = id.0 { node } else { config.node };
    let steps = || {
        let way = [config.node, receiver].map(|node| Step { class: Class::Reply, node });
        let rest = Step { class: Class::Rest, node: receiver };
        way.into_iter().filter(|_| moves).chain([rest]).collect()
    };
    let permits = &mut context.peers.headrooms.permits;
    let next = if moves { Purpose::NextReply(receiver) } else { Purpose::NextResult(receiver) };
    let is_granted = permits.want(next, cost, steps, context.now.mono);
    if is_granted {
        permits.begin(next, Purpose::Reply(partition, number), cost);
    }
    is_granted
}

/// Whether the reply to a read could leave soon.
fn is_wanted(read: &Read, context: &Context<'_>) -> bool {
    let sessions = &*context.sessions;
    let Origin::Client(ticket) = read.origin else {
        return read.cost <= sessions.headroom.small() || window(Way::of(read.origin), context) > 0;
    };
    let max = sessions.headroom.portion();
    // A read that has got another reply must not hold up the later ones.
    let has_headroom = |it: &Client| it.stashed_bytes() < max || it.has_replied(ticket.sequence);
    // The empty reply before a write of ack level `all` waits for that of the write.
    sessions.is_first(ticket)
        || read.is_twin() && sessions.is_next(ticket)
        || sessions.client(ticket.client).is_none_or(has_headroom)
}

fn has_headroom(read: &Read, held: Holding, context: &Context<'_>) -> bool {
    let queue = &context.read_queue;
    let sessions = &context.sessions;
    let headroom = &context.sessions.headroom;
    let unknown = queue.unsized_reads.saturating_mul(context.config.limits.result_bytes);
    let frees_others = || match read.origin {
        Origin::Client(ticket) if sessions.is_first(ticket) && !headroom.is_full() => {
            held.unread < headroom.portion()
        }
        _ => false,
    };
    // Without unread replies, waiting would make no room.
    let is_only_way = || held.replies + held.output <= 2 * headroom.portion() || frees_others();
    // No share has room for several replies of the largest size, so they go one by one.
    let is_huge = |bytes: usize| bytes > headroom.share() / 4;
    let running = queue.running.values().filter_map(|(_, reply)| *reply);
    if read.reply.is_some_and(is_huge) && running.chain(context.lines.replies()).any(is_huge) {
        return false;
    }
    unknown < headroom.left() || (queue.running.is_empty() && is_only_way())
}

/// Counts the values that have changed since their reads began to wait. Refuses the reads whose old
/// values exceed their part of the share.
///
/// A write such as `GETDEL` has freed the values of its twin, and its client has no other copy. So
/// twins may also borrow the memory that keys have left below their hard limit.
///
/// Returns the number of values that it has compared.
pub(crate) fn shed_outdated<'s>(
    store_of: impl Fn(PartitionId) -> Option<&'s Store>,
    context: &mut Context<'_>,
) -> usize {
    let max = 2 * context.sessions.headroom.portion();
    let limits = &context.config.limits;
    let free = context.peers.headrooms.storable.unwrap_or(0) / u64::from(context.config.engines);
    let max = [max, max.saturating_add(free as usize)];
    let mut counted = BTreeSet::new();
    let mut sums = [0; 2];
    let mut compared = 0;
    let mut refused = Vec::new();
    for (id, flow) in &context.read_queue.flows {
        for (at, read) in flow.reads.iter().enumerate() {
            let (Job::Command(command) | Job::Twin(command)) = &read.job else { continue };
            let partition = read.name.0;
            let kind = usize::from(read.is_twin());
            let mut fits = true;
            compared += command.each_outdated(store_of(partition), |identity, bytes| {
                // A collection shares the pages that a write has not changed.
                let is_shared = read.is_twin() && matches!(identity, Identity::Version(_));
                let own = if is_shared { read.cost + 2 * limits.page_bytes } else { bytes };
                let value = (partition, identity, bytes);
                if sums[kind] < max[kind] && counted.insert(value) {
                    sums[kind] += own.min(limits.result_bytes);
                }
                fits &= counted.contains(&value);
            });
            refused.extend((!fits).then_some((*id, at)));
        }
    }
    context.sessions.headroom.take(sums[0].saturating_sub(context.read_queue.outdated));
    [context.read_queue.outdated, context.read_queue.taken] = sums;
    for (id, at) in refused.into_iter().rev() {
        refuse(id, at, context);
    }
    compared
}
