//! Replays the records of one partition.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::partition::PartitionLog;
use super::record::{ENTRY_HEAD, Position, SnapshotFile};
use super::scan::EntryHead;
use super::{Entries, Outline, RecoveredPartition};
use crate::ids::{Index, NodeId, Term};

/// The state of a partition after the records replayed so far.
#[derive(Debug)]
pub(super) struct PartitionReplay {
    pub(super) damaged: bool,
    pub(super) hard_state: (Term, Option<NodeId>),
    pub(super) snapshot: Option<SnapshotFile>,
    pub(super) chunks: Option<Vec<Vec<u8>>>,
    pub(super) valid_from: Position,
    /// In order of index.
    pub(super) entries: Vec<Entry>,
}

/// The position of an entry in the log, and how it connects to others.
#[derive(Debug)]
pub(super) struct Entry {
    index: Index,
    term: Term,
    previous: Term,
    pub(super) position: Position,
    /// The length of its content.
    length: u32,
}

impl PartitionReplay {
    pub(super) fn new(damaged: bool) -> Self {
        Self {
            damaged,
            hard_state: (Term(0), None),
            snapshot: None,
            chunks: None,
            valid_from: Position::default(),
            entries: Vec::new(),
        }
    }

    /// Adds an entry, which replaces those from its index on.
    pub(super) fn append(&mut self, position: Position, head: EntryHead) {
        let EntryHead { term, index, previous, length, .. } = head;
        while self.entries.last().is_some_and(|last| last.index >= index) {
            self.entries.pop();
        }
        self.entries.push(Entry { index, term, previous, position, length });
    }

    /// Removes the entries that are void or contained in the snapshot.
    pub(super) fn discard_before(&mut self, valid_from: Position) {
        if self.valid_from != valid_from {
            self.valid_from = valid_from;
            self.entries.retain(|entry| entry.position >= valid_from);
        }
        let snapshot = self.snapshot.map_or(Index(0), |snapshot| snapshot.index);
        let held = self.entries.partition_point(|entry| entry.index <= snapshot);
        self.entries.drain(..held);
    }

    /// If the snapshot cannot be read, drops the whole state: the entries after it are useless
    /// alone.
    pub(super) fn drop_without_snapshot(&mut self, now: Position) {
        if self.snapshot.is_some() && self.chunks.is_none() {
            self.snapshot = None;
            self.damaged = true;
            self.valid_from = now;
            self.entries.clear();
        }
    }

    /// The last entry of the snapshot, and the entries after it up to the first gap.
    fn entries(&self) -> ((Index, Term), impl Iterator<Item = &Entry>) {
        let snapshot =
            self.snapshot.map_or((Index(0), Term(0)), |snapshot| (snapshot.index, snapshot.term));
        let mut last = snapshot;
        let beyond = self.entries.iter().skip_while(move |entry| entry.index <= snapshot.0);
        let contiguous = beyond.take_while(move |entry| {
            let joins = entry.index == last.0.next() && entry.previous == last.1;
            last = (entry.index, entry.term);
            joins
        });
        (snapshot, contiguous)
    }

    pub(super) fn outline(&self) -> Outline {
        let ((before, _), entries) = self.entries();
        let terms = entries.map(|entry| entry.term).collect();
        Outline { hard_state: self.hard_state, damaged: self.damaged, before, terms }
    }

    /// Returns the state up to the first gap, for the writer and for the partition. With `salvage`,
    /// also the entries after gaps. `contents` are the segments.
    pub(super) fn resume(
        self,
        contents: &BTreeMap<u64, Vec<u8>>,
        salvage: bool,
    ) -> (PartitionLog, RecoveredPartition) {
        let mut log = PartitionLog::new(self.damaged);
        log.hard_state = self.hard_state;
        log.valid_from = self.valid_from;
        let ((before, before_term), contiguous) = self.entries();
        if self.snapshot.is_some() {
            log.restart(before, before_term);
        }
        let mut entries = Entries::default();
        let (mut number, mut segment) = (0, &[][..]);
        let mut take = |entry: &Entry, entries: &mut Entries| {
            if entry.position.segment != number {
                number = entry.position.segment;
                segment = &contents[&number];
            }
            let start = entry.position.offset as usize + ENTRY_HEAD;
            entries.push(entry.term, entry.index, &segment[start..start + entry.length as usize]);
        };
        for entry in contiguous {
            log.append(entry.position.segment, entry.term, entry.index);
            take(entry, &mut entries);
        }
        let (last, mut beyond) = (log.last, Entries::default());
        for entry in self.entries.iter().filter(|entry| salvage && entry.index > last) {
            if entry.index > log.last.next() {
                log.restart(entry.index.previous(), entry.previous);
            }
            log.append(entry.position.segment, entry.term, entry.index);
            take(entry, &mut beyond);
        }
        (log.logged, log.durable) = (self.snapshot, self.snapshot);
        let vote_floor = self.snapshot.map_or(Term(0), |snapshot| snapshot.vote_floor);
        log.vote_floor = vote_floor;
        let snapshot = self.snapshot.zip(self.chunks);
        let snapshot = snapshot.map(|(snapshot, chunks)| (snapshot.index, snapshot.term, chunks));
        let (hard_state, damaged) = (self.hard_state, self.damaged);

        (log, RecoveredPartition { hard_state, vote_floor, snapshot, entries, beyond, damaged })
    }
}
