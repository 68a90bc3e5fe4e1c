//! Makes the chunks of a snapshot from memory, for the disk here or for a follower.

use alloc::vec::Vec;

use crate::bytes::{put_u64, put_u128};
use crate::config::EngineConfig;
use crate::ids::{Index, PartitionId};
use crate::raft::Raft;
use crate::replica::forwarding::Replies;
use crate::replica::read::changes::version_of;
use crate::store::{Owner, Store};
use crate::time::Stamp;

/// The parts of a replica that a snapshot holds.
pub(in crate::replica) struct Contents<'a> {
    pub(in crate::replica) partition: PartitionId,
    pub(in crate::replica) store: &'a mut Store,
    pub(in crate::replica) replies: &'a Replies,
    /// The last entry that they contain, and its stamp. `None` while no snapshot can begin, because
    /// it has whole entries and all keys.
    pub(in crate::replica) settled: Option<(Index, Stamp)>,
    /// Whether every node can read a lineage in the header.
    pub(in crate::replica) keeps_lineage: bool,
}

/// The chunks of one moment, while writes go on.
#[derive(Debug)]
pub(in crate::replica) struct Chunks {
    owner: Owner,
    /// The first chunk, until it is taken.
    header: Option<Vec<u8>>,
}

impl Chunks {
    /// Fixes the moment of the snapshot, and encodes its [header](super::format).
    pub(in crate::replica) fn begin(
        owner: Owner,
        contents: &mut Contents<'_>,
        raft: &Raft,
    ) -> Self {
        let (index, stamp) = contents.settled.expect("a snapshot begins between two entries");
        contents.store.begin_snapshot_of(owner, version_of(index, u32::from(u16::MAX)));
        let mut header = Vec::new();
        put_u64(&mut header, stamp.0);
        put_u128(&mut header, contents.store.digest());
        raft.config_at(index).put(&mut header);
        contents.replies.put(&mut header);
        if contents.keeps_lineage {
            raft.log.lineage().put(index, &mut header);
        }
        Self { owner, header: Some(header) }
    }

    /// Appends the next chunk to `out`. Returns whether it is the last.
    pub(in crate::replica) fn next(
        &mut self,
        store: &mut Store,
        config: &EngineConfig,
        out: &mut Vec<u8>,
    ) -> bool {
        if let Some(header) = self.header.take() {
            out.extend_from_slice(&header);
            return false;
        }
        store.next_chunk(self.owner, out, config.limits.chunk_bytes)
    }

    /// Bytes of the old values that the store keeps for the later chunks.
    pub(in crate::replica) fn memory(&self, store: &Store) -> usize {
        store.old_values_of(self.owner)
    }

    /// Lets the store stop keeping old values for these chunks.
    pub(in crate::replica) fn abort(&self, store: &mut Store) {
        store.end_snapshots(self.owner);
    }
}
