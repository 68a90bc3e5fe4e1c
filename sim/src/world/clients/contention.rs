//! Clients that contend for one key, at the nodes and moments that a fault chooses.

use driftless_core::{PartitionId, Role};

use crate::check::{Kind, OperationId};
use crate::coverage::Situation;
use crate::queue::Time;
use crate::world::World;
use crate::world::clients::Client;
use crate::world::faults::action::NodeFault;

impl World {
    /// Schedules reads or writes of a key at a node, `times` of them between two moments from now
    /// on.
    pub(in crate::world) fn schedule_contention(
        &mut self,
        node: usize,
        key: u8,
        writes: bool,
        (times, from, until): (u32, Time, Time),
    ) {
        for _ in 0..times {
            let pause = self.chances.lease_ends.between(from.max(1), until.max(from + 1));
            self.hit_later(pause, node, NodeFault::Contend { key, writes });
        }
    }

    /// An idle client connects to a node and reads or writes a key. It gives up stale reads for
    /// this command.
    pub(in crate::world) fn contend(&mut self, node: usize, key: u8, writes: bool) {
        if self.options.workload.mixed_commands {
            // The history records nothing in such a run.
            return self.visit(node);
        }
        let exacting = |client: &Client| client.is_idle() && !client.read_only;
        let found = self.clients.iter().position(exacting);
        let Some(client) = found.or_else(|| self.clients.iter().position(Client::is_idle)) else {
            return;
        };
        if std::mem::take(&mut self.clients[client].read_only) {
            self.disconnect_client(client);
            self.clients[client].was_read_only = true;
        }
        if self.connect(client, node) {
            let kind = if writes { Kind::Set } else { Kind::Get };
            self.ask_one(client, kind, &format!("s{key}"), writes, 0);
        }
    }

    /// A contended key of a partition.
    pub(in crate::world) fn contended_key(&mut self, partition: PartitionId) -> u8 {
        let first = self.chances.lease_ends.up_to(self.options.workload.keys - 1) as u8;
        let of_partition =
            |key: &u8| self.partitioning().partition_of(format!("s{key}").as_bytes()) == partition;
        (first..=u8::MAX).find(of_partition).unwrap_or(first)
    }

    /// Counts writes without a time to live that replace a key that had one.
    pub(super) fn note_overwritten(&mut self, (operation, count): (OperationId, u32)) {
        let history = self.checkers.history();
        if count != 1 || history.operation(operation).kind != Kind::Set {
            return;
        }
        let on_key = &history.by_key()[history.operation(operation).key.0 as usize];
        let earlier = on_key.iter().rev().skip_while(|id| **id >= operation);
        let mut writes =
            earlier.map(|id| history.operation(*id)).filter(|other| !other.kind.is_read());
        let lived = writes.next().is_some_and(|before| {
            let gives = matches!(before.kind, Kind::SetExpiring | Kind::Lock | Kind::Expire);
            let over = before.completed_at.map(|at| at.plus_ms(before.number.unsigned_abs()));
            gives && over.is_some_and(|over| over.0 > self.now)
        });
        if lived {
            self.counts.coverage.reach(Situation::DeadlineOverwritten);
        }
    }

    /// Counts reads near the limits of a lease, when they are sent or answered.
    pub(super) fn note_read(
        &mut self,
        client: usize,
        (operation, count): (OperationId, u32),
        partition: Option<PartitionId>,
        answered: bool,
    ) {
        let Some((partition, node)) = partition.zip(self.connection(client)) else { return };
        if count != 1 || !self.checkers.history().operation(operation).kind.is_read() {
            return;
        }
        let engine = self.nodes[node].threads[self.engine_of(partition)].engine.as_ref();
        let view = engine.and_then(|engine| engine.view(partition));
        let Some(view) = view.filter(|view| view.role == Role::Leader) else { return };
        let lease = self.options.timing.lease.0;
        let situation = match view.lease_age() {
            Some(age) if answered && (lease - lease / 10..lease).contains(&age.0) => {
                Situation::LeaseNearlyOver
            }
            None if !answered => Situation::ReadBeforeFirstCommit,
            Some(_) if !answered && view.has_ordered() => Situation::TransferOrdered,
            _ => return,
        };
        self.counts.coverage.reach(situation);
    }
}
