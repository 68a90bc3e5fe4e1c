//! The record that a flush has been undone. `driftless restore` leaves it at each node.
//!
//! A flush has no id, so a record names it by its times and its keyspaces.

use driftless_core::offline::WhichFlush;
use driftless_core::placement::KeyspaceSet;
use serde::{Deserialize, Serialize};

/// Equal flushes within this time count as one.
const BURST_MS: u64 = WhichFlush::BURST_MS.unsigned_abs();

/// One run of `driftless restore`. Times are Unix times, and sets have a bit for each keyspace.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct UndoRecord {
    /// When the run began.
    pub at_ms: u64,
    /// The time of the flush in the logs.
    pub logged_ms: u64,
    /// When the flush arrived at a node, if a running node has listed it.
    pub sent_ms: Option<u64>,
    /// The keyspaces that the flush has emptied, if the run could tell.
    pub flushed: Option<u16>,
    /// The keyspaces that the run has restored.
    pub restored: u16,
}

/// The Unix time of a flush, in milliseconds.
#[derive(Clone, Copy, Debug)]
pub enum FlushTime {
    /// When it arrived at a node.
    Sent(u64),
    /// When a leader logged it.
    Logged(u64),
}

/// What all runs together have undone of one flush.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Undone {
    /// The Unix time of the latest run.
    pub at_ms: u64,
    /// The keyspaces that the flush has emptied. They are all keyspaces if nobody could tell.
    pub flushed: KeyspaceSet,
    /// The keyspaces that are restored.
    pub restored: KeyspaceSet,
}

impl Undone {
    /// Adds up the records of the flush of this time. `None` if it has none.
    pub fn find(
        records: &[UndoRecord],
        time: FlushTime,
        flushed: Option<KeyspaceSet>,
    ) -> Option<Self> {
        let own = || records.iter().filter(|it| it.has_time(time) && it.has_keyspaces(flushed));
        let recorded = own().find_map(|it| it.flushed).map(KeyspaceSet);
        Some(Self {
            at_ms: own().map(|it| it.at_ms).max()?,
            flushed: flushed.or(recorded).unwrap_or(KeyspaceSet::ALL),
            restored: KeyspaceSet(own().fold(0, |all, it| all | it.restored)),
        })
    }

    /// Those of some keyspaces that are not restored yet, and could be.
    pub fn left(&self, wanted: KeyspaceSet, eventual: KeyspaceSet) -> KeyspaceSet {
        KeyspaceSet(wanted.0 & !self.restored.0 & !eventual.0)
    }
}

impl UndoRecord {
    fn has_time(&self, time: FlushTime) -> bool {
        let (asked, own) = match time {
            FlushTime::Sent(at) => (at, self.sent_ms.unwrap_or(self.logged_ms)),
            FlushTime::Logged(at) => (at, self.logged_ms),
        };
        // A flush that comes after the run is another one, however soon it comes.
        let is_later = asked > self.at_ms.max(own);
        asked.abs_diff(own) <= BURST_MS && !is_later
    }

    fn has_keyspaces(&self, flushed: Option<KeyspaceSet>) -> bool {
        self.flushed.zip(flushed).is_none_or(|(own, asked)| own == asked.0)
    }
}
