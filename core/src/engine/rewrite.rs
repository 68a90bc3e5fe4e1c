//! Writes all files of an engine again from its memory, for a driver that has lost them.

use alloc::vec::Vec;

use crate::engine::Engine;
use crate::eventual::EventualReplica;
use crate::ids::{Epoch, Index, PartitionId, Term};
use crate::outputs::DiskBatch;
use crate::replica::Replica;
use crate::wal::Rewrite;

impl Engine {
    /// Whether [`Engine::rewrite_files`] can write every replica now. If not, a long write is half
    /// done: the driver takes further turns, and carries out nothing but their
    /// [`work`](crate::Outputs::work).
    pub fn can_rewrite_files(&self) -> bool {
        let mut eventual = self.partitions.iter().filter_map(|it| it.eventual.as_ref()?.replica());
        self.partitions.replicas().all(Replica::is_at_rest)
            && eventual.all(EventualReplica::is_at_rest)
    }

    /// Ends the engine, and writes files for an empty folder. An engine recovers from them with
    /// all that this one has promised. They count only once this call has returned.
    pub fn rewrite_files<E>(
        self,
        perform: &mut dyn FnMut(&DiskBatch) -> Result<(), E>,
    ) -> Result<(), E> {
        let Self { shared, mut partitions, clients, ring, .. } = self;
        let mut new = Rewrite::begin(&shared.wal, perform)?;
        if shared.ring.epoch() > Epoch(0) {
            new.copy(PartitionId::RING_COPY, ring.record_of(&shared.ring), &shared.ring.encode())?;
        }
        if let Some(users) = clients.users.stored.encode() {
            new.copy(PartitionId::USERS_COPY, (Index(1), Term(0)), &users)?;
        }
        let keeps_lineage = shared.wal.keeps_lineage(shared.ring.level());
        let ids: Vec<PartitionId> = partitions.iter().map(|it| it.id).collect();
        for id in ids {
            let partition = partitions.get_mut(id).expect("it is in the list");
            if let Some(replica) = &mut partition.replica {
                replica.rewrite(&shared.config, keeps_lineage, &mut new)?;
            }
            if let Some(replica) = partition.eventual.as_mut().and_then(|it| it.replica_mut()) {
                replica.rewrite(&shared.config, &mut new)?;
            }
        }
        new.finish()
    }
}
