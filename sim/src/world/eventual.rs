//! Eventual partitions: what their checkers get to see.

use driftless_core::engine::EventualView;
use driftless_core::headroom::Capacity;
use driftless_core::{Event, Index, Key, NodeId, Outputs, PartitionId, WallTime};

use crate::check::Moment;
use crate::check::eventual::{CommandId, Shown, SweepLimits};
use crate::coverage::Situation;
use crate::machines::node::Input;
use crate::world::World;
use crate::world::process::Stop;

/// Something that a node has in its eventual replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stock {
    /// The replicas themselves.
    Replicas,
    /// Keys, with those that have ended and are not swept yet.
    Keys,
    /// Tombstones.
    Tombstones,
}

/// A write that is the only input of a turn, and its key before that turn.
#[derive(Debug)]
pub(super) struct LoneWrite {
    id: CommandId,
    partition: PartitionId,
    key: (driftless_core::Keyspace, Vec<u8>),
    last: Index,
    cleanups: u64,
    before: Option<Shown>,
}

impl World {
    /// The write that an engine will run in its next turn, if nothing else waits there.
    pub(super) fn lone_write(&self, node: usize, thread: usize) -> Option<LoneWrite> {
        let state = &self.machines.nodes[node].threads[thread];
        let (1, Some(Input::Request(client, _))) = (state.inbox.len(), state.inbox.front()) else {
            return None;
        };
        let (keyspace, id) =
            self.workloads.eventual.only_write(client.0 as usize, &self.connections)?;
        let name = self.findings.eventual.line(id).split(' ').nth(1)?.as_bytes();
        let engine = state.engine.as_ref().filter(|_| state.stalled.is_empty())?;
        let partition = engine.ring().partitioning_for(keyspace).partition_of(name);
        let view = engine.eventual_view(partition).filter(|_| !engine.forwards(partition))?;
        let before = Shown::in_view(view.crdt.view(), Key { keyspace, name }, WallTime(0));
        let key = (keyspace, name.to_vec());
        let last = view.last;
        let cleanups = view.crdt.cleanups();
        (!view.crdt.is_busy()).then_some(LoneWrite { id, partition, key, last, cleanups, before })
    }

    /// Shows the checkers a turn, whose outputs have not been carried out yet.
    pub(super) fn after_eventual_turn(
        &mut self,
        (node, thread): (usize, usize),
        (lone, capacity): (Option<LoneWrite>, Option<Capacity>),
        out: &Outputs,
    ) {
        let engine =
            self.machines.nodes[node].threads[thread].engine.as_ref().expect("it has taken a turn");
        let spare = |Capacity { memory, elsewhere, .. }| {
            let used = engine.usage().plus(elsewhere);
            (memory - memory / 5).saturating_sub(used.memory + used.pending)
        };
        self.findings.eventual.limits = SweepLimits {
            spare_memory: capacity.map_or(u64::MAX, spare),
            tombstones: self.options.limits.tombstones,
            unsettled_bytes: self.options.limits.unsettled_bytes,
        };
        self.findings.eventual.after_turn(
            Moment(self.machines.now),
            NodeId(node as u32 + 1),
            engine,
            out,
        );
        let Some(LoneWrite { id, partition, key: (keyspace, name), last, cleanups, before }) = lone
        else {
            return;
        };
        let Some(view) = engine.eventual_view(partition) else { return };
        let batches = out.batches.iter().filter(|(id, _)| *id == partition).count() as u64;
        let sweeps = view.crdt.cleanups() != cleanups;
        // Nothing but the write has changed the replica, and all of it is done.
        if batches > 0 && view.last.0 == last.0 + batches && !sweeps && !view.crdt.is_busy() {
            let now = engine.wall();
            let after = Shown::in_view(view.crdt.view(), Key { keyspace, name: &name }, now);
            self.findings.eventual.ran(id, now, before, after.as_ref());
            self.counts.coverage.reach(Situation::CommandAsInRedis);
        }
    }

    /// A process has ended.
    pub(super) fn eventual_stopped(&mut self, node: usize, how: Stop) {
        self.findings.eventual.stopped(Moment(self.machines.now), NodeId(node as u32 + 1));
        if how != Stop::Killed && self.options.may_lose_writes() {
            context!(self).eventual_disk_lost(node);
        }
    }

    /// Counts an event of an eventual replica.
    pub(super) fn count_eventual(&mut self, event: &Event) {
        self.counts.coverage.reach(match event {
            Event::HandedOver { .. } => Situation::HandedOver,
            Event::StandsIn { .. } => Situation::StandIn,
            Event::Mismatch { .. } => Situation::Mismatch,
            Event::Swept { early: false, .. } => Situation::Sweep,
            Event::Swept { early: true, .. } => Situation::EarlySweep,
            _ => return,
        });
    }

    /// The fewest filled replicas that running nodes have of an eventual partition.
    pub(crate) fn fewest_copies(&self) -> Option<usize> {
        let copies = |id| {
            let views = (0..self.machines.nodes.len())
                .filter_map(|node| self.machines.eventual_view(node, id));
            views.filter(|view| view.filled && !view.leaving).count()
        };
        self.machines.eventual_partitions().map(copies).min()
    }

    /// Counts something in the eventual replicas of a node.
    pub fn stock(&self, node: usize, stock: Stock) -> u64 {
        let keyspaces = self.machines.rings.newest().eventual_keyspaces();
        let count = |view: EventualView<'_>| match stock {
            Stock::Replicas => 1,
            Stock::Keys => keyspaces.iter().map(|keyspace| view.crdt.view().len(keyspace)).sum(),
            Stock::Tombstones => view.crdt.tombstones(),
        };
        self.machines
            .eventual_partitions()
            .filter_map(|id| self.machines.eventual_view(node, id))
            .map(count)
            .sum()
    }

    /// The eventual partitions have converged. Checks the state at which they did.
    pub(crate) fn check_eventual(&mut self) {
        for node in 0..self.machines.nodes.len() {
            if self.machines.nodes[node].abandoned {
                context!(self).eventual_disk_lost(node);
            }
        }
        let mut checkers = std::mem::take(&mut self.findings.eventual);
        for id in self.machines.eventual_partitions() {
            let view = |node| {
                Some((NodeId(node as u32 + 1), self.machines.eventual_view(node, id)?.crdt.view()))
            };
            let target: Vec<_> = self.machines.core_target(id).filter_map(view).collect();
            checkers.at_end(Moment(self.machines.now), id, &target);
        }
        checkers.check_kinds();
        self.findings.eventual = checkers;
        if self.machines.eventual_partitions().next().is_some() {
            self.counts.coverage.reach(Situation::EventualKeyspace);
        }
    }
}
