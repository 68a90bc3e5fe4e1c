//! Writes the first files of an engine, with snapshots of keys that exist already.

use crate::config::EngineConfig;
use crate::ids::{Index, NodeId, PartitionId, Term};
use crate::outputs::DiskBatch;
use crate::quorum::Config;
use crate::replica::recover::offline::begin_snapshot;
use crate::store::Store;
use crate::time::Stamp;
use crate::wal::{Beginning, Identity, Wal, WalRecovery};

/// Carries out all operations of a batch, its syncs too, before it returns.
pub type Perform<'a, E> = &'a mut dyn FnMut(&DiskBatch) -> Result<(), E>;

/// The log of an engine that has never run. An engine recovers from it as if a leader had sent it
/// the snapshots. Everything is durable when a call returns.
#[derive(Debug)]
pub struct Installation {
    wal: Wal,
    disk: DiskBatch,
    chunk_bytes: usize,
}

impl Installation {
    /// Begins the log. `peers`: see [`Beginning::peers`].
    pub fn begin<E>(
        config: &EngineConfig,
        peers: bool,
        perform: Perform<'_, E>,
    ) -> Result<Self, E> {
        let EngineConfig { cluster, node, engine, engines, .. } = *config;
        let identity = Identity { cluster, node, engine, engines };
        let empty = WalRecovery::new(identity, config.limits.segment_bytes, &[]);
        let (_, wal) = empty.finish(Beginning { peers, ..Beginning::default() });
        let mut this =
            Self { wal, disk: DiskBatch::default(), chunk_bytes: config.limits.chunk_bytes };
        this.settle(perform)?;
        Ok(this)
    }

    /// Adds a replica whose log ends with `last`. All `voters` must get the same.
    pub fn add<E>(
        &mut self,
        (id, voters): (PartitionId, &[NodeId]),
        (store, stamp): (&mut Store, Stamp),
        last: (Term, Index),
        perform: Perform<'_, E>,
    ) -> Result<(), E> {
        let term = last.0.max(Term(1));
        let index = last.1.max(Index(1));
        self.wal.hard_state(id, term, None);
        self.wal.begin_snapshot(id, index, term, false);
        let mut chunk = begin_snapshot(store, (index, stamp), &Config::of(voters));
        self.wal.snapshot_chunk(id, &chunk, &mut self.disk);
        while store.snapshot_in_progress() {
            chunk.clear();
            store.snapshot_chunk(&mut chunk, self.chunk_bytes);
            self.wal.snapshot_chunk(id, &chunk, &mut self.disk);
            self.settle(perform)?;
        }
        self.wal.end_snapshot(id, true, &mut self.disk);
        self.wal.repaired(id);
        self.settle(perform)
    }

    /// Writes and syncs until the log asks for nothing more.
    fn settle<E>(&mut self, perform: Perform<'_, E>) -> Result<(), E> {
        self.wal.settle(&mut self.disk, perform)
    }
}
