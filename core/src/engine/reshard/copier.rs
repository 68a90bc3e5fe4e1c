//! Copies the keys of an old partition to the new ones, in passes. The first pass scans all keys.
//! Each later one takes the keys that have changed since the pass before it began, after it has
//! emptied the keyspaces that were flushed. The pass under the seal is the last.
//!
//! Nothing here has to survive: the next leader begins again.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::command::Import;
use crate::config::Size;
use crate::context::Context;
use crate::engine::clients::Asked;
use crate::engine::clients::route::router::Router;
use crate::engine::partitions::Partitions;
use crate::engine::reshard::exporter::{Exporter, OwnedKey};
use crate::engine::reshard::stream::{Allowance, Batch, PAUSE, Refused, Sending, Stream};
use crate::ids::{Epoch, KEYSPACES, Key, Keyspace, PartitionId, Term};
use crate::message::Ticket;
use crate::placement::{Partitioning, SLOTS};
use crate::replica::{Base, Replica};
use crate::resp::ArgsBuffer;
use crate::ring::{Phase, Reshard};
use crate::session::Sender;
use crate::store::{CLOSED, EVENTS_SETTING, INDEXES, KeySet, Store};
use crate::time::{Instant, Stamp, WallTime};

/// Keys that the scan finds at a time.
const SCANNED: Size = Size::new(64, 2);
/// After this many passes, further ones will not get shorter.
const MAX_PASSES: u32 = 4;
/// How often all keys are copied again for a new shift. A clock that drifts beyond its allowance
/// would cause that without end.
const MAX_REPEATS: u32 = 6;

/// One attempt to copy a partition: see [`Import`].
#[derive(Debug)]
pub(super) struct Copier {
    source: PartitionId,
    attempt: (Term, u64),
    to: Partitioning,
    /// By new partition that may get keys.
    streams: BTreeMap<PartitionId, Stream>,
    /// The cost of their imports.
    queued: usize,
    pass: Pass,
    exporter: Exporter,
    /// The number of passes that have ended.
    passes: u32,
    /// The phase in which the last one ended, if it was short. Then a pause would be short too.
    caught_up: Option<Epoch>,
    /// The seal under which the last imports were made.
    completed: Option<Epoch>,
    refused: bool,
    /// Whether keys were sent with a wrong shift, so that the next pass takes all.
    is_mistimed: bool,
    repeats: u32,
    /// The phase for which this copier has reported that it is ready.
    pub(super) reported: Option<Epoch>,
}

/// The keys that a pass still has to copy.
#[derive(Debug, Default)]
struct Pass {
    /// Where the scan goes on.
    cursor: Option<(Keyspace, u64)>,
    keys: KeySet,
    /// The cost of the records so far.
    cost: usize,
    begun: Instant,
    /// The seal that was in force then, and the time of the log.
    seal: Option<(Epoch, Stamp)>,
}

impl Copier {
    /// Begins an attempt, once each of its new partitions has had a leader.
    pub(super) fn begin(number: u64, base: &mut Base, context: &Context<'_>) -> Option<Self> {
        let source = base.id;
        let from = context.partitioning;
        let to = context.ring.reshard()?.to;
        // Under another list of prefixes, a key may go to any partition.
        let keeps_slots = from.colocation() == to.colocation();
        let (first, last) = if keeps_slots { from.slots_of(source) } else { (0, SLOTS - 1) };
        let by_slots =
            (to.partition_of_slot(first).0..=to.partition_of_slot(last).0).map(PartitionId);
        let whole = (0..KEYSPACES).map(Keyspace).filter(|it| from.whole(*it) == Some(source));
        let ids = by_slots.chain(whole.filter_map(|keyspace| to.whole(keyspace)));
        if ids.clone().any(|id| context.ring.row(id).is_new()) {
            return None;
        }
        base.store.track_keys(true);
        let mut streams: BTreeMap<_, _> = ids.map(|id| (id, Stream::new())).collect();
        for (id, stream) in &mut streams {
            // The new partitions index their keys as those arrive, so the switch delays no query.
            if base.store.get(INDEXES).is_some() && gives_shared_keys(source, *id, &to, context) {
                let mut first = Batch::default();
                base.store.export(INDEXES, 0, usize::MAX, &mut first.records);
                stream.push(first);
            }
        }
        Some(Self {
            source,
            attempt: (base.raft().term(), number),
            to,
            streams,
            queued: 0,
            pass: Pass { cursor: Some((Keyspace(0), 0)), ..Pass::default() },
            exporter: Exporter::default(),
            passes: 0,
            caught_up: None,
            completed: None,
            refused: false,
            is_mistimed: false,
            repeats: 0,
            reported: None,
        })
    }

    /// Whether this attempt can still succeed.
    pub(super) fn goes_on(&self, base: &Base, context: &Context<'_>) -> bool {
        context.ring.reshard().is_some_and(|reshard| reshard.to == self.to)
            && base.raft().leading_term() == Some(self.attempt.0)
            && base.store.tracks_keys()
            && !base.is_corrupt()
            && !self.refused
    }

    /// Whether the next phase may begin.
    pub(super) fn is_ready(&self, reshard: &Reshard) -> bool {
        match reshard.phase {
            Phase::Copying => self.caught_up == Some(reshard.since),
            Phase::Pausing => false,
            Phase::Sealing => self.completed == Some(reshard.since) && self.has_all_replies(),
        }
    }

    /// When there is more to do, even if nothing arrives. Heartbeats begin the other passes.
    pub(super) fn due(&self, replica: &Replica, context: &Context<'_>) -> Option<Instant> {
        if self.is_pass_over() {
            let sealed = self.open_seal(replica, context).is_some() && self.has_all_replies();
            if sealed {
                return Some(context.now.mono);
            }
        } else if self.queued < context.config.limits.in_flight_bytes {
            return Some(earliest_copy(context));
        }
        self.streams.values().filter_map(Stream::retry_at).min()
    }

    /// Corrects the shifts by the replies of this turn. The log here shows `clock`.
    pub(super) fn compare_clocks(&mut self, clock: WallTime, drift_ppm: u64) {
        for stream in self.streams.values_mut() {
            let was_wrong = stream.compare_clocks(clock, drift_ppm);
            self.is_mistimed |= was_wrong && self.repeats < MAX_REPEATS;
        }
    }

    /// Makes as many records as this turn may.
    pub(super) fn fill(&mut self, replica: &mut Replica, context: &mut Context<'_>) {
        if self.is_pass_over() && self.has_all_replies() {
            self.end_pass(replica, context);
        }
        let limits = &context.config.limits;
        while context.may_copy()
            && self.queued < limits.in_flight_bytes
            && earliest_copy(context) <= context.now.mono
            && let Some(cost) = self.add_record(&replica.base.store, context)
        {
            self.queued += cost;
            self.pass.cost += cost;
            *context.copied += cost;
            context.pace(cost);
        }
    }

    /// Takes the imports on their way from an allowance.
    pub(super) fn count(&self, allowance: &mut Allowance) {
        self.streams.values().for_each(|stream| stream.count(allowance));
    }

    /// Sends the imports that may leave now.
    pub(super) fn send(
        &mut self,
        allowance: &mut Allowance,
        clock: WallTime,
        router: &Router,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let from = *context.partitioning;
        let source = self.source;
        let attempt = self.attempt;
        let present = context.ring.reshard().expect("the attempt goes on").since;
        let has_more = !self.is_pass_over();
        for (id, stream) in &mut self.streams {
            while let Some(sending) = stream.next(allowance, clock, has_more, context) {
                let Sending { batch, number, shift, copies } = sending;
                let since = batch.seal.map_or(present, |(since, _)| since);
                let sealed_at = batch.seal.map(|(_, at)| at.shifted(shift));
                let records = &Import::shifted(shift, &batch.records);
                let import = Import { from, source, since, attempt, number, sealed_at }.encode();
                let mut buffer = ArgsBuffer::default();
                let mut bytes = Vec::new();
                let args = buffer.compose(&mut bytes, &[b"ring", b"import", &import, records]);
                // The ticket has the lower halves of both numbers.
                let sequence = attempt.1 << 32 | u64::from(number as u32);
                let asked = Asked::internal(Sender::Copier(source).ticket(sequence), args);
                for _ in 0..copies {
                    router.ask(*id, &asked, id.0 as u16, &args, partitions, context);
                }
            }
        }
    }

    /// Takes the reply to an import.
    pub(super) fn take_reply(&mut self, ticket: Ticket, reply: &[u8], now: Instant) {
        let is_own = (ticket.sequence >> 32) as u32 == self.attempt.1 as u32 && !self.refused;
        let stream = self.streams.get_mut(&PartitionId(ticket.part.into()));
        let Some(stream) = stream.filter(|_| is_own) else { return };
        match stream.take_reply(ticket.sequence as u32, reply, now) {
            Ok(done) => self.queued -= done,
            Err(Refused) => self.refused = true,
        }
    }

    fn is_pass_over(&self) -> bool {
        self.pass.cursor.is_none()
            && self.pass.keys.is_empty()
            && self.exporter.unfinished().is_none()
    }

    fn has_all_replies(&self) -> bool {
        self.streams.values().all(Stream::is_empty)
    }

    /// The seal that is in force and lacks its last imports, and the time of the log.
    fn open_seal(&self, replica: &Replica, context: &Context<'_>) -> Option<(Epoch, Stamp)> {
        let since = context.ring.reshard()?.since;
        let stamp = replica.sealed_at(since, context)?;
        (self.completed != Some(since)).then_some((since, stamp))
    }

    /// Begins the next pass if it is time, or makes the last imports.
    fn end_pass(&mut self, replica: &mut Replica, context: &mut Context<'_>) {
        let now = context.now.mono;
        let seal = self.open_seal(replica, context);
        let since = seal.map(|(since, _)| since);
        let was_last = self.pass.seal.map(|(since, _)| since) == since && !self.is_mistimed;
        if seal.is_some() && was_last {
            // The new logs catch up with this time. Later replies have shown that they are near.
            let seal = self.pass.seal.or(seal);
            for (id, stream) in &mut self.streams {
                let mut last = Batch { seal, ..Batch::default() };
                if gives_shared_keys(self.source, *id, &self.to, context) {
                    // An earlier seal may have copied scripts that are flushed by now.
                    stream.add_scripts(&replica.base.store);
                    replica.base.store.export(EVENTS_SETTING, 0, usize::MAX, &mut last.records);
                    replica.base.store.export(INDEXES, 0, usize::MAX, &mut last.records);
                    if replica.base.store.get(CLOSED).is_some() {
                        replica.base.store.export(CLOSED, 0, usize::MAX, &mut last.records);
                    }
                }
                stream.push(last);
            }
            self.completed = since;
        } else if seal.is_some()
            || (!replica.base.store.is_sealed() && now.since(self.pass.begun) >= PAUSE)
        {
            self.passes = self.passes.saturating_add(1);
            let short = self.pass.cost <= context.config.limits.snapshot_bytes;
            let phase = context.ring.reshard().map(|reshard| reshard.since);
            self.caught_up = phase.filter(|_| short || self.passes >= MAX_PASSES);
            for keyspace in replica.base.store.take_cleared().iter() {
                self.clear(keyspace, context);
            }
            let keys =
                core::mem::take(replica.base.store.dirty_keys().expect("the attempt goes on"));
            self.pass = Pass { keys, begun: now, seal, ..Pass::default() };
            if core::mem::take(&mut self.is_mistimed) {
                self.repeats += 1;
                context.drop_apart(core::mem::take(&mut self.exporter));
                self.pass.cursor = Some((Keyspace(0), 0));
                self.caught_up = None;
            }
            if seal.is_some() {
                // Each shift is measured once more, even if no key has changed.
                self.streams.values_mut().for_each(|it| it.push(Batch::default()));
            }
        }
    }

    /// Makes all new partitions remove the keys of a keyspace that they have from here.
    fn clear(&mut self, keyspace: Keyspace, context: &mut Context<'_>) {
        self.exporter.forget(keyspace, context);
        // With this cost, the batch takes no records.
        let cost = context.config.limits.chunk_bytes;
        for stream in self.streams.values_mut() {
            stream.push(Batch { records: Import::clear(keyspace), cost, seal: None });
            self.queued += cost;
        }
    }

    /// Adds the next record of the pass to its stream. Returns its cost.
    fn add_record(&mut self, store: &Store, context: &mut Context<'_>) -> Option<usize> {
        let scanned = SCANNED.within(&context.config.limits);
        let key =
            self.exporter.unfinished().cloned().or_else(|| self.pass.next_key(store, scanned))?;
        // No client could reach a key in a wrong partition.
        let keeper = self.to.keeper_of(Key { keyspace: key.0, name: &key.1 });
        let Some(stream) = self.streams.get_mut(&keeper) else { return Some(0) };
        let batch = stream.open_batch(context.config.limits.chunk_bytes);
        let cost = self.exporter.export(key, store, &mut batch.records, context);
        batch.cost += cost;
        Some(cost)
    }
}

/// Whether a new partition gets from this source what all partitions have, such as scripts.
fn gives_shared_keys(
    source: PartitionId,
    new: PartitionId,
    to: &Partitioning,
    context: &Context<'_>,
) -> bool {
    context.partitioning.partition_of_slot(to.slots_of(new).0) == source
}

/// When the speed of moves allows the next record. It does not count while clients wait.
fn earliest_copy(context: &Context<'_>) -> Instant {
    if context.ring.pause().is_some() { context.now.mono } else { *context.next_chunk }
}

impl Pass {
    fn next_key(&mut self, store: &Store, scanned: usize) -> Option<OwnedKey> {
        while self.keys.is_empty() {
            let (keyspace, cursor) = self.cursor?;
            let next = store.scan(keyspace, cursor, scanned, &mut |name, _| {
                self.keys.insert((keyspace, name.to_vec()));
            });
            let next = next.map_or((Keyspace(keyspace.0 + 1), 0), |cursor| (keyspace, cursor));
            self.cursor = (next.0 <= Keyspace::USERS).then_some(next);
        }
        self.keys.pop_first()
    }
}
