//! Eventual partitions: what their checkers get to see, and whether they have converged.

use driftless_core::engine::EventualView;
use driftless_core::ring::Ring;
use driftless_core::{Event, Index, Key, NodeId, Outputs, PartitionId, WallTime};

use super::World;
use super::node::Input;
use super::process::Stop;
use crate::check::Moment;
use crate::check::eventual::{CommandId, Shown, handed_over};
use crate::check::liveness::{CONVERGED, LIVENESS};
use crate::coverage::Situation;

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
    /// The partitions of the eventual keyspaces.
    fn eventual_partitions(&self) -> impl Iterator<Item = PartitionId> + use<> {
        let partitioning = self.rings.newest().eventual_partitioning().copied();
        partitioning.into_iter().flat_map(|partitioning| partitioning.each_partition())
    }

    /// The replica of an eventual partition at a node, if the node runs and has one.
    fn eventual_view(&self, node: usize, partition: PartitionId) -> Option<EventualView<'_>> {
        self.nodes[node].threads[self.engine_of(partition)]
            .engine
            .as_ref()?
            .eventual_view(partition)
    }

    /// The nodes of a target that are not broken for good. They count from 0.
    fn core_target(&self, partition: PartitionId) -> impl Iterator<Item = usize> {
        let target = self.rings.newest().row(partition).target.iter();
        target.map(|node| node.0 as usize - 1).filter(|node| !self.nodes[*node].abandoned)
    }

    /// The write that an engine will run in its next turn, if nothing else waits there.
    pub(super) fn lone_write(&self, node: usize, thread: usize) -> Option<LoneWrite> {
        let state = &self.nodes[node].threads[thread];
        let (1, Some(Input::Request(client, _))) = (state.inbox.len(), state.inbox.front()) else {
            return None;
        };
        let (keyspace, id) = self.only_write(client.0 as usize)?;
        let name = self.eventual.line(id).split(' ').nth(1)?.as_bytes();
        let engine = state.engine.as_ref().filter(|_| state.stalled.is_empty())?;
        let partition = engine.ring().partitioning_for(keyspace).partition_of(name);
        let view = engine.eventual_view(partition).filter(|_| !engine.forwards(partition))?;
        let before = Shown::in_view(view.crdt.view(), Key { keyspace, name }, WallTime(0));
        let (key, last, cleanups) = ((keyspace, name.to_vec()), view.last, view.crdt.cleanups());
        (!view.crdt.is_busy()).then_some(LoneWrite { id, partition, key, last, cleanups, before })
    }

    /// Shows the checkers a turn, whose outputs have not been carried out yet.
    pub(super) fn after_eventual_turn(
        &mut self,
        (node, thread): (usize, usize),
        lone: Option<LoneWrite>,
        out: &Outputs,
    ) {
        let engine = self.nodes[node].threads[thread].engine.as_ref().expect("it has taken a turn");
        self.eventual.after_turn(Moment(self.now), NodeId(node as u32 + 1), engine, out);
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
            self.eventual.ran(id, now, before, &after);
            self.counts.coverage.reach(Situation::CommandAsInRedis);
        }
    }

    /// A process has ended.
    pub(super) fn eventual_stopped(&mut self, node: usize, how: Stop) {
        self.eventual.stopped(Moment(self.now), NodeId(node as u32 + 1));
        if how != Stop::Killed && self.options.may_lose_writes() {
            self.eventual_disk_lost(node);
        }
    }

    /// A node may have lost bytes that it had reported as durable.
    pub(super) fn eventual_disk_lost(&mut self, node: usize) {
        self.eventual.disk_lost(Moment(self.now), NodeId(node as u32 + 1));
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

    /// Notes the keyspaces that a new ring has made eventual.
    pub(super) fn note_kinds(&mut self, before: &Ring, ring: &Ring) {
        for keyspace in ring.eventual_keyspaces().iter() {
            if !before.eventual_keyspaces().has(keyspace) {
                self.trace
                    .note(self.now, format_args!("ring: keyspace {} is eventual", keyspace.0));
                self.counts.coverage.reach(Situation::KindChanged);
            }
        }
    }

    /// Whether the target of each eventual partition has a filled replica in the core.
    pub(super) fn has_eventual_copies(&self) -> bool {
        self.eventual_partitions().all(|id| {
            self.core_target(id)
                .any(|node| self.eventual_view(node, id).is_some_and(|it| it.filled))
        })
    }

    /// The fewest filled replicas that running nodes have of an eventual partition.
    pub fn fewest_copies(&self) -> Option<usize> {
        let copies = |id| {
            let views = (0..self.nodes.len()).filter_map(|node| self.eventual_view(node, id));
            views.filter(|view| view.filled && !view.leaving).count()
        };
        self.eventual_partitions().map(copies).min()
    }

    /// Counts something in the eventual replicas of a node.
    pub fn stock(&self, node: usize, stock: Stock) -> u64 {
        let keyspaces = self.rings.newest().eventual_keyspaces();
        let count = |view: EventualView<'_>| match stock {
            Stock::Replicas => 1,
            Stock::Keys => keyspaces.iter().map(|keyspace| view.crdt.view().len(keyspace)).sum(),
            Stock::Tombstones => view.crdt.tombstones(),
        };
        self.eventual_partitions().filter_map(|id| self.eventual_view(node, id)).map(count).sum()
    }

    /// Why an eventual partition has not converged in the healed core, and the checker that would
    /// object.
    pub(super) fn eventual_unsettled(&self) -> Option<(&'static str, String)> {
        self.eventual_partitions().find_map(|id| {
            let (checker, node, what) = self.unsettled_replica(id)?;
            Some((checker, format!("partition {}: node {} {what}", id.0, node + 1)))
        })
    }

    fn unsettled_replica(&self, id: PartitionId) -> Option<(&'static str, usize, &'static str)> {
        let row = self.rings.newest().row(id);
        let is_broken = |node: NodeId| self.nodes[node.0 as usize - 1].abandoned;
        let first = self.core_target(id).find_map(|node| self.eventual_view(node, id));
        for node in self.core() {
            let (view, in_target) =
                (self.eventual_view(node, id), self.core_target(id).any(|it| it == node));
            let (checker, what) = match view.zip(first.as_ref()) {
                None if in_target => (LIVENESS, "has no replica"),
                Some(_) if !in_target && !row.target.iter().copied().any(is_broken) => {
                    (handed_over::NAME, "keeps a replica")
                }
                Some((own, first)) if !first.crdt.seen().is_superset(own.crdt.seen()) => {
                    (CONVERGED, "has seen more than the target")
                }
                Some(_) if !in_target => continue,
                // A broken node may be the only one that could fill it.
                Some((own, _)) if !own.filled && !row.nodes().any(is_broken) => {
                    (LIVENESS, "is filling")
                }
                Some((own, _)) if own.crdt.has_work() || own.durable < own.last => {
                    (LIVENESS, "is busy")
                }
                Some((own, first)) if own.crdt.seen() != first.crdt.seen() => {
                    (CONVERGED, "has seen less")
                }
                Some((own, first)) if own.crdt.digest() != first.crdt.digest() => {
                    (CONVERGED, "has other records")
                }
                Some(_) | None => continue,
            };
            return Some((checker, node, what));
        }
        None
    }

    /// The eventual partitions have converged. Checks the state at which they did.
    pub fn check_eventual(&mut self) {
        for node in 0..self.nodes.len() {
            if self.nodes[node].abandoned {
                self.eventual_disk_lost(node);
            }
        }
        let mut checkers = std::mem::take(&mut self.eventual);
        for id in self.eventual_partitions() {
            let view =
                |node| Some((NodeId(node as u32 + 1), self.eventual_view(node, id)?.crdt.view()));
            let target: Vec<_> = self.core_target(id).filter_map(view).collect();
            checkers.at_end(Moment(self.now), id, &target);
        }
        checkers.check_kinds();
        self.eventual = checkers;
        if self.eventual_partitions().next().is_some() {
            self.counts.coverage.reach(Situation::EventualKeyspace);
        }
    }
}
