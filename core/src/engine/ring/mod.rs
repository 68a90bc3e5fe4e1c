//! An engine's copy of the ring: how the engine learns it, and what it does about it.
//!
//! Heartbeats carry the epoch. The first engine of a node asks for a newer ring, or reads it from
//! its replica of partition 0. It passes the ring on to the other engines.
//!
//! **Invariant: an engine follows a ring only once that is on its disk.** So no restart takes it
//! back to a ring that knows nothing of its replicas, or that takes old partitions for new ones.

mod closing;
mod coordinator;
pub(super) mod planner;
pub(super) mod record;

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::hint::cold_path;

use crate::bytes::Malformed;
use crate::config::Size;
use crate::context::Context;
use crate::engine::Engine;
use crate::engine::partitions::{Partition, Partitions};
use crate::engine::peers::neighbours;
use crate::event::Event;
use crate::ids::{EngineId, Epoch, Index, NodeId, PartitionId, Term};
use crate::message::{self, Message};
use crate::outputs::Outputs;
use crate::replica::Replica;
use crate::replica::forwarding::FormerReceivers;
use crate::ring::{Change, Level, Member, Ring, Silent, Space};
use crate::time::{Instant, Span};
use crate::wal::RecoveredPartition;
use record::is_only_copy;

/// The engine that has partition 0.
pub(super) const FIRST: EngineId = EngineId(0);
/// A turn stops sending rings once it has sent this many bytes.
const SENT_A_TURN: Size = Size::new(256 << 10, 1);

/// The state of an engine that follows the ring.
#[derive(Debug)]
pub(super) struct RingFollower {
    /// This node, as the ring should show it.
    pub(super) me: Member,
    /// The ring that is on its way to the disk, and a newer one that waits for it.
    saving: Option<Arc<Ring>>,
    next: Option<Arc<Ring>>,
    /// When another node may be asked for its ring again.
    ask_at: Instant,
    /// The nodes that wait for the ring.
    askers: VecDeque<NodeId>,
    /// The partitions that may not be as the ring wants them here.
    unsettled: BTreeSet<PartitionId>,
    /// Partitions that the log has, and the ring lacks. Either the ring has dropped them, or damage
    /// has left an older ring.
    leftovers: BTreeMap<PartitionId, RecoveredPartition>,
    /// The last epoch with an only copy here, as the log had it at the start.
    only_copy_at: Epoch,
    pub(super) former: FormerReceivers,
    /// Commands for partitions of a ring that is not on disk yet, from engines with a faster disk.
    /// The limits of their clients bound them.
    pub(super) early: Vec<(EngineId, Vec<u8>)>,
    /// Changes to ask for at the end of the turn.
    pub(super) reports: Vec<Change>,
}

impl RingFollower {
    pub(super) fn new(
        me: Member,
        leftovers: BTreeMap<PartitionId, RecoveredPartition>,
        only_copy_at: Epoch,
    ) -> Self {
        let (saving, next, ask_at, askers, unsettled, former, early, reports) = <_>::default();
        Self {
            me,
            saving,
            next,
            ask_at,
            askers,
            unsettled,
            leftovers,
            only_copy_at,
            former,
            early,
            reports,
        }
    }

    /// The disk is an old copy, so the replicas that wait for their ring may lack promises too.
    pub(super) fn disk_forgot(&mut self, context: &mut Context<'_>) {
        for (id, copy) in &mut self.leftovers {
            copy.damaged = true;
            context.wal.mark_damaged(*id);
        }
    }

    /// Writes a recovered ring again, because its file may be damaged or its record incomplete.
    pub(super) fn save_again(&mut self, ring: Ring) {
        self.next = Some(Arc::new(ring));
    }

    /// Whether the ring of [`Self::save_again`] is not on disk yet.
    pub(super) fn is_saving_again(&self, current: &Ring) -> bool {
        self.saving.iter().chain(&self.next).any(|ring| ring.epoch() == current.epoch())
    }

    /// Whether a damaged replica waits for its ring.
    pub(super) fn has_damaged_leftovers(&self) -> bool {
        self.leftovers.values().any(|it| it.damaged)
    }

    /// The replicas that wait for their ring, and in which salvage has read beyond damage.
    pub(super) fn salvaged(&self) -> impl Iterator<Item = (&PartitionId, &RecoveredPartition)> {
        self.leftovers.iter().filter(|(_, copy)| copy.has_holes())
    }

    fn newest(&self, context: &Context<'_>) -> Epoch {
        self.next.as_ref().or(self.saving.as_ref()).unwrap_or(context.ring).epoch()
    }

    /// Whether a partition exists only in a ring that is on its way to the disk.
    pub(super) fn will_add(&self, id: PartitionId, current: &Ring) -> bool {
        self.saving.iter().chain(&self.next).any(|ring| ring.has(id)) && !current.has(id)
    }

    /// Asks a node for its ring, if its heartbeat names a newer one.
    pub(super) fn hear(&mut self, from: NodeId, epoch: Epoch, context: &mut Context<'_>) {
        let now = context.now.mono;
        let config = context.config;
        if epoch > self.newest(context) && config.engine == FIRST && now >= self.ask_at {
            // The wait varies, so that a node that does not answer is not always the one asked.
            let pause = context.rng.up_to(config.timing.resend_every.0);
            self.ask_at = Instant(now.0 + pause);
            message::send(&mut context.out.sends, from.0, &Message::AskRing);
        }
    }

    /// A node has sent [`Message::AskRing`].
    pub(super) fn note_question(&mut self, from: NodeId) {
        if !self.askers.contains(&from) {
            self.askers.push_back(from);
        }
    }

    pub(super) fn is_asked(&self) -> bool {
        !self.askers.is_empty()
    }

    /// Sends the ring to nodes that have asked. A large ring goes to one of them in each turn.
    pub(super) fn reply(&mut self, context: &mut Context<'_>) {
        if !self.is_asked() {
            return;
        }
        cold_path();
        let bytes = context.ring.encode();
        let count =
            SENT_A_TURN.within(&context.config.limits).div_ceil(bytes.len()).min(self.askers.len());
        for to in self.askers.drain(..count) {
            if !context.clogged(to) {
                message::send(&mut context.out.sends, to.0, &Message::Ring(&bytes));
            }
        }
    }

    /// Takes a ring from another engine.
    pub(super) fn receive(
        &mut self,
        bytes: &[u8],
        context: &mut Context<'_>,
    ) -> Result<(), Malformed> {
        self.learn(Arc::new(Ring::decode(bytes)?), context);
        Ok(())
    }

    /// Takes a ring, if it is newer.
    pub(super) fn learn(&mut self, ring: Arc<Ring>, context: &mut Context<'_>) {
        if ring.epoch() > self.newest(context) {
            pass_on(&ring, context);
            self.next = Some(ring);
            self.ask_at = Instant(0);
        }
    }

    /// The index and the term for the record of a ring.
    pub(super) fn record_of(&self, ring: &Ring) -> (Index, Term) {
        record::encode(ring, self.me.node, self.only_copy_at)
    }

    /// Whether a leftover has to stay as it is, until a newer ring says what it is.
    fn must_wait(&self, id: PartitionId, ring: &Ring) -> bool {
        // A ring from before the lost one may show copies that are gone by now.
        let is_outdated = ring.epoch() < self.only_copy_at;
        let is_clear = || ring.has_dropped(id) || is_only_copy(id, self.me.node, ring);
        ring.epoch() == Epoch(0) || (is_outdated && !is_clear())
    }

    /// Writes the newest ring to the disk, unless an earlier one is on its way.
    pub(super) fn save(&mut self, partitions: &mut Partitions, context: &mut Context<'_>) {
        let Some(ring) = self.next.take_if(|_| self.saving.is_none()) else { return };
        cold_path();
        // A start with this ring would delete these replicas, and an export would skip them.
        let served = context.ring.partitioning().each_partition();
        for id in served.filter(|id| ring.has_dropped(*id)) {
            if let Some(replica) = partitions.get_mut(id).and_then(|it| it.replica.as_mut()) {
                replica.prepare_drop(context);
            }
        }
        let id = PartitionId::RING_COPY;
        let disk = &mut context.out.disk;
        let (index, term) = self.record_of(&ring);
        context.wal.begin_snapshot(id, index, term, true);
        context.wal.snapshot_chunk(id, &ring.encode(), disk);
        context.wal.end_snapshot(id, false, disk);
        self.saving = Some(ring);
    }

    /// At each heartbeat: repeats what may have been lost, and tries again what had to wait.
    pub(super) fn tick(&mut self, partitions: &mut Partitions, context: &mut Context<'_>) {
        let ring = context.ring;
        let me = context.config.node;
        let is_known = |id| ring.has_dropped(id) || (ring.has(id) && !ring.is_eventual(id));
        let is_useless = |id| !self.must_wait(id, ring) && is_known(id) && !ring.holds(me, id);
        let useless = self.leftovers.keys().copied().filter(|id| is_useless(*id));
        for id in useless.filter(|id| context.wal.is_idle(*id)).collect::<Vec<_>>() {
            self.leftovers.remove(&id);
            context.wal.clear(id, &mut context.out.disk);
        }
        for &id in &self.unsettled {
            partitions.get_mut(id).expect("it is of this engine").reported = None;
            partitions.touch(id);
        }
        if ring.closing().is_some() {
            let consensus = partitions.with_keys(ring.partitioning());
            self.reports.extend(consensus.filter_map(|replica| replica.base.closing_report(ring)));
        }
        let join = Change::Join(self.me.clone());
        if context.config.engine == FIRST && context.ring.is_changed_by(&join) {
            self.reports.push(join);
        }
    }

    /// After the turn of a partition: reports a finished move, or creates or deletes the replica.
    pub(super) fn settle(&mut self, partition: &mut Partition, context: &mut Context<'_>) {
        let id = partition.id;
        if !self.unsettled.contains(&id) {
            return;
        }
        cold_path();
        let row = context.ring.row(id);
        if let Some(eventual) = &partition.eventual {
            let report = eventual.report(context).filter(|it| context.ring.is_changed_by(it));
            if row.reached {
                self.unsettled.remove(&id);
            } else if report.is_some() && partition.reported.replace(row.epoch) != Some(row.epoch) {
                self.reports.extend(report);
            }
            return;
        }
        match &mut partition.replica {
            None if context.ring.holds(context.config.node, id) => {
                let waits = self.leftovers.contains_key(&id) && self.must_wait(id, context.ring);
                if context.begun && context.wal.is_idle(id) && !waits {
                    let left = self.leftovers.remove(&id);
                    let replica = match left.filter(RecoveredPartition::was_used) {
                        Some(copy) => Replica::revive(id, copy, context),
                        None => Replica::create(id, partition.deleted_at, context),
                    };
                    self.former.hand_to(partition.replica.insert(replica));
                    context.out.events.push(Event::ReplicaCreated { partition: id });
                }
            }
            Some(replica) if replica.base.is_left_out(context) => {
                if replica.base.raft().leads() {
                    replica.resign(context);
                } else if let Some(mut idle) =
                    partition.replica.take_if(|it| it.clear_for_deletion(context))
                {
                    self.former.keep(&mut idle);
                    idle.delete(&mut partition.outbox, context);
                    context.wal.clear(id, &mut context.out.disk);
                    partition.deleted_at = Some(context.ring.epoch());
                }
            }
            Some(replica) if replica.base.raft().is_salvaged() => {
                drop_if_superseded(partition, context);
            }
            Some(replica) if !row.reached => {
                let Some(config) = replica.base.raft().stable_config(row.epoch) else { return };
                let report = if config.is_of(row.target) {
                    Change::Reached(id, row.epoch)
                } else {
                    Change::Voters(id, row.epoch, config.voters.clone())
                };
                if context.ring.is_changed_by(&report)
                    && partition.reported.replace(row.epoch) != Some(row.epoch)
                {
                    self.reports.push(report);
                }
            }
            _ => _ = self.unsettled.remove(&id),
        }
    }

    /// Sends the reports of this turn to the nodes of partition 0, and returns them.
    pub(super) fn send_reports(&mut self, context: &mut Context<'_>) -> Vec<Change> {
        let reports = core::mem::take(&mut self.reports);
        let message = Message::RingChanges(&Change::encode(&reports));
        if context.config.engine != FIRST {
            message::send(&mut context.out.handoffs, FIRST.0.into(), &message);
            return Vec::new();
        }
        let voters = context.ring.row(PartitionId::RING).nodes();
        voters.clone().for_each(|node| context.need(node));
        for node in voters.filter(|node| context.begun && context.peers.alive(*node)) {
            message::send(&mut context.out.sends, node.0, &message);
        }
        reports
    }
}

/// Deletes a salvaged replica once another one leads. That leader fills its successor.
fn drop_if_superseded(partition: &mut Partition, context: &mut Context<'_>) {
    let is_due = |it: &mut Replica| it.base.raft().is_superseded() && it.is_idle(context);
    if let Some(replica) = partition.replica.take_if(is_due) {
        replica.delete(&mut partition.outbox, context);
        context.wal.clear(partition.id, &mut context.out.disk);
    }
}

/// Gives a ring to the other engines of this node, if this is the first one.
pub(super) fn pass_on(ring: &Ring, context: &mut Context<'_>) {
    if context.config.engine == FIRST && context.config.engines > 1 && ring.epoch() > Epoch(0) {
        let message = Message::Ring(&ring.encode());
        for engine in 1..context.config.engines {
            message::send(&mut context.out.handoffs, engine.into(), &message);
        }
    }
}

impl Engine {
    /// The level of the files that this engine has written, or asks to write. A driver that marks
    /// its files with the level does so before it carries out the disk work of a turn. A high level
    /// in that mark also shows that the node has had a ring.
    #[inline]
    pub fn stored_level(&self) -> Level {
        let ring = self.ring.saving.as_ref().unwrap_or(&self.shared.ring);
        if ring.epoch() > Epoch(0) { ring.level() } else { ring.stored_level() }
    }

    /// A ring is on disk: the engine follows it from now on.
    pub(super) fn adopt_ring(&mut self, out: &mut Outputs) {
        let ring = self.ring.saving.take().expect("a ring was written");
        out.events.push(Event::RingChanged { epoch: ring.epoch() });
        let before = core::mem::replace(&mut self.shared.ring, ring);
        self.compare_with_ring(Some(&before), out);
        self.heartbeats.begin(self.shared.now.mono);
    }

    /// Finds the nodes and partitions that are new in the ring.
    pub(super) fn compare_with_ring(&mut self, before: Option<&Ring>, out: &mut Outputs) {
        let ring = Arc::clone(&self.shared.ring);
        let context = &mut self.shared.context(out);
        self.partitions.follow_eventual_rows(&mut self.ring.leftovers, context);
        self.drop_partitions(before, out);
        let Self { shared, partitions, strays, clients, ring: follower, .. } = self;
        let context = &mut shared.context(out);
        neighbours::choose(context);
        let me = context.config.node;
        for (id, _) in ring.rows().filter(|(id, row)| row.has(me) && ring.holds(me, *id)) {
            partitions.open(id, context);
        }
        let resharded = before.and_then(Ring::reshard) != ring.reshard();
        let closes = before.and_then(Ring::wanted_closed) != ring.wanted_closed();
        partitions.each(context, |partition, context| {
            let id = partition.id;
            let row = ring.row(partition.id);
            if partition.eventual.is_some() {
                follower.unsettled.insert(id);
                return true;
            }
            let same = before.is_some_and(|before| before.row(id) == row);
            if same && ring.holds(me, id) == partition.replica.is_some() {
                return resharded
                    || closes
                    || partition.replica.as_ref().is_some_and(|it| it.base.store.is_sealed());
            }
            if let Some(replica) = &mut partition.replica {
                replica.row_changed(context);
            }
            partition.outbox.forget_hint();
            strays.note_target(partition, context);
            follower.unsettled.insert(id);
            true
        });
        clients.follow_reshard(before, partitions, context);
    }

    /// Ends the partitions that the ring no longer has.
    fn drop_partitions(&mut self, before: Option<&Ring>, out: &mut Outputs) {
        let context = &mut self.shared.context(out);
        for mut partition in self.partitions.take_dropped(context) {
            let id = partition.id;
            let served = before.filter(|before| before.partitioning().has(id));
            if let Some(mut replica) = partition.replica.take() {
                replica.abandon(&mut partition.outbox, context);
                self.partitions.shadows.inherit(replica.base.take_shadowed());
                self.ring.former.keep(&mut replica);
                served
                    .inspect(|it| self.partitions.stranded.keep_replies(&mut replica, it, context));
                replica.delete(&mut partition.outbox, context);
                self.ring.leftovers.insert(id, RecoveredPartition::default());
            }
            if let Some(before) = served {
                let nodes = before.row(id).nodes().collect();
                self.partitions.stranded.add_all((id, nodes), &mut partition.outbox, context);
            } else {
                // Only the resharding that has been cancelled has sent commands there.
                partition.outbox.lose_all(id, context);
            }
            self.heartbeats.leads.note(id, partition.new_leader().unwrap_or_default());
            self.strays.note_target(&partition, context);
            self.ring.unsettled.remove(&id);
            context.sessions.channels.forget(id);
        }
    }
}

/// The members that this engine does not hear, that do not hear it, or whose disk hangs.
pub(super) fn silent(ring: &Ring, context: &Context<'_>) -> Silent {
    let grace = Span::millis(u64::from(ring.settings().grace_s) * 1_000);
    let mut silent = Silent::default();
    for node in ring.members().iter().map(|(member, _)| member.node) {
        if node != context.config.node && !context.seems_fit(node) {
            silent.nodes.push(node);
        }
    }
    Silent { overdue: silent_for(grace, &silent, context), ..silent }
}

/// The nodes whose silence has lasted this long.
fn silent_for(span: Span, silent: &Silent, context: &Context<'_>) -> Vec<NodeId> {
    let has_lasted = |node: &NodeId| {
        let peer = context.peers.peer(*node).filter(|it| it.contact.is_open());
        peer.is_some_and(|peer| context.now.mono.since(peer.changed_at) >= span)
    };
    silent.nodes.iter().copied().filter(has_lasted).collect()
}

/// The members that lack room for plans, as far as their reports show.
pub(super) fn space(ring: &Ring, context: &Context<'_>) -> Space {
    let peers = &*context.peers;
    let will_report = |node| context.seems_fit(node);
    Space::new(ring, |node| peers.headrooms.of(node).copied(), will_report)
}
