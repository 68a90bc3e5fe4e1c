//! Checkers of eventual keyspaces. `core/EVENTUAL.md` has the rules R1 to R21 that they cite.
//!
//! They read every batch where it is written, and keep its records in a ledger. For each replica
//! they keep all states that it has had, and know which one is on its disk. So most promises are
//! checked in the turn in which they are made.

pub(crate) mod as_in_redis;
pub(crate) mod expiry_is_informed;
pub(crate) mod handed_over;
pub(crate) mod last_write_wins;
pub(crate) mod merge_is_complete;
pub(crate) mod no_false_miss;
pub(crate) mod no_late_write;
pub(crate) mod no_resurrection;
pub(crate) mod nothing_lost;
pub(crate) mod one_type;
pub(crate) mod sums;

mod clock;
mod commands;
mod converged;
mod copies;
mod deadlines;
mod entries;
mod evictions;
mod exported;
#[cfg(test)]
mod fixture;
mod from_one_replica;
mod implicit_ends;
mod kind_change;
mod ledger;
mod limits;
mod observe;
mod partition;
mod replica;
mod shown;
mod stays_expired;
mod sweeps;

use std::collections::BTreeMap;

use driftless_core::crdt::BatchView;
use driftless_core::dots::Dot;
use driftless_core::placement::{KeyspaceSet, Partitioning};
use driftless_core::store::Store;
use driftless_core::{Engine, Event, Key, NodeId, Outputs, PartitionId, WallTime};

use super::cluster_view::Violations;
use super::wall_clocks::Clocks;
use super::{Moment, Violation};
use crate::hardware::network::MAX_NODES;
use clock::Clock;
use commands::Commands;
use ledger::Place;
use observe::{Observed, row_of};
use partition::Partition;
use replica::RowState;
use sums::Sums;
use sweeps::Sweep;

pub(crate) use commands::{CommandId, KEPT, OPEN};
pub use commands::{Sender, UNIQUE};
pub(crate) use from_one_replica::EventualBackup;
pub(crate) use limits::SweepLimits;
pub use shown::Shown;

/// All checkers of eventual keyspaces. Each hook says when to call it.
#[derive(Debug, Default)]
pub(crate) struct EventualCheckers {
    found: Violations,
    /// The eventual keyspaces of the newest ring, and their partitions.
    keyspaces: KeyspaceSet,
    partitioning: Option<Partitioning>,
    partitions: BTreeMap<PartitionId, Partition>,
    clocks: [Clock; MAX_NODES],
    /// What those clocks have shown over time.
    walls: Clocks,
    commands: Commands,
    sums: Sums,
    /// Those of the engine whose turn is checked next.
    pub(crate) limits: SweepLimits,
}

impl EventualCheckers {
    /// All violations so far, in order.
    pub(crate) fn violations(&self) -> &[Violation] {
        self.found.list()
    }

    pub(crate) fn first_violation_mut(&mut self) -> Option<&mut Violation> {
        self.found.first_mut()
    }

    /// An engine has been recovered, and has not taken a turn yet.
    pub(crate) fn recovered(&mut self, at: Moment, node: NodeId, engine: &Engine) {
        self.begin(at, node, engine);
        for view in engine.eventual_views() {
            let new = Observed::of(&view, engine.ring(), &<_>::default(), at);
            self.started(view.partition, node, new);
        }
    }

    /// An engine has finished a turn, and its outputs have not been carried out yet.
    pub(crate) fn after_turn(&mut self, at: Moment, node: NodeId, engine: &Engine, out: &Outputs) {
        if !self.begin(at, node, engine) {
            return;
        }
        self.read_logs(node, engine, out);
        let mut added = Vec::new();
        let mut evicted = Vec::new();
        let mut removed = Vec::new();
        let limit = engine.headroom().filter(|headroom| headroom.memory < u64::MAX);
        for (id, batch) in &out.batches {
            let batch = BatchView::decode(batch).expect("a replica encodes its batches correctly");
            removed.extend_from_slice(&batch.removed);
            // A long write has the time of the turn in which it began.
            let replica = self.partitions[id].replica(node);
            let is_timely = replica.unsure_at < Some(replica.now().since);
            let view = engine.eventual_view(*id);
            for dot in batch.added.iter().map(|record| record.dot) {
                if view.as_ref().is_some_and(|view| view.crdt.is_of_last_eviction(dot)) {
                    evicted.push((*id, dot));
                } else if is_timely {
                    added.push((*id, dot));
                }
            }
            self.wrote(*id, node, batch);
        }
        for event in &out.events {
            if let Event::HandedOver { partition } = *event {
                self.handed_over(partition, node, row_of(engine.ring(), partition));
            }
        }
        for view in engine.eventual_views() {
            let before = self.partitions[&view.partition].replica(node).now();
            self.look(view.partition, node, Observed::of(&view, engine.ring(), before, at));
        }
        for (id, dot) in evicted {
            let partition = self.partitions.get_mut(&id).expect("a ring has had it");
            evictions::check(partition, (node, limit), dot, &mut self.found);
        }
        for (id, dot) in added {
            if self.partitions[&id].sure_state(node, at).is_some() {
                implicit_ends::note(&mut self.partition(id).ledger, dot, engine.wall());
            }
        }
        for event in &out.events {
            self.on_event(event, node);
        }
        if !removed.is_empty() {
            self.check_sweeps(node, engine, out, &removed);
        }
    }

    /// A command has run alone in a turn, and has turned its first key from one value into another.
    pub(crate) fn ran(
        &mut self,
        id: CommandId,
        now: WallTime,
        before: Option<Shown>,
        after: Option<&Shown>,
    ) {
        let before = before.and_then(|shown| shown.at(now));
        let command = &mut self.commands.all[id.0];
        let states = (before.as_ref(), after);
        command.right = as_in_redis::check_command(&command.line, now, states, &mut self.found);
    }

    /// A node's process has ended, for any reason.
    pub(crate) fn stopped(&mut self, at: Moment, node: NodeId) {
        for partition in self.partitions.values_mut() {
            partition.replica_mut(node).stop(at);
        }
    }

    /// A fault has taken bytes that a node had reported as durable, or the node never returns.
    pub(crate) fn disk_lost(&mut self, at: Moment, node: NodeId) {
        for partition in self.partitions.values_mut() {
            partition.lose_disk(node, at);
        }
    }

    /// The faults have ended, and the target of a partition should have converged. `target`: its
    /// running nodes, each with its view.
    pub(crate) fn at_end(&mut self, at: Moment, id: PartitionId, target: &[(NodeId, &Store)]) {
        self.found.at = at;
        let (Some(partition), Some(&(node, view))) = (self.partitions.get(&id), target.first())
        else {
            return;
        };
        let end = partition.replica(node).now();
        let found = &mut self.found;
        converged::check(partition, target, found);
        nothing_lost::at_end(partition, end, found);
        no_resurrection::at_end(partition, end, found);
        last_write_wins::at_end(partition, end, found);
        let counters: Vec<String> = self.sums.counters().collect();
        let is_counter = |key: &Key<'_>| counters.iter().any(|name| name.as_bytes() == key.name);
        for key in partition.ledger.keys().filter(is_counter) {
            let place = Place::of_key(key);
            let may_lack =
                |digit| sums::excuse(partition, &place, digit).inspect(|it| it.count()).is_some();
            let shown = Shown::in_view(view, key, WallTime(0));
            self.sums.check((key.name, shown.as_ref()), may_lack, found);
        }
    }

    /// The run is over. Checks the writes of keyspaces whose kind has changed.
    pub(crate) fn check_kinds(&mut self) {
        for set in self.commands.open.iter().filter(|set| self.keyspaces.has(set.place.keyspace)) {
            for id in self.partitions_of(&set.place) {
                kind_change::check(&self.partitions[&id], set, &mut self.found);
            }
        }
    }

    /// Follows the clock and the ring of an engine. Returns whether it has eventual keyspaces.
    fn begin(&mut self, at: Moment, node: NodeId, engine: &Engine) -> bool {
        self.found.at = at;
        self.clocks[node.0 as usize - 1].shows(at, engine.wall());
        self.walls.shows(at, node, engine.wall());
        let ring = engine.ring();
        if let Some(partitioning) = ring.eventual_partitioning()
            && ring.eventual_keyspaces() != self.keyspaces
        {
            self.follow(ring.eventual_keyspaces(), *partitioning);
        }
        self.partitioning.is_some()
    }

    fn follow(&mut self, keyspaces: KeyspaceSet, partitioning: Partitioning) {
        self.keyspaces = keyspaces.iter().fold(self.keyspaces, KeyspaceSet::with);
        if self.partitioning.replace(partitioning).is_none() {
            self.partitions =
                partitioning.each_partition().map(|id| (id, Partition::new(id))).collect();
        }
    }

    fn partition(&mut self, id: PartitionId) -> &mut Partition {
        self.partitions.get_mut(&id).expect("a ring has had it")
    }

    /// The partition of a key, or all partitions of a keyspace.
    fn partitions_of(&self, place: &Place) -> Vec<PartitionId> {
        match (&self.partitioning, &place.name) {
            (None, _) => Vec::new(),
            (Some(partitioning), Some(name)) => vec![partitioning.partition_of(name)],
            (Some(partitioning), None) => partitioning.each_partition().collect(),
        }
    }

    /// A replica was recovered. All that it has is on its disk.
    fn started(&mut self, id: PartitionId, node: NodeId, new: Observed<'_>) {
        let Some(state) = &new.state else { return };
        nothing_lost::recovered(&self.partitions[&id], node, state, &mut self.found);
        let durable = state.last;
        self.look(id, node, Observed { durable, ..new });
    }

    fn wrote(&mut self, id: PartitionId, node: NodeId, batch: BatchView) {
        let partition = self.partitions.get_mut(&id).expect("a ring has had it");
        let clock = self.clocks[node.0 as usize - 1];
        let behind_ms = clock.fallen_behind_ms(self.found.at);
        no_late_write::check(&self.commands.replied, (node, behind_ms), &batch, &mut self.found);
        partition.wrote((node, clock), batch, &mut self.found);
    }

    fn look(&mut self, id: PartitionId, node: NodeId, new: Observed<'_>) {
        let partition = self.partitions.get_mut(&id).expect("a ring has had it");
        let now = self.clocks[node.0 as usize - 1].now;
        let found = &mut self.found;
        if new.is_busy {
            partition.replica_mut(node).unsure_at = Some(found.at);
            // A long write may have begun, whose batch comes later.
            partition.writes.push((found.at, now));
        }
        if let Some(state) = new.state {
            for (place, shown) in partition.changed((node, now), state, new.view, found) {
                self.sums.check((&place.name.unwrap_or_default(), shown.as_ref()), |_| true, found);
            }
        }
        partition.synced(node, new.durable);
    }

    /// Follows the logs of an engine's replicas.
    fn read_logs(&mut self, node: NodeId, engine: &Engine, out: &Outputs) {
        for view in engine.eventual_views() {
            let replica = self.partition(view.partition).replica_mut(node);
            for peer in engine.ring().row(view.partition).nodes() {
                replica.merged_at.entry(peer).or_insert(replica.entries.bytes);
            }
        }
        for event in &out.events {
            if let Event::Merged { partition, node: peer, .. } = *event {
                let replica = self.partition(partition).replica_mut(node);
                replica.merged_at.insert(peer, replica.entries.bytes);
            }
        }
        entries::each_written(out, |id, index, entry| {
            if let Some(partition) = self.partitions.get_mut(&id) {
                partition.replica_mut(node).entries.add(index, entry);
            }
        });
    }

    /// Checks what the batches of a turn have removed, by the limits that were reached.
    fn check_sweeps(&mut self, node: NodeId, engine: &Engine, out: &Outputs, removed: &[Dot]) {
        let ledgers = self.partitions.values().map(|partition| &partition.ledger);
        let records = ledgers.flat_map(|ledger| removed.iter().filter_map(|dot| ledger.get(*dot)));
        let lacked_memory = self.limits.lacked_memory(records);
        let rows = self.partitions.keys().map(|id| row_of(engine.ring(), *id));
        let replicas = rows.filter(|row| row.nodes.has(node)).count();
        for view in engine.eventual_views() {
            let id = view.partition;
            let own = (&self.partitions[&view.partition], &view);
            let may_be_early = lacked_memory
                || self.limits.was_crowded(own, removed, replicas)
                || self.limits.has_waited_enough(own, (node, row_of(engine.ring(), id)));
            let told = out.events.iter().find_map(|event| match *event {
                Event::Swept { partition, settled, early } if partition == id => {
                    Some((settled, early))
                }
                _ => None,
            });
            // A sweep that claims to have waited is held to that. One for memory may say nothing.
            let is_early = told.map_or(lacked_memory, |(_, early)| early && may_be_early);
            self.swept((id, node), told.map(|(settled, _)| settled), is_early, removed);
        }
    }

    /// A replica has removed these dots, perhaps by a sweep of what ended before some time.
    fn swept(
        &mut self,
        (id, node): (PartitionId, NodeId),
        settled: Option<WallTime>,
        is_early: bool,
        removed: &[Dot],
    ) {
        let partition = self.partitions.get_mut(&id).expect("a ring has had it");
        if is_early {
            return partition.sweeps.note_early(Sweep { node, at: self.found.at });
        }
        if let Some(settled) = settled {
            expiry_is_informed::check(partition, node, settled, &mut self.found);
        }
        last_write_wins::swept(partition, node, removed, &mut self.found);
    }

    fn on_event(&mut self, event: &Event, node: NodeId) {
        if let Event::Merged { partition, node: source, actor, last, whole: true } = *event {
            let summary = (source, actor, last);
            merge_is_complete::check(&self.partitions[&partition], node, summary, &mut self.found);
        }
    }

    fn handed_over(&mut self, id: PartitionId, node: NodeId, row: RowState) {
        handed_over::check(&self.partitions[&id], node, row, &mut self.found);
        let at = self.found.at;
        let replica = self.partition(id).replica_mut(node);
        replica.clear(at);
        replica.handed_over = Some((at, row.epoch));
    }
}
