//! Applies committed entries. Nothing else changes keys, and the result depends on the entries
//! alone.
//!
//! * `long_commands`: commands that run on another thread.
//! * `large_replies`: replies to writes that have no room yet.
//! * `scripts`: scripts that take several turns.
//! * `script_caches`: the size of the script caches.
//! * `urgency`: the entries that followers should apply at once.

mod large_replies;
pub(super) mod long_commands;
pub(super) mod script_caches;
pub(super) mod scripts;
mod urgency;

use alloc::vec::Vec;
use core::ops::Range;

use crate::bytes::{BufferPool, Reader};
use crate::command::{self, Applied, BeforeReturn, LongCommand, LongWriteSet, Step};
use crate::config::EngineConfig;
use crate::context::{Context, Origin};
use crate::entry::{self, Entry, Forwarded, Kind, Operation};
use crate::ids::{Index, Term};
use crate::message::Fate;
use crate::outputs::AppliedFlush;
use crate::raft::Log;
use crate::replica::apply::large_replies::{Receivers, Twin, is_on_its_way};
use crate::replica::apply::urgency::Urgency;
use crate::replica::base::Base;
use crate::replica::forwarding::{LARGE_REPLY, Outbox, Verdict};
use crate::replica::read::changes::version_of;
use crate::replica::read::reads::Position;
use crate::replica::write::step_down;
use crate::replica::{Replica, Waiter, verify_batch};
use crate::resp::{ArgsBuffer, Bounded, Proto};
use crate::session::LOST;
use crate::store::{Prefetch, Store, TOGETHER, Version};
use crate::time::Stamp;

/// A place in an entry: the number of an operation, and where it begins.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Place {
    number: u32,
    start: usize,
}

/// The committed entry with which a batch is applied.
#[derive(Clone, Copy, Debug)]
struct Committed {
    index: Index,
    term: Term,
    stamp: Stamp,
}

/// The operation that is applied next.
#[derive(Clone, Copy)]
struct NextOperation<'a> {
    bytes: &'a [u8],
    applying: command::Applying<'a>,
    /// Whether this replica has put it into the log.
    proposed: bool,
}

/// An operation that takes longer than a turn may.
struct LongOperation {
    /// All operations of its batch.
    batch: Vec<u8>,
    /// Its own bytes among those.
    range: Range<usize>,
    /// The protocol of its reply.
    proto: Proto,
}

/// The progress within an entry, or within a batch of several entries.
#[derive(Debug, Default)]
pub(super) struct Applying {
    /// Where to continue in the next entry, if a part of it is applied.
    place: Option<Place>,
    /// Whether it is amid the operations of a batch. `place` is unset meanwhile.
    is_running: bool,
    /// The operations of the entry that is applied now, or of all entries of its batch.
    parts: Vec<u8>,
    /// Within a batch of several entries: the first of them that `parts` lacks. They stay in the
    /// log until the last one is committed, so that their copy is short-lived.
    uncopied: Option<Index>,
    /// The entry before the one that is applied now, or before its first part, and its stamp.
    before: (Index, Stamp),
    /// The usual bytes of the latest operations.
    operation_bytes: usize,
    /// Reused memory for the places of a command's arguments.
    pub(super) arguments: ArgsBuffer,
    pub(super) twin: Twin,
    urgency: Urgency,
}

impl Applying {
    /// A write has run outside of turns. Its batch goes on at `next`.
    pub(super) fn resume(&mut self, batch: Vec<u8>, next: Place) {
        self.parts = batch;
        self.place = Some(next);
    }

    /// The operations of a batch are applied up to a place.
    fn note_sizes(&mut self, Place { number, start }: Place) {
        let mean = start.checked_div(number as usize).unwrap_or(self.operation_bytes);
        self.operation_bytes = (15 * self.operation_bytes + mean) / 16;
    }

    /// The memory of the operations that it has copied out of the log.
    pub(super) fn copied_bytes(&self) -> usize {
        if self.parts.is_empty() { 0 } else { self.parts.capacity() }
    }

    /// The entry before the batch in parts that is not applied yet, if there is one.
    #[inline]
    pub(super) fn open_batch(&self) -> Option<Index> {
        self.uncopied.map(|_| self.before.0)
    }

    /// Forgets the parts of a batch.
    pub(super) fn drop_parts(&mut self) {
        self.parts.clear();
        self.uncopied = None;
    }

    /// Copies the next part of the batch that ends at `last`. Returns its length, if one was left.
    #[cold]
    fn copy_part(&mut self, last: Index, log: &Log, pool: &mut BufferPool) -> Option<usize> {
        let next = self.uncopied.filter(|next| *next < last)?;
        if self.parts.is_empty() {
            self.parts = pool.take((log.position(last) - log.position(next.previous())) as usize);
        }
        let (_, part) = log.entry(next).expect("a log holds the parts of an unsettled batch");
        self.parts.extend_from_slice(&part[entry::HEADER..]);
        self.uncopied = Some(next.next());
        Some(part.len())
    }

    /// An entry begins, behind the one `before`.
    #[inline]
    fn begin(&mut self, kind: Kind, before: (Index, Stamp)) {
        // Without its last part, an earlier batch has no effect: its leader was replaced.
        if self.uncopied.is_none() || !matches!(kind, Kind::Part | Kind::Rest) {
            self.before = before;
            self.uncopied = (kind == Kind::Part).then(|| before.0.next());
        }
    }
}

impl Waiter {
    /// Whether this entry has its command. Another leader may have put another entry at the same
    /// index, so only index and term together name an entry (Raft, section 5.3).
    #[inline(always)]
    fn waits_for(&self, entry: Committed) -> bool {
        self.index == entry.index && self.term == entry.term
    }
}

impl Replica {
    /// Applies committed entries, and answers the commands that waited for them. It stops where a
    /// write runs outside of turns, or where the turn has no time left, and goes on there later.
    pub(super) fn apply(&mut self, outbox: &mut Outbox, context: &mut Context<'_>) {
        let max = context.config.limits.write_steps;
        while self.is_behind() && context.visited.get() <= max {
            let index = self.base.applied.next();
            let (term, bytes) =
                self.base.raft.log.entry(index).expect("what is not applied is held");
            let Entry { kind, stamp, body, .. } = entry::decode(bytes).expect(READABLE);
            if kind == Kind::Rest
                && let Some(copied) =
                    self.applying.copy_part(index, &self.base.raft.log, context.pool)
            {
                context.visited.update(|visited| visited + command::items_for(copied));
                continue;
            }
            let place = self.applying.place.take();
            if place.is_none() {
                self.applying.begin(kind, (self.base.applied, self.base.applied_stamp));
                if kind == Kind::Rest {
                    context.visited.update(|visited| visited + command::items_for(body.len()));
                }
                // A long entry is shared with the log, and needs no copy.
                let is_short_batch =
                    kind == Kind::Batch && self.base.raft.log.shared(index).is_none();
                if kind == Kind::Rest || is_short_batch {
                    self.applying.parts.extend_from_slice(body);
                }
                assert!(stamp >= self.base.applied_stamp, "stamps never go back along a log");
                self.base.applied_stamp = stamp;
                self.drop_waiters(index, term, context);
            }
            // A batch of several entries is read once all of it is here. If that fails, it fails on
            // every replica.
            let is_readable = || place.is_some() || verify_batch(&self.applying.parts).is_ok();
            let ends_parts = kind == Kind::Rest && is_readable();
            if kind == Kind::Batch || ends_parts {
                let shared = self.base.raft.log.shared(index).filter(|_| !ends_parts).cloned();
                let shared = shared.as_deref().map(|it| &it[entry::HEADER..]);
                let committed = Committed { index, term, stamp };
                self.applying.is_running = true;
                self.apply_batch(committed, shared, place.unwrap_or_default(), outbox, context);
                self.applying.is_running = false;
                if self.is_within_entry() {
                    return;
                }
                self.scrub.note_change(index);
            }
            self.end_entry(index, kind, context);
            if place.is_some() {
                // The next entry may take long as well, and snapshots begin only between entries.
                self.continue_snapshot(context);
            }
        }
    }

    /// All of the entry at `index` is applied. The reads that have waited for it look at the store
    /// before the next entry changes that.
    #[inline(always)]
    fn end_entry(&mut self, index: Index, kind: Kind, context: &mut Context<'_>) {
        if kind != Kind::Part {
            self.applying.drop_parts();
            if self.applying.parts.capacity() > PARTS_KEPT {
                context.pool.offer(&mut core::mem::take(&mut self.applying.parts));
            }
        }
        self.base.applied = index;
        self.look_up(Position::after(index), context);
        if kind == Kind::Check {
            self.scrub.note_digest(&self.base, &self.snapshot, index, context);
        }
        if self.base.raft.leads() && self.applying.urgency.judge(kind, &self.base) {
            self.base.raft.hasten_notices(context.now.mono);
        }
    }

    /// The last entry with a complete effect, and its stamp. Parts of a large batch have no effect
    /// before the last part.
    pub(super) fn settled(&self) -> (Index, Stamp) {
        let whole = self.applying.uncopied.is_none() && !self.is_within_entry();
        if whole { (self.base.applied, self.base.applied_stamp) } else { self.applying.before }
    }

    /// The usual bytes of the latest operations.
    pub(crate) fn operation_bytes(&self) -> usize {
        self.applying.operation_bytes
    }

    /// Whether committed entries wait for the next turn.
    pub(crate) fn is_behind(&self) -> bool {
        self.base.applied < self.base.raft.commit()
            && !self.long_commands.holds_store()
            && !self.scripts.holds_store()
            && !self.scrub.has_dropped_keys()
            && !self.base.store.has_index_backlog()
    }

    /// Whether a part of the entry behind the last one applied is applied.
    pub(crate) fn is_within_entry(&self) -> bool {
        self.long_commands.has_write() || self.applying.place.is_some()
    }

    /// Applies the operations of an entry from `place` on, up to one that takes too long for the
    /// rest of this turn. They are in [`Applying::parts`], unless the entry is `shared`. Only the
    /// leader counts the keys that go.
    fn apply_batch(
        &mut self,
        committed: Committed,
        shared: Option<&[u8]>,
        mut place: Place,
        outbox: &mut Outbox,
        context: &mut Context<'_>,
    ) {
        let Committed { index, term, stamp } = committed;
        let mut parts = core::mem::take(&mut self.applying.parts);
        let steps = context.config.limits.write_steps;
        // The stamp is the only time that all replicas agree on, so keys expire by it.
        let now = stamp.wall();
        let leads = u64::from(self.base.raft.leads());
        // A write takes longer if it has to copy pages that it shares with a snapshot.
        let weight = if self.base.store.snapshot_in_progress() { 2 } else { 1 };
        let mut response = core::mem::take(context.scratch);
        let first_place = place;
        let visited_before = context.visited.get();
        while !self.long_commands.has_write() {
            let body = shared.unwrap_or(&parts);
            let position = Position { index, place: place.number };
            self.backlog.reach(position, context);
            prefetch(place.number, &body[place.start..], &self.base.store);
            if !self.look_up_beside(&mut response, position, context) {
                self.applying.place = Some(place);
                break;
            }
            let mut reader = Reader::new(&body[place.start..]);
            let operation = entry::take_operation(&mut reader).expect(READABLE);
            let Some(Operation { forwarded, bytes }) = operation else { break };
            let next = Place { number: place.number + 1, start: body.len() - reader.len() };
            let known = self.waiters.pop_front_if(|waiter| waiter.waits_for(committed));
            let waiter = known.unwrap_or(Waiter { index, term, ..NOBODY });
            // A node may send a write again, so the log may hold it twice.
            if let Some(forwarded) = forwarded
                && let verdict = self.replies.judge(forwarded.node, forwarded.sequence)
                && verdict != Verdict::Fresh
            {
                self.reply_to_unapplied(verdict, waiter, forwarded, outbox, context);
                place = next;
                continue;
            }
            self.reply_to_earlier_reads(&waiter, forwarded, outbox, context);
            let mut reply = reply_for(&waiter, forwarded, &mut response, context.config);
            let version = version_of(index, place.number);
            let before = context.visited.get();
            let applying = command::Applying { now, version, steps, visited: context.visited };
            let receivers = Receivers { waiter: &waiter, forwarded: &forwarded };
            let operation = NextOperation { bytes, applying, proposed: known.is_some() };
            match self.apply_operation(operation, &mut reply, receivers, outbox, context) {
                Applied::Whole(expired) => {
                    self.count_items(before, weight, context);
                    if reply.is_spent() {
                        self.count_reply(reply.max(), context);
                    }
                    context.counts.expired += u64::from(expired) * leads;
                    self.authors.name_author(&self.base, waiter.origin, version, context);
                    self.reply_to_write(receivers, &mut response, version, outbox, context);
                }
                Applied::Evicted(keys) => context.counts.evicted += u64::from(keys) * leads,
                Applied::Later | Applied::Script => {
                    known.inspect(|waiter| self.waiters.push_front(*waiter));
                    self.applying.place = Some(place);
                    break;
                }
                Applied::Long => {
                    let range = next.start - bytes.len()..next.start;
                    let proto = reply.proto();
                    let batch = shared.map_or_else(|| core::mem::take(&mut parts), <[u8]>::to_vec);
                    let operation = LongOperation { batch, range, proto };
                    self.apply_apart(operation, applying, receivers, next, context);
                }
            }
            place = next;
        }
        *context.scratch = response;
        self.applying.parts = parts;
        self.end_batch(first_place, place, visited_before, context);
    }

    /// Lets another thread apply the operation in a range of a batch.
    #[cold]
    fn apply_apart(
        &mut self,
        operation: LongOperation,
        applying: command::Applying<'_>,
        receivers: Receivers<'_>,
        next: Place,
        context: &mut Context<'_>,
    ) {
        let LongOperation { batch, range, proto } = operation;
        if Step::take(&batch[range.clone()]).is_ok() {
            let write_set = LongWriteSet::new(batch, range, applying, &self.base.store);
            self.finish_apart(write_set.into(), *receivers.waiter, next, context);
        } else {
            let command = LongCommand::write(batch, range, proto, applying, &self.base.store);
            self.write_apart(command, applying.version, receivers, next, context);
        }
    }

    /// A write is applied next. Answers the earlier reads of its client that are still open. If
    /// their leader is lost, no other one can repeat them afterwards.
    #[inline(always)]
    fn reply_to_earlier_reads(
        &mut self,
        waiter: &Waiter,
        forwarded: Option<Forwarded>,
        outbox: &mut Outbox,
        context: &mut Context<'_>,
    ) {
        match forwarded {
            Some(write) if outbox.commands().len() > 1 => {
                let is_in_doubt = waiter.term < self.base.raft.term();
                outbox.reply_to_reads_before(write, is_in_doubt, self, context);
            }
            None if !self.recalled.is_empty() => step_down::committed(self, waiter.origin, context),
            Some(_) | None => {}
        }
    }

    /// The last entry that has had any effect, also for a read between two operations.
    pub(super) fn last_begun(&self) -> Index {
        let is_within = self.applying.is_running || self.is_within_entry();
        if is_within { self.base.applied.next() } else { self.base.applied }
    }

    /// The position that the store has reached. A write outside of turns counts as a whole entry.
    pub(super) fn position(&self) -> Position {
        match self.applying.place {
            Some(place) => Position { index: self.base.applied.next(), place: place.number },
            None if self.is_within_entry() => Position::after(self.base.applied.next()),
            None => Position::after(self.base.applied),
        }
    }

    /// An operation has visited the items since `before`. The turn counts each `weight` times.
    #[inline(always)]
    fn count_items(&mut self, before: usize, weight: usize, context: &Context<'_>) {
        let items = context.visited.get() - before;
        self.backlog.note_visited(items);
        context.visited.set(before + items * weight);
    }

    /// The operations between two places are applied. The turn had visited `visited_before` items
    /// before them.
    #[inline]
    fn end_batch(&mut self, from: Place, to: Place, visited_before: usize, context: &Context<'_>) {
        self.applying.note_sizes(to);
        self.applying.twin = Twin::default();
        let bytes = to.start - from.start;
        let items = context.visited.get() - visited_before;
        self.snapshot.replay_items += items.saturating_sub(bytes / ITEM_BYTES) as u64;
    }

    /// A write that takes more than a turn has visited items.
    #[inline]
    pub(super) fn note_work(&mut self, items: usize) {
        self.snapshot.replay_items += items as u64;
        self.backlog.note_visited(items);
    }

    /// Applies one operation, if the turn has time left.
    #[inline(always)]
    fn apply_operation(
        &mut self,
        operation: NextOperation<'_>,
        reply: &mut Bounded<'_>,
        receivers: Receivers<'_>,
        outbox: &mut Outbox,
        context: &mut Context<'_>,
    ) -> Applied {
        let NextOperation { bytes: op, applying, .. } = operation;
        // Some operations cannot tell their work beforehand, and none the size of its reply.
        if applying.visited.get() > applying.steps {
            return Applied::Later;
        }
        let limits = &context.config.limits;
        // A write that is long by its own bytes would allocate too much in one turn.
        let may_take_more = || {
            applying.steps < limits.lone_write_steps()
                && command::items_for(op.len()) <= limits.write_steps
        };
        let Applying { arguments, twin, .. } = &mut self.applying;
        let before_return: BeforeReturn<'_> = &mut |write, store| {
            twin.prepare(operation, write, store, receivers, outbox, context);
        };
        let state = (&mut self.base.store, arguments);
        match command::apply_within(op, applying, state, reply, before_return).expect(READABLE) {
            Applied::Script => {
                let origin = receivers.origin(outbox, context);
                self.apply_script(operation, reply, origin, context)
            }
            // A second attempt needs a reply whose bound is not used up.
            Applied::Long if may_take_more() && !reply.is_spent() => {
                self.apply_alone(operation, reply, receivers, outbox, context)
            }
            applied => applied,
        }
    }

    /// Gives a write a longer turn for itself. That is cheaper than another thread.
    #[inline(never)]
    fn apply_alone(
        &mut self,
        mut operation: NextOperation<'_>,
        reply: &mut Bounded<'_>,
        receivers: Receivers<'_>,
        outbox: &mut Outbox,
        context: &mut Context<'_>,
    ) -> Applied {
        operation.applying.steps = context.config.limits.lone_write_steps();
        self.apply_operation(operation, reply, receivers, outbox, context)
    }

    /// Lets reads look at the store between two operations. They use the same memory for their
    /// replies. Returns false if one borrows the keys or awaits an index, so that the `rest` of
    /// the entry has to wait.
    #[inline]
    fn look_up_beside(
        &mut self,
        reply: &mut Vec<u8>,
        position: Position,
        context: &mut Context<'_>,
    ) -> bool {
        if !self.reads.is_empty() {
            core::mem::swap(context.scratch, reply);
            self.look_up(position, context);
            core::mem::swap(context.scratch, reply);
        }
        !self.long_commands.holds_store() && !self.base.store.has_index_backlog()
    }

    /// Answers a write that was applied. Other nodes may send it again, so its reply is kept.
    #[inline(always)]
    fn reply_to_write(
        &mut self,
        receivers: Receivers<'_>,
        reply: &mut Vec<u8>,
        version: Version,
        outbox: &mut Outbox,
        context: &mut Context<'_>,
    ) {
        if reply.len() > LARGE_REPLY {
            let twin = self.applying.twin.take(version);
            return self.reply_to_large_write(receivers, reply, (version, twin), outbox, context);
        }
        let waiter = *receivers.waiter;
        let forwarded = *receivers.forwarded;
        if let Some(Forwarded { node, sequence, .. }) = forwarded {
            self.replies.record(node, sequence, reply, version);
            context.sessions.headroom.take(reply.len());
        } else if matches!(waiter.origin, Origin::None) {
            return;
        }
        tell_reply(&self.base, waiter, forwarded, reply, outbox, context);
    }

    /// Answers a forwarded write that is not applied, or was applied before.
    fn reply_to_unapplied(
        &mut self,
        verdict: Verdict,
        waiter: Waiter,
        forwarded: Forwarded,
        outbox: &mut Outbox,
        context: &mut Context<'_>,
    ) {
        let Forwarded { node, sequence, .. } = forwarded;
        match verdict {
            Verdict::Fresh => unreachable!("it is applied"),
            Verdict::Repeated => {
                let Some(reply) = self.replies.reply(node, sequence) else { return };
                if reply == LOST && is_on_its_way(self.base.id, waiter.origin, context) {
                    context.not_taken(self.base.id, waiter.origin, Fate::Running, Term(0), None);
                } else {
                    tell_reply(&self.base, waiter, Some(forwarded), &reply, outbox, context);
                }
            }
            Verdict::Refused => {
                context.not_taken(
                    self.base.id,
                    waiter.origin,
                    Fate::Overwritten,
                    waiter.term,
                    None,
                );
            }
            Verdict::Outlived(later) => context.outlived(self.base.id, node, waiter.origin, later),
        }
    }

    /// The entry of `term` at `index` is committed. Waiters for earlier indexes or terms learn that
    /// their entries were overwritten, since terms never fall along a log. The remaining waiters
    /// are in the order of the log.
    pub(super) fn drop_waiters(&mut self, index: Index, term: Term, context: &mut Context<'_>) {
        let dead = |waiter: &mut Waiter| waiter.index < index || waiter.term < term;
        while let Some(waiter) = self.waiters.pop_front_if(dead) {
            step_down::overwritten(self, waiter.origin, context);
        }
    }

    /// A snapshot has replaced entries up to `index`, so the outcomes of their commands are lost.
    /// Other nodes will ask again; clients get `UNKNOWN`.
    pub(super) fn lose_waiters(&mut self, index: Index, context: &mut Context<'_>) {
        let running = self.long_commands.abandon_write();
        self.applying.place = None;
        self.scripts.forget_store();
        if let Some(waiter) = running {
            context.lose(self.base.id, waiter.origin);
        }
        while let Some(waiter) = self.waiters.pop_front_if(|waiter| waiter.index <= index) {
            step_down::forget(self, waiter.origin, context);
            context.lose(self.base.id, waiter.origin);
        }
    }
}

/// Where the reply to a write goes: into `reply`, unless nobody will ever ask for it.
#[inline]
fn reply_for<'a>(
    waiter: &Waiter,
    forwarded: Option<Forwarded>,
    reply: &'a mut Vec<u8>,
    config: &EngineConfig,
) -> Bounded<'a> {
    reply.clear();
    match forwarded {
        Some(forwarded) => Bounded::new(reply, forwarded.proto, config.limits.result_bytes),
        None if matches!(waiter.origin, Origin::None) => Bounded::nowhere(),
        None => Bounded::new(reply, waiter.proto, config.limits.result_bytes),
    }
}

/// At every few operations of a batch, begins to load the keys of the next ones.
#[inline(always)]
pub(super) fn prefetch(number: u32, operations: &[u8], store: &Store) {
    if (number as usize).is_multiple_of(TOGETHER) {
        prefetch_keys(operations, store);
    }
}

#[inline(never)]
fn prefetch_keys(operations: &[u8], store: &Store) {
    let mut reader = Reader::new(operations);
    Prefetch::records(|| {
        let operation = entry::take_operation(&mut reader).ok()??;
        store.prefetch(command::first_key(operation.bytes)?)
    });
}

/// Stands for a write that nobody here waits for.
const NOBODY: Waiter = Waiter {
    index: Index(0),
    term: Term(0),
    origin: Origin::None,
    proto: Proto::Resp2,
    local: false,
};

/// A write that visits only its own arguments has at least this many bytes for each item.
const ITEM_BYTES: usize = 8;
/// Bytes that the buffer for operations may keep.
const PARTS_KEPT: usize = 64 << 10;

const READABLE: &str = "entries are read before they enter the log";

/// Tells the driver of a flush that this turn or the recovery has applied.
#[inline]
pub(super) fn report_flush(base: &mut Base, context: &mut Context<'_>) {
    let Some(logged) = base.store.take_flush() else { return };
    let at = context.now.wall.shifted(logged.ahead_of(base.clock(context)).min(0));
    let flush = AppliedFlush { at, segment: context.wal.newest_segment() };
    context.out.flush = Some(flush.covering(context.out.flush));
}

/// Sends the reply to the node that forwarded the write, which may be this one.
#[inline(always)]
fn tell_reply(
    base: &Base,
    waiter: Waiter,
    forwarded: Option<Forwarded>,
    reply: &[u8],
    outbox: &mut Outbox,
    context: &mut Context<'_>,
) {
    if waiter.origin != Origin::None && !context.withholds(waiter.origin, reply.len()) {
        context.reply_bytes_to(base.id, waiter.origin, reply);
    }
    if let Some(own) = forwarded.filter(|it| it.is_of(context.config.node, context.boot))
        && !base.is_corrupt()
        && let Some(origin) = outbox.finish_write(own.sequence.number, reply.len(), context)
    {
        context.reply_bytes_to(base.id, origin, reply);
    }
}
