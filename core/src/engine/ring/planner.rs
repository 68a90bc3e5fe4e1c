//! The leader of partition 0 changes the ring: as other nodes ask, and by plans of its own.
//!
//! It proposes one batch of changes at a time, and plans on another thread. Nothing here has to
//! survive: nodes repeat their requests, and the next leader makes the same plans.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::hint::cold_path;

use crate::command::{self, stored_ring};
use crate::context::{Context, Done, Origin, Request};
use crate::engine::partitions::Partitions;
use crate::engine::ring::closing::ClosingTally;
use crate::engine::ring::coordinator::Coordinator;
use crate::engine::ring::{silent, silent_for, space};
use crate::ids::{Epoch, Index, Keyspace, NodeId, PartitionId};
use crate::message::Manner;
use crate::outputs::Work;
use crate::placement::Colocation;
use crate::replica::Replica;
use crate::resp::{ArgsBuffer, Proto};
use crate::ring::{Change, Level, Member, Ring, Silent, Space, State};

/// Changes that wait to be proposed, at most. Senders repeat the others.
const MAX_CHANGES: usize = 65_536;
/// The same for wishes for leaders, each of which takes as long as a plan.
const MAX_WISHES: usize = 8;

/// The state beside the replica of partition 0.
#[derive(Debug, Default)]
pub(in crate::engine) struct Planner {
    /// The ring in that replica, and the digest of its keyspace.
    stored: Option<Arc<Ring>>,
    digest: u128,
    /// Requests of nodes, and the last plan.
    changes: Vec<Change>,
    /// Nodes that should lead partitions, because they have their clients.
    wishes: Vec<(PartitionId, NodeId)>,
    coordinator: Coordinator,
    closing: ClosingTally,
    /// What the last plan was made from.
    planned: Option<(Epoch, Silent, Vec<NodeId>, Space)>,
    /// Whether another thread makes a plan.
    planning: bool,
    /// The last entry applied when the planner last ran.
    applied: Index,
    /// Whether there may be something to do.
    pub(in crate::engine) due: bool,
}

impl Planner {
    /// Takes requests of a node.
    pub(in crate::engine) fn take(&mut self, changes: Vec<Change>) {
        self.due |= !changes.is_empty();
        for change in changes {
            match change {
                Change::Plan { targets, .. } => {
                    let wishes =
                        targets.iter().filter_map(|(id, target)| Some((*id, *target.first()?)));
                    self.wishes.extend(wishes.take(MAX_WISHES - self.wishes.len()));
                }
                Change::Reshard(..) | Change::EndClosing(_, Ok(())) => {}
                _ => self.changes.extend((self.changes.len() < MAX_CHANGES).then_some(change)),
            }
        }
    }

    /// Takes a plan. It comes first, since any other change would make it void.
    pub(in crate::engine) fn take_plan(&mut self, plan: Option<Change>) {
        self.changes.splice(..0, plan);
        self.planning = false;
        self.due = true;
    }

    /// Returns the ring in the replica here, if that has changed.
    pub(in crate::engine) fn read(&mut self, partitions: &Partitions) -> Option<Arc<Ring>> {
        let replica = partitions.replica(PartitionId::RING)?;
        // A node that lost its disk applies old rings again. In them, old partitions are new.
        let replays =
            replica.base.raft().damaged() || replica.base.applied() < replica.base.raft().commit();
        if replays || replica.base.is_corrupt() {
            return None;
        }
        if core::mem::replace(&mut self.applied, replica.base.applied()) == replica.base.applied() {
            return None;
        }
        cold_path();
        self.due |= replica.base.raft().leads();
        let digest = replica.base.store.digest_of(Keyspace(0));
        if core::mem::replace(&mut self.digest, digest) == digest {
            return None;
        }
        self.stored = stored_ring(&replica.base.store).map(Arc::new);
        self.stored.clone()
    }

    /// Proposes the waiting changes, or else begins a plan.
    #[cold]
    pub(in crate::engine) fn run(
        &mut self,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let Some(replica) = partitions.replica(PartitionId::RING).filter(|it| it.base.accepts())
        else {
            self.changes.clear();
            self.wishes.clear();
            self.coordinator = Coordinator::default();
            self.closing = ClosingTally::default();
            self.planned = None;
            return;
        };
        // All commands wait for the rise of an old ring, so that waits for no plan.
        if self.planning && context.ring.is_ready()
            || replica.base.applied() < replica.base.raft().log.last()
            || replica.base.is_proposing()
        {
            return;
        }
        let stored = self.stored.clone().filter(|ring| ring.epoch() >= context.ring.epoch());
        let mut founded = None;
        if stored.is_none() && context.ring.epoch() == Epoch(0) {
            let Some(level) = founding_level(context) else { return };
            founded = Some(Arc::new(found(context.ring, level, partitions)));
        }
        let ring = stored.as_ref().or(founded.as_ref()).unwrap_or(context.ring);
        let mut changes = core::mem::take(&mut self.changes);
        self.closing.follow(ring, context.now.mono);
        changes.retain(|change| match *change {
            Change::Ready(since, participant) => {
                self.coordinator.take(ring, since, participant);
                self.closing.take(ring, since, participant);
                false
            }
            // Such a node could read neither the ring nor the logs.
            Change::Join(Member { node, .. })
                if context.peers.level(node).is_some_and(|level| level < ring.level()) =>
            {
                false
            }
            Change::Join(Member { node, .. }) if has_missed_removal(node, ring, context) => false,
            _ => {
                let counts = ring.is_changed_by(change);
                context.counts.void_changes += u64::from(!counts);
                counts
            }
        });
        drop_raises_above_joiners(&mut changes, context);
        let step = self.coordinator.next_step(ring, context);
        changes.splice(..0, step.map(|step| Change::Reshard(ring.epoch(), step)));
        changes.extend(self.closing.outcome(ring, context));
        if stored.is_none() || !changes.is_empty() {
            let first = stored.is_none().then(|| ring.with_id(context.rng.bits()).encode());
            let first = first.unwrap_or_default();
            self.planned = None;
            return partitions.with_replica(PartitionId::RING, context, |replica, context| {
                propose(&first, &changes, replica, context);
            });
        }
        if !self.planning {
            self.plan(Arc::clone(ring), context);
        }
    }

    /// Begins a plan, unless the last one had the same inputs.
    fn plan(&mut self, ring: Arc<Ring>, context: &mut Context<'_>) {
        let silent = silent(&ring, context);
        let needs_headrooms =
            !ring.is_settled() && context.peers.headrooms.of(context.config.node).is_some();
        let space = if needs_headrooms { space(&ring, context) } else { Space::default() };
        // The gossip alone gets no node replaced.
        for node in ring.nodes() {
            if !context.peers.is_up_by_gossip(node)
                || silent.nodes.contains(&node)
                || needs_headrooms
            {
                context.need(node);
            }
        }
        let absent = silent_for(context.config.timing.request_timeout, &silent, context);
        let inputs = Some((ring.epoch(), silent.clone(), absent.clone(), space.clone()));
        let wishes = core::mem::take(&mut self.wishes);
        if (self.planned != inputs || !wishes.is_empty()) && ring.pause().is_none() {
            self.planned = inputs;
            self.planning = true;
            let plan = move || {
                let granted = || wishes.iter().find_map(|&(id, node)| ring.grant_leader(id, node));
                Done::Plan(ring.plan_around(&absent, &space, &silent).or_else(granted))
            };
            context.out.work.push(Work::new(plan));
        }
    }
}

/// The sender of a raise has checked the members, but not the nodes that join in the same entry.
fn drop_raises_above_joiners(changes: &mut Vec<Change>, context: &Context<'_>) {
    let levels = changes.iter().filter_map(|change| match change {
        Change::Join(member) => Some(context.level_of(member.node).unwrap_or(Level::LOWEST)),
        _ => None,
    });
    if let Some(lowest) = levels.min() {
        changes.retain(|change| !matches!(change, Change::Raise(_, level) if *level > lowest));
    }
}

/// The first ring to store. A replica with a snapshot may have keys from before a migration, which
/// lie in the partitions of their slots.
fn found(first: &Ring, level: Level, partitions: &Partitions) -> Ring {
    let mut replicas = partitions.with_keys(first.partitioning());
    if first.awaits_colocation() && replicas.any(|it| it.base.raft().log.before() > Index(0)) {
        return first.clone().with_colocation(Colocation::NONE).founded_at(level);
    }
    first.founded_at(level)
}

/// The highest level that all founders speak. `None`: a founder runs, and will announce its level.
///
/// A founder that has not started yet holds up no other. If it turns out to be older, it is refused
/// before it has any keys. A driver that announces no levels gets the lowest.
fn founding_level(context: &Context<'_>) -> Option<Level> {
    context.ring.nodes().try_fold(Level::SPOKEN, |lowest, node| match context.level_of(node) {
        Some(level) => Some(lowest.min(level)),
        None if context.peers.level(context.config.node).is_none() => Some(Level::LOWEST),
        None => (!context.peers.alive(node)).then_some(lowest),
    })
}

/// Whether a node was removed, and may not know it. It asks again if it is to return all the same.
fn has_missed_removal(node: NodeId, ring: &Ring, context: &Context<'_>) -> bool {
    let is_behind = context.peers.peer(node).is_some_and(|peer| peer.epoch < ring.epoch());
    is_behind && matches!(ring.member(node), Some((_, State::Out)))
}

fn propose(ring: &[u8], changes: &[Change], replica: &mut Replica, context: &mut Context<'_>) {
    let mut buffer = ArgsBuffer::default();
    let mut bytes = Vec::new();
    let args = buffer.compose(&mut bytes, &[b"ring", b"apply", ring, &Change::encode(changes)]);
    let spec = command::resolve(&args).expect("it is in the table");
    let origin = Origin::None;
    let keyspace = Keyspace(0);
    let proto = Proto::Resp2;
    replica.accept_write(
        &Request { origin, spec, keyspace, proto, args, forwarded: None, manner: Manner::Usual },
        context,
    );
}
