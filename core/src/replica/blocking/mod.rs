//! Clients that wait for an element of a list or a sorted set, at the leader of their keys.
//!
//! The leader keeps them in a queue for each key. Once an element is there or on its way, it tells
//! the engine of the client that has waited longest, and forgets that client. The engine then sends
//! the command as an ordinary write, and later commands wait for that (see `held`). If the write
//! finds nothing all the same, the engine asks again. Its client keeps its place in the queue.
//!
//! So the queue only decides which client tries next. It is not replicated, and may be lost at any
//! time: engines compare the number of their questions with the leader's, and ask again if they
//! differ.
//!
//! Clients that wait for entries of a stream are its *readers*. They get neither offers nor claims.
//! After each write of their key, the leader tells those that would find something.
//!
//! **Invariant: while clients wait for a key, each of its elements was offered to one of them
//! within the last 100 ms.**
//!
//! **Invariant: the queue has no client of a node that is lost or has restarted.**
//!
//! * `wake`: wakes the clients whose keys have got elements.
//! * `idle`: wakes the readers that wait for pending entries to become idle.
//! * `claims`: the keys whose elements are on their way to a client.

mod claims;
mod idle;
mod wake;

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::vec::Vec;

use crate::command::{self, Awaited, Spec, awaited_keys, awaited_kind};
use crate::context::Context;
use crate::ids::{Boot, EngineId, Index, Key, Keyspace, NodeId, PartitionId};
use crate::message::{Finding, Query, QueryReply, Question, Rank};
use crate::replica::base::Base;
use crate::replica::blocking::claims::{Claims, Names};
use crate::replica::blocking::wake::live_content;
use crate::resp::{Args, ArgsBuffer};
use crate::session::NAME_BYTES;
use crate::store::{LockSet, Type};
use crate::time::{Instant, Span};

/// Time limit for a client to take an element. After that, the leader offers it to the next client.
const TIMEOUT: Span = Span::millis(100);

/// Clients of one key whose other keys a claim covers, at most.
const MAX_COVERED: usize = 64;

/// The memory of a queue with one client. Its trees allocate whole nodes.
const QUEUE_BYTES: usize = 6 * NAME_BYTES;

/// The clients that wait for keys of one partition.
#[derive(Debug, Default)]
pub(crate) struct Blocked {
    waits: BTreeMap<Waiter, Wait>,
    queues: BTreeMap<Vec<u8>, BTreeMap<Keyspace, Queue>>,
    /// Writes to these keys that are not applied yet, by their entries.
    writes: VecDeque<Write>,
    /// The keys whose elements were offered to clients, each with the time limit.
    told: VecDeque<(Instant, Vec<u8>)>,
    /// Those among them whose clients will try by a transaction.
    told_across: Names,
    /// The questions of each engine with clients.
    series: BTreeMap<(NodeId, EngineId), Series>,
    pub(super) claims: Claims,
    /// While the leader takes a write that it has held back: when that has arrived.
    pub(super) held_since: Option<Instant>,
    looks: idle::Looks,
    /// Bytes for the clients of other nodes.
    for_others: usize,
}

/// The questions that an engine has asked in a row.
#[derive(Debug, Default)]
struct Series {
    boot: Boot,
    number: u64,
    received: u64,
    /// The place of the last one received.
    last: u64,
    replied: u64,
}

/// A waiting command, as its engine names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Waiter {
    pub(super) node: NodeId,
    engine: EngineId,
    number: u64,
}

#[derive(Debug)]
struct Wait {
    rank: Rank,
    kind: Type,
    keyspace: Keyspace,
    names: Vec<Vec<u8>>,
    /// The list into which it moves the element.
    target: Option<Vec<u8>>,
    /// The entries for which a reader waits.
    entries: Option<Awaited>,
    /// Whether it has keys in other partitions. Then its write is a transaction.
    is_across: bool,
    /// Its memory here, or 0 for a client of this node, which pays for that itself.
    bytes: usize,
}

/// The clients that wait for one key.
#[derive(Debug, Default)]
struct Queue {
    /// The client that has waited longest comes first.
    waiters: BTreeSet<(Rank, Waiter)>,
    readers: BTreeSet<(Rank, Waiter)>,
    /// Number of clients that were offered an element and have not tried to take it yet.
    told: usize,
    told_until: Instant,
}

impl Queue {
    /// The clients that wait as this one does.
    fn line_of(&mut self, wait: &Wait) -> &mut BTreeSet<(Rank, Waiter)> {
        if wait.entries.is_some() { &mut self.readers } else { &mut self.waiters }
    }
}

#[derive(Debug)]
struct Write {
    index: Index,
    name: Vec<u8>,
    /// Whether the write tries to take an offered element.
    takes: bool,
}

impl Blocked {
    /// Notes a write that will be applied with the entry at `index`.
    #[inline(always)]
    pub(super) fn note(&mut self, index: Index, name: &[u8], takes: bool) {
        if !self.queues.is_empty() && self.queues.contains_key(name) {
            self.writes.push_back(Write { index, name: name.to_vec(), takes });
        }
    }

    /// Notes a write that names no keys. SWAPDB may bring elements to any of them.
    #[cold]
    pub(super) fn note_all(&mut self, index: Index) {
        let names = self.queues.keys().cloned();
        self.writes.extend(names.map(|name| Write { index, name, takes: false }));
    }

    /// Notes that the keys of the consumers at an engine may be gone after the entry at `index`.
    fn note_consumers(&mut self, index: Index, node: NodeId, engine: EngineId) {
        let consumers = self.waits.iter().filter(|(waiter, wait)| {
            matches!(wait.entries, Some(Awaited::Unread { .. }))
                && waiter.node == node
                && waiter.engine == engine
        });
        let names: BTreeSet<_> = consumers.flat_map(|(_, wait)| &wait.names).collect();
        let names = names.into_iter().cloned();
        self.writes.extend(names.map(|name| Write { index, name, takes: false }));
    }

    /// Notes a key that a script of the entry at `index` has written. Only its run shows its keys.
    pub(super) fn note_applied(&mut self, index: Index, name: &[u8]) {
        if self.queues.contains_key(name) {
            self.writes.push_front(Write { index, name: name.to_vec(), takes: false });
        }
    }

    /// A batch of transactions has had these keys. The clients in it may have taken their elements
    /// elsewhere, so those here are offered again after the entry at `index`.
    pub(super) fn end_offers_across(&mut self, keys: LockSet<'_>, index: Index) {
        for name in self.told_across.extract_if(.., |name| keys.covers(name)) {
            let remaining = self.claims.end_across(&name);
            for queue in self.queues.get_mut(&name).into_iter().flat_map(BTreeMap::values_mut) {
                queue.told = queue.told.min(remaining);
            }
            self.writes.push_back(Write { index, name, takes: false });
        }
    }

    /// The batch that was to become the entry `from` becomes several, the last at `to`.
    pub(super) fn move_writes(&mut self, from: Index, to: Index) {
        for write in self.writes.iter_mut().rev().take_while(|write| write.index == from) {
            write.index = to;
        }
        self.claims.move_writes(from, to);
    }

    /// When the first time limit for an offered element ends, or a pending entry may be due.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.told.front().map(|(until, _)| *until).into_iter().chain(self.looks.next()).min()
    }

    fn add(&mut self, waiter: Waiter, wait: Wait) {
        self.remove(waiter);
        for name in &wait.names {
            let queue = self.queues.entry(name.clone()).or_default();
            let queue = queue.entry(wait.keyspace).or_default();
            queue.line_of(&wait).insert((wait.rank, waiter));
        }
        self.for_others += wait.bytes;
        self.waits.insert(waiter, wait);
    }

    fn remove(&mut self, waiter: Waiter) {
        let Some(wait) = self.waits.remove(&waiter) else { return };
        self.for_others -= wait.bytes;
        for name in &wait.names {
            if let Some(queues) = self.queues.get_mut(name) {
                let queue = queues.get_mut(&wait.keyspace);
                queue.map(|queue| queue.line_of(&wait).remove(&(wait.rank, waiter)));
            }
            self.drop_unused(name);
        }
    }

    fn drop_unused(&mut self, name: &[u8]) {
        if let Some(queues) = self.queues.get_mut(name) {
            queues.retain(|_, queue| queue.told + queue.waiters.len() + queue.readers.len() > 0);
            if queues.is_empty() {
                self.queues.remove(name);
            }
        }
    }

    /// The names of the keys that may have new elements now.
    fn changed(&mut self, applied: Index, now: Instant) -> BTreeSet<Vec<u8>> {
        let mut names = BTreeSet::new();
        while let Some(write) = self.writes.pop_front_if(|write| write.index <= applied) {
            if write.takes
                && let Some(queues) = self.queues.get_mut(&write.name)
            {
                for queue in queues.values_mut() {
                    queue.told = queue.told.saturating_sub(1);
                }
            }
            names.insert(write.name);
        }
        while let Some((_, name)) = self.told.pop_front_if(|(until, _)| *until <= now) {
            for queue in self.queues.get_mut(&name).into_iter().flat_map(BTreeMap::values_mut) {
                if queue.told_until <= now {
                    queue.told = 0;
                    self.told_across.remove(&name);
                }
            }
            names.insert(name);
        }
        names
    }

    fn queue(&self, key: Key<'_>) -> Option<&Queue> {
        self.queues.get(key.name)?.get(&key.keyspace)
    }

    /// The clients that wait for a key, in order.
    fn waiting(&self, key: Key<'_>) -> impl Iterator<Item = (Waiter, &Wait)> + use<'_> {
        let waiters = self.queue(key).into_iter().flat_map(|queue| &queue.waiters);
        waiters.map(|(_, waiter)| (*waiter, &self.waits[waiter]))
    }

    /// The client that has waited longest for an element of this kind.
    fn first(&self, key: Key<'_>, kind: Type) -> Option<Waiter> {
        self.waiting(key).find(|(_, wait)| wait.kind == kind).map(|(waiter, _)| waiter)
    }

    /// The keys that these clients may change, and those of the clients that they wake in turn.
    fn reach<'a>(&'a self, waits: impl Iterator<Item = &'a Wait>) -> Names {
        let mut open: Vec<&Wait> = waits.collect();
        let mut names = Names::new();
        let mut targets = BTreeSet::new();
        while let Some(wait) = open.pop() {
            names.extend(wait.names.iter().chain(&wait.target).cloned());
            if let Some(name) = wait.target.as_deref().filter(|name| targets.insert(*name)) {
                let next = self.waiting(Key { keyspace: wait.keyspace, name }).next();
                open.extend(next.map(|(_, wait)| wait));
            }
        }
        names
    }

    /// Takes a client out of the queues, because it gets an offer. If a write that has arrived at
    /// `pushed_at` has brought the element, the client claims that, and waits for its turn.
    fn offer(
        &mut self,
        base: &Base,
        (key, waiter): (Key<'_>, Waiter),
        pushed_at: Option<Instant>,
        context: &mut Context<'_>,
    ) {
        let wait = &self.waits[&waiter];
        if let Some(pushed_at) = pushed_at {
            let has_blocked = wait.rank.term != base.raft.term() || wait.rank.since <= pushed_at;
            let covers = self.reach([wait].into_iter());
            self.claims.add_offer(waiter, (has_blocked, wait.is_across), key.name, covers);
            // The element goes to another client if this one leaves before its turn.
            self.told.push_back((context.now.mono.plus(TIMEOUT), key.name.to_vec()));
        } else {
            self.begin_turn(base.id, (waiter, key.name.to_vec(), wait.is_across), context);
        }
        let queue = self.queues.get_mut(key.name).and_then(|queues| queues.get_mut(&key.keyspace));
        queue.expect("the client waits in it").told += 1;
        self.remove(waiter);
    }

    /// Tells a client of its offer, whose time limit begins now.
    fn begin_turn(
        &mut self,
        partition: PartitionId,
        (waiter, name, is_across): (Waiter, Vec<u8>, bool),
        context: &mut Context<'_>,
    ) {
        let until = context.now.mono.plus(TIMEOUT);
        for queue in self.queues.get_mut(&name).into_iter().flat_map(BTreeMap::values_mut) {
            queue.told_until = until;
        }
        self.told_across.extend(is_across.then(|| name.clone()));
        self.told.push_back((until, name));
        self.tell(partition, waiter, context);
    }

    /// Tells the clients whose turn has come.
    fn begin_turns(&mut self, partition: PartitionId, context: &mut Context<'_>) {
        for turn in self.claims.take_turns(context.now.mono.plus(TIMEOUT)) {
            self.begin_turn(partition, turn, context);
        }
    }

    /// Tells the engine of a client that its command can run.
    fn tell(&mut self, partition: PartitionId, waiter: Waiter, context: &mut Context<'_>) {
        let Waiter { node, engine, number } = waiter;
        let series = self.series.get_mut(&(node, engine));
        let series = series.expect("its question belongs to a series");
        series.replied += 1;
        let place = series.replied;
        let finding = Finding::Elements { series: series.number, place, number };
        let reply = QueryReply { partition, engine, boot: series.boot, finding };
        context.reply_to_query(node, &reply);
    }

    /// Finds the series of a question. A new series replaces all questions of its engine. `None` if
    /// the question comes late, from an earlier series.
    fn series_of(
        &mut self,
        node: NodeId,
        engine: EngineId,
        boot: Boot,
        number: u64,
    ) -> Option<&mut Series> {
        let known = self.series.get(&(node, engine));
        if known.is_none_or(|known| (known.boot, known.number) != (boot, number)) {
            if known.is_some_and(|known| known.boot == boot && known.number > number) {
                return None;
            }
            self.forget(node, Some(engine));
            let series = Series { boot, number, ..Series::default() };
            self.series.insert((node, engine), series);
        }
        self.series.get_mut(&(node, engine))
    }

    /// Forgets the clients of a node, or of one of its engines.
    fn forget(&mut self, node: NodeId, engine: Option<EngineId>) {
        let of = |other: NodeId, its: EngineId| {
            other == node && engine.is_none_or(|engine| its == engine)
        };
        self.series.retain(|(other, its), _| !of(*other, *its));
        let first = Waiter { node, engine: engine.unwrap_or(EngineId(0)), number: 0 };
        let rest = self.waits.range(first..).map(|(waiter, _)| *waiter);
        let lost: Vec<Waiter> = rest.take_while(|waiter| of(waiter.node, waiter.engine)).collect();
        for waiter in lost {
            self.remove(waiter);
        }
    }

    /// A node is lost or has restarted: forgets its clients and their claims.
    pub(super) fn forget_node(&mut self, node: NodeId) {
        self.forget(node, None);
        self.claims.cancel(|waiter| waiter.node == node);
    }

    /// Bytes for the clients of other nodes.
    pub(super) fn bytes_for_others(&self) -> usize {
        self.for_others
    }

    /// Takes the question of an engine whose client waits for an element.
    pub(super) fn await_elements(
        &mut self,
        base: &Base,
        from: NodeId,
        query: &Query<'_>,
        context: &mut Context<'_>,
    ) {
        let Query { engine, boot, question, .. } = *query;
        let Question::Elements { series, place, number, waited, rank, keyspace, args } = question
        else {
            return;
        };
        let Some(series) = self.series_of(from, engine, boot, series) else { return };
        // A question that comes twice must not make up for a lost one.
        if place <= series.last {
            return;
        }
        series.last = place;
        series.received += 1;
        let waiter = Waiter { node: from, engine, number };
        let mut buffer = ArgsBuffer::default();
        let Some((spec, args)) = blocking_command(args, &mut buffer) else {
            self.claims.cancel(|other| other == waiter);
            return self.remove(waiter);
        };
        match self.claims.is_told(waiter) {
            // Its engine has begun a new series, and so ignores the first reply.
            Some(true) => return self.tell(base.id, waiter, context),
            Some(false) => return,
            None => {}
        }
        let mut names: Vec<Vec<u8>> = awaited_keys(spec, &args).map(<[u8]>::to_vec).collect();
        let target = spec.keys_in(&args).nth(names.len()).map(|(at, _)| args.at(at).to_vec());
        let partitioning = context.ring.partitioning_of(base.id);
        let is_own = |name: &Vec<u8>| partitioning.home_of(Key { keyspace, name }) == base.id;
        let is_across = !names.iter().chain(&target).all(is_own);
        names.retain(is_own);
        let entries = Awaited::of(spec, &args);
        let since = Instant(context.now.mono.0.saturating_sub(waited.0));
        let earlier = rank.filter(|rank| honours(base, *rank, since));
        let kind = awaited_kind(spec);
        // The command refuses a key of another type when it begins. A question that is asked again
        // may be the first one that reaches a leader.
        let is_checked = entries.is_none() && earlier.is_none();
        let is_refused = is_checked && has_other_kind(base, keyspace, &names, kind, context);
        // A locked key may have an element from a transaction that is acknowledged already.
        // If others wait for that key, they come first.
        let is_unawaited = |name: &&Vec<u8>| !self.queues.contains_key(*name);
        let may_have_element =
            || waited == Span(0) && names.iter().filter(is_unawaited).any(|it| is_locked(base, it));
        if is_refused || may_have_element() {
            return self.tell(base.id, waiter, context);
        }
        let rank = earlier
            .filter(|it| it.partition == base.id)
            .unwrap_or_else(|| give_rank(base, waiter, query, since, context));
        let copies = 2 * args.bytes_len() + QUEUE_BYTES * names.len();
        let bytes = if from == context.config.node { 0 } else { copies };
        let wait =
            Wait { rank, kind, keyspace, names: names.clone(), target, entries, is_across, bytes };
        context.sessions.headroom.take(bytes);
        self.add(waiter, wait);
        // Entries on their way may bring elements too.
        for name in names {
            self.note(base.last_write(), &name, false);
        }
    }

    /// Counts the questions of a series for the engine that has asked them.
    pub(super) fn received(
        &mut self,
        base: &Base,
        from: NodeId,
        query: &Query<'_>,
        series: u64,
        sent: u64,
    ) -> Finding<'static> {
        // No write names a stream that expires or is evicted.
        self.note_consumers(base.last_write(), from, query.engine);
        let known = self.series_of(from, query.engine, query.boot, series);
        let (received, replied) = known.map_or((0, 0), |known| (known.received, known.replied));
        Finding::Received { series, sent, received, replied }
    }

    /// The locks of those `keys` for whose elements clients wait.
    pub(super) fn awaited_among(&self, keys: LockSet<'_>) -> BTreeSet<u32> {
        let has_waiters = |queue: &Queue| !queue.waiters.is_empty();
        let awaited = self.queues.iter().filter(|(_, queues)| queues.values().any(has_waiters));
        awaited.filter(|(name, _)| keys.covers(name)).map(|(name, _)| LockSet::hash(name)).collect()
    }

    /// The number of clients that wait here for an element.
    pub(crate) fn waiting_clients(&self) -> usize {
        self.waits.len()
    }

    /// Whether any woken client has yet to take its element.
    #[inline]
    pub(crate) fn has_claims(&self) -> bool {
        !self.claims.is_empty()
    }
}

/// The command in a question. `None` if it waits no longer.
fn blocking_command<'a>(
    bytes: &'a [u8],
    buffer: &'a mut ArgsBuffer,
) -> Option<(&'static Spec, Args<'a>)> {
    let args = buffer.decode(bytes).ok()?;
    let spec = command::resolve(&args).ok()?;
    (spec.waits_for_element() || spec.may_wait_for_entries()).then_some((spec, args))
}

/// Whether one of these keys has another type than the command waits for.
fn has_other_kind(
    base: &Base,
    keyspace: Keyspace,
    names: &[Vec<u8>],
    kind: Type,
    context: &Context<'_>,
) -> bool {
    let content = |name| live_content(base, Key { keyspace, name }, context);
    names.iter().any(|name| content(name).is_some_and(|it| it.value_type() != kind))
}

fn is_locked(base: &Base, name: &[u8]) -> bool {
    base.store.locks().is_some_and(|locks| locks.keys.covers(name))
}

/// Whether the rank of a client counts. It does not if its leader was already deposed.
fn honours(base: &Base, rank: Rank, waits_since: Instant) -> bool {
    rank.partition != base.id
        || rank.term == base.raft.term()
        || base.raft.leading().is_some_and(|it| waits_since <= it.elected_at)
}

/// Ranks a client behind those of earlier leaders, and tells its engine.
fn give_rank(
    base: &Base,
    waiter: Waiter,
    query: &Query<'_>,
    since: Instant,
    context: &mut Context<'_>,
) -> Rank {
    let Waiter { node, number, .. } = waiter;
    let rank = Rank { partition: base.id, term: base.raft.term(), since };
    context.reply_to_query(node, &query.reply(Finding::Queued { number, rank }));
    rank
}
