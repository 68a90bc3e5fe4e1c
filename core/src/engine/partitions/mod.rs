//! The partitions of one engine, and the work that each has to finish at the end of a turn.

mod compaction;
mod events;
mod feeding;
pub(super) mod leads;
mod partition;
pub(super) mod rebalance;
mod shadows;
mod stagger;
pub(super) mod verify;

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use crate::bytes::Malformed;
use crate::context::Context;
use crate::dots::Dot;
use crate::eventual::EventualPartition;
use crate::ids::{NodeId, PartitionId};
use crate::message::{Forward, ForwardReply, SubscriberList};
use crate::placement::Partitioning;
use crate::replica::{Replica, forwarding, has_headroom_on_disk};
use crate::store::Pass;
use crate::time::Instant;
use crate::wal::Durable;

pub(super) use partition::Partition;

/// Stands for a partition that is not in the list.
const NONE: u32 = u32::MAX;

/// The partitions of one engine, in order. Those that it has neither held nor used are missing.
#[derive(Debug, Default)]
pub(super) struct Partitions {
    list: Vec<Partition>,
    /// By partition: its place in the list. Lookups are frequent, and a division by the number of
    /// engines would dominate them.
    places: Vec<u32>,
    /// Partitions to finish at the end of the turn.
    touched: Vec<PartitionId>,
    /// Partitions that finished in the last turn.
    finished: Vec<PartitionId>,
    /// When partitions need a turn even if nothing arrives; at most one time each.
    timers: BTreeSet<(Instant, PartitionId)>,
    /// Bytes of log that the headroom on the disk allows.
    log_limit: u64,
    /// Bytes of log that are cheaper to keep than to replace by snapshots.
    cheap_log: u64,
    keeping: feeding::Keeping,
    stagger: stagger::Stagger,
    pub(super) shadows: shadows::Shadows,
    pub(super) stranded: forwarding::Stranded,
}

impl Partitions {
    pub(super) fn new(list: Vec<Partition>) -> Self {
        let mut partitions = Self { list, log_limit: u64::MAX, ..Self::default() };
        partitions.note_places(0);
        partitions
    }

    /// A partition of this engine. Adds it to the list if it is missing.
    #[inline(always)]
    pub(super) fn open(
        &mut self,
        id: PartitionId,
        context: &Context<'_>,
    ) -> Option<&mut Partition> {
        if self.get(id).is_none() {
            self.add(id, context);
        }
        self.get_mut(id)
    }

    #[cold]
    fn add(&mut self, id: PartitionId, context: &Context<'_>) {
        if context.has_partition(id) && !context.ring.is_eventual(id) {
            self.insert(id);
        }
    }

    #[cold]
    fn insert(&mut self, id: PartitionId) {
        let place = self.list.partition_point(|other| other.id < id);
        self.list.insert(place, Partition::new(id, None));
        self.note_places(place);
    }

    /// An eventual partition of this engine, which will finish at the end of this turn. Another
    /// engine of this node may know of it before the ring here does.
    #[inline]
    pub(super) fn open_eventual(&mut self, id: PartitionId) -> &mut EventualPartition {
        if self.get(id).is_none() {
            self.insert(id);
        }
        self.touch(id);
        let partition = self.get_mut(id).expect("it was just inserted");
        partition.eventual.get_or_insert_with(|| Box::new(EventualPartition::new(id)))
    }

    pub(super) fn eventual(&self, id: PartitionId) -> Option<&EventualPartition> {
        self.get(id)?.eventual.as_deref()
    }

    /// An eventual partition that is open already. It will finish at the end of this turn.
    pub(super) fn touch_eventual(&mut self, id: PartitionId) -> Option<&mut EventualPartition> {
        self.eventual(id).is_some().then(|| self.open_eventual(id))
    }

    fn note_places(&mut self, from: usize) {
        self.places.resize(self.list.last().map_or(0, |last| last.id.0 as usize + 1), NONE);
        for (place, partition) in self.list.iter().enumerate().skip(from) {
            self.places[partition.id.0 as usize] = place as u32;
        }
    }

    #[inline]
    pub(super) fn get(&self, id: PartitionId) -> Option<&Partition> {
        let place = *self.places.get(id.0 as usize)?;
        self.list.get(place as usize)
    }

    #[inline]
    pub(super) fn get_mut(&mut self, id: PartitionId) -> Option<&mut Partition> {
        let place = *self.places.get(id.0 as usize)?;
        self.list.get_mut(place as usize)
    }

    /// The partition at a place of the list.
    pub(super) fn nth(&self, place: usize) -> Option<PartitionId> {
        self.list.get(place).map(|partition| partition.id)
    }

    /// Takes out the partitions that the ring no longer has.
    pub(super) fn take_dropped(&mut self, context: &Context<'_>) -> Vec<Partition> {
        let is_dropped = |it: &mut Partition| !context.ring.has(it.id) && it.eventual.is_none();
        let dropped: Vec<_> = self.list.extract_if(.., is_dropped).collect();
        if !dropped.is_empty() {
            let stays = |id: &PartitionId| dropped.binary_search_by_key(id, |it| it.id).is_err();
            self.timers.retain(|(_, id)| stays(id));
            self.touched.retain(stays);
            self.places.clear();
            self.note_places(0);
        }
        dropped
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Partition> {
        self.list.iter()
    }

    /// The replica that this node holds of a partition.
    pub(super) fn replica(&self, id: PartitionId) -> Option<&Replica> {
        self.get(id)?.replica.as_ref()
    }

    pub(super) fn replica_mut(&mut self, id: PartitionId) -> Option<&mut Replica> {
        self.get_mut(id)?.replica.as_mut()
    }

    /// All replicas that this engine holds.
    pub(super) fn replicas(&self) -> impl Iterator<Item = &Replica> {
        self.list.iter().filter_map(|partition| partition.replica.as_ref())
    }

    /// Those that serve keys.
    pub(super) fn with_keys(&self, partitioning: &Partitioning) -> impl Iterator<Item = &Replica> {
        self.replicas().filter(|replica| partitioning.has(replica.base.id))
    }

    /// The partitions that finished in the last turn.
    pub(super) fn finished(&self) -> &[PartitionId] {
        &self.finished
    }

    /// Makes a partition finish at the end of this turn.
    pub(super) fn touch(&mut self, id: PartitionId) {
        if let Some(partition) = self.get_mut(id)
            && !core::mem::replace(&mut partition.touched, true)
        {
            self.touched.push(id);
        }
    }

    /// Lets the replica of a partition act, if this node holds one.
    pub(super) fn with_replica(
        &mut self,
        id: PartitionId,
        context: &mut Context<'_>,
        act: impl FnOnce(&mut Replica, &mut Context<'_>),
    ) {
        let done = self.try_replica(id, context, |replica, context| {
            act(replica, context);
            Ok(())
        });
        debug_assert!(done.is_ok(), "nothing here can fail");
    }

    /// Lets the replica of a partition act on bytes that may be malformed.
    pub(super) fn try_replica(
        &mut self,
        id: PartitionId,
        context: &mut Context<'_>,
        act: impl FnOnce(&mut Replica, &mut Context<'_>) -> Result<(), Malformed>,
    ) -> Result<(), Malformed> {
        let Some(replica) = self.replica_mut(id) else {
            return Ok(());
        };
        act(replica, context)?;
        replica.open_term(context);
        self.touch(id);
        Ok(())
    }

    /// Lets every replica act. Those that return true finish at the end of this turn.
    fn each_replica(
        &mut self,
        context: &mut Context<'_>,
        mut act: impl FnMut(&mut Replica, &mut Context<'_>) -> bool,
    ) {
        self.each(context, |partition, context| partition.with_replica(context, &mut act));
    }

    /// Lets every partition act. Those that return true finish at the end of this turn.
    pub(super) fn each(
        &mut self,
        context: &mut Context<'_>,
        mut act: impl FnMut(&mut Partition, &mut Context<'_>) -> bool,
    ) {
        for partition in &mut self.list {
            if act(partition, context) && !core::mem::replace(&mut partition.touched, true) {
                self.touched.push(partition.id);
            }
        }
    }

    /// Moves the next parts of all stores.
    pub(super) fn defragment(&mut self, pass: &mut Pass) {
        pass.each(self.list.len(), |at, pass| {
            let Partition { replica, eventual, .. } = &mut self.list[at];
            if let Some(replica) = replica {
                replica.base.store.defragment(None, pass);
            } else if let Some(eventual) = eventual
                && let Some(replica) = eventual.replica_mut()
            {
                replica.defragment(pass);
            }
        });
    }

    pub(super) fn on_accesses(
        &mut self,
        id: PartitionId,
        hashes: &[u8],
        context: &mut Context<'_>,
    ) -> Result<(), Malformed> {
        self.replica_mut(id).map_or(Ok(()), |replica| replica.eviction.on_accesses(hashes, context))
    }

    pub(super) fn on_subscribers(
        &mut self,
        from: NodeId,
        list: &SubscriberList<'_>,
        context: &mut Context<'_>,
    ) -> Result<(), Malformed> {
        self.try_replica(list.partition, context, |replica, context| {
            replica.channels.on_subscribers(&replica.base, from, list, context)
        })
    }

    /// Takes a command that another node has forwarded.
    pub(super) fn on_forward(
        &mut self,
        from: NodeId,
        forward: &Forward<'_>,
        context: &mut Context<'_>,
    ) -> Result<(), Malformed> {
        if self.stranded.on_forward(from, forward, context) {
            return Ok(());
        }
        let replica = self.replica_mut(forward.partition);
        if forwarding::receive(from, forward, replica, context)? {
            self.touch(forward.partition);
        }
        Ok(())
    }

    /// Takes the outcome of a command that was forwarded from here.
    pub(super) fn on_reply(&mut self, reply: &ForwardReply<'_>, context: &mut Context<'_>) {
        if let Some(eventual) = self.touch_eventual(reply.partition) {
            eventual.on_reply(reply, None, context);
        } else if let Some(partition) = self.get_mut(reply.partition) {
            if partition.outbox.on_reply_beside(reply, partition.replica.as_ref(), context) {
                self.touch(reply.partition);
            }
        } else {
            self.stranded.on_reply(reply, reply.bytes, context);
        }
    }

    /// The same for a long reply, which is not copied.
    pub(super) fn on_long_reply(
        &mut self,
        reply: &ForwardReply<'_>,
        bytes: Vec<u8>,
        context: &mut Context<'_>,
    ) {
        if let Some(eventual) = self.touch_eventual(reply.partition) {
            eventual.on_reply(reply, Some(bytes), context);
        } else if let Some(partition) = self.get_mut(reply.partition) {
            partition.outbox.on_long_reply(reply, bytes, context);
            self.touch(reply.partition);
        } else {
            self.stranded.on_reply(reply, &bytes, context);
        }
    }

    /// Runs the timers that are due.
    pub(super) fn tick(&mut self, context: &mut Context<'_>) {
        while let Some(&(at, id)) = self.timers.first()
            && at <= context.now.mono
        {
            self.timers.pop_first();
            if let Some(partition) = self.get_mut(id) {
                partition.timer = None;
            }
            self.with_replica(id, context, Replica::tick);
            self.touch(id);
        }
    }

    /// Finishes the turn of each touched partition, and calls `finished` after each.
    pub(super) fn finish(
        &mut self,
        context: &mut Context<'_>,
        mut finished: impl FnMut(&mut Partition, &mut Context<'_>),
    ) {
        let mut touched = core::mem::take(&mut self.finished);
        touched.clear();
        core::mem::swap(&mut self.touched, &mut touched);
        for &id in &touched {
            let Some(partition) = self.get_mut(id) else { continue };
            partition.touched = false;
            let deadline = partition.finish(context);
            let behind = partition.replica.as_ref().is_some_and(Replica::is_behind);
            finished(partition, context);
            self.arm(id, deadline);
            if behind {
                self.touch(id);
            }
        }
        // These come first in the next turn, and the one that had most of this turn comes last.
        if self.touched.len() > 1 {
            self.touched.rotate_left(1);
        }
        self.finished = touched;
        self.correct_timers(context.now.mono.plus(context.config.timing.heartbeat_every));
    }

    /// Ends a turn after the disk has failed: touched partitions stay as they are.
    pub(super) fn abandon(&mut self) {
        self.finished.clear();
        core::mem::swap(&mut self.touched, &mut self.finished);
        self.list.iter_mut().for_each(|partition| partition.touched = false);
    }

    /// Sets the deadline of a partition.
    fn arm(&mut self, id: PartitionId, at: Option<Instant>) {
        let Some(partition) = self.get_mut(id) else { return };
        partition.deadline = at;
        let Some(at) = at.filter(|at| partition.timer.is_none_or(|timer| *at < timer)) else {
            return;
        };
        if let Some(timer) = partition.timer.replace(at) {
            self.timers.remove(&(timer, id));
        }
        self.timers.insert((at, id));
    }

    /// Moves timers to their deadlines, so that none causes a needless turn before `until`.
    fn correct_timers(&mut self, until: Instant) {
        while let Some(&(at, id)) = self.timers.first().filter(|(at, _)| *at <= until)
            && let Some(partition) = self.get_mut(id).filter(|it| it.deadline != Some(at))
        {
            let deadline = partition.deadline;
            partition.timer = deadline;
            self.timers.pop_first();
            self.timers.extend(deadline.map(|at| (at, id)));
        }
    }

    /// When the next partition needs a turn.
    pub(super) fn next_timer(&self) -> Option<Instant> {
        self.timers.first().map(|(at, _)| *at)
    }

    /// Tells a partition what is now on disk.
    pub(super) fn note_durable(&mut self, news: &Durable, context: &mut Context<'_>) {
        match *news {
            Durable::Begun => {
                self.ask_other_replicas(None, context);
                self.each(context, |partition, _| partition.eventual.is_some());
            }
            Durable::Entry { partition: id, .. }
            | Durable::HardState { partition: id, .. }
            | Durable::Snapshot { partition: id, .. }
            | Durable::Chunks { partition: id }
            | Durable::Repaired { partition: id } => {
                if self.get_mut(id).is_some_and(|it| it.note_durable(news, context)) {
                    self.touch(id);
                }
                if matches!(news, Durable::Snapshot { .. }) {
                    let replaced = self.replica_mut(id).and_then(|it| it.snapshot.replaced.take());
                    self.shadows.inherit(replaced.map(|store| *store));
                }
            }
        }
    }

    /// Replicas that may need no repair ask the others, or only one node.
    pub(super) fn ask_other_replicas(&mut self, only: Option<NodeId>, context: &mut Context<'_>) {
        self.each_replica(context, |replica, context| replica.ask_others(only, context));
    }

    /// Sends again what was in flight to a node and may be lost.
    pub(super) fn lose_sent(&mut self, node: NodeId, context: &mut Context<'_>) {
        context.lines.drop_leaving(node);
        self.each(context, |partition, context| partition.link_reset(node, context));
    }

    /// A node has synced the writes of an eventual replica up to a dot. That replica has finished
    /// this turn, so it answers WAITAOF in the next one.
    pub(super) fn note_holder(
        &mut self,
        id: PartitionId,
        node: NodeId,
        last: Dot,
        context: &Context<'_>,
    ) {
        let eventual = self.get_mut(id).and_then(|partition| partition.eventual.as_mut());
        if let Some(replica) = eventual.and_then(|it| it.replica_mut()) {
            replica.note_holder(node, last);
            self.arm(id, Some(Instant(context.now.mono.0 + 1)));
        }
    }

    /// Begins a snapshot of the partition that needs the oldest log, if the log is too long.
    pub(super) fn shorten_log(&mut self, context: &mut Context<'_>) {
        let limits = &context.config.limits;
        let usual = limits.wal_bytes.max(context.wal.snapshot_bytes()).max(self.cheap_log);
        let headroom = (limits.volume_bytes / 3).min(self.log_limit);
        if let Some(id) = context.wal.wants_snapshot(self.stagger.due_at(usual, headroom)) {
            let is_urgent = context.wal.bytes() > stagger::urgent_at(usual).min(headroom);
            self.begin_snapshot(id, is_urgent, context);
        }
        self.stagger.report(context);
    }

    #[cold]
    fn begin_snapshot(&mut self, id: PartitionId, is_urgent: bool, context: &mut Context<'_>) {
        let has_headroom =
            has_headroom_on_disk(id, self.get(id).map_or(0, Partition::data), context);
        if !has_headroom || !(is_urgent || self.stagger.ask(id, context)) {
            return;
        }
        let eventual = self.get_mut(id).and_then(|partition| partition.eventual.as_mut());
        if eventual.is_some_and(|eventual| eventual.want_snapshot()) {
            self.arm(id, Some(Instant(context.now.mono.0 + 1)));
        } else if let Some(replica) = self.replica_mut(id)
            && replica.want_snapshot()
        {
            replica.continue_snapshot(context);
            // If it could not begin, another turn at once would not help.
            if !replica.want_snapshot() {
                self.arm(id, Some(Instant(context.now.mono.0 + 1)));
            }
        }
    }

    /// Panics if a partition was touched and did not finish.
    pub(super) fn check(&self) {
        for partition in &self.list {
            let behind = partition.replica.as_ref().is_some_and(Replica::is_behind);
            assert!(behind || !partition.touched, "every touched partition was finished");
        }
        let touched = self.list.iter().filter(|partition| partition.touched);
        assert_eq!(self.touched.len(), touched.count(), "no partition is left on the list");
    }
}
