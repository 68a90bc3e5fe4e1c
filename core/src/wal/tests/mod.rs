//! Tests of the log on a disk with torn writes, lost writes and bit rot.

extern crate std;

mod disk;
mod early;
mod model;
mod snapshots;

mod stories;
mod torture;
mod unreadable;

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::{Beginning, Durable, Identity, Outline, Recovered, Scans, Wal, WalRecovery};
use crate::config::Fsync;
use crate::ids::{ClusterId, EngineId, Index, NodeId, PartitionId, Term};
use crate::outputs::{DiskBatch, FileId};
use crate::time::{Instant, Span};
use crate::wal::{KeptHeadroom, Needs};
use disk::Disk;

const IDENTITY: Identity =
    Identity { cluster: ClusterId(9), node: NodeId(1), engine: EngineId(0), engines: 2 };

/// Turns between two background syncs.
const SYNC_EVERY: Span = Span(8);

/// A log and its disk.
struct Bench {
    disk: Disk,
    wal: Wal,
    recovered: Recovered,
    batch: DiskBatch,
    segment_bytes: u64,
    fsync: Fsync,
    now: Instant,
    /// The files at the last recovery, and its scans.
    read_before: (BTreeMap<FileId, Vec<u8>>, Scans),
}

impl Bench {
    /// Starts on the files of `disk`.
    fn start(disk: Disk, segment_bytes: u64) -> Self {
        Self::start_with(disk, segment_bytes, Fsync::Always)
    }

    fn start_with(disk: Disk, segment_bytes: u64, fsync: Fsync) -> Self {
        let (recovered, wal) = recover(&disk, segment_bytes, fsync);
        let (batch, now, read_before) = Default::default();
        let mut bench =
            Self { disk, wal, recovered, batch, segment_bytes, fsync, now, read_before };
        bench.flush();
        bench
    }

    /// Restarts the process.
    fn restart(&mut self) {
        let (recovered, wal) = recover(&self.disk, self.segment_bytes, self.fsync);
        self.recovered = recovered;
        self.wal = wal;
        self.read_again();
        self.flush();
    }

    /// Checks that a partial recovery agrees with the full one, also if it reuses the scans of an
    /// earlier recovery.
    fn read_again(&mut self) {
        let (read, mut scans) = core::mem::take(&mut self.read_before);
        let now: BTreeMap<_, _> = self
            .disk
            .listing()
            .into_iter()
            .map(|(file, _)| (file, self.disk.read(file).bytes.into_owned()))
            .collect();
        let grew = read
            .iter()
            .all(|(file, before)| now.get(file).is_none_or(|now| now.starts_with(before)));
        if !grew {
            scans = Scans::default();
        }
        let (outlines, scans) = self.read(|recovery| recovery.outlines_only(scans)).outlines();
        let (hard_states, scans) =
            self.read(|recovery| recovery.hard_states_only(scans)).hard_states();
        self.read_before = (now, scans);
        assert!(outlines.keys().eq(self.recovered.partitions.keys()));
        for (id, found) in &self.recovered.partitions {
            let before = found.snapshot.as_ref().map_or(Index(0), |snapshot| snapshot.0);
            let terms = found.entries.iter().map(|entry| entry.0).collect();
            let outline =
                Outline { hard_state: found.hard_state, damaged: found.damaged, before, terms };
            assert_eq!(outlines[id], outline, "the outline matches the full state");
            let hard_state = hard_states.get(id).copied().unwrap_or_default();
            assert_eq!(hard_state, found.hard_state, "terms and votes match the full state");
        }
    }

    fn read(&self, mode: impl FnOnce(WalRecovery) -> WalRecovery) -> WalRecovery {
        let listing = self.disk.listing();
        let mut recovery = mode(WalRecovery::new(IDENTITY, self.segment_bytes, &listing));
        while let Some(file) = recovery.wants() {
            recovery.feed(self.disk.read(file)).expect("the log belongs to this node");
        }
        recovery
    }

    /// Ends a turn, and takes those that are due at once.
    fn flush(&mut self) {
        loop {
            self.now = self.now.plus(Span(1));
            self.wal.flush(self.now, &mut self.batch);
            self.disk.carry_out(&mut self.batch);
            if self.wal.flush_due().is_none_or(|due| due > self.now) {
                return;
            }
        }
    }

    /// Completes the sync in flight, if there is one, and ends the turn.
    fn sync(&mut self) -> Vec<Durable> {
        let mut reported = Vec::new();
        if let Some(token) = self.disk.complete_sync() {
            self.wal.synced(token, &mut self.batch, &mut |durable| reported.push(durable));
        }
        self.flush();
        reported
    }

    /// Ends the turn, and completes all syncs.
    fn settle(&mut self) -> Vec<Durable> {
        self.flush();
        let mut reported = Vec::new();
        while !self.disk.in_flight.is_empty() {
            reported.extend(self.sync());
        }
        reported
    }

    /// Removes the files that are only kept for followers.
    fn release(&mut self) {
        let headroom = KeptHeadroom { files: u64::MAX, absent: 0 };
        self.wal.release(&Needs::default(), headroom, &mut self.batch);
        self.settle();
    }

    /// Writes a snapshot with one chunk.
    fn snapshot(&mut self, partition: u32, index: u64, term: u64, chunk: &[u8], from_leader: bool) {
        let partition = PartitionId(partition);
        self.wal.begin_snapshot(partition, Index(index), Term(term), false);
        self.wal.snapshot_chunk(partition, chunk, &mut self.batch);
        self.wal.end_snapshot(partition, from_leader, &mut self.batch);
    }

    /// Appends an entry.
    fn entry(&mut self, partition: u32, term: u64, index: u64, bytes: &[u8]) {
        self.wal.entry(PartitionId(partition), Term(term), Index(index), bytes);
    }

    /// The indexes of a partition's recovered entries.
    fn indexes(&self, partition: u32) -> Vec<u64> {
        let entries = &self.recovered.partitions[&PartitionId(partition)].entries;
        entries.iter().map(|entry| entry.1.0).collect()
    }

    /// Whether a partition may have lost promises.
    fn is_damaged(&self, partition: u32) -> bool {
        let found = self.recovered.partitions.get(&PartitionId(partition));
        found.map_or(self.recovered.damaged, |found| found.damaged)
    }
}

fn recover(disk: &Disk, segment_bytes: u64, fsync: Fsync) -> (Recovered, Wal) {
    let mut recovery = WalRecovery::new(IDENTITY, segment_bytes, &disk.listing());
    while let Some(file) = recovery.wants() {
        recovery.feed(disk.read(file)).expect("the log belongs to this node");
    }
    let sync_every = SYNC_EVERY;
    recovery.finish(Beginning { fsync, sync_every, ..Beginning::default() })
}
