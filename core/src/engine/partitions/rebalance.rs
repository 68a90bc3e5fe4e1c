//! Returns leaderships: a partition led here goes back to the replica that should lead it. That
//! replica must have been steady for a while. Only a few partitions move at each heartbeat, and
//! none while its replicas come and go. A leader also asks the ring to prefer the node of its
//! clients.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::ops::Bound;

use crate::config::Size;
use crate::context::Context;
use crate::engine::partitions::{Partition, Partitions};
use crate::ids::PartitionId;
use crate::replica::feed;
use crate::ring::Change;
use crate::time::{Instant, Span};

/// Partitions that may be on their way back at once. Each costs two disks a sync.
const AT_ONCE: Size = Size::new(8, 1);

/// Partitions checked at one heartbeat, at most.
const CHECKED: Size = Size::new(64, 2);

/// The partitions led here that another replica should lead.
#[derive(Debug, Default)]
pub(in crate::engine) struct Strays {
    partitions: BTreeSet<PartitionId>,
    /// The last one checked: they take turns.
    last: Option<PartitionId>,
    /// Partitions on their way back.
    leaving: Vec<PartitionId>,
    /// The node is about to stop and transfers all leaderships anyway.
    retiring: bool,
    /// When the present period of counting commands ends.
    period_ends: Instant,
}

impl Strays {
    /// A partition has a new leader, as far as its replica here knows.
    pub(in crate::engine) fn note(&mut self, partition: &mut Partition, context: &Context<'_>) {
        if partition.leader() == Some(context.config.node) {
            partition.home.arrive(context.now.mono, context.config.timing.rebalance_after);
        }
        self.note_target(partition, context);
    }

    /// A partition may have another preferred leader.
    pub(in crate::engine) fn note_target(&mut self, partition: &Partition, context: &Context<'_>) {
        let me = context.config.node;
        let id = partition.id;
        let elsewhere = context.ring.row(id).target.first().is_some_and(|node| *node != me);
        let leads = partition.leader() == Some(me);
        if leads && elsewhere {
            self.partitions.insert(id);
        } else {
            self.partitions.remove(&id);
        }
    }

    /// From now on no partition is handed back by itself.
    pub(in crate::engine) fn retire(&mut self) {
        self.retiring = true;
    }

    fn next(&mut self) -> Option<PartitionId> {
        let behind = (self.last.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded);
        let next = self.partitions.range(behind).next().or_else(|| self.partitions.first());
        self.last = next.copied();
        self.last
    }

    /// Adds a wish for each partition whose commands mostly come from one of its followers.
    pub(in crate::engine) fn follow_clients(
        &mut self,
        wishes: &mut Vec<Change>,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        if context.now.mono < self.period_ends {
            return;
        }
        self.period_ends = context.now.mono.plus(Span(2 * context.config.timing.rebalance_after.0));
        partitions.each(context, |partition, context| {
            let Some(replica) = &mut partition.replica else { return false };
            let node = replica.demand.end_period(replica.commands);
            let node = node.filter(|_| !feed::needs_leader(replica.base.raft(), context));
            wishes.extend(node.and_then(|node| context.ring.wish_for_leader(partition.id, node)));
            false
        });
    }

    /// Hands a few partitions back to the replicas that should lead them.
    pub(in crate::engine) fn hand_back(
        &mut self,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        // Clients would wait for the syncs of an election.
        let is_slow = context.peers.disk.sync_time() >= context.config.timing.disk_stall;
        if self.retiring || is_slow || self.partitions.is_empty() {
            return;
        }
        self.leaving.retain(|id| {
            let replica = partitions.replica(*id);
            replica.is_some_and(|replica| replica.base.raft().leads() && !replica.base.accepts())
        });
        for _ in 0..self.partitions.len().min(CHECKED.within(&context.config.limits)) {
            if self.leaving.len() >= AT_ONCE.within(&context.config.limits) {
                break;
            }
            let id = self.next().expect("there are strays");
            if partitions.get_mut(id).is_some_and(|partition| hand_back(partition, context)) {
                self.leaving.push(id);
                partitions.touch(id);
            }
        }
    }
}

/// Hands one partition back, if its replicas are steady.
fn hand_back(partition: &mut Partition, context: &mut Context<'_>) -> bool {
    let Some(replica) = &mut partition.replica else { return false };
    let now = context.now.mono;
    let calm = context.config.timing.rebalance_after;
    let me = context.config.node;
    let replicas = context.ring.row(partition.id).target;
    let steady = |node| node == me || context.peers.steady(node, now, calm);
    if now < partition.home.not_before || !replicas.iter().all(|node| steady(*node)) {
        return false;
    }
    let to = replicas[0];
    if context.peers.peer(to).is_some_and(|peer| peer.builds_index) {
        return false;
    }
    if !replica.hand_back(to, context) {
        return false;
    }
    partition.home.leave(now, calm);
    true
}
