//! A disk in memory: the caller says when its syncs end.

use alloc::vec::Vec;

use crate::entry;
use crate::ids::{Index, NodeId, PartitionId, Term};
use crate::quorum::{Config, Configs};
use crate::raft::{Journal, Log, Start};
use crate::time::Instant;

/// One write of a replica.
#[derive(Clone, Debug)]
pub(super) enum Write {
    Entry { record: u64, term: Term, index: Index, bytes: Vec<u8> },
    HardState { term: Term, vote: Option<NodeId> },
    Repaired,
    Snapshot { index: Index, term: Term, config: Config },
}

/// The disk of one node. A crash takes the writes that no sync has covered.
#[derive(Debug)]
pub(in crate::raft) struct Disk {
    hard_state: (Term, Option<NodeId>),
    /// The last entry that the snapshot covers, and the configuration there.
    before: (Index, Term),
    config: Config,
    entries: Vec<(Term, Vec<u8>)>,
    /// Promises may be missing.
    damaged: bool,
    writes: Vec<Write>,
    /// How many of the writes a running sync covers.
    syncing: Option<usize>,
    records: u64,
}

impl Disk {
    /// An empty disk.
    pub(super) fn new(config: Config) -> Self {
        Self {
            hard_state: (Term(0), None),
            before: (Index(0), Term(0)),
            damaged: !config.is_alone(),
            config,
            entries: Vec::new(),
            writes: Vec::new(),
            syncing: None,
            records: 0,
        }
    }

    /// The state that a new process finds.
    pub(super) fn start(&mut self, me: NodeId, now: Instant) -> Start {
        self.writes = Vec::new();
        self.syncing = None;
        let mut log = Log::after(self.before.0, self.before.1);
        let mut configs = Configs::new(self.before.0, self.config.clone());
        for (term, bytes) in &self.entries {
            self.records += 1;
            let index = log.append(*term, self.records, bytes);
            if let Some(config) = entry::config_of(bytes) {
                configs.append(index, config);
            }
        }
        let hard_state = self.hard_state;
        let damaged = self.damaged;
        let vote_floor = Term(0);
        Start {
            partition: super::PARTITION,
            me,
            hard_state,
            vote_floor,
            log,
            configs,
            damaged,
            now,
        }
    }

    /// Loses the entries after `index`; `noticed` if recovery can tell.
    pub(super) fn lose_after(&mut self, index: Index, noticed: bool) {
        self.entries.truncate(index.0.saturating_sub(self.before.0.0) as usize);
        self.damaged |= noticed;
    }

    /// Begins a sync of all that has been written.
    pub(super) fn begin_sync(&mut self) {
        self.syncing = Some(self.writes.len());
    }

    /// Ends the running sync; returns the writes that are durable now.
    pub(super) fn end_sync(&mut self) -> Vec<Write> {
        let count = self.syncing.take().unwrap_or(0);
        let durable: Vec<Write> = self.writes.drain(..count).collect();
        for write in &durable {
            self.keep(write);
        }
        durable
    }

    /// Some writes reach the disk without a sync.
    pub(super) fn keep_first(&mut self, count: usize) {
        self.syncing = Some(count.min(self.writes.len()));
        self.end_sync();
    }

    pub(super) fn is_damaged(&self) -> bool {
        self.damaged
    }

    /// Whether a restart would give no other vote in this term.
    pub(super) fn has_vote(&self, term: Term, vote: NodeId) -> bool {
        self.hard_state == (term, Some(vote)) || self.hard_state.0 > term
    }

    /// Whether a restart would find an entry. Its term is unknown once it is compacted.
    pub(super) fn has_entry(&self, index: Index, term: Option<Term>) -> bool {
        let Some(place) = index.0.checked_sub(self.before.0.0 + 1) else { return true };
        let stored = self.entries.get(place as usize);
        stored.is_some_and(|(stored, _)| term.is_none_or(|term| term == *stored))
    }

    /// Whether anything has been written that is not durable.
    pub(super) fn is_dirty(&self) -> bool {
        !self.writes.is_empty()
    }

    pub(super) fn snapshot(&mut self, index: Index, term: Term, config: Config) {
        self.writes.push(Write::Snapshot { index, term, config });
    }

    fn keep(&mut self, write: &Write) {
        match write {
            Write::Entry { term, index, bytes, .. } => {
                self.entries.truncate((index.0 - self.before.0.0 - 1) as usize);
                self.entries.push((*term, bytes.clone()));
            }
            Write::HardState { term, vote } => self.hard_state = (*term, *vote),
            Write::Repaired => self.damaged = false,
            Write::Snapshot { index, term, config } => {
                self.before = (*index, *term);
                self.config = config.clone();
                self.entries.clear();
            }
        }
    }
}

impl Journal for Disk {
    fn entry(&mut self, _: PartitionId, term: Term, index: Index, _: Index, bytes: &[u8]) -> u64 {
        self.records += 1;
        let record = self.records;
        let bytes = bytes.to_vec();
        self.writes.push(Write::Entry { record, term, index, bytes });
        record
    }

    fn hard_state(&mut self, _: PartitionId, term: Term, vote: Option<NodeId>) {
        self.writes.push(Write::HardState { term, vote });
    }

    fn repaired(&mut self, _: PartitionId) {
        self.writes.push(Write::Repaired);
    }
}
