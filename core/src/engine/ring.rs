//! An engine's copy of the ring: how the engine learns it, and what it does about it.
//!
//! Heartbeats carry the epoch. The first engine of a node asks for a newer ring, or reads it from
//! its replica of partition 0. It passes the ring on to the other engines.
//!
//! **Invariant: an engine follows a ring only once that is on its disk.** So no restart takes it
//! back to a ring that knows nothing of its replicas, or that takes old partitions for new ones.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::bytes::Malformed;
use crate::config::planted;
use crate::engine::partitions::{Partition, Partitions};
use crate::engine::{Engine, neighbours};
use crate::event::{Event, StepDown};
use crate::ids::{EngineId, Epoch, Index, NodeId, PartitionId, Term};
use crate::message::{self, Message};
use crate::outputs::Outputs;
use crate::replica::{Context, Replica};
use crate::ring::{Change, Member, Ring};
use crate::time::Instant;

/// The engine that has partition 0.
pub(super) const FIRST: EngineId = EngineId(0);

/// The state of an engine that follows the ring.
#[derive(Debug)]
pub(super) struct RingFollower {
    /// This node, as the ring should show it.
    me: Member,
    /// The ring that is on its way to the disk, and a newer one that waits for it.
    saving: Option<Arc<Ring>>,
    next: Option<Arc<Ring>>,
    /// When another node may be asked for its ring again.
    ask_at: Instant,
    /// The partitions that may not be as the ring wants them here.
    unsettled: BTreeSet<PartitionId>,
    /// Changes to ask for at the end of the turn.
    pub(super) reports: Vec<Change>,
}

impl RingFollower {
    pub(super) fn new(me: Member) -> Self {
        let (unsettled, reports) = (BTreeSet::new(), Vec::new());
        Self { me, saving: None, next: None, ask_at: Instant(0), unsettled, reports }
    }

    fn newest(&self, context: &Context<'_>) -> Epoch {
        self.next.as_ref().or(self.saving.as_ref()).unwrap_or(context.ring).epoch()
    }

    /// Asks a node for its ring, if its heartbeat names a newer one.
    pub(super) fn hear(&mut self, from: NodeId, epoch: Epoch, context: &mut Context<'_>) {
        let (now, config) = (context.now.mono, context.config);
        if epoch > self.newest(context) && config.engine == FIRST && now >= self.ask_at {
            // The wait varies, so that a node that does not answer is not always the one asked.
            let pause = context.chance.up_to(config.timing.resend_every.0);
            self.ask_at = Instant(now.0 + pause);
            message::send(&mut context.out.sends, from.0, &Message::AskRing);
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
        let fits = ring.rows().len() == context.ring.rows().len() && !context.ring.is_fixed();
        if fits && ring.epoch() > self.newest(context) {
            pass_on(&ring, context);
            (self.next, self.ask_at) = (Some(ring), Instant(0));
        }
    }

    /// Writes the newest ring to the disk, unless an earlier one is on its way.
    pub(super) fn save(&mut self, context: &mut Context<'_>) {
        let Some(ring) = self.next.take_if(|_| self.saving.is_none()) else { return };
        let (id, disk) = (PartitionId::RING_COPY, &mut context.out.disk);
        context.wal.begin_snapshot(id, Index(ring.epoch().0), Term(0), true);
        context.wal.snapshot_chunk(id, &ring.encode(), disk);
        context.wal.end_snapshot(id, false, disk);
        self.saving = Some(ring);
    }

    /// At each heartbeat: repeats what may have been lost, and tries again what had to wait.
    pub(super) fn tick(&mut self, partitions: &mut Partitions, context: &Context<'_>) {
        for &id in &self.unsettled {
            partitions.get_mut(id).expect("it is of this engine").reported = None;
            partitions.touch(id);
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
        let row = context.ring.row(id);
        match &mut partition.replica {
            None if context.ring.holds(context.config.node, id) => {
                if context.begun && context.wal.is_idle(id) {
                    partition.replica = Some(Replica::create(id, partition.deleted_at, context));
                    context.out.events.push(Event::ReplicaCreated { partition: id });
                }
            }
            Some(replica) if replica.is_left_out(context) => {
                if replica.raft.leads() {
                    replica.raft.resign(StepDown::Transferred, &mut context.raft());
                } else if let Some(idle) = partition.replica.take_if(|it| it.is_idle(context)) {
                    idle.delete(context);
                    partition.deleted_at = Some(context.ring.epoch());
                    context.out.events.push(Event::ReplicaDeleted { partition: id });
                }
            }
            Some(replica) if !row.reached => {
                if replica.raft.has_reached((&row.target, row.epoch))
                    && partition.reported.replace(row.epoch) != Some(row.epoch)
                {
                    self.reports.push(Change::Reached(id, row.epoch));
                }
            }
            _ => _ = self.unsettled.remove(&id),
        }
    }

    /// Sends the reports of this turn to the nodes of partition 0, and returns them.
    pub(super) fn send_reports(&mut self, context: &mut Context<'_>) -> Vec<Change> {
        let reports = core::mem::take(&mut self.reports);
        if reports.is_empty() {
            return reports;
        }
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

/// Answers [`Message::AskRing`].
pub(super) fn tell(to: NodeId, context: &mut Context<'_>) {
    if !context.clogged(to) && !context.ring.is_fixed() {
        message::send(&mut context.out.sends, to.0, &Message::Ring(&context.ring.encode()));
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
        if ring.is_fixed() {
            return;
        }
        let Self { shared, partitions, strays, ring: follower, .. } = self;
        let context = &mut shared.context(out);
        neighbours::choose(context);
        for (id, _) in ring.rows().filter(|(id, _)| ring.holds(context.config.node, *id)) {
            partitions.open(id, context);
        }
        partitions.each(context, |partition, context| {
            let (id, row) = (partition.id, ring.row(partition.id));
            let same = before.is_some_and(|before| before.row(id) == row);
            if same && ring.holds(context.config.node, id) == partition.replica.is_some() {
                return false;
            }
            if let Some(replica) = &mut partition.replica {
                replica.raft.may_be_new = row.is_new();
            }
            if planted!(true, context.config.bug, FormerLeaderAsked => false) {
                partition.outbox.forget_hint();
            }
            strays.note_target(partition, context);
            follower.unsettled.insert(id);
            true
        });
    }
}
