//! Follows one eventual partition, and calls the checkers that a change concerns.

use std::collections::BTreeSet;

use driftless_core::crdt::{BatchView, RecordContent};
use driftless_core::dots::Dot;
use driftless_core::store::Store;
use driftless_core::{Index, Key, NodeId, PartitionId, WallTime};

use super::clock::Clock;
use super::ledger::{Kept, Ledger, Place, Written};
use super::replica::{Replica, RowState, State};
use super::shown::Shown;
use super::sweeps::{Sweep, Sweeps};
use super::{as_in_redis, no_resurrection, nothing_lost, one_type, stays_expired};
use crate::check::Moment;
use crate::check::cluster_view::Violations;
use crate::hardware::network::MAX_NODES;

/// The checkers' view of an eventual partition.
#[derive(Debug)]
pub(super) struct Partition {
    pub(super) id: PartitionId,
    pub(super) ledger: Ledger,
    /// One for each node, whether it has a replica or not.
    pub(super) replicas: Vec<Replica>,
    /// When replicas have written, and what their wall clocks showed.
    pub(super) writes: Vec<(Moment, WallTime)>,
    pub(super) sweeps: Sweeps,
    /// The records that were written by a clock that had gone far back.
    pub(super) backdated: BTreeSet<Dot>,
    /// The keys that some replica has evicted.
    pub(super) evicted: BTreeSet<Place>,
}

impl Partition {
    pub(super) fn new(id: PartitionId) -> Self {
        let replicas = (1..=MAX_NODES as u32).map(NodeId).map(Replica::new).collect();
        let ledger = Ledger::default();
        let writes = Vec::new();
        Self {
            id,
            ledger,
            replicas,
            writes,
            sweeps: Sweeps::default(),
            backdated: BTreeSet::new(),
            evicted: BTreeSet::new(),
        }
    }

    pub(super) fn replica(&self, node: NodeId) -> &Replica {
        &self.replicas[node.0 as usize - 1]
    }

    pub(super) fn replica_mut(&mut self, node: NodeId) -> &mut Replica {
        &mut self.replicas[node.0 as usize - 1]
    }

    /// The state of a replica after its turn at this moment, unless a large removal is half done.
    pub(super) fn sure_state(&self, node: NodeId, at: Moment) -> Option<&State> {
        Some(self.replica(node)).filter(|replica| replica.unsure_at < Some(at)).map(Replica::now)
    }

    /// For messages: `partition 2, node 1`.
    pub(super) fn who(&self, node: NodeId) -> String {
        format!("partition {}, node {}", self.id.0, node.0)
    }

    /// For messages: a record.
    pub(super) fn describe(&self, dot: Dot) -> String {
        self.ledger.get(dot).map_or_else(|| format!("{dot:?}"), ToString::to_string)
    }

    /// The records of a key in a state.
    pub(super) fn records_of(&self, state: &State, key: Key<'_>) -> Vec<&Written> {
        self.ledger.at(&Place::of_key(key)).filter(|it| state.holds(it.dot())).collect()
    }

    /// A replica has written records, and has removed others by their dots.
    pub(super) fn wrote(
        &mut self,
        (writer, clock): (NodeId, Clock),
        BatchView { added, removed, .. }: BatchView,
        found: &mut Violations,
    ) {
        self.writes.push((found.at, clock.now));
        if clock.has_gone_far_back() {
            self.backdated.extend(added.iter().map(|record| record.dot));
        }
        for record in added {
            let dot = record.dot;
            let itself = Kept::NotYet;
            let removal = Kept::NotYet;
            let at = found.at;
            let clock = clock.latest;
            let synced_by_writer = false;
            let written = Written { record, writer, at, clock, synced_by_writer, itself, removal };
            if !self.ledger.add(written) {
                nothing_lost::report_repeated(self, writer, dot, found);
            }
        }
        for dot in removed {
            self.ledger.release(dot);
            if self.ledger.get(dot).is_some_and(|it| it.record.content == RecordContent::Tombstone)
            {
                self.sweeps.removed(Sweep { node: writer, at: found.at }, dot);
            }
        }
    }

    /// A replica has a new state. Returns what its changed keys show.
    pub(super) fn changed(
        &mut self,
        (node, now): (NodeId, WallTime),
        state: State,
        view: &Store,
        found: &mut Violations,
    ) -> Vec<(Place, Option<Shown>)> {
        nothing_lost::check(self, node, &state, found);
        no_resurrection::check(self, node, &state, found);
        stays_expired::check(self, (node, now), &state, found);
        let before = self.replica(node).now();
        let dots = state.beyond(before).chain(before.beyond(&state));
        let written = dots.filter_map(|dot| self.ledger.get(dot));
        let places: BTreeSet<Place> = written.map(|it| Place::of(&it.record)).collect();
        let mut keys = Vec::new();
        for place in places {
            let Some(key) = place.key() else { continue };
            let records = self.records_of(&state, key);
            let shown = Shown::in_view(view, key, now);
            one_type::check(self, node, &records, found);
            as_in_redis::check_view(self, (node, now), key, (records, &shown), found);
            keys.push((place, shown));
        }
        self.replica_mut(node).advance(state);
        keys
    }

    /// A replica reports its entries up to an index as durable.
    pub(super) fn synced(&mut self, node: NodeId, durable: Index) {
        let Some((before, now)) = self.replicas[node.0 as usize - 1].sync(durable) else { return };
        for dot in now.beyond(before) {
            if let Some(written) = self.ledger.get_mut(dot) {
                written.itself.promise();
                written.synced_by_writer |= written.writer == node && dot.actor == now.actor;
            }
        }
        for dot in before.beyond(now) {
            if let Some(written) = self.ledger.get_mut(dot) {
                written.removal.promise();
            }
        }
    }

    /// A fault has taken the disk of a node, or a part of it. Only nodes in the target count as
    /// other copies, since all others may have their receipts already.
    pub(super) fn lose_disk(&mut self, node: NodeId, at: Moment) {
        let replica = self.replica_mut(node);
        if replica.states().iter().all(|state| state.row == RowState::default()) {
            return;
        }
        replica.clear(at);
        replica.unsure_at = Some(at);
        let keeps = |replica: &&Replica| {
            let mut rows = replica.states().iter().rev().map(|state| state.row);
            rows.find(|row| *row != RowState::default())
                .is_some_and(|it| it.target.has(replica.node))
        };
        let disks: Vec<&State> = self.replicas.iter().filter(keeps).map(Replica::on_disk).collect();
        for written in self.ledger.all_mut() {
            let dot = written.dot();
            if !disks.iter().any(|disk| disk.knows(dot)) {
                written.itself = Kept::Excused;
            }
            let is_known = disks.iter().any(|disk| disk.has_removed(dot));
            if written.removal == Kept::Promised && !is_known {
                written.removal = Kept::Excused;
            }
        }
    }
}
