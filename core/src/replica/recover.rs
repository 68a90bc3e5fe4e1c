//! Makes a replica from the data on disk. If damaged data has no copy on another node, the replica
//! goes on without it only if its operator allows that.

use alloc::vec::Vec;

use super::{Replica, state::Snapshot, verify};
use crate::bytes::Malformed;
use crate::config::{EngineConfig, planted};
use crate::entry::{self, Kind};
use crate::ids::{Epoch, Index, NodeId, PartitionId, Term};
use crate::quorum::{Config, Configs};
use crate::raft::{Log, Raft, Start};
use crate::ring::Ring;
use crate::time::{Now, Stamp};
use crate::wal::{Entries, RecoveredPartition};

/// The data that damage has destroyed, without a copy on another node.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Loss {
    /// Entries of the log.
    pub(crate) entries: u64,
    /// Chunks of the snapshot.
    pub(crate) chunks: u32,
    /// The last entry that is left. Until a snapshot contains it, the next start needs the entries
    /// behind the damaged part too.
    pub(crate) last: Index,
}

/// A log during recovery.
struct Reading {
    log: Log,
    configs: Configs,
    stamp: Stamp,
    by_settings: bool,
}

impl Reading {
    fn add(&mut self, term: Term, bytes: &[u8]) -> Result<(), Malformed> {
        verify(bytes)?;
        self.stamp = self.stamp.max(entry::decode(bytes)?.stamp);
        let index = self.log.append(term, 0, bytes);
        if let Some(config) = entry::config_of(bytes).filter(|_| !self.by_settings) {
            self.configs.append(index, config);
        }
        Ok(())
    }

    /// Adds entries with gaps between them. Empty entries fill the gaps, so that each entry keeps
    /// its index. Returns the number of missing entries.
    fn add_with_gaps(&mut self, entries: &Entries) -> u64 {
        let (mut missing, mut nothing) = (0, Vec::new());
        for (term, index, bytes) in entries.iter() {
            while self.log.last().next() < index {
                entry::begin(&mut nothing, Kind::Open, self.stamp);
                self.log.append(term, 0, &nothing);
                missing += 1;
            }
            // An unreadable entry leaves a gap, which the next one fills.
            let _ = self.add(term, bytes);
        }
        missing
    }
}

impl Replica {
    /// Makes a replica from the data on disk.
    pub(crate) fn recover(
        id: PartitionId,
        config: &EngineConfig,
        ring: &Ring,
        found: RecoveredPartition,
        now: Now,
    ) -> Self {
        let mut damaged = found.damaged;
        // An empty log goes by the last known voters. A new target could elect an empty leader.
        let row = ring.row(id);
        let settings =
            Config::of(planted!(row.voters(), config.bug, PartitionBeginsTwice => row.target));
        let mut snapshot = Snapshot::empty(config, settings.clone());
        let (mut index, mut term, mut corrupt) = (Index(0), Term(0), false);
        let mut loss = Loss::default();
        if let Some((at, at_term, chunks)) = found.snapshot {
            let cut = planted!(LastChunkLeftOut, config.bug) && chunks.len() > 1;
            let chunks = &chunks[..chunks.len() - usize::from(cut)];
            loss.chunks = chunks.iter().filter(|chunk| chunk.is_empty()).count() as u32;
            match Snapshot::load(config, settings.clone(), chunks) {
                Ok(mut loaded) => {
                    corrupt = !loaded.has_right_keys();
                    snapshot = loaded;
                    (index, term) = (at, at_term);
                }
                Err(Malformed) => damaged = true,
            }
        }
        let by_settings = planted!(MajorityBySettings, config.bug);
        let voters = if by_settings { settings } else { snapshot.config.clone() };
        let (log, configs) = (Log::after(index, term), Configs::new(index, voters));
        let mut reading = Reading { log, configs, stamp: snapshot.stamp, by_settings };
        for (term, at, bytes) in found.entries.iter() {
            let last = reading.log.last();
            damaged |= at > last.next();
            if at == last.next() && reading.add(term, bytes).is_err() {
                damaged = true;
                break;
            }
        }
        // If other nodes can repair the partition, they have to.
        let alone = ring.holds_alone(config.node, id) && reading.configs.current().is_alone();
        let given_up = damaged && config.accept_loss && alone;
        if given_up {
            loss.entries = reading.add_with_gaps(&found.beyond);
            loss.last = reading.log.last();
            damaged = false;
        }
        let Reading { log, configs, .. } = reading;
        let (me, now) = (config.node, now.mono);
        let (hard_state, vote_floor) = (found.hard_state, found.vote_floor);
        let start = Start { partition: id, me, hard_state, vote_floor, log, configs, damaged, now };
        let mut raft = Raft::new(start);
        raft.may_be_new = planted!(row.is_new(), config.bug, PartitionBeginsTwice => true);
        let engines = usize::from(config.engines.max(1));
        let beside = (ring.partitioning_of(id).partitions() as usize).div_ceil(engines);
        let mut replica = Self::with(id, raft, snapshot, now);
        replica.log_clock.replace(replica.last_stamp(), now);
        replica.changes_bytes = config.limits.changes_bytes / beside;
        replica.remember_changes(index);
        replica.touched.note_all(replica.raft.log.last());
        replica.set_corrupt(corrupt);
        if given_up {
            // The remaining keys count as correct.
            replica.accept_keys();
            replica.loss = Some(loss);
            replica.snapshot.replace(index);
        }
        replica
    }

    /// Whether data is damaged that no other node has.
    pub(crate) fn is_lost(&self, node: NodeId, ring: &Ring) -> bool {
        // A replica that the ring has created counts as damaged until its bootstrap is on disk.
        let new = self.raft.is_unborn() && ring.epoch() > Epoch(0);
        !new && ring.holds_alone(node, self.id)
            && self.raft.damaged()
            && self.raft.config().is_alone()
    }

    /// The lost data, if this replica goes on without it.
    pub(crate) fn loss(&self) -> Option<Loss> {
        self.loss
    }
}
