//! The expected states of one partition in the log.

use alloc::vec::Vec;

use super::Bench;
use crate::ids::{Index, NodeId, PartitionId, Term};
use crate::rng::Rng;
use crate::wal::{Durable, RecoveredPartition};

/// The term of an entry, and a unique number as its content.
pub(super) type Write = (u64, u64);

/// Index and term of an entry.
type Tag = (u64, u64);

/// All states that a partition went through, and the oldest one that recovery may return.
pub(super) struct Model {
    partition: PartitionId,
    /// All states, oldest first, each with the entry that led to it.
    states: Vec<(Vec<Write>, Option<Tag>)>,
    /// The oldest state that recovery may return.
    floor: usize,
    /// The same after a power cut, if entries are reported durable before they are synced.
    synced_floor: usize,
    /// The state that becomes the floor with [`Durable::Begun`].
    recovered: usize,
    /// The state after a snapshot from a leader, and the last index of the snapshot.
    installing: Option<(usize, u64)>,
    /// The last index in a snapshot: entries up to it must not be replaced.
    committed: u64,
    making: Option<u64>,
    /// The number of complete snapshots that are not reported durable.
    ended: u32,
    reported_snapshot: u64,
    hard_states: Vec<(u64, Option<u32>)>,
    reported_hard_state: u64,
    term: u64,
}

impl Model {
    pub(super) fn new(partition: u32) -> Self {
        Self {
            partition: PartitionId(partition),
            states: [(Vec::new(), None)].into(),
            floor: 0,
            synced_floor: 0,
            recovered: 0,
            installing: None,
            committed: 0,
            making: None,
            ended: 0,
            reported_snapshot: 0,
            hard_states: [(0, None)].into(),
            reported_hard_state: 0,
            term: 1,
        }
    }

    fn log(&self) -> &Vec<Write> {
        &self.states.last().expect("there is a first state").0
    }

    /// Performs a random action of a partition.
    pub(super) fn act(&mut self, bench: &mut Bench, unique: &mut u64, rng: &mut Rng) {
        match rng.up_to(19) {
            0 => {
                self.term += 1;
                let vote = rng.chance(1, 2).then_some(2);
                self.hard_states.push((self.term, vote));
                bench.wal.hard_state(self.partition, Term(self.term), vote.map(NodeId));
            }
            1 => self.truncate(bench, unique, rng),
            2 | 3 => self.make_snapshot(bench),
            // The model cannot distinguish two snapshots with the same last index.
            4 if self.installing.is_none() && self.making.is_none() && self.ended == 0 => {
                self.install(bench, unique, rng);
            }
            5 if self.making.is_some() => {
                bench.wal.abort_snapshot(self.partition, &mut bench.batch);
                self.making = None;
            }
            _ => {
                for _ in 0..=rng.up_to(2) {
                    let filling = rng.up_to(900) as usize;
                    self.append(bench, unique, filling);
                }
            }
        }
    }

    fn append(&mut self, bench: &mut Bench, unique: &mut u64, filling: usize) {
        *unique += 1;
        let index = self.log().len() as u64 + 1;
        self.append_at(bench, index, (self.term, *unique), filling);
    }

    fn append_at(&mut self, bench: &mut Bench, index: u64, write: Write, filling: usize) {
        let mut log = self.log().clone();
        log.truncate(index as usize - 1);
        log.push(write);
        let mut bytes = write.1.to_le_bytes().to_vec();
        bytes.resize(8 + filling, 0xee);
        bench.wal.entry(self.partition, Term(write.0), Index(index), &bytes);
        self.states.push((log, Some((index, write.0))));
    }

    fn truncate(&mut self, bench: &mut Bench, unique: &mut u64, rng: &mut Rng) {
        self.term += 1;
        *unique += 1;
        let last = self.log().len() as u64;
        let index = rng.between(self.committed, last) + 1;
        self.append_at(bench, index, (self.term, *unique), 5);
    }

    fn make_snapshot(&mut self, bench: &mut Bench) {
        if let Some(index) = self.making.take() {
            let chunks = encode(&self.log()[..index as usize]);
            for chunk in chunks.chunks(100) {
                bench.wal.snapshot_chunk(self.partition, chunk, &mut bench.batch);
            }
            bench.wal.end_snapshot(self.partition, false, &mut bench.batch);
            self.ended += 1;
        } else if !self.log().is_empty() && self.installing.is_none() {
            let index = self.log().len();
            let term = self.log()[index - 1].0;
            self.committed = index as u64;
            self.making = Some(index as u64);
            bench.wal.begin_snapshot(self.partition, Index(index as u64), Term(term), false);
        }
    }

    fn install(&mut self, bench: &mut Bench, unique: &mut u64, rng: &mut Rng) {
        let mut log = self.log().clone();
        let old = log.clone();
        log.truncate(rng.between(self.committed, log.len() as u64) as usize);
        for _ in 0..rng.up_to(3) {
            self.term += 1;
            *unique += 1;
            log.push((self.term, *unique));
        }
        let Some(&(term, _)) = log.last() else { return };
        let index = log.len();
        bench.wal.begin_snapshot(self.partition, Index(index as u64), Term(term), false);
        bench.wal.snapshot_chunk(self.partition, &encode(&log), &mut bench.batch);
        bench.wal.end_snapshot(self.partition, true, &mut bench.batch);
        // The next entry may be in the log before the snapshot, and replaces later entries.
        let mut cut = old.clone();
        cut.truncate(index);
        self.ended += 1;
        self.states.push((cut, None));
        self.states.push((log.clone(), None));
        self.installing = Some((self.states.len() - 1, index as u64));
        self.committed = index as u64;
        // Each entry has its own pair of index and term.
        self.term += 1;
        if old.starts_with(&log) && rng.chance(1, 2) {
            // Keep entries that are newer than the snapshot.
            for (at, &write) in old.iter().enumerate().skip(index) {
                self.append_at(bench, at as u64 + 1, write, 0);
            }
        }
    }

    /// Handles a report of what is durable.
    pub(super) fn on_durable(&mut self, durable: Durable) {
        match durable {
            Durable::Begun => {
                self.floor = self.floor.max(self.recovered);
                self.synced_floor = self.synced_floor.max(self.recovered);
            }
            Durable::Entry { partition, term, index, .. } if partition == self.partition => {
                let tag = Some((index.0, term.0));
                let later = self.states[self.floor..].iter().position(|state| state.1 == tag);
                self.floor += later.expect("only written records are reported");
            }
            Durable::HardState { partition, term, vote } if partition == self.partition => {
                let hard_state = (term.0, vote.map(|node| node.0));
                assert!(
                    self.hard_states.contains(&hard_state),
                    "only written records are reported"
                );
                self.reported_hard_state = term.0;
            }
            Durable::Snapshot { partition, index, .. } if partition == self.partition => {
                self.reported_snapshot = index.0;
                self.ended -= 1;
                if let Some((state, installed)) = self.installing
                    && installed == index.0
                {
                    self.floor = self.floor.max(state);
                    self.synced_floor = self.synced_floor.max(state);
                    self.installing = None;
                }
            }
            Durable::Entry { .. }
            | Durable::HardState { .. }
            | Durable::Snapshot { .. }
            | Durable::Chunks { .. }
            | Durable::Repaired { .. } => {}
        }
    }

    /// Accounts for a power cut that may take entries which were reported durable without a sync.
    pub(super) fn lose_entries(&mut self) {
        self.floor = self.synced_floor;
    }

    /// Checks the recovered state, and continues from it.
    pub(super) fn check(&mut self, found: Option<&RecoveredPartition>, seed: u64) {
        let (log, snapshot, hard_state) = read(found);
        let possible = self.states[self.floor..].iter().any(|state| state.0 == log);
        assert!(possible, "seed {seed}: {:?} is no state since number {}", log, self.floor);
        assert!(
            snapshot >= self.reported_snapshot,
            "seed {seed}: the snapshot is older than reported"
        );
        assert!(hard_state.0 >= self.reported_hard_state, "seed {seed}: the term went back");
        assert!(self.hard_states.contains(&hard_state), "seed {seed}: this vote was never written");
        self.states.push((log, None));
        self.recovered = self.states.len() - 1;
        self.installing = None;
        self.making = None;
        self.committed = snapshot;
        self.ended = 0;
        self.hard_states.push(hard_state);
        self.term = self.term.max(hard_state.0) + 1;
    }

    /// Checks the state recovered after damage: a prefix of an earlier log, and the last vote.
    pub(super) fn check_damaged(&self, found: Option<&RecoveredPartition>, seed: u64) {
        let (log, _, hard_state) = read(found);
        let possible = self.states.iter().any(|state| state.0.starts_with(&log));
        assert!(possible, "seed {seed}: {log:?} never existed");
        assert!(found.is_none_or(|found| found.damaged), "seed {seed}: the damage is not reported");
        assert!(
            hard_state.0 >= self.reported_hard_state,
            "seed {seed}: one bad sector destroyed a vote"
        );
    }
}

fn encode(log: &[Write]) -> Vec<u8> {
    log.iter().flat_map(|write| [write.0.to_le_bytes(), write.1.to_le_bytes()]).flatten().collect()
}

fn number(bytes: &[u8]) -> u64 {
    u64::from_le_bytes(bytes[..8].try_into().expect("eight bytes"))
}

/// The log, the last index of its snapshot, and the term and vote.
fn read(found: Option<&RecoveredPartition>) -> (Vec<Write>, u64, (u64, Option<u32>)) {
    let Some(found) = found else { return (Vec::new(), 0, (0, None)) };
    let mut log = Vec::new();
    if let Some((index, term, chunks)) = &found.snapshot {
        for write in chunks.concat().chunks(16) {
            log.push((number(write), number(&write[8..])));
        }
        assert_eq!(log.len() as u64, index.0, "the snapshot is complete");
        assert_eq!(
            log.last().map(|write| write.0),
            Some(term.0),
            "the snapshot is the one in the log"
        );
    }
    let snapshot = log.len() as u64;
    for (term, index, bytes) in found.entries.iter() {
        assert_eq!(index.0, log.len() as u64 + 1, "entries are contiguous");
        log.push((term.0, number(bytes)));
    }
    (log, snapshot, (found.hard_state.0.0, found.hard_state.1.map(|node| node.0)))
}
