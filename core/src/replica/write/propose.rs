//! Proposes writes. All writes of a partition in one turn become one entry. A large batch becomes
//! several entries, some in each turn, so that work of other partitions passes between them.
//! Meanwhile the partition takes no more writes.

mod shared;

use alloc::vec::Vec;
use core::hint::cold_path;

use crate::command::{self, Spec, WATCH};
use crate::config::{EngineConfig, Size};
use crate::context::portion::Portion;
use crate::context::{Context, Origin, Request};
use crate::entry::{self, Forwarded, Kind};
use crate::event::{Event, MoveStep};
use crate::ids::{Index, Keyspace, PartitionId};
use crate::message::Manner;
use crate::quorum::Config;
use crate::raft::Raft;
use crate::replica::apply::script_caches::Retention;
use crate::replica::base::Base;
use crate::replica::memory::expiry::MAX_OPERATIONS;
use crate::replica::read::reads::Position;
use crate::replica::ring::reshard::is_surely_unsealed;
use crate::replica::write::backlog::Backlog;
use crate::replica::write::step_down;
use crate::replica::{Replica, Waiter};
use crate::resp::{Args, Proto};
use crate::rope::Rope;
use crate::time::Stamp;

/// Operations in one entry, at most. A version has 16 bits for their place.
const MAX: Size = Size::new(60_000, 3);
const _: () = assert!(MAX.usual() + 2 * MAX_OPERATIONS < 1 << 16, "expiry joins a full batch");

/// The most bytes that a usual operation has beside its arguments.
const BESIDE_ARGUMENTS: usize = 48;

/// Memory for entries that is kept from turn to turn.
const KEPT: usize = 1 << 20;

/// If a batch has more bytes, its first part waits for the next turn: this turn has copied enough.
const ENOUGH: Size = Size::new(512 << 10, 256);

/// Accepted writes that are not proposed yet.
#[derive(Debug, Default)]
pub(crate) struct Batch {
    entry: Vec<u8>,
    /// The operations behind `entry` that are not copied yet: see [`shared`].
    shared: Rope,
    /// One for each operation, in their order.
    waiters: Vec<BatchWaiter>,
    /// The progress, if it is proposed in parts.
    cut: Option<Cut>,
    /// A read waits until all of the batch is applied, so no later write may join it.
    pub(in crate::replica) awaited: bool,
    /// See [`entry::demand_sync`].
    pub(in crate::replica) synced: bool,
}

/// The receiver of the reply to an operation. It becomes a [`Waiter`] once the batch has an index.
#[derive(Clone, Copy, Debug)]
struct BatchWaiter {
    origin: Origin,
    proto: Proto,
    /// See [`Manner::Local`].
    local: bool,
}

/// How far a large batch has been proposed.
#[derive(Clone, Copy, Debug)]
struct Cut {
    /// Bytes of the entry that are in the log.
    proposed: usize,
    /// The index of the last part. The batch is applied with it.
    index: Index,
}

impl Batch {
    pub(crate) fn is_empty(&self) -> bool {
        self.waiters.is_empty()
    }

    /// The number of operations.
    pub(crate) fn len(&self) -> usize {
        self.waiters.len()
    }

    pub(crate) fn bytes(&self) -> usize {
        self.entry.len() + self.shared.len()
    }

    /// Its operations, back to back.
    pub(in crate::replica) fn operations(&self) -> &[u8] {
        self.entry.get(entry::HEADER..).unwrap_or_default()
    }

    /// The receivers of their replies.
    pub(in crate::replica) fn origins(&self) -> impl DoubleEndedIterator<Item = (Origin, Proto)> {
        self.waiters.iter().map(|waiter| (waiter.origin, waiter.proto))
    }

    /// None of its writes is answered early, whatever its ack level is.
    pub(super) fn reply_after_commit(&mut self) {
        self.waiters.iter_mut().for_each(|waiter| waiter.local = false);
    }

    /// Whether one more operation fits into it.
    pub(in crate::replica) fn has_place(&self) -> bool {
        self.waiters.len() < MAX.usual() && !self.awaited && !self.is_cut()
    }

    /// Adds an operation, and the receiver of its reply.
    pub(in crate::replica) fn push(
        &mut self,
        (origin, proto): (Origin, Proto),
        forwarded: Option<Forwarded>,
        encode: impl FnOnce(&mut Vec<u8>),
    ) {
        if self.waiters.is_empty() {
            entry::begin(&mut self.entry, Kind::Batch, Stamp(0));
        }
        let start = entry::begin_operation(&mut self.entry, forwarded);
        encode(&mut self.entry);
        entry::finish_operation(&mut self.entry, start);
        self.waiters.push(BatchWaiter { origin, proto, local: false });
    }

    /// Empties it, and frees memory that only a large batch needs.
    fn clear(&mut self, portion: &Portion) {
        self.entry.clear();
        self.entry.shrink_to(KEPT.min(portion.spare_buffer));
        self.cut = None;
        self.awaited = false;
        self.synced = false;
    }

    /// Whether parts of it are in the log. Then no more writes can join it.
    pub(crate) fn is_cut(&self) -> bool {
        self.cut.is_some()
    }
}

impl Base {
    /// The index of the entry after which this turn's batch is applied.
    pub(in crate::replica) fn batch_index(&self) -> Index {
        self.batch.cut.map_or(self.raft.log.last().next(), |cut| cut.index)
    }

    /// Adds an operation to this turn's batch that no client waits for.
    pub(in crate::replica) fn push_operation(&mut self, encode: impl FnOnce(&mut Vec<u8>)) {
        self.batch.push((Origin::None, Proto::Resp2), None, encode);
    }

    /// Whether the batch becomes an entry now, because a write would make it too long for one.
    /// Parts cost several copies.
    #[inline]
    fn fills_entry(&self, args: &Args<'_>, config: &EngineConfig) -> bool {
        let bytes = self.batch.bytes();
        let max = config.limits.entry_bytes;
        (max / 2..=max).contains(&bytes)
            && bytes + args.encoded_len() + BESIDE_ARGUMENTS > max
            && self.may_propose_part(config)
    }

    /// Appends an entry that repairs a follower with a lost disk, if no other entry does.
    pub(in crate::replica) fn mark_damage(&mut self, context: &mut Context<'_>) {
        let stays = self.raft.leading().is_some_and(|leading| !leading.transferring());
        // The next part of a large batch has the same effect. A leader with wrong keys also appends
        // the entry: without the follower it may never be replaced.
        if self.raft.owes_entry() && stays && !self.batch.is_cut() {
            self.propose_plain(Kind::Open, context);
        }
    }

    /// Proposes an entry without operations.
    pub(in crate::replica) fn propose_plain(
        &mut self,
        kind: Kind,
        context: &mut Context<'_>,
    ) -> Index {
        self.propose_entry(kind, |_| (), context)
    }

    /// Proposes the next configuration of a move.
    pub(in crate::replica) fn propose_config(
        &mut self,
        config: &Config,
        context: &mut Context<'_>,
    ) {
        let step = match (self.raft.config().is_joint(), config.is_joint()) {
            (_, true) => MoveStep::Joint,
            (true, false) => MoveStep::Final,
            (false, false) => MoveStep::Learners,
        };
        context.out.events.push(Event::Reconfigured { partition: self.id, step });
        self.propose_entry(Kind::Config, |entry| config.put(entry), context);
    }

    pub(in crate::replica) fn propose_entry(
        &mut self,
        kind: Kind,
        put_body: impl FnOnce(&mut Vec<u8>),
        context: &mut Context<'_>,
    ) -> Index {
        assert!(!self.batch.is_cut(), "nothing comes between the parts of a batch");
        let stamp = self.next_stamp(context);
        let mut entry = core::mem::take(context.scratch);
        entry::begin(&mut entry, kind, stamp);
        put_body(&mut entry);
        let index = self.raft.propose(&entry, &mut context.raft());
        *context.scratch = entry;
        index
    }

    /// The stamp of the next entry. It is later than all stamps before it in the log.
    fn next_stamp(&mut self, context: &Context<'_>) -> Stamp {
        self.log_clock.stamp(self.log_time(context), context.now.mono)
    }

    /// Whether the next part of a batch may be proposed at once.
    pub(in crate::replica) fn has_part_due(&self, config: &EngineConfig) -> bool {
        self.batch.is_cut() && self.may_propose_part(config)
    }

    /// The next part waits until earlier ones are committed, so that disks and links have time for
    /// others. If a damaged replica waits for an entry, commits may depend on it, so the part does
    /// not wait.
    fn may_propose_part(&self, config: &EngineConfig) -> bool {
        let open = self.raft.log.bytes_after(self.raft.commit());
        open as usize <= config.limits.in_flight_bytes || self.raft.owes_entry()
    }
}

impl Replica {
    /// Takes a write into this turn's batch.
    pub(crate) fn accept_write(&mut self, request: &Request<'_>, context: &mut Context<'_>) {
        assert!(self.base.raft.leads(), "only a leader takes writes");
        self.commands += 1;
        assert!(!self.base.batch.is_cut(), "no write joins a batch that is being proposed");
        debug_assert!(!self.holds.is_active(), "no write passes the hold of a backup");
        if self.base.id == PartitionId::RING && self.submissions.takes(request, context) {
            return;
        }
        let Request { origin, spec, proto, ref args, .. } = *request;
        let is_full = self.base.batch.len() >= MAX.within(&context.config.limits);
        if is_full || self.base.batch.awaited || self.base.fills_entry(args, context.config) {
            self.propose_whole(context);
        }
        // The node that forwarded a write has checked it.
        if request.forwarded.is_none()
            && let Err(refusal) = command::check(spec, args)
        {
            context.reply_to(self.base.id, origin, proto, |reply| refusal.put(reply));
            return;
        }
        if Retention::concerns(spec) {
            // Ids of entries and the Unix times of scripts go by the offset in the log.
            self.note_skew(context);
            self.memory.update_retention(&mut self.base, &self.participant, context);
            self.update_audience(request, context);
        }
        self.put_write(request, context);
        self.note_write(request, context);
        let local = request.manner == Manner::Local && self.may_reply_early(request);
        self.base.batch.waiters.push(BatchWaiter { origin, proto, local });
    }

    /// Encodes a write into the batch. All that depends on this leader is decided here, so that
    /// every replica applies the same: the Unix times in the write, and its quota.
    #[inline(always)]
    fn put_write(&mut self, request: &Request<'_>, context: &mut Context<'_>) {
        let Request { spec, keyspace, args, .. } = request;
        let is_dated = command::may_name_moment(spec, args);
        let translated =
            if is_dated { self.noting.translate(&self.base, request, context) } else { None };
        let quota = if spec.builds() {
            self.memory.grant_quota(&self.base, &self.participant, context)
        } else {
            None
        };
        let entry = &mut self.base.batch.entry;
        if self.base.batch.waiters.is_empty() {
            entry::begin(entry, Kind::Batch, Stamp(0));
        }
        let start = entry::begin_operation(entry, request.forwarded);
        if let Some(quota) = quota {
            command::encode_quota(quota, entry);
        }
        match translated {
            None => encode_write(spec, *keyspace, args, entry, context),
            Some(operation) => {
                entry.extend_from_slice(&operation);
                self.recalled.keep_original(request, context);
            }
        }
        entry::finish_operation(entry, start);
    }

    /// Tells the other parts of a write that has joined the batch.
    #[inline(always)]
    fn note_write(&mut self, request: &Request<'_>, context: &mut Context<'_>) {
        let Request { spec, args, .. } = request;
        self.note_touched(spec, args);
        if spec.rereads {
            let position =
                Position { index: self.base.batch_index(), place: self.base.batch.len() as u32 };
            self.backlog.add(request, position, &self.base.store, context);
        }
        if self.eviction.tracks_accesses() {
            self.eviction.note_accesses(&self.base, request, context);
        }
        self.blocked.wake_clients(&self.base, request, context);
        if spec.id == command::RING_IMPORT {
            self.base.expect_import(args, context);
        }
    }

    /// Whether a write of the ack level `local` may get its OK before it is applied. No lock, seal
    /// or closed keyspace may refuse it afterwards.
    #[inline(always)]
    fn may_reply_early(&self, request: &Request<'_>) -> bool {
        let Request { spec, keyspace, args, .. } = request;
        !self.participant.bars(request)
            && is_surely_unsealed(&self.base, &self.touched)
            && !command::meets_closed(spec, *keyspace, args, &self.base.store)
    }

    /// Remembers that the next entry may change the keys of a write.
    fn note_touched(&mut self, spec: &Spec, args: &Args<'_>) {
        let index = self.base.raft.log.last().next();
        let takes = spec.waits_for_element();
        if spec.is_plain {
            self.touched.note(args.at(1), index);
            return self.blocked.note(index, args.at(1), takes);
        }
        self.note_consulted(spec, args, index);
        command::written(spec, args, |name| {
            let Some(name) = name else {
                self.touched.note_all(index);
                // The run of a script names its keys.
                if !spec.runs_script() {
                    self.blocked.note_all(index);
                }
                return;
            };
            self.touched.note(name, index);
            self.blocked.note(index, name, takes);
        });
    }

    /// Lets reads wait for a write that only reads their keys, if those may have deadlines. A large
    /// batch is stamped in a later turn, so a read that passed it could find a key alive that the
    /// write has seen ended.
    fn note_consulted(&mut self, spec: &Spec, args: &Args<'_>, index: Index) {
        let inherited =
            self.base.raft.leading().map_or(self.base.applied, |leading| leading.inherited);
        let any_may_end = self.base.store.may_expire()
            || self.touched.last_write_of_all().max(inherited) > self.base.applied;
        command::consulted(spec, args, &mut |name| match name {
            None => self.touched.note_all(index),
            Some(name) if any_may_end || self.touched.last_write(name) > self.base.applied => {
                self.touched.note(name, index);
            }
            Some(_) => {}
        });
    }

    /// Proposes an operation that may refuse later commands, in an entry that is always synced.
    /// Reads wait for it, and no write is answered early until it is applied.
    pub(in crate::replica) fn propose_barrier(
        &mut self,
        encode: impl FnOnce(&mut Vec<u8>),
        context: &mut Context<'_>,
    ) {
        self.propose_whole(context);
        self.base.push_operation(encode);
        self.touched.note_all(self.base.batch_index());
        self.base.batch.synced = true;
        self.propose_whole(context);
    }

    /// Before the first WATCH or dated read, lets the log begin to trace removals. So other
    /// partitions pay nothing for that. The entry is synced: a watch may outlive a power cut.
    #[inline]
    pub(in crate::replica) fn prepare_tracing(
        &mut self,
        read: &Request<'_>,
        context: &mut Context<'_>,
    ) {
        let is_dated = read.manner == Manner::Dated && !read.spec.keys.is_empty();
        if read.spec.id != WATCH && !is_dated || self.base.store.traces_removals() {
            return;
        }
        cold_path();
        // Until it is applied, further watches repeat it. A date is right without it.
        let is_needed = !is_dated || self.touched.last_write_of_all() <= self.base.applied;
        if self.base.accepts() && is_needed {
            self.propose_barrier(command::encode_trace_removals, context);
        }
    }

    /// Proposes the first entry of a term, before any command of the term. Only an entry of its own
    /// term lets a leader commit those that it has inherited (Raft, sections 5.4.2 and 8).
    #[inline]
    pub(crate) fn open_term(&mut self, context: &mut Context<'_>) {
        if self.base.raft.leading().is_some_and(|leading| leading.opening) {
            self.propose_first(context);
        }
    }

    #[cold]
    fn propose_first(&mut self, context: &mut Context<'_>) {
        assert!(self.base.batch.is_empty(), "nothing is taken before the term is opened");
        self.backlog = Backlog::default();
        self.participant.inherit(&self.base, context.now.mono);
        self.sparing.begin_term(&mut self.base, &self.feeds, &self.queries, context);
        self.base.find_last_seal();
        if self.base.raft.term().is_unclean() {
            self.base.report_loss(self.loss, context);
        }
        // A log begins with its voters. From then on the log decides what a majority is, not
        // the settings. It also holds the length of leases.
        let is_new_log = self.base.raft.log.last() == Index(0);
        let lease = Raft::with_drift(self.lease.wanted_length(&self.base, context), context.config);
        let is_lease_logged = self.base.raft.config().lease == lease;
        let members = self.base.raft.members_after_loss();
        if is_new_log || !is_lease_logged || members.is_some() {
            let config = Config { lease, ..members.unwrap_or(self.base.raft.config()).clone() };
            self.base.propose_entry(Kind::Config, |entry| config.put(entry), context);
        } else {
            self.base.propose_plain(Kind::Open, context);
        }
        self.note_lost_time(context);
    }

    /// Proposes the batch, or its next part. If leadership was lost, passes its writes on.
    pub(crate) fn propose_batch(&mut self, context: &mut Context<'_>) {
        if self.base.batch.is_empty() {
            return;
        }
        let max = context.config.limits.entry_bytes;
        let needs_parts = self.base.batch.bytes() > max;
        if needs_parts && self.base.raft.leads() {
            let waits = !self.base.batch.is_cut()
                && self.base.batch.entry.len() > ENOUGH.within(&context.config.limits);
            self.cut_batch(max);
            if !waits && self.base.may_propose_part(context.config) {
                self.propose_part(max, context);
            }
            return;
        }
        self.propose_rest(context);
    }

    /// Proposes the whole batch now, however large it is.
    pub(in crate::replica) fn propose_whole(&mut self, context: &mut Context<'_>) {
        self.propose_batch(context);
        while self.base.batch.is_cut() {
            self.propose_part(context.config.limits.entry_bytes, context);
        }
    }

    /// Begins to propose the batch in parts of at most `max` bytes. The last part has a later
    /// index than the whole batch, so the reads for that index move.
    fn cut_batch(&mut self, max: usize) {
        if self.base.batch.is_cut() {
            return;
        }
        let first = self.base.raft.log.last().next();
        let body = self.base.batch.bytes() - entry::HEADER;
        let parts = body.div_ceil(max) as u64 - 1;
        let index = Index(first.0 + parts);
        self.base.batch.cut = Some(Cut { proposed: entry::HEADER, index });
        if self.expiry.index == first {
            self.expiry.index = index;
        }
        self.touched.move_writes(first, index);
        self.reads.move_reads(first, index);
        self.channels.move_commands(first, index);
        self.blocked.move_writes(first, index);
        self.backlog.move_writes(first, index);
    }

    /// Proposes the next `max` bytes of a batch that is cut.
    fn propose_part(&mut self, max: usize, context: &mut Context<'_>) {
        self.base.batch.copy_shared(max);
        let length = self.base.batch.bytes();
        let cut = self.base.batch.cut.as_mut().expect("the batch was cut");
        let from = cut.proposed;
        let left = length - from;
        cut.proposed += left.min(max);
        if left <= max {
            assert_eq!(
                self.base.raft.log.last().next(),
                cut.index,
                "the rest comes where it was said"
            );
            // The header stands directly before the rest.
            self.base.batch.entry.drain(entry::HEADER..from);
            entry::rename(&mut self.base.batch.entry, Kind::Rest);
            return self.propose_rest(context);
        }
        let stamp = self.base.next_stamp(context);
        let mut part = core::mem::take(context.scratch);
        entry::begin(&mut part, Kind::Part, stamp);
        part.extend_from_slice(&self.base.batch.entry[from..from + max]);
        self.base.raft.propose(&part, &mut context.raft());
        *context.scratch = part;
    }

    /// Answers the writes of level `local` that are on the disk here.
    pub(in crate::replica) fn reply_to_local_writes(&mut self, context: &mut Context<'_>) {
        if !core::mem::take(&mut self.has_local_writes) {
            return;
        }
        cold_path();
        let term = self.base.raft.leading_term();
        for waiter in self.waiters.iter_mut().filter(|it| it.local && Some(it.term) == term) {
            if waiter.index > self.base.raft.durable() {
                self.has_local_writes = true;
                return;
            }
            // An earlier read of its client may have to be repeated, and must not see the write
            // then. The client gets its replies in order, so waiting delays nothing.
            if self.reads.has_unfinished(waiter.origin) {
                self.has_local_writes = true;
                continue;
            }
            let origin = core::mem::replace(&mut waiter.origin, Origin::None);
            context.reply_early(self.base.id, origin, (waiter.term, waiter.index));
        }
    }

    /// Proposes the rest of the batch as one entry.
    fn propose_rest(&mut self, context: &mut Context<'_>) {
        self.base.batch.copy_shared(usize::MAX);
        if !self.base.raft.leads() {
            step_down::copy_writes(self, context);
            for BatchWaiter { origin, .. } in core::mem::take(&mut self.base.batch.waiters) {
                step_down::overwritten(self, origin, context);
            }
            self.base.batch.clear(&self.memory.portion);
            return;
        }
        let stamp = self.base.next_stamp(context);
        entry::restamp(&mut self.base.batch.entry, stamp);
        if self.base.batch.synced {
            entry::demand_sync(&mut self.base.batch.entry);
        }
        let index = self.base.raft.propose_buffer(&mut self.base.batch.entry, &mut context.raft());
        let term = self.base.raft.term();
        for BatchWaiter { origin, proto, local } in self.base.batch.waiters.drain(..) {
            self.waiters.push_back(Waiter { index, term, origin, proto, local });
            self.has_local_writes |= local;
        }
        self.base.batch.clear(&self.memory.portion);
    }
}

/// Appends a write to `op`, with its bound.
#[inline(always)]
pub(in crate::replica) fn encode_write(
    spec: &Spec,
    keyspace: Keyspace,
    args: &Args<'_>,
    op: &mut Vec<u8>,
    context: &Context<'_>,
) {
    let spec = spec.running(args, context.ring.level());
    command::encode_bounded(spec, keyspace, args, context.config.limits.result_bytes, op);
}
