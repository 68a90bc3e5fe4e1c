//! Rare situations that the commands of any client may reach.

use driftless_core::config::Reads;
use driftless_core::{PartitionId, ReplicaView, Role};

use crate::check::{Kind, OperationId};
use crate::connections::Clients;
use crate::coverage::Situation;
use crate::coverage::rare::Rare;

/// The first byte of an entry that changes nothing.
const EMPTY_ENTRY: u8 = 1;

impl Clients<'_> {
    /// Counts writes without a time to live that replace a key that had one.
    pub(crate) fn note_overwritten(&mut self, (operation, count): (OperationId, u32)) {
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
            gives && over.is_some_and(|over| over.0 > self.machines.now)
        });
        if lived {
            self.counts.coverage.reach(Situation::DeadlineOverwritten);
        }
    }

    /// Counts reads near the limits of a lease, when they are sent or answered.
    pub(crate) fn note_read(
        &mut self,
        client: usize,
        (operation, count): (OperationId, u32),
        partition: Option<PartitionId>,
        replied: bool,
    ) {
        let Some((partition, node)) = partition.zip(self.connections.connection(client)) else {
            return;
        };
        if count != 1 || !self.checkers.history().operation(operation).kind.is_read() {
            return;
        }
        let engine =
            self.machines.nodes[node].threads[self.machines.engine_of(partition)].engine.as_ref();
        let view = engine.and_then(|engine| engine.view(partition));
        let Some(view) = view.filter(|view| view.role == Role::Leader) else { return };
        let lease = self.options.timing.lease.0;
        if replied && self.options.reads == Reads::Lease {
            if ends_with_renewal(&view) {
                Rare::ReadRenewedLease.count();
            } else if view.commit == view.last && view.lease_age() > Some(view.config.lease) {
                Rare::ReadRenewedNoLease.count();
            }
        }
        let situation = match view.lease_age() {
            Some(age) if replied && (lease - lease / 10..lease).contains(&age.0) => {
                Situation::LeaseNearlyOver
            }
            None if !replied => Situation::ReadBeforeFirstCommit,
            Some(_) if !replied && view.has_ordered() => Situation::TransferOrdered,
            _ => return,
        };
        self.counts.coverage.reach(situation);
    }
}

/// Whether the last entry of a leader is empty, although it does not open the term.
fn ends_with_renewal(leader: &ReplicaView<'_>) -> bool {
    leader.entry(leader.last).is_some_and(|(_, bytes)| bytes.first() == Some(&EMPTY_ENTRY))
        && leader.entry(leader.last.previous()).is_some_and(|(term, _)| term == leader.term)
}
