//! Spreads the logs of a stopped node over another number of engines. Entries are written again,
//! and snapshot files stay as they are.
//!
//! **Invariant: each partition recovers from its new log as it would from its old one**, with the
//! same term, vote, snapshot, entries and damage. So no other node has to take part.
//!
//! **Invariant: each new log has a boot above all old ones**, because partitions refuse writes of
//! a boot below one that they have seen.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::partition::PartitionLog;
use super::record::{Boots, SnapshotFile};
use super::{Beginning, FileContent, Identity, Loader, LoggedEntry, Wal, WalError, WalRecovery};
use crate::config::{EngineConfig, SyncedEnd};
use crate::event::Event;
use crate::ids::{Boot, EngineId, Index, PartitionId, Term};
use crate::outputs::{DiskBatch, DiskOp, FileId};
use crate::ring::Ring;
use crate::time::Instant;

/// The snapshots of which each engine has its own copy.
const COPIES: [PartitionId; 2] = [PartitionId::RING_COPY, PartitionId::USERS_COPY];

/// Why the log of an engine cannot be regrouped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RegroupError {
    /// Recovery refuses it.
    Unusable(WalError),
    /// It is missing or has unrepaired damage. A new log would lack what salvage can still read.
    Damaged,
}

/// A snapshot file, the old engine that has it, and the new engine that needs it.
pub type SnapshotMove = (FileId, EngineId, EngineId);

/// The new logs of a node. The driver passes the files of each old engine, and calls
/// [`Regrouping::write`] after each chunk and at the end. The new logs count only once all is done.
#[derive(Debug)]
pub struct Regrouping {
    old: Identity,
    segment_bytes: u64,
    reading: Option<WalRecovery>,
    logs: NewLogs,
    moves: Vec<SnapshotMove>,
    /// The newest of each of the [`COPIES`] so far.
    copies: BTreeMap<PartitionId, (SnapshotFile, EngineId)>,
    ring: Option<Ring>,
    boot: Boot,
    /// What each old engine knows of boots.
    boots: BTreeMap<EngineId, Boots>,
    /// Whether partitions without a record are damaged in any old log.
    damaged: bool,
}

/// By engine.
#[derive(Debug)]
struct NewLogs(Vec<Wal>);

impl Regrouping {
    /// Begins the logs of `engines` engines. `old`: the configuration of any old engine.
    pub fn new(old: &EngineConfig, engines: u8) -> Self {
        assert!(engines > 0, "a node has an engine");
        let EngineConfig { cluster, node, engine, .. } = old;
        let segment_bytes = old.limits.segment_bytes;
        let old =
            Identity { cluster: *cluster, node: *node, engine: *engine, engines: old.engines };
        let log = |engine| {
            let identity = Identity { engine: EngineId(engine), engines, ..old };
            WalRecovery::new(identity, segment_bytes, &[]).finish(Beginning::default()).1
        };
        let logs = NewLogs((0..engines).map(log).collect());
        let (reading, moves, copies, ring, boot, boots, damaged) = <_>::default();
        Self { old, segment_bytes, reading, logs, moves, copies, ring, boot, boots, damaged }
    }

    /// Begins to read an old engine, which has these files and sizes.
    pub fn begin_engine(&mut self, engine: EngineId, listing: &[(FileId, u64)]) {
        assert!(self.reading.is_none(), "the engine before has ended");
        self.old.engine = engine;
        self.reading = Some(WalRecovery::new(self.old, self.segment_bytes, listing));
    }

    /// Takes the [synced end](crate::config::EngineConfig::synced_end) of that engine, before its
    /// files.
    pub fn note_synced_end(&mut self, end: Option<SyncedEnd>) {
        self.reading.as_mut().expect("an engine has begun").synced_end = end;
    }

    /// The next file of that engine to feed, if any.
    pub fn wants(&self) -> Option<FileId> {
        self.reading.as_ref()?.wants()
    }

    /// Takes the next chunk of that file.
    pub fn feed_chunk(
        &mut self,
        chunk: &FileContent<'_>,
        is_last: bool,
    ) -> Result<(), RegroupError> {
        let reading = self.reading.as_mut().expect("an engine has begun");
        reading.feed_chunk(chunk, is_last, &mut self.logs).map_err(RegroupError::Unusable)
    }

    /// Takes over the partitions of an engine that wants no more files.
    pub fn end_engine(&mut self) -> Result<(), RegroupError> {
        let reading = self.reading.take().expect("an engine has begun");
        let (found, old) = reading.finish(Beginning::default());
        let from = self.old.engine;
        let ring = found.partitions.get(&PartitionId::RING_COPY);
        let ring = ring.and_then(|it| Ring::decode(it.snapshot.as_ref()?.2.first()?).ok());
        // A deleted replica counts as damaged for ever.
        let is_held = |id| ring.as_ref().is_none_or(|ring| ring.holds(self.old.node, id));
        let awaits_repair = old.partitions.iter().any(|(id, log)| log.damaged && is_held(*id));
        let has_new_damage = found.events.iter().any(|it| matches!(it, Event::Damaged { .. }));
        // Recovery has begun one segment itself.
        let is_missing = old.segments.len() == 1;
        if has_new_damage || is_missing || (awaits_repair && !old.holes.is_empty()) {
            return Err(RegroupError::Damaged);
        }
        self.ring = self.ring.take().into_iter().chain(ring).max_by_key(Ring::epoch);
        self.boot = self.boot.max(old.boot);
        self.boots.insert(from, old.boots.clone());
        self.damaged = self.damaged || old.damaged;
        for (&id, log) in &old.partitions {
            if self.logs.takes(id) {
                assert_eq!(id.engine(self.old.engines), from, "one old log has the partition");
                let new = self.logs.of(id);
                self.moves.extend(log.logged.map(|it| (it.file_id(id), from, new.identity.engine)));
                take_over(log, new.partition(id));
            } else if let Some(file) = log.logged
                && self.copies.get(&id).is_none_or(|(known, _)| known.index < file.index)
            {
                self.copies.insert(id, (file, from));
            }
        }
        Ok(())
    }

    /// The newest ring of the engines so far.
    pub fn ring(&self) -> Option<&Ring> {
        self.ring.as_ref()
    }

    /// Ends each new log with a checkpoint. Returns the snapshot files that these name.
    pub fn finish(&mut self) -> Vec<SnapshotMove> {
        for new in &mut self.logs.0 {
            for (&id, &(file, from)) in &self.copies {
                let log = new.partition(id);
                log.logged = Some(file);
                log.durable = Some(file);
                self.moves.push((file.file_id(id), from, new.identity.engine));
            }
            new.raise_boot(self.boot, 0, self.damaged);
            // All nodes choose the same predecessor, so what they know of each other still fits.
            let predecessor = EngineId(new.identity.engine.0 % self.old.engines);
            new.boots = self.boots.get(&predecessor).cloned().unwrap_or_default();
        }
        core::mem::take(&mut self.moves)
    }

    /// Writes and syncs the new logs. `perform` carries out a whole batch before it returns.
    pub fn write<E>(
        &mut self,
        mut perform: impl FnMut(EngineId, &DiskBatch) -> Result<(), E>,
    ) -> Result<(), E> {
        self.logs.0.iter_mut().try_for_each(|log| {
            let engine = log.identity.engine;
            log.settle(&mut DiskBatch::default(), &mut |batch| perform(engine, batch))
        })
    }
}

/// Sets what the next checkpoint says about a partition.
fn take_over(old: &PartitionLog, new: &mut PartitionLog) {
    assert_eq!(new.last, old.last, "the new log has all entries");
    new.damaged = old.damaged;
    new.hard_state = old.hard_state;
    new.commit = old.commit;
    new.logged = old.logged;
    new.durable = old.logged;
}

impl NewLogs {
    fn of(&mut self, id: PartitionId) -> &mut Wal {
        let engine = id.engine(self.0.len() as u8);
        &mut self.0[usize::from(engine.0)]
    }
}

impl Loader for NewLogs {
    fn takes(&self, id: PartitionId) -> bool {
        !COPIES.contains(&id)
    }

    fn chunk(&mut self, _: PartitionId, _: &[u8]) {}

    fn end_snapshot(&mut self, id: PartitionId, last: Option<(Index, Term)>) {
        if let Some((index, term)) = last {
            self.of(id).partition(id).restart(index, term);
        }
    }

    fn entry(&mut self, id: PartitionId, entry: LoggedEntry<'_>) {
        self.of(id).entry_after(entry.committed, (id, entry.term, entry.index), entry.bytes, None);
    }
}

impl Wal {
    /// Without an engine: writes and syncs until the log asks for nothing more.
    pub(crate) fn settle<E>(
        &mut self,
        disk: &mut DiskBatch,
        perform: &mut dyn FnMut(&DiskBatch) -> Result<(), E>,
    ) -> Result<(), E> {
        loop {
            self.flush(Instant(0), disk);
            if disk.ops.is_empty() {
                assert!(self.buffer.is_empty() && !self.boot_due, "all records are written");
                return Ok(());
            }
            perform(disk)?;
            let tokens = disk.ops.iter().filter_map(|op| match op {
                DiskOp::Sync { token, .. } | DiskOp::Report { token } => Some(*token),
                DiskOp::Write { .. } | DiskOp::Remove { .. } => None,
            });
            let tokens: Vec<_> = tokens.collect();
            disk.clear();
            for token in tokens {
                self.synced(token, disk, &mut |_| ());
            }
        }
    }
}
