//! The write-ahead log as the journal of consensus.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::ids::{Index, NodeId, PartitionId, Term};
use crate::raft::Journal;
use crate::wal::Wal;

impl Journal for Wal {
    fn entry(
        &mut self,
        partition: PartitionId,
        term: Term,
        index: Index,
        commit: Index,
        bytes: &[u8],
    ) -> u64 {
        let record = self.entry_after(commit, (partition, term, index), bytes, None);
        sync_if_needed(self, partition, bytes);
        record
    }

    fn shared_entry(
        &mut self,
        partition: PartitionId,
        term: Term,
        index: Index,
        commit: Index,
        bytes: &Arc<Vec<u8>>,
    ) -> u64 {
        let record = self.entry_after(commit, (partition, term, index), &[], Some(bytes));
        sync_if_needed(self, partition, bytes);
        record
    }

    fn hard_state(&mut self, partition: PartitionId, term: Term, vote: Option<NodeId>) {
        Wal::hard_state(self, partition, term, vote);
    }

    fn repaired(&mut self, partition: PartitionId) {
        Wal::repaired(self, partition);
    }

    fn set_aside(&mut self, record: u64) -> bool {
        Wal::set_aside(self, record)
    }

    fn stored_term(&self, partition: PartitionId, index: Index) -> Option<Term> {
        Wal::stored_term(self, partition, index)
    }
}

/// Nodes delete replicas because of some entries, so no loss of power may take those.
fn sync_if_needed(wal: &mut Wal, partition: PartitionId, entry: &[u8]) {
    if partition == PartitionId::RING || crate::entry::needs_sync(entry) {
        wal.sync_last_entry();
    }
}
