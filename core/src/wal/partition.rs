//! The state that the log keeps in memory for each partition: its checkpoint, and the segments it
//! needs.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use super::places::{Placed, Places};
use super::record::{PartitionState, Position, SnapshotFile};
use crate::ids::{Index, NodeId, PartitionId, Term};
use crate::message::EntryId;

/// The state of one partition in the log that is being written.
#[derive(Debug)]
pub(super) struct PartitionLog {
    pub(super) damaged: bool,
    pub(super) hard_state: (Term, Option<NodeId>),
    /// The last snapshot that has a record in the log.
    pub(super) logged: Option<SnapshotFile>,
    /// The last snapshot whose record is durable.
    pub(super) durable: Option<SnapshotFile>,
    /// The partition's entries are valid from this position on; earlier ones are void.
    pub(super) valid_from: Position,
    /// The number of snapshots received from a leader that are complete but not durable yet.
    pub(super) installing: u32,
    /// See [`SnapshotFile::vote_floor`]: the value for the next snapshot.
    pub(super) vote_floor: Term,
    /// The last entry that is noted as committed.
    pub(super) commit: EntryId,
    pub(super) last: Index,
    /// The first index of each term, back to the snapshot.
    terms: Vec<(Index, Term)>,
    /// The highest entry in each segment, oldest segment first.
    highest: VecDeque<(u64, Index)>,
    pub(super) places: Places,
}

impl PartitionLog {
    /// A partition without records.
    pub(super) fn new(damaged: bool) -> Self {
        Self {
            damaged,
            hard_state: (Term(0), None),
            logged: None,
            durable: None,
            valid_from: Position::default(),
            installing: 0,
            vote_floor: Term(0),
            commit: EntryId::default(),
            last: Index(0),
            terms: Vec::new(),
            highest: VecDeque::new(),
            places: Places::default(),
        }
    }

    /// Adds an entry. Returns the term of the entry before.
    pub(super) fn append(&mut self, entry: Placed) -> Term {
        let Placed { at: Position { segment, .. }, term, index, .. } = entry;
        assert!(index > Index(0), "the first entry has index 1");
        assert!(index <= self.last.next(), "an entry continues the log");
        assert!(
            self.logged.is_none_or(|snapshot| index > snapshot.index),
            "the entries of a snapshot are committed and must not be replaced"
        );
        self.last = index;
        while self.terms.last().is_some_and(|&(first, _)| first >= index) {
            self.terms.pop();
        }
        let previous = self.terms.last().map_or(Term(0), |&(_, term)| term);
        if self.terms.is_empty() || term != previous {
            self.terms.push((index, term));
        }
        for held in self.highest.iter_mut().rev().take_while(|held| held.1 >= index) {
            held.1 = index.previous();
        }
        match self.highest.back_mut() {
            Some(held) if held.0 == segment => held.1 = index,
            _ => self.highest.push_back((segment, index)),
        }
        self.places.note(entry, previous);
        previous
    }

    /// Restarts the log after a snapshot from a leader.
    pub(super) fn restart(&mut self, index: Index, term: Term) {
        self.last = index;
        self.places = Places::default();
        self.terms.clear();
        self.terms.push((index, term));
    }

    /// Goes on behind lost entries, the last of which had this index and term. The earlier terms
    /// stay, because a leader may still continue the log before the gap.
    pub(super) fn skip_to(&mut self, index: Index, term: Term) {
        assert!(index > self.last, "a gap has at least one entry");
        self.last = index;
        self.places = Places::default();
        self.terms.push((index, term));
    }

    /// Forgets the entries that the durable snapshot contains.
    pub(super) fn trim(&mut self) {
        let Some(snapshot) = self.durable else { return };
        self.last = self.last.max(snapshot.index);
        let first = self.valid_from.segment;
        let is_obsolete = |held: &(u64, Index)| held.0 < first || held.1 <= snapshot.index;
        while self.highest.front().is_some_and(is_obsolete) {
            self.highest.pop_front();
        }
        let keep = self.terms.iter().rposition(|&(first, _)| first <= snapshot.index).unwrap_or(0);
        self.terms.drain(..keep);
    }

    /// The oldest segment that holds an entry after the snapshot.
    pub(super) fn oldest_needed(&self) -> Option<u64> {
        let snapshot = self.durable.map_or(Index(0), |snapshot| snapshot.index);
        self.highest.iter().find(|held| held.1 > snapshot).map(|held| held.0)
    }

    /// The partition's record in the checkpoint of a new segment.
    pub(super) fn state(&self, partition: PartitionId) -> PartitionState {
        PartitionState {
            partition,
            damaged: self.damaged,
            term: self.hard_state.0,
            vote: self.hard_state.1,
            valid_from: self.valid_from,
            snapshot: self.logged,
        }
    }
}
