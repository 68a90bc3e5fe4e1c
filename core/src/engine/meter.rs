//! Measures what an engine uses, tells the other nodes, and lets replicas free memory.
//!
//! An engine does none of that until its driver gives it a [`Capacity`].

use alloc::collections::BTreeMap;

use crate::budget::Holder;
use crate::context::Context;
use crate::engine::holdings::Holdings;
use crate::engine::partitions::{Partition, Partitions};
use crate::engine::{Engine, Turn};
use crate::event::Event;
use crate::eventual::{EventualReplica, Evictors, Relief};
use crate::headroom::{
    Capacity, EVICTION_PAUSED, Lack, Occupancy, Policy, Resource, SPARE_PART, Serial, Usage,
};
use crate::ids::{Boot, EngineId, NodeId, PartitionId};
use crate::message::{self, Memo, Message};
use crate::outputs::Outputs;
use crate::peers::DiskAllowance;
use crate::replica::sparing;
use crate::ring::Migration;
use crate::time::{Instant, Span};

/// The least time between two measurements: a few megabytes at 10 Gbit/s.
const MEASURE_EVERY: Span = Span::millis(5);
/// The same while a measurement evicts only a small part of the excess: about the time that takes.
const EVICT_EVERY: Span = Span::millis(1);
/// An excess of this many bytes is such a case.
const LARGE_EXCESS: u64 = 1 << 20;
/// Keys that grow by this number of bytes are reported sooner, and so are those that fill the
/// tolerance of a small node.
const GROWTH_BETWEEN_REPORTS: u64 = 1 << 20;
/// How often a node repeats a report that has no urgent news.
const REPEAT_EVERY: Span = Span::millis(1_000);
/// A report counts for this long.
const VALID_FOR: Span = Span::millis(3_000);
/// Every process has room for overhead of this part of the memory limit.
const OVERHEAD_PART: u64 = 10;
/// More than any memory, and small enough for a sum over all engines.
const MAX_PENDING: u64 = 1 << 50;

/// The measurements of one engine.
#[derive(Debug)]
pub(super) struct Meter {
    capacity: Option<Capacity>,
    usage: Usage,
    holdings: Holdings,
    /// Bytes of the snapshots at the last measurement, and at the last one before the capacity. The
    /// driver has given that one to the other engines.
    snapshots: u64,
    shared_snapshots: u64,
    /// No measurement comes before this time.
    next: Instant,
    /// Whether a partition or a report has changed since the last measurement.
    is_stale: bool,
    /// Whether changes matter at once, because some node lacks room or needs evictions.
    is_urgent: bool,
    /// Bytes by which the keys have grown since the last measurement.
    growth: u64,
    max_growth: u64,
    /// The first partition at the last measurement.
    first: Option<PartitionId>,
    /// After a resharding, other engines may count the old partitions until then.
    settles_at: Instant,
    /// The number of reports so far, and the last one to each node.
    reports: u64,
    told: BTreeMap<NodeId, Told>,
    /// The last [`Event::Full`], and the earliest time for the next one.
    event: (Option<Resource>, Instant),
    /// See [`Engine::is_spared`].
    is_spared: bool,
    /// Whether no key may be evicted, whatever the policy is. That is what `maxmemory 0` means to
    /// the users of `redis-server`.
    keeps_all_keys: bool,
}

#[derive(Debug)]
struct Told {
    headroom: Occupancy,
    /// The boot of the receiver.
    boot: Boot,
    at: Instant,
}

impl Default for Meter {
    fn default() -> Self {
        let (capacity, usage, is_stale, is_urgent, growth, told, event) = <_>::default();
        let next = Instant(u64::MAX);
        let max_growth = u64::MAX;
        let settles_at = Instant(0);
        Self {
            capacity,
            usage,
            holdings: Holdings::default(),
            snapshots: 0,
            shared_snapshots: 0,
            next,
            is_stale,
            is_urgent,
            growth,
            max_growth,
            first: None,
            settles_at,
            reports: 0,
            told,
            event,
            is_spared: false,
            keeps_all_keys: false,
        }
    }
}

impl Turn<'_> {
    /// Replaces the limits of this node. Without this call, the engine knows none: it neither
    /// refuses a write for lack of room, nor evicts.
    pub fn capacity(&mut self, capacity: Capacity) {
        let Engine { shared, meter, .. } = &mut *self.engine;
        let limits = |it: Capacity| (it.memory, it.policy);
        let before = meter.capacity.replace(capacity);
        meter.shared_snapshots = meter.snapshots;
        if before.map(limits) != Some(limits(capacity)) {
            // The commands of this turn meet the new limits.
            meter.next = shared.now.mono;
            self.engine.measure(self.out);
        }
    }

    pub(super) fn on_headroom(
        &mut self,
        from: NodeId,
        headroom: Occupancy,
        serial: Option<Serial>,
    ) {
        let Engine { shared, meter, .. } = &mut *self.engine;
        if let Some((serial, peer)) = serial.zip(shared.peers.peer_mut(from)) {
            let last = peer.last_headroom;
            if serial.boot < peer.boot || serial.boot == last.boot && serial.number <= last.number {
                return;
            }
            peer.last_headroom = serial;
        }
        if meter.capacity.is_some() {
            shared.peers.headrooms.note(from, headroom, shared.now.mono);
            meter.is_stale = true;
            meter.is_urgent |= headroom.excess() > 0;
            pass_on(from, headroom, &mut shared.context(self.out));
        }
    }
}

/// Tells the other engines of this node about a report. In a large cluster they may have no contact
/// with its sender, though their clients write to it through this engine.
fn pass_on(node: NodeId, headroom: Occupancy, context: &mut Context<'_>) {
    let config = context.config;
    if context.peers.large {
        for engine in (0..config.engines).map(EngineId).filter(|other| *other != config.engine) {
            context.send_memo(engine, Memo::Headroom(node, headroom));
        }
    }
}

impl Engine {
    /// What the replicas of this engine use, by the last measurement.
    pub fn usage(&self) -> Usage {
        self.meter.usage
    }

    /// The limits of this node and what all its engines use, if the driver has given a capacity.
    pub fn headroom(&self) -> Option<Occupancy> {
        self.shared.peers.headrooms.of(self.shared.config.node).copied()
    }

    /// What this node has run out of. Meanwhile its partitions get no growing writes, unless they
    /// [go on without it](Self::is_spared).
    pub fn full(&self) -> Option<Resource> {
        self.shared.peers.headrooms.full
    }

    /// Whether this node is out of disk, and all its consensus partitions go on without it.
    pub fn is_spared(&self) -> bool {
        self.meter.is_spared
    }

    #[inline]
    pub(super) fn measure(&mut self, out: &mut Outputs) {
        if self.shared.now.mono >= self.meter.next {
            self.measure_now(out);
        }
    }

    #[cold]
    fn measure_now(&mut self, out: &mut Outputs) {
        let Self { shared, partitions, meter, clients, .. } = self;
        let context = &mut shared.context(out);
        let was_tight = context.peers.headrooms.is_tight();
        meter.next = context.now.mono.plus(MEASURE_EVERY);
        meter.keeps_all_keys =
            clients.settings.is_standalone() && clients.settings.number("maxmemory") == 0;
        let held = partitions.with_keys(context.partitioning).count().max(1) as u64;
        let replicas = held * u64::from(context.config.engines);
        let spare = meter.capacity.map_or(u64::MAX, |it| it.memory) / SPARE_PART / replicas;
        partitions.each(context, |partition, _| {
            if let Some(replica) = &mut partition.replica {
                let spare = usize::try_from(spare).unwrap_or(usize::MAX);
                replica.history.limit_spare_memory(spare, &mut replica.base.store);
            }
            false
        });
        tell_under_way(context);
        let mut headroom = meter.report(partitions, context);
        // No live key goes while this engine has expired keys or tombstones to give.
        let mut relief = Relief::new(headroom.shortage());
        if headroom.shortage() > 0 && relieve(partitions, &mut relief, context) {
            headroom = meter.report(partitions, context);
        }
        if has_budget(context) {
            let portion = meter.holdings.portion(&headroom, replicas, context);
            partitions.each(context, |partition, context| {
                if let Some(replica) = eventual_replica(partition) {
                    return replica.fit(portion);
                }
                partition.replica.as_mut().is_some_and(|replica| replica.fit(portion, context))
            });
        }
        spare_full_disks(partitions, &headroom, context);
        meter.is_spared = is_spared(partitions, context);
        let eventual = partitions.iter().filter_map(|it| it.eventual.as_ref()?.replica());
        let evictors = Evictors::among(eventual, &headroom, context);
        let mut evicts = false;
        let mut hurries = false;
        partitions.each(context, |partition, context| {
            if let Some(replica) = eventual_replica(partition) {
                let is_due = !relief.is_cut_short() && evictors.include(replica);
                let has_evicted = replica.evict(is_due.then_some(&headroom), context);
                hurries |= has_evicted && headroom.excess() >= LARGE_EXCESS;
                return has_evicted;
            }
            let Some(replica) = &mut partition.replica else { return false };
            let Some(demand) = replica.eviction.demand(&replica.base, context) else {
                return false;
            };
            evicts = true;
            let has_evicted = !relief.is_cut_short() && replica.evict(demand, context);
            hurries |= has_evicted && demand.excess() >= LARGE_EXCESS;
            has_evicted
        });
        if hurries {
            meter.next = context.now.mono.plus(EVICT_EVERY);
        }
        partitions.fit_on_disk(&headroom, context);
        meter.is_urgent = evicts || headroom.excess() > 0 || was_tight;
        // Writes that have waited for room need another turn.
        meter.is_stale = was_tight && !context.peers.headrooms.is_tight();
    }
}

/// Lets the copies of all engines stop at one limit.
fn tell_under_way(context: &mut Context<'_>) {
    let config = context.config;
    let bytes = context.wal.bytes_under_way();
    if context.peers.headrooms.under_way.is_news(bytes) {
        for engine in (0..config.engines).map(EngineId).filter(|other| *other != config.engine) {
            context.send_memo(engine, Memo::UnderWay(bytes));
        }
    }
}

fn has_budget(context: &Context<'_>) -> bool {
    context.accounts.budget().process().is_some()
}

/// Lets leaders and followers act on the disks that are full, or are so no longer.
fn spare_full_disks(partitions: &mut Partitions, headroom: &Occupancy, context: &mut Context<'_>) {
    let config = context.config;
    let is_out = context.is_out_of_disk(config.node);
    context.peers.headrooms.disk_allowance = DiskAllowance::new(headroom, is_out, config.engines);
    let replicas = partitions.replicas().count() as u64 * u64::from(config.engines);
    partitions.each(context, |partition, context| {
        partition.replica.as_mut().is_some_and(|it| sparing::review(it, replicas, context))
    });
}

fn is_spared(partitions: &Partitions, context: &Context<'_>) -> bool {
    let me = context.config.node;
    let mut own = partitions.replicas().filter(|it| context.ring.has(it.base.id));
    context.is_out_of_disk(me) && own.all(|replica| context.spares(replica.base.id, me))
}

/// Lets eventual replicas sweep early. Returns whether any did.
fn relieve(partitions: &mut Partitions, relief: &mut Relief, context: &mut Context<'_>) -> bool {
    let mut any = false;
    partitions.each(context, |partition, context| {
        let has_swept = eventual_replica(partition).is_some_and(|it| it.relieve(relief, context));
        any |= has_swept;
        has_swept
    });
    any
}

fn eventual_replica(partition: &mut Partition) -> Option<&mut EventualReplica> {
    partition.eventual.as_mut()?.replica_mut()
}

/// Notes the peak of the memory that INFO shows as used.
fn note_peak(partitions: &Partitions, context: &mut Context<'_>) {
    let own = partitions.with_keys(context.partitioning).map(|replica| replica.base.store.memory());
    let eventual = partitions.iter().filter_map(|it| it.eventual.as_ref()?.replica());
    let used: usize = own.chain(eventual.map(|replica| replica.crdt().memory())).sum();
    context.counts.memory_peak = context.counts.memory_peak.max(used as u64);
}

impl Meter {
    /// Measures, and tells the other nodes.
    #[cold]
    fn report(&mut self, partitions: &Partitions, context: &mut Context<'_>) -> Occupancy {
        let mut capacity = self.capacity.expect("a measurement is due only with a capacity");
        // During a migration, only the source evicts. A copy that lacks keys would pass for whole.
        if context.ring.migration() != Migration::None {
            capacity.policy = Policy::NoEviction;
        }
        let now = context.now.mono;
        let me = context.config.node;
        self.usage = usage_of(partitions, &capacity, context);
        self.growth = 0;
        self.snapshots = context.wal.snapshot_bytes();
        context.peers.headrooms.counted_snapshots =
            if context.config.engines == 1 { self.snapshots } else { self.shared_snapshots };
        note_peak(partitions, context);
        if has_budget(context) {
            self.holdings.account_for(partitions, &mut self.usage, context);
        }
        if context.accounts.heap().is_critical() {
            // The rest of the memory for keys is gone, so growing writes wait at every node. A
            // heap that shrinks counts as progress.
            let gone =
                capacity.memory.min(MAX_PENDING) + context.accounts.heap().overdraft() as u64;
            self.usage.pending = self.usage.pending.max(gone);
        }
        let first = context.partitioning.first();
        if self.first.replace(first).is_some_and(|before| before != first) {
            self.settles_at = now.plus(Span(3 * context.config.timing.heartbeat_every.0));
        }
        if now < self.settles_at && context.config.engines > 1 {
            self.usage.evictable = EVICTION_PAUSED;
        }
        if self.keeps_all_keys {
            self.usage.evictable = 0;
        }
        let headroom = Occupancy::new(capacity, self.usage);
        self.max_growth = headroom.tolerance().clamp(1, GROWTH_BETWEEN_REPORTS);
        context.peers.headrooms.note(me, headroom, now);
        context.peers.headrooms.storable =
            has_budget(context).then(|| headroom.hard_limit().saturating_sub(headroom.used.memory));
        context.peers.headrooms.forget_before(Instant(now.0.saturating_sub(VALID_FOR.0)));
        self.note_fullness(context);
        self.tell(headroom, context);
        headroom
    }

    /// A partition has finished its turn.
    #[inline]
    pub(super) fn note(&mut self, partition: &mut Partition) {
        self.is_stale = true;
        self.growth += partition.take_growth();
    }

    /// Ends a turn. Short commands can store far more than the network brings between two
    /// measurements. Then the commands of the next turn must meet a new report.
    #[inline]
    pub(super) fn end_turn(&mut self, partitions: &Partitions, context: &mut Context<'_>) {
        if self.growth >= self.max_growth {
            self.is_urgent |= self.report(partitions, context).excess() > 0;
        }
    }

    /// When the next measurement is due. Without urgency, the next heartbeat is soon enough.
    #[inline]
    pub(super) fn wake(&self, is_tight: bool) -> Option<Instant> {
        (self.is_stale && (self.is_urgent || is_tight)).then_some(self.next)
    }

    /// Notes whether this node is full. At its limit, that may change with every deletion, so
    /// events keep a distance.
    fn note_fullness(&mut self, context: &mut Context<'_>) {
        let config = context.config;
        let now = context.now.mono;
        let headrooms = &mut context.peers.headrooms;
        headrooms.full = match headrooms.lack(config.node, now, config.timing.request_timeout) {
            Some(Lack::Full(resource)) => Some(resource),
            Some(Lack::ForNow(_)) => headrooms.full,
            None => None,
        };
        if headrooms.full != self.event.0 && now >= self.event.1 && config.engine.0 == 0 {
            self.event = (headrooms.full, now.plus(REPEAT_EVERY));
            context.out.events.push(Event::Full { lacks: headrooms.full });
        }
    }

    /// Sends the headroom of this node to the nodes in contact that can read it.
    fn tell(&mut self, headroom: Occupancy, context: &mut Context<'_>) {
        let now = context.now.mono;
        let peers = &*context.peers;
        // Leaders derive quotas from the free memory.
        let step = peers
            .headrooms
            .storable
            .map_or(u64::MAX, |free| (free / 8).max(GROWTH_BETWEEN_REPORTS));
        // Measurements come a little before or after each heartbeat.
        let soon = Span(context.config.timing.heartbeat_every.0 / 2);
        let repeat_after = if headroom.excess() > 0 { soon } else { REPEAT_EVERY };
        self.reports += 1;
        let serial = Serial { boot: context.boot, number: self.reports };
        for peer in peers.peers().iter().filter(|peer| peer.alive && peer.contact.is_open()) {
            let knows = |told: &Told| {
                told.boot == peer.boot
                    && now.since(told.at) < repeat_after
                    && !is_news(&headroom, &told.headroom)
                    && headroom.used.memory.abs_diff(told.headroom.used.memory) < step
            };
            if context.begun && !self.told.get(&peer.node).is_some_and(knows) {
                self.told.insert(peer.node, Told { headroom, boot: peer.boot, at: now });

                message::send(
                    &mut context.out.sends,
                    peer.node.0,
                    &Message::Headroom(headroom, Some(serial)),
                );
            }
        }
    }
}

/// Whether other nodes would act differently on a room than on the one that they know.
fn is_news(headroom: &Occupancy, known: &Occupancy) -> bool {
    let basis = |headroom: &Occupancy| {
        (headroom.lack(), headroom.excess(), headroom.memory, headroom.policy)
    };
    basis(headroom) != basis(known) || headroom.is_out_of_disk() != known.is_out_of_disk()
}

fn usage_of(partitions: &Partitions, capacity: &Capacity, context: &Context<'_>) -> Usage {
    let mut sum = Usage { log: context.wal.bytes(), ..Usage::default() };
    let mut overhead = 0;
    for partition in partitions.iter() {
        let eventual =
            || Some((partition.eventual.as_ref()?.replica()?.usage(capacity.policy, context), 0));
        let consensus = partition.replica.as_ref().map(|it| it.usage(capacity.policy, context));
        let (usage, more) = consensus.or_else(eventual).unwrap_or_default();
        let snapshots = context.wal.snapshot_bytes_of(partition.id);
        sum = sum.plus(Usage { snapshots, ..usage });
        overhead += more;
    }
    // Overhead first takes what the limit leaves of the process's share for keys.
    let unused =
        (context.accounts.budget().share(Holder::Keys) as u64).saturating_sub(capacity.memory);
    let free = unused.max(capacity.memory / OVERHEAD_PART) / u64::from(context.config.engines);
    Usage { memory: sum.memory + overhead.saturating_sub(free), ..sum }
}
