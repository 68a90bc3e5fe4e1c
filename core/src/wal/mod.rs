//! The write-ahead log that all partitions of an engine share, and their snapshot files. This
//! module encodes what is written and recovers it after a crash. It does not interpret entries.
#![doc = include_str!("FORMAT.md")]

mod block;
mod clear;
mod history;
mod kept;
mod load;
mod notes;
mod padding;
mod partition;
mod places;
mod reads;
mod record;
mod recover;
mod regroup;
mod replay;
mod rewrite;
mod scan;
mod snapshot;
mod snapshots;
mod sync;
mod write_buffer;
mod writer;

#[cfg(test)]
mod tests;

pub(crate) use block::{Block, Cursor, Unreadable};
pub(crate) use history::{Logged, NamedSnapshot, each_logged};
pub(crate) use kept::{KeptHeadroom, Needs, StoredSnapshot};
pub(crate) use load::{Loader, LoggedEntry};
pub use padding::Padding;
pub(crate) use reads::{Follower, Spot};
pub use record::VERSION;
pub use recover::WalRecovery;
pub use regroup::{RegroupError, Regrouping, SnapshotMove};
pub(crate) use rewrite::Rewrite;
pub use scan::Scans;
pub(crate) use sync::MARK_DELAY;
pub use writer::Wal;

use alloc::borrow::Cow;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::fmt;
use core::ops::Range;

use crate::config::Fsync;
use crate::event::Event;
use crate::ids::{ClusterId, EngineId, Index, NodeId, PartitionId, Term};
use crate::message::EntryId;
use crate::outputs::FileId;
use crate::time::Span;

/// The owner of a log. Recovery checks it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The cluster.
    pub cluster: ClusterId,
    /// The node.
    pub node: NodeId,
    /// The engine.
    pub engine: EngineId,
    /// The number of engines of the node.
    pub engines: u8,
}

/// Parameters of a new boot.
#[derive(Clone, Copy, Debug, Default)]
pub struct Beginning {
    /// Distinguishes this boot from one with the same number whose disk was lost.
    pub salt: u32,
    /// Whether other nodes hold copies. If so, an empty disk may be a new or a lost one. All
    /// partitions are damaged until the other nodes have answered.
    pub peers: bool,
    /// When to sync entries.
    pub fsync: Fsync,
    /// With [`Fsync::Interval`], how long entries may wait for a sync.
    pub sync_every: Span,
}

/// Something that a sync made durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Durable {
    /// The first record of this boot. From now on, messages may carry the number of the boot.
    Begun,
    /// A partition's entries up to this one; contiguous entries are reported together. The log may
    /// have replaced the entry since, so compare `record`.
    Entry {
        /// The partition.
        partition: PartitionId,
        /// The term of the last entry.
        term: Term,
        /// The index of the last entry.
        index: Index,
        /// The number that [`Wal::entry`] returned for the last entry.
        record: u64,
    },
    /// A partition's term and vote.
    HardState {
        /// The partition.
        partition: PartitionId,
        /// The term.
        term: Term,
        /// The candidate that got the vote in this term, if any.
        vote: Option<NodeId>,
    },
    /// A snapshot and its record. The log up to `index` is no longer needed.
    Snapshot {
        /// The partition.
        partition: PartitionId,
        /// The last entry that the snapshot contains.
        index: Index,
        /// The term of that entry.
        term: Term,
    },
    /// Chunks of a snapshot that is being written. There may be room for more.
    Chunks {
        /// The partition.
        partition: PartitionId,
    },
    /// The record that a damaged replica was repaired.
    Repaired {
        /// The partition.
        partition: PartitionId,
    },
}

/// Why a log cannot be used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WalError {
    /// It belongs to another node, engine or cluster.
    Foreign(Identity),
    /// Its format has a version that this release cannot read.
    Version(u16),
    /// Damage destroyed data of a partition that no other node has a copy of.
    Lost(PartitionId),
    /// A segment has read differently the second time. Another start may succeed.
    Unsteady(FileId),
}

/// The content of a file, as far as it can be read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FileContent<'f> {
    /// The bytes, with zeros in place of those that cannot be read.
    pub bytes: Cow<'f, [u8]>,
    /// Where the last unreadable part ends, if there is any.
    pub unreadable: Option<u64>,
}

impl FileContent<'_> {
    /// Appends the next chunk of the same file.
    fn append(&mut self, chunk: &FileContent<'_>) {
        let start = self.bytes.len() as u64;
        self.unreadable = chunk.unreadable.map(|end| end.saturating_add(start)).or(self.unreadable);
        self.bytes.to_mut().extend_from_slice(&chunk.bytes);
    }
}

impl<'f> From<&'f [u8]> for FileContent<'f> {
    fn from(bytes: &'f [u8]) -> Self {
        Self { bytes: Cow::Borrowed(bytes), unreadable: None }
    }
}

impl From<Vec<u8>> for FileContent<'_> {
    fn from(bytes: Vec<u8>) -> Self {
        Self { bytes: Cow::Owned(bytes), unreadable: None }
    }
}

/// `None`: nothing can be read.
impl<'f> From<Option<&'f [u8]>> for FileContent<'f> {
    fn from(bytes: Option<&'f [u8]>) -> Self {
        bytes.map_or(Self { unreadable: Some(u64::MAX), ..Self::default() }, Self::from)
    }
}

/// The result of recovery.
#[derive(Debug, Default)]
pub struct Recovered {
    /// The state of each partition in the log.
    pub partitions: BTreeMap<PartitionId, RecoveredPartition>,
    /// Events for the trace.
    pub events: Vec<Event>,
    /// Whether partitions that are missing in `partitions` may have lost promises. Synced bytes
    /// were unreadable then, in this boot or an earlier one. These partitions are damaged until
    /// [`Wal::repaired`].
    pub damaged: bool,
}

/// Entries of one partition, their bytes in one buffer.
#[derive(Default)]
pub struct Entries {
    list: Vec<(Term, Index, Range<usize>)>,
    bytes: Vec<u8>,
}

impl Entries {
    /// The number of entries.
    pub fn len(&self) -> usize {
        self.list.len()
    }

    /// Whether there are no entries.
    pub fn is_empty(&self) -> bool {
        self.list.is_empty()
    }

    /// Term, index and bytes of each entry, in order.
    pub fn iter(&self) -> impl Iterator<Item = (Term, Index, &[u8])> {
        self.list.iter().map(|(term, index, bytes)| (*term, *index, &self.bytes[bytes.clone()]))
    }

    fn push(&mut self, term: Term, index: Index, bytes: &[u8]) {
        let start = self.bytes.len();
        self.bytes.extend_from_slice(bytes);
        self.list.push((term, index, start..self.bytes.len()));
    }
}

/// The state of a partition in the log, without the bytes of entries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Outline {
    /// The last term and vote.
    pub hard_state: (Term, Option<NodeId>),
    /// Whether promises may have been lost: see [`RecoveredPartition::damaged`].
    pub damaged: bool,
    /// The last entry that the snapshot contains.
    pub before: Index,
    /// The terms of the entries after the snapshot, without gaps.
    pub terms: Vec<Term>,
}

impl fmt::Debug for Entries {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_list().entries(self.iter()).finish()
    }
}

/// The recovered state of one partition.
#[derive(Debug, Default)]
pub struct RecoveredPartition {
    /// The last term and vote.
    pub hard_state: (Term, Option<NodeId>),
    /// As in `Wal::raise_vote_floor`.
    pub vote_floor: Term,
    /// The last entry that the log has noted as committed. It may have been lost or replaced since.
    pub(crate) commit: EntryId,
    /// The snapshot that the log names: last index, its term, and the chunks. Without salvage,
    /// `None` if it cannot be read; with salvage, unreadable chunks are empty.
    pub snapshot: Option<(Index, Term, Vec<Vec<u8>>)>,

    /// The entries after the snapshot, without gaps.
    pub entries: Entries,
    /// With salvage, the entries after the first unreadable one, with gaps.
    pub beyond: Entries,
    /// Whether the file of its snapshot is damaged, and salvage has read it.
    pub(crate) is_salvaged: bool,
    /// Whether promises may have been lost. A damaged replica must not vote or acknowledge entries,
    /// and cannot rule out that it had an entry it lacks. It stays damaged through restarts until
    /// [`Wal::repaired`].
    pub damaged: bool,
}

impl RecoveredPartition {
    /// Whether any of its data is readable.
    pub(crate) fn has_data(&self) -> bool {
        self.snapshot.is_some() || !self.entries.is_empty() || !self.beyond.is_empty()
    }

    /// Whether a replica has used it. Its term shows that even if damage has left no data.
    pub(crate) fn was_used(&self) -> bool {
        self.has_data() || self.hard_state.0 > Term(0)
    }

    /// Whether salvage has read beyond damage.
    pub(crate) fn has_holes(&self) -> bool {
        self.is_salvaged || !self.beyond.is_empty()
    }

    /// The numbers of entries and of snapshot chunks that cannot be read. The entries up to `taken`
    /// are loaded already.
    pub(crate) fn count_gaps(&self, taken: u64) -> (u64, u32) {
        let (before, chunks) = self.snapshot.as_ref().map_or((0, &[][..]), |it| (it.0.0, &it.2));
        let read = before.max(taken) + (self.entries.len() + self.beyond.len()) as u64;
        let entries = self.beyond.iter().last().map_or(0, |(_, last, _)| last.0 - read);
        (entries, chunks.iter().filter(|chunk| chunk.is_empty()).count() as u32)
    }
}
