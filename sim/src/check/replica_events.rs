//! Events that change a replica in ways that its state does not show.

use std::sync::Arc;

use driftless_core::ring::{Phase, Ring};
use driftless_core::{Boot, Engine, EngineId, Event, Index, NodeId, PartitionId};

use super::{Checkers, Observed, config_overlap};

impl Checkers {
    /// Takes an event of the turn that has just ended.
    pub(super) fn on_event(
        &mut self,
        event: &Event,
        (node, id): (NodeId, EngineId),
        engine: &Engine,
    ) {
        match *event {
            Event::Leading { partition, term } => {
                self.election_safety.leads(partition, term, node, engine.boot(), &mut self.found);
                self.ttl_bounds.leads(self.found.at);
            }
            Event::SnapshotInstalled { partition, index } => self.replaced(partition, node, index),
            Event::Forgot { .. } | Event::Outlived { .. } => self.forgot(node, id, engine),
            Event::CorruptionKept { partition } => {
                if let Some(partition) = self.cluster.partition_mut(partition) {
                    partition.keeps_wrong_keys = true;
                }
            }
            Event::Overruled { partition, .. } => {
                if let Some(partition) = self.cluster.partition_mut(partition) {
                    partition.forgotten.overrules(node);
                    if let Some(view) = engine.view(partition.id) {
                        partition.forgotten.vote_floors.insert(node, view.term);
                    }
                }
            }
            Event::Truncated { partition, .. } => self.promises.replaced(node, partition),
            Event::ReplicaCreated { partition } if !engine.ring().is_eventual(partition) => {
                let view = engine.view(partition).expect("it was just created");
                self.deleted(partition, node, false);
                self.started(node, id, engine.boot(), &Observed::of(&view));
            }
            Event::ReplicaDeleted { partition } => self.deleted(partition, node, true),
            Event::RingChanged { .. } => self.follow_ring(engine.ring()),
            _ => {}
        }
    }

    /// An engine follows a ring, which may have other partitions than the rings before.
    pub(super) fn follow_ring(&mut self, ring: &Arc<Ring>) {
        let sealing = ring.reshard().filter(|reshard| reshard.phase == Phase::Sealing);
        if let Some(newest) = self.ring.as_ref().filter(|newest| newest.epoch() >= ring.epoch()) {
            // It may have a resharding that was given up before any other engine saw it.
            self.cluster.follow(ring, &self.setup);
            return self.cluster.follow(newest, &self.setup);
        }
        self.cluster.follow(ring, &self.setup);
        let before = self.ring.replace(Arc::clone(ring));
        if let Some(before) = before.filter(|it| it.partitioning() != ring.partitioning()) {
            // The time of the keys may jump, as after a start.
            self.ttl_bounds.starts(self.found.at);
            self.ttl_bounds.leads(self.found.at);
            self.exports.past.switched(self.found.at, ring.partitioning().first());
            if !self.has_lost_rings {
                self.ttl_kept.switches(self.setup.clock_errors.ppm, &mut self.found);
                self.owners.switches(before.partitioning(), ring.partitioning(), &mut self.found);
            }
        }
        self.ttl_kept.follow(self.found.at, ring);
        self.owners.seals(sealing.map(|reshard| (reshard.since, reshard.to)));
    }

    /// An operator accepts the loss of data, so the node may follow old rings again.
    pub(crate) fn accepts_loss(&mut self) {
        self.has_lost_rings = true;
        self.found.excuse_lost_writes();
    }

    /// The partition that stores the users.
    pub(super) fn users_partition(&self) -> PartitionId {
        self.ring.as_ref().map_or(PartitionId(1), |ring| ring.partitioning().first())
    }

    /// A node has cleared a partition in its log: to delete a replica that `ran`, or to create one.
    fn deleted(&mut self, partition: PartitionId, node: NodeId, ran: bool) {
        let partition = self.cluster.partition_mut(partition).expect("a ring has had it");
        let Some(place) = partition.place(node) else { return };
        let replica = &partition.replicas[place];
        if ran || (replica.promised() > Index(0) && !replica.disk_damaged) {
            config_overlap::deleted(partition, replica, &mut self.found);
        }
        partition.replicas[place].delete(self.found.at);
    }

    /// A replica was recovered in a new boot.
    pub(super) fn started(&mut self, node: NodeId, id: EngineId, boot: Boot, new: &Observed<'_>) {
        let partition = self.cluster.partition_mut(new.state.partition);
        if let Some(replica) = partition.and_then(|partition| {
            let place = partition.place(node)?;
            partition.replicas.get_mut(place)
        }) {
            replica.boot = boot;
            replica.starts += 1;
        }
        self.look(node, id, new, true);
    }

    /// A snapshot has replaced a replica's log, whose earlier entries are now unknown.
    fn replaced(&mut self, partition: PartitionId, node: NodeId, index: Index) {
        let Some(partition) = self.cluster.partition_mut(partition) else { return };
        if let Some(place) = partition.place(node) {
            let replica = &mut partition.replicas[place];
            partition.forgotten.replaces(replica);
            replica.terms.restart(index);
            // The snapshot that repairs a replica may be older than its last entry. While a long
            // write runs, the replica stays behind.
            replica.state.applied = replica.state.applied.min(index);
            replica.state.stamp_ms = 0;
        }
    }

    /// An engine has learnt that its disk had lost state, and continues as a new boot.
    fn forgot(&mut self, node: NodeId, id: EngineId, engine: &Engine) {
        self.boots.started(node, id, engine.boot(), true, &mut self.found);
        for id in engine.partitions() {
            let Some(partition) = self.cluster.partition_mut(id) else { continue };
            if let Some(place) = partition.place(node) {
                partition.replicas[place].boot = engine.boot();
            }
        }
    }

    /// A node has synced the log that it read at its start. From now on the durable index of its
    /// replica is certain.
    pub(super) fn trust(&mut self, partition: PartitionId, node: NodeId) {
        let Some(partition) = self.cluster.partition_mut(partition) else { return };
        if let Some(place) = partition.place(node) {
            partition.replicas[place].trusted = true;
        }
    }
}
