//! The state that the records build: of the whole log, and of each partition.

use alloc::vec::Vec;

use super::load::LoggedEntry;
use super::partition::PartitionLog;
use super::places::Placed;
use super::record::{Boots, Hole, Position, SnapshotFile, Tail};
use super::scan::EntryHead;
use super::{Entries, Outline, RecoveredPartition};
use crate::ids::{Boot, Index, NodeId, Term};
use crate::message::EntryId;

/// State of the last header and the records after it.
#[derive(Debug, Default)]
pub(super) struct Known {
    pub(super) holes: Vec<Hole>,
    pub(super) oldest: u64,
    pub(super) damaged: bool,
    pub(super) boot: Boot,
    /// The last note on boots.
    pub(super) boots: Boots,
    /// The segment before the last one, if that is early.
    pub(super) unsynced: Option<Tail>,
}

/// The state of a partition after the records replayed so far.
#[derive(Debug)]
pub(super) struct PartitionReplay {
    /// Whether salvage leaves it out, because other nodes can repair it.
    pub(super) is_spared: bool,
    /// Whether its snapshot is salvaged. Then recovery keeps its data, and no loader gets any.
    pub(super) is_salvaged: bool,
    pub(super) damaged: bool,
    pub(super) hard_state: (Term, Option<NodeId>),
    pub(super) commit: EntryId,
    pub(super) snapshot: Option<SnapshotFile>,
    pub(super) chunks: Option<Vec<Vec<u8>>>,
    pub(super) valid_from: Position,
    /// In order of index.
    pub(super) entries: Vec<Entry>,
    /// The number of entries before the first gap, and of those whose bytes are read.
    joined: usize,
    passed: usize,
    /// The bytes that no loader has taken: of entries before the first gap, and after it.
    kept: [Entries; 2],
}

/// The position of an entry in the log, and how it connects to others.
#[derive(Debug)]
pub(super) struct Entry {
    index: Index,
    term: Term,
    previous: Term,
    pub(super) position: Position,
    /// The length of its record.
    bytes: u64,
}

impl PartitionReplay {
    pub(super) fn new(damaged: bool) -> Self {
        Self {
            damaged,
            hard_state: (Term(0), None),
            commit: EntryId::default(),
            snapshot: None,
            chunks: None,
            valid_from: Position::default(),
            entries: Vec::new(),
            is_spared: false,
            is_salvaged: false,
            joined: 0,
            passed: 0,
            kept: <_>::default(),
        }
    }

    /// Adds an entry, which replaces those from its index on.
    pub(super) fn append(&mut self, position: Position, head: EntryHead, bytes: u64) {
        let EntryHead { term, index, previous, .. } = head;
        while self.entries.last().is_some_and(|last| last.index >= index) {
            self.entries.pop();
        }
        self.entries.push(Entry { index, term, previous, position, bytes });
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

    /// Whether it is damaged, and has no readable snapshot.
    pub(super) fn lacks_snapshot(&self) -> bool {
        self.damaged && self.snapshot.is_none()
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

    /// Whether entries are missing before its last one.
    pub(super) fn has_gap(&self) -> bool {
        let ((before, _), contiguous) = self.entries();
        let joined = contiguous.last().map_or(before, |entry| entry.index);
        self.entries.last().is_some_and(|last| last.index > joined)
    }

    pub(super) fn outline(&self) -> Outline {
        let ((before, _), entries) = self.entries();
        let terms = entries.map(|entry| entry.term).collect();
        Outline { hard_state: self.hard_state, damaged: self.damaged, before, terms }
    }

    /// Keeps only the entries to read: those after the snapshot, up to the first gap. With
    /// `salvage`, also the entries after gaps.
    pub(super) fn choose_entries(&mut self, salvage: bool) {
        let ((before, _), contiguous) = self.entries();
        self.joined = contiguous.count();
        self.entries.retain(|entry| entry.index > before);
        if !salvage || self.is_spared {
            self.entries.truncate(self.joined);
        }
    }

    /// The segment of the next entry to read.
    pub(super) fn next_segment(&self) -> Option<u64> {
        self.entries.get(self.passed).map(|entry| entry.position.segment)
    }

    /// Offset, term and index of the next entry to read, if it is in this segment.
    pub(super) fn next_in(&self, segment: u64) -> Option<(u64, Term, Index)> {
        let entry = self.entries.get(self.passed).filter(|it| it.position.segment == segment)?;
        Some((entry.position.offset, entry.term, entry.index))
    }

    /// Whether a loader may take the next entry: nothing before it is missing.
    pub(super) fn is_next_joined(&self) -> bool {
        !self.is_salvaged && self.passed < self.joined
    }

    /// Goes on to the next entry, and keeps this one if it is given.
    pub(super) fn pass(&mut self, kept: Option<LoggedEntry<'_>>) {
        if let Some(LoggedEntry { term, index, bytes, .. }) = kept {
            self.kept[usize::from(self.passed >= self.joined)].push(term, index, bytes);
        }
        self.passed += 1;
    }

    /// Returns the state with the chosen entries, for the writer and for the partition.
    pub(super) fn resume(self) -> (PartitionLog, RecoveredPartition) {
        assert_eq!(self.passed, self.entries.len(), "all chosen entries are read");
        let mut log = PartitionLog::new(self.damaged);
        log.hard_state = self.hard_state;
        log.commit = self.commit;
        log.valid_from = self.valid_from;
        if let Some(snapshot) = self.snapshot {
            log.restart(snapshot.index, snapshot.term);
        }
        for entry in &self.entries {
            if entry.index > log.last.next() {
                log.skip_to(entry.index.previous(), entry.previous);
            }
            let &Entry { position: at, term, index, bytes, .. } = entry;
            log.append(Placed { at, term, index, bytes });
        }
        let [entries, beyond] = self.kept;
        if self.is_salvaged || !beyond.is_empty() {
            // A follower with the lost part would get other keys from these entries.
            log.places = <_>::default();
        }
        log.logged = self.snapshot;
        log.durable = self.snapshot;
        let vote_floor = self.snapshot.map_or(Term(0), |snapshot| snapshot.vote_floor);
        log.vote_floor = vote_floor;
        let snapshot = self.snapshot.zip(self.chunks);
        let snapshot = snapshot.map(|(snapshot, chunks)| (snapshot.index, snapshot.term, chunks));
        let hard_state = self.hard_state;
        let damaged = self.damaged;
        let commit = self.commit;

        (
            log,
            RecoveredPartition {
                hard_state,
                vote_floor,
                commit,
                snapshot,
                entries,
                beyond,
                is_salvaged: self.is_salvaged,
                damaged,
            },
        )
    }
}
